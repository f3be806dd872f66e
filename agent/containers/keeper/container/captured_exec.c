#include "container/captured_exec.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/pidfd.h>

#include "container/start_status.h"
#include "protocol/steps.h"
#include "protocol/wire.h"
#include "scope.h"
#include "server/answers.h"
#include "server/loop.h"

/*
 * The delay after a kill before the answer is sent anyway. If a process of the container traces the program, the kernel
 * does not report its end to the keeper.
 */
#define UNREAPED_GRACE_MS 1000

struct captured {
  struct execution execution;
  int status;
  bool timed_out;
  uint32_t length;
  uint8_t bytes[MAX_CAPTURED_BYTES];
};

/* Reads output, and discards everything beyond MAX_CAPTURED_BYTES. Returns false at end of file or on an error. */
static bool read_output(struct captured *program) {
  static uint8_t chunk[16384];
  ssize_t received = read(program->execution.watch.descriptor, chunk, sizeof chunk);
  if (received < 0) return errno == EAGAIN || errno == EINTR;
  if (received == 0) return false;
  size_t space = MAX_CAPTURED_BYTES - program->length;
  size_t taken = (size_t)received < space ? (size_t)received : space;
  memcpy(program->bytes + program->length, chunk, taken);
  program->length += (uint32_t)taken;
  return true;
}

static void output_ready(struct watch *watch, uint32_t events) {
  (void)events;
  if (!read_output((struct captured *)watch)) loop_close(watch);
}

static struct execution *create(uint64_t timeout_ms, struct reply_address reply) {
  struct captured *program = (struct captured *)execution_create(&captured_exec, sizeof *program, reply);
  if (program == NULL) {
    answer_error(reply, ERROR_SYSTEM, ENOMEM, "out of memory");
    return NULL;
  }
  program->status = -1;
  if (timeout_ms > MAX_CAPTURED_EXEC_MS) timeout_ms = MAX_CAPTURED_EXEC_MS;
  execution_set_deadline(&program->execution, monotonic_ms() + (int64_t)timeout_ms);
  return &program->execution;
}

static void prepare(const struct execution *execution, struct spawn_request *request) {
  (void)execution;
  request->merged_output = true;
}

static void on_clone(struct execution *execution, const struct spawned *spawned) {
  ((struct captured *)execution)->status = spawned->status;
  if (!loop_add(&execution->watch, spawned->output, EPOLLIN, output_ready)) (void)close(spawned->output);
}

/* Reads the status socket. Returns true when it contains the report of a failed step. */
static bool read_failure(const struct captured *program, struct step_failure *failure) {
  struct terminal terminal = {.master = -1, .slave = -1};
  bool about_to_exec = false;
  pid_t next;
  enum start_status status;
  do status = read_start_status(program->status, failure, &about_to_exec, &terminal, &next);
  while (status == START_NEXT_STAGE);
  close_terminal(&terminal);
  return status == START_FAILED;
}

static void answer(const struct captured *program, int exit_code) {
  struct reply_address reply = program->execution.reply;
  struct writer writer = {0};
  begin_message(&writer, MESSAGE_OK, reply.request);
  write_number(&writer, FIELD_EXIT_CODE, (uint64_t)exit_code);
  write_number(&writer, FIELD_TIMED_OUT, program->timed_out ? 1 : 0);
  write_field(&writer, FIELD_OUTPUT, program->bytes, program->length);
  end_message(&writer);
  send_answer(reply, &writer);
}

static void on_exit_status(struct execution *execution, int status) {
  struct captured *program = (struct captured *)execution;
  struct step_failure failure;
  bool failed = read_failure(program, &failure);
  /* Drains the pipe with a few reads, without waiting for end of file: a leftover process may keep it open. */
  for (int turn = 0; turn < 8 && execution->watch.descriptor >= 0; turn++)
    if (!read_output(program)) break;
  if (failed && !program->timed_out) execution_answer_failure(execution, &failure);
  else answer(program, exit_code_of(status));
  execution_free(execution);
}

/* Kills the program with its children. They share a process group, because the program is a session leader. */
static void kill_program(struct captured *program) {
  program->timed_out = true;
  if (kill(-program->execution.pid, SIGKILL) < 0 && errno != ESRCH) return;
  (void)pidfd_send_signal(program->execution.pidfd, SIGKILL, NULL, 0);
}

static void on_deadline(struct execution *execution) {
  struct captured *program = (struct captured *)execution;
  if (program->timed_out) return on_exit_status(execution, SIGKILL);
  kill_program(program);
  execution_set_deadline(execution, execution->deadline_ms + UNREAPED_GRACE_MS);
}

static void close_program(struct execution *execution) { close_descriptor(&((struct captured *)execution)->status); }

const struct execution_kind captured_exec = {
  .option = FIELD_TIMEOUT_MS,
  .needs_option = true,
  .create = create,
  .prepare = prepare,
  .on_clone = on_clone,
  .on_deadline = on_deadline,
  .on_exit = on_exit_status,
  .close = close_program,
};

void captured_exec_cancel_all(const char *reason) {
  struct execution *execution;
  while ((execution = execution_next(&captured_exec, NULL)) != NULL) {
    kill_program((struct captured *)execution);
    answer_error(execution->reply, ERROR_BUSY, 0, reason);
    execution_free(execution);
  }
}
