/* The messages of a child about its start, and its exit status. */
#ifndef SKEP_START_STATUS_H
#define SKEP_START_STATUS_H

#include <stdbool.h>
#include <sys/types.h>

#include "protocol/steps.h"

struct terminal {
  int master;
  /* Kept open, so that a program can close its terminal and open it again. */
  int slave;
};

enum start_status { START_PENDING, START_DONE, START_FAILED, START_DIED, START_NEXT_STAGE };

/*
 * Reads the child's pending messages. Sets `failure` for START_FAILED, `terminal` if the child sent one, and `next` for
 * START_NEXT_STAGE: the PID of the process that replaces the child.
 */
enum start_status read_start_status(int socket, struct step_failure *failure, bool *about_to_exec,
                                    struct terminal *terminal, pid_t *next);
void close_terminal(struct terminal *terminal);
/* Returns the exit code for users: 128 plus the signal number after a signal. */
int exit_code_of(int wait_status);

#endif
