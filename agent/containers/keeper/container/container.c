#include "container/container.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/pidfd.h>
#include <sys/wait.h>

#include "child/child.h"
#include "container/cleanup.h"
#include "container/describe.h"
#include "container/freezer.h"
#include "container/joining.h"
#include "container/keeper_steps.h"
#include "container/spawn.h"
#include "container/start_request.h"
#include "scope.h"
#include "server/attach.h"

#define EXIT_NOT_STARTED 125
#define EXIT_NOT_EXECUTABLE 126
#define EXIT_NOT_FOUND 127

static struct container *containers;
static int container_count;
/* The number of starting containers. When it is 0, the event loop need not search the list. */
static int starting_count;
/* The number of containers whose output is held back. */
static int held_count;

struct container *container_first(void) { return containers; }

struct container *container_find(const char *id) {
  struct container *container = containers;
  while (container != NULL && strcmp(container->id, id) != 0) container = container->next;
  return container;
}

void container_adopt(struct container *container) {
  struct container **end = &containers;
  while (*end != NULL) end = &(*end)->next;
  *end = container;
  container_count++;
  if (container->streams.flow == FLOW_HELD) held_count++;
}

static void free_request(struct container *container) {
  free_steps(&container->list);
  free(container->request);
  container->request = NULL;
  container->failed_step = NULL;
}

static void free_container(struct container *container) {
  for (struct container **link = &containers; *link != NULL; link = &(*link)->next) {
    if (*link != container) continue;
    *link = container->next;
    container_count--;
    break;
  }
  detach_clients(&container->streams, "the container no longer exists");
  streams_close(&container->streams);
  close_terminal(&container->terminal);
  log_close(&container->log);
  if (container->freezer > 0)
    answer_error(container->freeze_reply, ERROR_NOT_FOUND, ESRCH, "the container no longer exists");
  loop_close(&container->status);
  close_descriptor(&container->pidfd);
  free_request(container);
  for (int index = 0; index < container->cgroup_count; index++) free(container->cgroups[index]);
  free(container->oom_path);
  free(container->note);
  free(container);
}

static void leave_starting(struct container *container, enum container_phase phase) {
  if (container->phase == CONTAINER_STARTING) starting_count--;
  container->phase = phase;
}

/* Removes groups and folder in a worker process, so that a slow disk does not delay other containers. */
static bool begin_cleaning(struct container *container) {
  container->cleaner = spawn_worker();
  if (container->cleaner == 0)
    _exit(clean_up(container->id, container->cgroups, container->cgroup_count));
  if (container->cleaner > 0) return true;
  container->cleaner = 0;
  return false;
}

/* Returns the exit code that shells and Docker use for a program that never ran. */
static int exit_code_of_failure(const struct container *container) {
  uint32_t index = container->failure.step;
  if (index >= container->list.count || container->list.steps[index].kind != DO_EXEC) return EXIT_NOT_STARTED;
  return container->failure.error == ENOENT ? EXIT_NOT_FOUND : EXIT_NOT_EXECUTABLE;
}

static void finish_undo(struct container *container) {
  answer_failed_step(container->reply, &container->failure,
                     container->failed_step == NULL ? "" : container->failed_step);
  /* If the container already had a process, other clients may have seen it as running, so they need an exit event. */
  if (container->started_ms != 0) {
    container->exit_code = exit_code_of_failure(container);
    container->phase = CONTAINER_EXITED;
    push_exit_event(container);
  }
  free_container(container);
}

/* Undoes a failed start. If there is a process, this only kills it, and the clean-up follows when it has ended. */
static void undo_start(struct container *container) {
  uint32_t index = container->failure.step;
  /* A failure after the child's last report is a failure of the exec, the last step. */
  if (index >= container->list.count && container->list.count > 0 && container->about_to_exec) {
    index = container->list.count - 1;
    container->failure.step = index;
  }
  container->failed_step = step_name(&container->list, index);
  leave_starting(container, CONTAINER_UNDOING);
  loop_close(&container->status);
  if (container->pid > 0) {
    if (pidfd_send_signal(container->pidfd, SIGKILL, NULL, 0) < 0 && errno != ESRCH) perror("skep-keeper: kill");
    return;
  }
  if (!begin_cleaning(container)) finish_undo(container);
}

