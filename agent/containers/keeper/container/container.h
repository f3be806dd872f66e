#ifndef SKEP_CONTAINER_H
#define SKEP_CONTAINER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "container/start_status.h"
#include "protocol/steps.h"
#include "protocol/wire.h"
#include "server/answers.h"
#include "server/log_file.h"
#include "server/loop.h"
#include "server/standard_streams.h"

#define MAX_CONTAINERS 4096
#define MAX_ID_LENGTH 128
#define MAX_CGROUPS 32
/* A start that takes longer is probably blocked by a mount, and is killed. */
#define START_TIMEOUT_MS 60000

enum container_phase {
  CONTAINER_STARTING,
  CONTAINER_RUNNING,
  /* Without a PID namespace of its own: the first process has ended, and the keeper kills the others. */
  CONTAINER_ENDING,
  CONTAINER_EXITED,
  /* The start failed. The answer is sent when everything was cleaned up. */
  CONTAINER_UNDOING,
  CONTAINER_REMOVING,
};

struct container {
  /* The status socket during the start. */
  struct watch status;
  struct container *next;
  char id[MAX_ID_LENGTH + 1];
  enum container_phase phase;
  pid_t pid;
  int pidfd;
  /* The process that set up the user namespace and created `pid`; 0 when it has ended or there was none. */
  pid_t first_stage;
  /* True when the container has its own PID namespace, so that the kernel kills all processes with the first one. */
  bool has_pid_namespace;
  int64_t started_ms;
  int64_t finished_ms;
  int64_t start_deadline_ms;
  int exit_code;
  int exit_signal;
  bool oom_killed;
  bool was_node_full;
  bool about_to_exec;
  /* True when the first process has ended, but the container counts as running while its output is held back. */
  bool exit_pending;
  int end_status;
  bool paused;
  bool killed;
  /* The PID of the process that freezes the groups, and the client that waits for it; 0 = none. */
  pid_t freezer;
  struct reply_address freeze_reply;
  /* The PID of the process that removes groups and folders; 0 = none. */
  pid_t cleaner;
  struct standard_streams streams;
  /* The terminal that the child sent, until the program runs. */
  struct terminal terminal;
  struct log_file log;
  /* The requested settings of the standard streams. */
  bool open_input;
  bool hold_output;
  char *cgroups[MAX_CGROUPS];
  int cgroup_count;
  char *oom_path;
  uint8_t *note;
  uint32_t note_length;
  /* The start request, which contains the steps. It is freed when the program runs. */
  uint8_t *request;
  struct step_list list;
  struct step_failure failure;
  const char *failed_step;
  struct reply_address reply;
};

struct container *container_first(void);
struct container *container_find(const char *id);
bool container_is_running(const struct container *container);
/* Appends a container that was taken over from another keeper. */
void container_adopt(struct container *container);

/* Takes ownership of `request`, which contains the steps. The answer follows later, or at once after a failure. */
void container_start(struct reader reader, uint8_t *request, struct reply_address reply);
void container_signal(struct container *container, int number, struct reply_address reply);
/* Attaches the connection of a client to the standard streams. */
void container_attach(struct container *container, bool input, bool output, struct reply_address reply);
void container_pause(struct container *container, struct reply_address reply);
void container_unpause(struct container *container, struct reply_address reply);
void container_remove(struct container *container, struct reply_address reply);

/* Must be called with each process that has ended. Returns false when it does not belong to a container. */
bool container_process_ended(pid_t pid, int status);
/* Returns the next deadline; INT64_MAX = none. After the deadline, container_check_deadlines must be called. */
int64_t container_next_deadline(void);
void container_check_deadlines(int64_t now);

#endif
