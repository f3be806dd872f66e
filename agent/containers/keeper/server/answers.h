#ifndef SKEP_ANSWERS_H
#define SKEP_ANSWERS_H

#include <stdint.h>

#include "protocol/steps.h"
#include "protocol/wire.h"

/* The receiver of an answer. It is identified by number, because the client may disconnect before the answer. */
struct reply_address {
  uint64_t client;
  uint32_t request;
};

void answer_ok(struct reply_address reply);
void answer_error(struct reply_address reply, enum keeper_error code, int error, const char *text);
void answer_failed_step(struct reply_address reply, const struct step_failure *failure, const char *name);
void write_failure(struct writer *writer, uint32_t request, enum keeper_error code, const struct step_failure *failure,
                   const char *step_name);
/* Sends a complete message, and frees the writer. */
void send_answer(struct reply_address reply, struct writer *writer);

#endif