static void fail_start(struct container *container, int error, const char *text) {
  container->failure = (struct step_failure){.step = UINT32_MAX, .error = error};
  (void)snprintf(container->failure.text, sizeof container->failure.text, "%s", text);
  undo_start(container);
}

/* Connects the network now that the namespaces exist, and tells the child to continue. */
static void connect_and_continue(struct container *container) {
  bool needs_link = has_step(&container->list, DO_NETLINK_HOST);
  if (needs_link && !link_to_node(container)) return undo_start(container);
  if (!has_step(&container->list, DO_AWAIT_KEEPER)) return;
  char go = STATUS_GO;
  /* A child that failed has already closed its end. Its report is read later. */
  (void)!write(container->status.descriptor, &go, 1);
}

/*
 * Replaces the first stage by the process that becomes the program. The first stage sends its PID before it ends, so
 * this always runs before the end of the first stage is handled.
 */
static void adopt_second_stage(struct container *container, pid_t pid) {
  bool expected = container->first_stage == 0 && !container->about_to_exec;
  if (!expected) return fail_start(container, EPROTO, "the container reported an unexpected process");
  int pidfd = pidfd_open(pid, 0);
  if (pidfd < 0) return fail_start(container, errno, "cannot track the container's process in its user namespace");
  close_descriptor(&container->pidfd);
  container->pidfd = pidfd;
  container->first_stage = container->pid;
  container->pid = pid;
  char go = STATUS_GO;
  (void)!write(container->status.descriptor, &go, 1);
  connect_and_continue(container);
}

static void finish_start(struct container *container, struct terminal *terminal) {
  bool is_terminal = has_step(&container->list, DO_TERMINAL);
  if (is_terminal && !streams_take_terminal(&container->streams, terminal, container->open_input))
    return fail_start(container, errno, "cannot use the terminal");
  if (!streams_begin(&container->streams, container->hold_output))
    return fail_start(container, errno, "cannot read the output");
  if (container->hold_output) held_count++;
  leave_starting(container, CONTAINER_RUNNING);
  loop_close(&container->status);
  free_request(container);
  struct writer writer = {0};
  begin_message(&writer, MESSAGE_OK, container->reply.request);
  container_describe(container, &writer, FIELD_CONTAINER);
  end_message(&writer);
  send_answer(container->reply, &writer);
}

static void read_status(struct container *container) {
  struct terminal *terminal = &container->terminal;
  pid_t next = 0;
  switch (read_start_status(container->status.descriptor, &container->failure, &container->about_to_exec, terminal,
                            &next)) {
    case START_PENDING: return;
    case START_NEXT_STAGE: return adopt_second_stage(container, next);
    case START_DONE: finish_start(container, terminal); break;
    case START_FAILED: undo_start(container); break;
    case START_DIED:
      fail_start(container, ECHILD, "the first process of the container ended before the program was started");
      break;
  }
  close_terminal(terminal);
}

static void status_ready(struct watch *watch, uint32_t events) {
  (void)events;
  read_status((struct container *)watch);
}

/* Lists the groups for the clean-up. Groups of steps from `step_limit` on were not created. */
static bool read_cgroups(struct container *container, uint32_t step_limit) {
  for (uint32_t index = 0; index < container->list.count && index < step_limit; index++) {
    const struct step *step = &container->list.steps[index];
    if (step->kind != DO_CGROUP) continue;
    if (container->cgroup_count >= MAX_CGROUPS) return false;
    char *path = strdup(step->path);
    if (path == NULL) return false;
    container->cgroups[container->cgroup_count++] = path;
  }
  return true;
}

static struct container *make_container(const struct start_request *start, struct step_list list, uint8_t *request,
                                        struct reply_address reply) {
  struct container *container = calloc(1, sizeof *container);
  if (container == NULL) return NULL;
  (void)snprintf(container->id, sizeof container->id, "%s", start->id);
  container->status.descriptor = container->pidfd = container->log.descriptor = -1;
  container->terminal = (struct terminal){.master = -1, .slave = -1};
  streams_init(&container->streams, &container->log);
  container->streams.input_once = start->input_once != 0;
  container->open_input = start->input != 0;
  container->hold_output = start->hold_output != 0;
  container->reply = reply;
  container->request = request;
  container->list = list;
  container->start_deadline_ms = monotonic_ms() + START_TIMEOUT_MS;
  container->next = containers;
  containers = container;
  container_count++;
  starting_count++;
  return container;
}

