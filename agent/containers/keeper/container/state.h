/* The state that a keeper saves for its successor: fields as in wire.h, in a sealed file in memory. */
#ifndef SKEP_STATE_H
#define SKEP_STATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "protocol/wire.h"

/* Readers ignore unknown tags. So this number changes only when a new tag must not be ignored. */
#define STATE_FORMAT_NUMBER 1
/* `--can-resume FORMAT` exits with this code if it supports the format. An unrelated program is unlikely to use it. */
#define CAN_RESUME_EXIT 73

/* Numbers of removed tags must not be reused. */
enum state_tag {
  STATE_FORMAT = 1,
  STATE_INSTANCE = 2,
  STATE_LISTENER = 3,
  STATE_OPEN_FILES = 4,
  STATE_WRONG_PID_NAMESPACE = 5,
  STATE_CONTAINER = 6,
  STATE_PROGRAM = 7,
  /* The last field, which detects a truncated file. */
  STATE_END = 8,

  STATE_ID = 20,
  STATE_PHASE = 21,
  STATE_PID = 22,
  STATE_PIDFD = 23,
  STATE_FIRST_STAGE = 24,
  STATE_OWN_PIDS = 25,
  STATE_STARTED_MS = 26,
  STATE_FINISHED_MS = 27,
  STATE_EXIT_CODE = 28,
  STATE_EXIT_SIGNAL = 29,
  STATE_OOM_KILLED = 30,
  STATE_ENDED_UNSEEN = 31,
  STATE_END_STATUS = 32,
  STATE_PAUSED = 33,
  STATE_KILLED = 34,
  STATE_OPEN_INPUT = 35,
  STATE_HOLD_OUTPUT = 36,
  STATE_CGROUP = 37,
  STATE_OOM_PATH = 38,
  STATE_NOTE = 39,
  STATE_STREAMS = 40,
  STATE_LOG = 41,
  STATE_NODE_FULL = 50,

  STATE_OUTPUT = 60,
  STATE_ERRORS = 61,
  STATE_INPUT = 62,
  STATE_SLAVE = 63,
  STATE_FLOW = 64,
  STATE_HELD_UNTIL_MS = 65,
  STATE_IS_TERMINAL = 66,
  STATE_INPUT_ONCE = 67,
  STATE_INPUT_CLAIMED = 68,
  STATE_INPUT_ENDING = 69,
  STATE_WAITING_INPUT = 70,
  STATE_PARTIAL_OUTPUT = 71,
  STATE_PARTIAL_ERRORS = 72,

  STATE_LOG_FILE = 80,
  STATE_LOG_DISCARDS = 81,
  STATE_LOG_END = 82,
  STATE_LOG_MAX_BYTES = 83,
  STATE_LOG_MAX_FILES = 84,
  STATE_LOG_PATH = 85,
  STATE_LOST_RECORDS = 86,
  STATE_LOST_BYTES = 87,
  STATE_LOST_ERROR = 88,
};

/* The fields, and the descriptors in them, which stay open for the next program. */
struct state_writer {
  struct writer fields;
  int *descriptors;
  size_t count;
  size_t capacity;
  bool failed;
};

/* The type of a struct member. All types are written as numbers. */
enum state_kind { STATE_BOOL, STATE_INT, STATE_LONG, STATE_DESCRIPTOR };

/* A struct member, and the tag under which it is saved. */
struct state_member {
  uint16_t tag;
  enum state_kind kind;
  size_t offset;
};

#define STATE_MEMBERS(members) (members), sizeof(members) / sizeof(members)[0]

/* Writes all members in the list. Descriptors that are -1 are omitted. */
void state_write_members(struct state_writer *state, const struct state_member *members, size_t count,
                         const void *object);
/* Sets the member that belongs to a field, if it is in the list. Returns false for an invalid field. */
bool state_read_member(const struct field *field, const struct state_member *members, size_t count, void *object);
void state_write_descriptor(struct state_writer *state, uint16_t tag, int descriptor);
bool state_read_descriptor(const struct field *field, int *out);
/* Copies the bytes of a field; an empty field leaves `bytes` unchanged. Returns false when memory is exhausted. */
bool state_copy_bytes(const struct field *field, uint8_t **bytes, size_t *length);
bool state_copy_string(const struct field *field, char **out);
void free_state(struct state_writer *state);

#endif
