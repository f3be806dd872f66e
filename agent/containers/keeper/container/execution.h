/* Programs that clients start in running containers: the common part of captured_exec.h and stream_exec.h. */
#ifndef SKEP_EXECUTION_H
#define SKEP_EXECUTION_H

#include "container/spawn.h"
#include "protocol/steps.h"
#include "protocol/wire.h"
#include "server/answers.h"
#include "server/loop.h"

/* The maximum number of running programs of both kinds. */
#define MAX_EXECUTIONS 512

struct execution_kind;

/* The common fields. They are the first member of the struct of each kind. */
struct execution {
  /* Watches the captured output, or the status socket during the start of a program with a stream. */
  struct watch watch;
  const struct execution_kind *kind;
  struct execution *next;
  pid_t pid;
  int pidfd;
  /* The time at which `on_deadline` is called; INT64_MAX = never. */
  int64_t deadline_ms;
  uint8_t *request;
  struct step_list list;
  struct reply_address reply;
};

struct execution_kind {
  /* The tag of the request's numeric option: the timeout, or whether the program has input. */
  uint16_t option;
  /* True when the option is required and must not be 0. */
  bool needs_option;
  /* Creates an execution with execution_create. Returns NULL after an error answer. */
  struct execution *(*create)(uint64_t option, struct reply_address reply);
  /* Sets the streams for the program. */
  void (*prepare)(const struct execution *execution, struct spawn_request *request);
  /* Takes ownership of the streams and the status socket of the child. */
  void (*on_clone)(struct execution *execution, const struct spawned *spawned);
  void (*on_deadline)(struct execution *execution);
  /* Called when the process has ended. It must call execution_free. */
  void (*on_exit)(struct execution *execution, int status);
  void (*close)(struct execution *execution);
};

/* Takes ownership of `request`, like container_start. */
void execution_start(const struct execution_kind *kind, struct reader reader, uint8_t *request,
                     struct reply_address reply);
/* Allocates an execution with `size` bytes, and adds it to the list. Returns NULL when memory is exhausted. */
struct execution *execution_create(const struct execution_kind *kind, size_t size, struct reply_address reply);
void execution_free(struct execution *execution);
/* Returns the next execution of this kind, or NULL at the end. Pass NULL to get the first one. */
struct execution *execution_next(const struct execution_kind *kind, const struct execution *execution);
void execution_set_deadline(struct execution *execution, int64_t deadline_ms);
/* Counts the executions of this kind with a deadline: all captured programs, or streamed programs that are starting. */
int execution_count_pending(const struct execution_kind *kind);
void execution_answer_failure(const struct execution *execution, const struct step_failure *failure);

bool execution_process_ended(pid_t pid, int status);
int64_t execution_next_deadline(void);
void execution_check_deadlines(int64_t now);

#endif