static void launch(struct container *container, const struct start_request *start) {
  if (start->note.length > 0) {
    container->note = malloc(start->note.length);
    if (container->note == NULL) return fail_start(container, ENOMEM, "out of memory");
    memcpy(container->note, start->note.bytes, start->note.length);
    container->note_length = start->note.length;
  }
  if (start->oom_path != NULL) container->oom_path = strdup(start->oom_path);
  if (start->oom_path != NULL && container->oom_path == NULL) return fail_start(container, ENOMEM, "out of memory");
  bool prepared = run_keeper_steps(&container->list, false, -1, &container->failure);
  if (!read_cgroups(container, prepared ? UINT32_MAX : container->failure.step))
    return fail_start(container, ENOMEM, "too many control groups");
  if (!prepared) return undo_start(container);
  if (!log_open(&container->log, start->log_path, &start->log))
    return fail_start(container, errno, "cannot open the log file");
  struct spawn_request request = {
    .list = &container->list, .namespaces = start->namespaces, .cgroup = start->cgroup, .join = -1,
    .joins = &start->joins,
    .input = container->open_input, .terminal = has_step(&container->list, DO_TERMINAL)};
  struct spawned spawned;
  if (spawn(&request, &spawned) < 0) return fail_start(container, errno, "cannot create the first process");
  container->pid = spawned.pid;
  container->pidfd = spawned.pidfd;
  container->started_ms = realtime_ms();
  streams_take_pipes(&container->streams, &spawned);
  if (!loop_add(&container->status, spawned.status, EPOLLIN, status_ready)) {
    (void)close(spawned.status);
    return fail_start(container, errno, "cannot watch the start");
  }
  if (!has_step(&container->list, DO_ENTER_USERS)) connect_and_continue(container);
}

void container_start(struct reader reader, uint8_t *request, struct reply_address reply) {
  struct start_request start = {.joins = {.users = -1}};
  struct step_list list = {0};
  enum keeper_error code = 0;
  const char *text = NULL;
  if (!read_start_request(reader, &start, &list)) {
    code = ERROR_MALFORMED;
    text = "malformed start request";
  } else if (container_find(start.id) != NULL) {
    code = ERROR_EXISTS;
    text = "a container with this ID already exists";
  } else if (container_count >= MAX_CONTAINERS) {
    code = ERROR_LIMIT;
    text = "too many containers on this node";
  } else if (!open_joins(&start.wanted, &list, &start.joins, &text)) {
    code = ERROR_NOT_FOUND;
  }
  struct container *container = code == 0 ? make_container(&start, list, request, reply) : NULL;
  if (container == NULL) {
    if (code == 0) answer_error(reply, ERROR_SYSTEM, 0, "out of memory");
    else answer_error(reply, code, 0, text);
    close_joins(&start.joins);
    free_steps(&list);
    free(request);
    return;
  }
  container->has_pid_namespace = makes_pid_namespace(start.namespaces, &list);
  launch(container, &start);
  close_joins(&start.joins);
}

static void finish_container(struct container *container);

/* Releases output that was held back, and finishes the container if it has ended in the meantime. */
static void release_output(struct container *container) {
  if (container->streams.flow != FLOW_HELD) return;
  held_count--;
  streams_release(&container->streams);
  if (container->exit_pending) finish_container(container);
}

bool container_is_running(const struct container *container) {
  return container->phase == CONTAINER_RUNNING && !container->exit_pending;
}

static void mark_killed(struct container *container) {
  container->killed = true;
  if (container->paused) thaw_groups(container->cgroups, container->cgroup_count);
  container->paused = false;
  release_output(container);
}

