/* The standard streams of a program. Output goes to the log and to attached clients, which can also send input. */
#ifndef SKEP_STANDARD_STREAMS_H
#define SKEP_STANDARD_STREAMS_H

#include <stdbool.h>
#include <stdint.h>

#include "container/spawn.h"
#include "container/start_status.h"
#include "protocol/wire.h"
#include "server/log_file.h"
#include "server/log_record.h"
#include "server/loop.h"

/* The keeper reads no more input from clients above this limit. One frame can exceed it. */
#define MAX_WAITING_INPUT_BYTES 65536u
/* The longest time for which output is held back until a client attaches. */
#ifndef MAX_HOLD_MS
#define MAX_HOLD_MS 10000
#endif

struct standard_streams;
struct state_writer;

struct output_source {
  struct watch watch;
  struct standard_streams *streams;
  struct log_stream log;
};

struct input_sink {
  struct watch watch;
  struct standard_streams *streams;
  uint8_t *bytes;
  size_t start;
  size_t length;
  /* True when the input must be closed after the waiting bytes were written. */
  bool ending;
};

/* HELD: output is not read until a client attaches. SLOWED: reading is paused because a client is behind. */
enum flow { FLOW_NOT_BEGUN, FLOW_HELD, FLOW_OPEN, FLOW_SLOWED };

struct standard_streams {
  struct output_source outputs[2];
  struct input_sink input;
  /* NULL = no log. */
  struct log_file *log;
  /* The slave of a terminal. The master is the first output, and a copy of it is the input. */
  int slave;
  enum flow flow;
  int64_t held_until_ms;
  bool is_terminal;
  /* True when the program's input ends with the input of the first client that can send input. */
  bool input_once;
  /* True once a client that can send input has attached. */
  bool input_claimed;
  /* Called when a client has disconnected; NULL = never. */
  void (*client_lost)(struct standard_streams *streams);
};

void streams_init(struct standard_streams *streams, struct log_file *log);
/* Takes ownership of the pipes of a child. */
void streams_take_pipes(struct standard_streams *streams, const struct spawned *spawned);
/* Takes ownership of a terminal. If `input` is true, clients can send input. Returns false with errno. */
bool streams_take_terminal(struct standard_streams *streams, struct terminal *terminal, bool input);
/* Called when the program runs. Starts reading its output, or holds it back. */
bool streams_begin(struct standard_streams *streams, bool hold);
void streams_release(struct standard_streams *streams);
/* Called when a client has read data or disconnected. Continues reading when no client is behind. */
void streams_update_flow(struct standard_streams *streams);

bool streams_accept_input(const struct standard_streams *streams);
void streams_write_input(struct standard_streams *streams, const uint8_t *bytes, size_t length);
/* Does nothing for a terminal, whose input has no end. */
void streams_end_input(struct standard_streams *streams);
void streams_resize(struct standard_streams *streams, uint16_t columns, uint16_t rows);
/* Closes the terminal, or the input. */
void streams_hang_up(struct standard_streams *streams);

/* For a takeover, after all clients were disconnected: saves, loads and resumes the streams. */
void streams_write_state(const struct standard_streams *streams, struct state_writer *state);
bool streams_read_state(struct standard_streams *streams, const struct field *field);
bool streams_resume(struct standard_streams *streams);

/* Called when the program has ended. Reads the remaining output, and tells all attached clients. */
void streams_end(struct standard_streams *streams, int exit_code);
/* Closes all streams without telling the clients. */
void streams_close(struct standard_streams *streams);

#endif
