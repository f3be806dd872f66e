#ifndef SKEP_SPAWN_H
#define SKEP_SPAWN_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "child/child.h"
#include "container/forker.h"
#include "protocol/steps.h"
#include "protocol/wire.h"

struct state_writer;
struct field;

struct spawned {
  pid_t pid;
  int pidfd;
  /* The read ends of the child's output, which do not block; -1 = not requested. */
  int output;
  int errors;
  /* The write end of standard input, which does not block. */
  int input;
  /* The keeper's end of the status socket. */
  int status;
};

struct spawn_request {
  const struct step_list *list;
  /* CLONE_NEW* flags. */
  uint64_t namespaces;
  /* The folder of the cgroup (v2) in which the process is created, or NULL. */
  const char *cgroup;
  /* A pidfd of the container to join, or -1. */
  int join;
  /*
   * The fields of the request, for the forker. NULL = the forker cannot create this child, because it only supports
   * children that join a container and have merged output.
   */
  const struct reader *fields;
  /* Namespaces of other containers to join, or NULL. */
  const struct namespace_joins *joins;
  /* True to use one pipe for standard output and error. */
  bool merged_output;
  /* True to create a pipe for standard input; otherwise it is the null device. */
  bool input;
  /* True when a step creates a terminal, so that no pipes are needed. */
  bool terminal;
};

/* Reserves the low descriptors, and stores the settings for children. Prints an error and returns false on failure. */
bool spawn_prepare(int program);
/* Creates a child. Returns 0, or -1 with errno, and then nothing is left behind. */
int spawn(const struct spawn_request *request, struct spawned *out);
/* For a takeover: saves and loads the settings for children, such as the open file limit before it was raised. */
void spawn_write_state(struct state_writer *state);
bool spawn_read_state(const struct field *field);
/* Called in the forker: creates a child of the keeper. Returns its PID, or -1 with errno. */
pid_t spawn_sibling(const struct step_list *list, const struct forked_descriptors *ends);
bool has_wrong_pid_namespace(void);
/* Reports whether a clone needs this descriptor of the keeper. */
bool spawn_needs(int descriptor);
/* Creates a copy of the keeper for slow work. Returns 0 in the child, which must call _exit. */
pid_t spawn_worker(void);

#endif