void container_signal(struct container *container, int number, struct reply_address reply) {
  bool ended = container->phase != CONTAINER_STARTING && container->phase != CONTAINER_RUNNING;
  if (ended && number == SIGKILL) return answer_ok(reply);
  if (ended) return answer_error(reply, ERROR_NOT_FOUND, ESRCH, "the container has ended");
  int error = pidfd_send_signal(container->pidfd, number, NULL, 0) == 0 ? 0 : errno;
  if (number == SIGKILL && error == ESRCH) error = 0;
  if (error == 0 && number == SIGKILL) mark_killed(container);
  if (error == 0) return answer_ok(reply);
  answer_error(reply, error == ESRCH ? ERROR_NOT_FOUND : ERROR_SYSTEM, error, "cannot send the signal");
}

void container_attach(struct container *container, bool input, bool output, struct reply_address reply) {
  if (container->phase != CONTAINER_RUNNING)
    return answer_error(reply, ERROR_NOT_FOUND, ESRCH, "the container is not running");
  struct attach_request request = {.client = reply.client, .input = input, .output = output};
  if (!attach_client(&container->streams, &request))
    return answer_error(reply, ERROR_LIMIT, 0, "too many streams are open");
  answer_ok(reply);
  if (output) release_output(container);
}

void container_pause(struct container *container, struct reply_address reply) {
  if (!container_is_running(container))
    return answer_error(reply, ERROR_NOT_FOUND, ESRCH, "the container is not running");
  if (container->paused) return answer_ok(reply);
  if (container->freezer > 0) return answer_error(reply, ERROR_PAUSED, EBUSY, "the container is being paused");
  pid_t worker = spawn_worker();
  if (worker == 0) _exit(freeze_groups(container->cgroups, container->cgroup_count));
  if (worker < 0) return answer_error(reply, ERROR_SYSTEM, errno, "cannot create a process that freezes the container");
  container->freezer = worker;
  container->freeze_reply = reply;
}

void container_unpause(struct container *container, struct reply_address reply) {
  if (!container_is_running(container))
    return answer_error(reply, ERROR_NOT_FOUND, ESRCH, "the container is not running");
  if (container->freezer > 0) return answer_error(reply, ERROR_PAUSED, EBUSY, "the container is being paused");
  thaw_groups(container->cgroups, container->cgroup_count);
  container->paused = false;
  answer_ok(reply);
}

static void freezer_ended(struct container *container, int status) {
  int error = WIFEXITED(status) ? WEXITSTATUS(status) : EINTR;
  container->freezer = 0;
  bool gone = !container_is_running(container) || container->killed;
  if (gone) thaw_groups(container->cgroups, container->cgroup_count);
  container->paused = !gone && error == 0;
  if (gone) answer_error(container->freeze_reply, ERROR_NOT_FOUND, ESRCH, "the container is not running");
  else if (error != 0) answer_error(container->freeze_reply, ERROR_SYSTEM, error, "cannot freeze the control group");
  else answer_ok(container->freeze_reply);
}

void container_remove(struct container *container, struct reply_address reply) {
  if (container->phase == CONTAINER_STARTING || container->phase == CONTAINER_RUNNING)
    return answer_error(reply, ERROR_STILL_RUNNING, EBUSY, "the container is still running");
  if (container->phase != CONTAINER_EXITED)
    return answer_error(reply, ERROR_STILL_RUNNING, EBUSY, "the container is already being removed");
  if (try_quick_clean_up(container->id, container->cgroups, container->cgroup_count)) {
    free_container(container);
    return answer_ok(reply);
  }
  container->reply = reply;
  container->phase = CONTAINER_REMOVING;
  if (begin_cleaning(container)) return;
  container->phase = CONTAINER_EXITED;
  answer_error(reply, ERROR_SYSTEM, errno, "cannot create a process that removes the container");
}

/* Handles the end of a container. All its processes are dead, so the pipes contain the rest of the log. */
static void finish_container(struct container *container) {
  int status = container->end_status;
  container->exit_pending = false;
  container->exit_signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
  container->exit_code = exit_code_of(status);
  container->oom_killed = container->oom_path != NULL && count_oom_kills(container->oom_path) > 0;
  container->was_node_full = container->oom_killed && stayed_below_limit(container->oom_path);
  streams_end(&container->streams, container->exit_code);
  log_close(&container->log);
  close_descriptor(&container->pidfd);
  container->paused = false;
  container->phase = CONTAINER_EXITED;
  push_exit_event(container);
}

