/*
 * The takeover by a new version of the keeper: the same process executes the new program, so that the containers stay
 * its children.
 */
#ifndef SKEP_TAKEOVER_H
#define SKEP_TAKEOVER_H

#include <sys/types.h>

#include "protocol/wire.h"
#include "server/answers.h"

/* The time in which the new program must report whether it supports the state. */
#define TAKEOVER_CHECK_SECONDS 10
/* The time for pending requests to finish before the takeover. */
#define TAKEOVER_QUIET_MS 1000
#define MAX_PROGRAM_BYTES (64 * 1024 * 1024)

/* Returns a hash of the running program; empty when it cannot be read. */
const char *keeper_build(void);

/* Begins a takeover. The client gets an answer only on failure: on success, its connection is closed. */
void takeover_request(struct reader reader, struct reply_address reply);
bool takeover_process_ended(pid_t pid, int status);
int64_t takeover_next_deadline(void);
/* Must be called when nothing else is being handled. Does not return after a successful takeover. */
void takeover_continue(int64_t now);

/* Implements `--can-resume FORMAT`. Returns its exit code. */
int can_resume(const char *format);
/* Runs the previous program again after a failed takeover. Returns only if this fails too. */
void takeover_revert(int previous, const char *socket, const char *folder, int saved_state);

#endif
