#include "server/answers.h"

#include <errno.h>
#include <string.h>

#include "server/server.h"

void send_answer(struct reply_address reply, struct writer *writer) {
  bool whole = !writer->failed;
  if (whole) server_send(reply.client, writer->bytes, writer->length);
  free_writer(writer);
  if (!whole) answer_error(reply, ERROR_LIMIT, EMSGSIZE, "the answer is too long");
}

void answer_ok(struct reply_address reply) {
  struct writer writer = {0};
  begin_message(&writer, MESSAGE_OK, reply.request);
  end_message(&writer);
  send_answer(reply, &writer);
}

static void send_error(struct reply_address reply, struct writer *writer) {
  end_message(writer);
  if (!writer->failed) server_send(reply.client, writer->bytes, writer->length);
  free_writer(writer);
}

void answer_error(struct reply_address reply, enum keeper_error code, int error, const char *text) {
  struct writer writer = {0};
  begin_message(&writer, MESSAGE_ERROR, reply.request);
  write_number(&writer, FIELD_ERROR_CODE, code);
  write_number(&writer, FIELD_ERRNO, (uint64_t)error);
  write_string(&writer, FIELD_ERROR_TEXT, text);
  send_error(reply, &writer);
}

void write_failure(struct writer *writer, uint32_t request, enum keeper_error code, const struct step_failure *failure,
                   const char *step_name) {
  begin_message(writer, MESSAGE_ERROR, request);
  write_number(writer, FIELD_ERROR_CODE, code);
  write_number(writer, FIELD_ERRNO, (uint64_t)failure->error);
  write_string(writer, FIELD_ERROR_TEXT, failure->text[0] != 0 ? failure->text : strerror(failure->error));
  write_number(writer, FIELD_STEP_INDEX, failure->step);
  write_string(writer, FIELD_STEP_NAME, step_name);
}

void answer_failed_step(struct reply_address reply, const struct step_failure *failure, const char *name) {
  struct writer writer = {0};
  write_failure(&writer, reply.request, ERROR_STEP_FAILED, failure, name);
  send_error(reply, &writer);
}
