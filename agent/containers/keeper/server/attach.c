#include "server/attach.h"

#include <stdlib.h>

#include "protocol/wire.h"
#include "server/server.h"

struct attachment {
  struct attachment *next;
  struct standard_streams *streams;
  uint64_t client;
  bool input;
  bool output;
  /* True when the program's input is closed as soon as this client's input ends. */
  bool ends_input;
  /* True when the client got the message that the program accepts no more input. */
  bool knows_input_closed;
};

static struct attachment *attachments;

static struct attachment *find_attachment(uint64_t client) {
  for (struct attachment *attachment = attachments; attachment != NULL; attachment = attachment->next)
    if (attachment->client == client) return attachment;
  return NULL;
}

static void forget(struct attachment *attachment) {
  for (struct attachment **link = &attachments; *link != NULL; link = &(*link)->next) {
    if (*link != attachment) continue;
    *link = attachment->next;
    break;
  }
  free(attachment);
}

static void send_empty(uint64_t client, uint16_t kind) {
  uint8_t frame[FRAME_HEADER_BYTES + MESSAGE_HEADER_BYTES];
  write_header(frame, kind, 0, 0);
  server_send(client, frame, sizeof frame);
}

bool attach_client(struct standard_streams *streams, const struct attach_request *request) {
  struct attachment *attachment = calloc(1, sizeof *attachment);
  if (attachment == NULL) return false;
  if (!server_make_stream(request->client)) {
    free(attachment);
    return false;
  }
  *attachment = (struct attachment){
    .next = attachments,
    .streams = streams,
    .client = request->client,
    .input = request->input,
    .output = request->output,
    .ends_input = request->input && streams->input_once && !streams->input_claimed,
  };
  if (request->input) streams->input_claimed = true;
  attachments = attachment;
  return true;
}

size_t attached_backlog(const struct standard_streams *streams) {
  size_t largest = 0;
  for (const struct attachment *attachment = attachments; attachment != NULL; attachment = attachment->next) {
    if (attachment->streams != streams || !attachment->output) continue;
    size_t backlog = server_backlog(attachment->client);
    if (backlog > largest) largest = backlog;
  }
  return largest;
}

void attached_deliver(const struct standard_streams *streams, const uint8_t *frame, size_t length) {
  for (const struct attachment *attachment = attachments; attachment != NULL; attachment = attachment->next)
    if (attachment->streams == streams && attachment->output) server_send(attachment->client, frame, length);
}

void attached_resume_input(const struct standard_streams *streams) {
  for (const struct attachment *attachment = attachments; attachment != NULL; attachment = attachment->next)
    if (attachment->streams == streams && attachment->input) server_resume(attachment->client);
}

static void report_closed_input(struct attachment *attachment) {
  if (!attachment->knows_input_closed) send_empty(attachment->client, MESSAGE_STREAM_END_OF_INPUT);
  attachment->knows_input_closed = true;
}

void attached_input_closed(const struct standard_streams *streams) {
  for (struct attachment *attachment = attachments; attachment != NULL; attachment = attachment->next)
    if (attachment->streams == streams && attachment->input) report_closed_input(attachment);
  attached_resume_input(streams);
}

/* Removes the first client of these streams from the list. Returns false when there is none. */
static bool take_client(const struct standard_streams *streams, uint64_t *client) {
  for (struct attachment *attachment = attachments; attachment != NULL; attachment = attachment->next) {
    if (attachment->streams != streams) continue;
    *client = attachment->client;
    forget(attachment);
    return true;
  }
  return false;
}

void attached_end(struct standard_streams *streams, int exit_code) {
  uint64_t client;
  while (take_client(streams, &client)) {
    struct writer writer = {0};
    begin_message(&writer, MESSAGE_STREAM_ENDED, 0);
    write_number(&writer, FIELD_EXIT_CODE, (uint64_t)exit_code);
    end_message(&writer);
    if (!writer.failed) server_send(client, writer.bytes, writer.length);
    free_writer(&writer);
    server_finish(client);
  }
}

/* Disconnects a client with a reason. `code` 0 = no error code. */
static void send_detached(uint64_t client, const char *reason, enum keeper_error code) {
  struct writer writer = {0};
  begin_message(&writer, MESSAGE_STREAM_DETACHED, 0);
  write_string(&writer, FIELD_ERROR_TEXT, reason);
  if (code != 0) write_number(&writer, FIELD_ERROR_CODE, code);
  end_message(&writer);
  if (!writer.failed) server_send(client, writer.bytes, writer.length);
  free_writer(&writer);
  server_finish(client);
}

void detach_clients(struct standard_streams *streams, const char *reason) {
  uint64_t client;
  while (take_client(streams, &client)) send_detached(client, reason, 0);
}

void attached_finish(struct standard_streams *streams) {
  uint64_t client;
  while (take_client(streams, &client)) server_finish(client);
}

static void detach(struct attachment *attachment) {
  struct standard_streams *streams = attachment->streams;
  bool ends_input = attachment->ends_input;
  forget(attachment);
  if (ends_input) streams_end_input(streams);
  streams_update_flow(streams);
  if (streams->client_lost != NULL) streams->client_lost(streams);
}

void stream_client_gone(uint64_t client) {
  struct attachment *attachment = find_attachment(client);
  if (attachment != NULL) detach(attachment);
}

void stream_client_stalled(uint64_t client) {
  struct attachment *attachment = find_attachment(client);
  if (attachment == NULL) return;
  send_detached(client, "the client took no output for a minute", 0);
  detach(attachment);
}

void detach_all_clients(const char *reason) {
  while (attachments != NULL) {
    struct attachment *attachment = attachments;
    send_detached(attachment->client, reason, ERROR_BUSY);
    detach(attachment);
  }
}

void stream_client_drained(uint64_t client) {
  struct attachment *attachment = find_attachment(client);
  if (attachment != NULL) streams_update_flow(attachment->streams);
}

bool stream_accepts_frames(uint64_t client) {
  const struct attachment *attachment = find_attachment(client);
  return attachment == NULL || streams_accept_input(attachment->streams);
}

static bool resize(const struct attachment *attachment, struct reader reader) {
  uint64_t columns = 0;
  uint64_t rows = 0;
  struct field field;
  enum read_result result;
  while ((result = read_field(&reader, &field)) == READ_FIELD) {
    bool good = (field.tag == FIELD_COLUMNS && field_number(&field, &columns)) ||
                (field.tag == FIELD_ROWS && field_number(&field, &rows));
    if (!good) return false;
  }
  if (result != READ_END || columns > UINT16_MAX || rows > UINT16_MAX) return false;
  streams_resize(attachment->streams, (uint16_t)columns, (uint16_t)rows);
  return true;
}

bool stream_message(uint64_t client, const uint8_t *bytes, size_t length) {
  struct attachment *attachment = find_attachment(client);
  uint16_t kind = read_u16(bytes);
  bytes += MESSAGE_HEADER_BYTES;
  length -= MESSAGE_HEADER_BYTES;
  if (attachment == NULL) return true;
  switch (kind) {
    case MESSAGE_STREAM_INPUT:
      if (!attachment->input) return false;
      if (attachment->streams->input.watch.descriptor < 0) report_closed_input(attachment);
      else streams_write_input(attachment->streams, bytes, length);
      return true;
    case MESSAGE_STREAM_END_OF_INPUT:
      if (attachment->ends_input) streams_end_input(attachment->streams);
      attachment->ends_input = false;
      return length == 0;
    case MESSAGE_STREAM_RESIZE: return resize(attachment, (struct reader){.at = bytes, .end = bytes + length});
    default: return false;
  }
}