/* The phase stays RUNNING until the held output is released. */
static void program_ended(struct container *container) {
  container->phase = CONTAINER_RUNNING;
  container->exit_pending = true;
  if (container->streams.flow == FLOW_HELD && !container->killed) return;
  if (container->streams.flow == FLOW_HELD) held_count--;
  finish_container(container);
}

/* Starts a worker that kills the leftover processes of a container without a PID namespace. False on failure. */
static bool begin_ending(struct container *container) {
  container->phase = CONTAINER_ENDING;
  container->cleaner = spawn_worker();
  if (container->cleaner == 0) _exit(kill_all_processes(container->cgroups, container->cgroup_count));
  return container->cleaner > 0;
}

static void first_process_ended(struct container *container, int status) {
  if (container->phase == CONTAINER_STARTING) read_status(container);
  /* The exec has happened, but went unnoticed because the first stage still holds the status socket. Finish now. */
  if (container->phase == CONTAINER_STARTING && container->about_to_exec && container->first_stage != 0) {
    finish_start(container, &container->terminal);
    close_terminal(&container->terminal);
  }
  container->finished_ms = realtime_ms();
  if (container->phase == CONTAINER_STARTING) {
    container->pid = 0;
    return fail_start(container, ECHILD, "the first process of the container ended before the program was started");
  }
  if (container->phase == CONTAINER_UNDOING) {
    container->pid = 0;
    if (!begin_cleaning(container)) finish_undo(container);
    return;
  }
  container->end_status = status;
  if (!container->has_pid_namespace && begin_ending(container)) return;
  program_ended(container);
}

static void cleaner_ended(struct container *container, int status) {
  container->cleaner = 0;
  if (container->phase == CONTAINER_ENDING) return program_ended(container);
  if (container->phase == CONTAINER_UNDOING) return finish_undo(container);
  struct reply_address reply = container->reply;
  int error = WIFEXITED(status) ? WEXITSTATUS(status) : EINTR;
  if (error != 0) {
    container->phase = CONTAINER_EXITED;
    return answer_error(reply, ERROR_SYSTEM, error, "cannot remove the control groups and the folder");
  }
  free_container(container);
  answer_ok(reply);
}

bool container_process_ended(pid_t pid, int status) {
  for (struct container *container = containers; container != NULL; container = container->next) {
    bool alive = (container->phase == CONTAINER_STARTING || container->phase == CONTAINER_RUNNING ||
                  container->phase == CONTAINER_UNDOING) &&
                 !container->exit_pending;
    if (container->pid == pid && container->phase == CONTAINER_STARTING) read_status(container);
    if (container->first_stage == pid) container->first_stage = 0;
    else if (container->pid == pid && alive) first_process_ended(container, status);
    else if (container->freezer == pid) freezer_ended(container, status);
    else if (container->cleaner == pid) cleaner_ended(container, status);
    else continue;
    return true;
  }
  return false;
}

/* Returns the deadline for the start, or for output that is held back; INT64_MAX = none. */
static int64_t deadline_of(const struct container *container) {
  if (container->phase == CONTAINER_STARTING) return container->start_deadline_ms;
  bool held = container->phase == CONTAINER_RUNNING && container->streams.flow == FLOW_HELD;
  return held ? container->streams.held_until_ms : INT64_MAX;
}

int64_t container_next_deadline(void) {
  int64_t nearest = INT64_MAX;
  if (starting_count + held_count == 0) return nearest;
  for (struct container *container = containers; container != NULL; container = container->next)
    if (deadline_of(container) < nearest) nearest = deadline_of(container);
  return nearest;
}

void container_check_deadlines(int64_t now) {
  if (starting_count + held_count == 0) return;
  for (struct container *container = containers; container != NULL; container = container->next) {
    if (deadline_of(container) > now) continue;
    /* Neither function removes a container from the list, so the loop can continue. */
    if (container->phase == CONTAINER_RUNNING) release_output(container);
    else fail_start(container, ETIMEDOUT, "the start took too long");
  }
}
