#include "container/stream_exec.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/pidfd.h>

#include "container/container.h"
#include "container/start_status.h"
#include "protocol/steps.h"
#include "server/answers.h"
#include "server/attach.h"
#include "server/loop.h"
#include "server/standard_streams.h"

struct streamed {
  struct execution execution;
  struct standard_streams streams;
  bool running;
  /* True when the client was told that the program does not run. */
  bool has_failed;
  bool about_to_exec;
  bool open_input;
  struct step_failure failure;
  struct terminal terminal;
};

/* Disconnects the client. The program continues to run. */
static void disconnect_client(struct streamed *program) {
  program->streams.client_lost = NULL;
  attached_finish(&program->streams);
}

static void close_program(struct execution *execution) {
  struct streamed *program = (struct streamed *)execution;
  disconnect_client(program);
  streams_close(&program->streams);
  close_terminal(&program->terminal);
}

static void kill_program(struct streamed *program) {
  if (program->execution.pid > 0) (void)pidfd_send_signal(program->execution.pidfd, SIGKILL, NULL, 0);
}

/* Reports a failed start once, disconnects the client and kills the process. NULL `text` = report the failed step. */
static void fail(struct streamed *program, int error, const char *text) {
  struct execution *execution = &program->execution;
  if (program->has_failed) return;
  program->has_failed = true;
  execution_set_deadline(execution, INT64_MAX);
  if (text != NULL) answer_error(execution->reply, ERROR_SYSTEM, error, text);
  else execution_answer_failure(execution, &program->failure);
  disconnect_client(program);
  loop_close(&execution->watch);
  kill_program(program);
}

static void finish_start(struct streamed *program) {
  struct execution *execution = &program->execution;
  bool is_terminal = has_step(&execution->list, DO_TERMINAL);
  if (is_terminal && !streams_take_terminal(&program->streams, &program->terminal, program->open_input))
    return fail(program, errno, "cannot use the terminal");
  if (!streams_begin(&program->streams, false)) return fail(program, errno, "cannot read the output");
  program->running = true;
  execution_set_deadline(execution, INT64_MAX);
  loop_close(&execution->watch);
  free_steps(&execution->list);
  free(execution->request);
  execution->request = NULL;
  struct writer writer = {0};
  begin_message(&writer, MESSAGE_OK, execution->reply.request);
  write_number(&writer, FIELD_PID, (uint64_t)execution->pid);
  end_message(&writer);
  send_answer(execution->reply, &writer);
  attached_resume_input(&program->streams);
}

static void read_status(struct streamed *program) {
  if (program->running || program->has_failed) return;
  pid_t next;
  switch (read_start_status(program->execution.watch.descriptor, &program->failure, &program->about_to_exec,
                            &program->terminal, &next)) {
    case START_PENDING: return;
    case START_DONE: return finish_start(program);
    case START_FAILED: return fail(program, 0, NULL);
    case START_NEXT_STAGE:
    case START_DIED: return fail(program, ECHILD, "the process ended before the program was started");
  }
}

static void status_ready(struct watch *watch, uint32_t events) {
  (void)events;
  read_status((struct streamed *)watch);
}

static void client_lost(struct standard_streams *streams) {
  struct execution *execution = NULL;
  while ((execution = execution_next(&stream_exec, execution)) != NULL) {
    struct streamed *program = (struct streamed *)execution;
    if (&program->streams != streams) continue;
    if (program->running) streams_hang_up(streams);
    else kill_program(program);
    return;
  }
}

static struct streamed *make_program(struct reply_address reply) {
  struct streamed *program = (struct streamed *)execution_create(&stream_exec, sizeof *program, reply);
  if (program == NULL) return NULL;
  streams_init(&program->streams, NULL);
  program->terminal = (struct terminal){.master = -1, .slave = -1};
  return program;
}

static struct execution *create(uint64_t input, struct reply_address reply) {
  struct streamed *program = make_program(reply);
  struct attach_request request = {.client = reply.client, .input = input != 0, .output = true};
  if (program != NULL) program->streams.input_once = true;
  if (program == NULL || !attach_client(&program->streams, &request)) {
    if (program != NULL) execution_free(&program->execution);
    answer_error(reply, ERROR_LIMIT, 0, "too many streams are open");
    return NULL;
  }
  program->streams.client_lost = client_lost;
  program->open_input = request.input;
  execution_set_deadline(&program->execution, monotonic_ms() + START_TIMEOUT_MS);
  return &program->execution;
}

static void prepare(const struct execution *execution, struct spawn_request *request) {
  request->input = ((const struct streamed *)execution)->open_input;
  request->terminal = has_step(&execution->list, DO_TERMINAL);
}

static void on_clone(struct execution *execution, const struct spawned *spawned) {
  struct streamed *program = (struct streamed *)execution;
  streams_take_pipes(&program->streams, spawned);
  if (loop_add(&execution->watch, spawned->status, EPOLLIN, status_ready)) return;
  (void)close(spawned->status);
  fail(program, errno, "cannot watch the start");
}

static void on_deadline(struct execution *execution) {
  fail((struct streamed *)execution, ETIMEDOUT, "the start took too long");
}

static void on_exit_status(struct execution *execution, int status) {
  struct streamed *program = (struct streamed *)execution;
  read_status(program);
  if (program->running) streams_end(&program->streams, exit_code_of(status));
  else fail(program, ECHILD, "the process ended before the program was started");
  execution_free(execution);
}

const struct execution_kind stream_exec = {
  .option = FIELD_INPUT,
  .create = create,
  .prepare = prepare,
  .on_clone = on_clone,
  .on_deadline = on_deadline,
  .on_exit = on_exit_status,
  .close = close_program,
};

static const struct state_member members[] = {
  {STATE_PID, STATE_INT, offsetof(struct streamed, execution.pid)},
  {STATE_PIDFD, STATE_DESCRIPTOR, offsetof(struct streamed, execution.pidfd)},
};

const struct execution *stream_exec_next(const struct execution *execution) {
  do execution = execution_next(&stream_exec, execution);
  while (execution != NULL && !((const struct streamed *)execution)->running);
  return execution;
}

void stream_exec_write_state(const struct execution *execution, struct state_writer *state) {
  size_t start = begin_nested(&state->fields, STATE_PROGRAM);
  state_write_members(state, STATE_MEMBERS(members), execution);
  streams_write_state(&((const struct streamed *)execution)->streams, state);
  end_nested(&state->fields, start);
}

bool stream_exec_read_state(const struct field *field) {
  struct streamed *program = make_program((struct reply_address){0});
  if (program == NULL) return false;
  program->running = true;
  struct reader reader = {.at = field->bytes, .end = field->bytes + field->length};
  struct field member;
  enum read_result result;
  while ((result = read_field(&reader, &member)) == READ_FIELD) {
    bool good = member.tag == STATE_STREAMS ? streams_read_state(&program->streams, &member)
                                            : state_read_member(&member, STATE_MEMBERS(members), program);
    if (!good) return false;
  }
  return result == READ_END && program->execution.pid > 0 && program->execution.pidfd >= 0 &&
         streams_resume(&program->streams);
}
