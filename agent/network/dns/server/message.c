#include "message.h"
#include <ctype.h>

enum { QUESTION_TAIL_BYTES = 4, RECORD_TAIL_BYTES = 10, POINTER = 0xc0 };

unsigned get16(struct message message, size_t offset) {
  return offset + 2 > message.length ? 0 : (unsigned)message.bytes[offset] << 8 | message.bytes[offset + 1];
}

uint32_t get32(struct message message, size_t offset) {
  return get16(message, offset) << 16 | get16(message, offset + 2);
}

void set16(struct message message, size_t offset, unsigned value) {
  if (offset + 2 > message.length) return;
  message.bytes[offset] = (uint8_t)(value >> 8);
  message.bytes[offset + 1] = (uint8_t)value;
}

struct message copy_message(struct message message) {
  return (struct message){duplicate(message.bytes, message.length), message.length};
}

void free_message(struct message *message) {
  free(message->bytes);
  *message = (struct message){0};
}

unsigned count_records(struct message message) {
  return get16(message, AT_ANSWERS) + get16(message, AT_AUTHORITIES) + get16(message, AT_ADDITIONALS);
}

/* Returns the offset after a name, or 0. Pointers are not followed, so they cannot loop. */
static size_t skip_name(struct message message, size_t start) {
  for (size_t offset = start; offset < message.length && offset - start < MAX_NAME_BYTES;) {
    size_t length = message.bytes[offset];
    if (length == 0) return offset + 1;
    if (length >= POINTER) return offset + 2;
    if (length > MAX_LABEL_BYTES) return 0;
    offset += length + 1;
  }
  return 0;
}

bool next_record(struct message message, struct record *record) {
  size_t tail = skip_name(message, record->end);
  record->type = get16(message, tail);
  record->class = get16(message, tail + 2);
  record->ttl_offset = tail + 4;
  record->ttl = get32(message, record->ttl_offset);
  record->data_offset = tail + RECORD_TAIL_BYTES;
  record->end = record->data_offset + get16(message, tail + 8);
  return tail != 0 && record->end <= message.length;
}

/* Returns the offset after the name of the question, or 0. */
static size_t read_name(struct query *query) {
  struct message message = query->message;
  size_t used = 0;
  for (size_t offset = HEADER_BYTES; offset < message.length;) {
    size_t length = message.bytes[offset++], end = offset + length;
    query->name[used] = '\0';
    if (length == 0) return offset;
    if (length > MAX_LABEL_BYTES || end > message.length || end - HEADER_BYTES >= MAX_NAME_BYTES) return 0;
    if (used > 0) query->name[used++] = '.';
    for (; offset < end; offset++) {
      uint8_t byte = message.bytes[offset];
      query->name[used++] = isgraph(byte) && byte != '.' ? (char)byte : '?';
    }
  }
  return 0;
}

bool read_query(struct query *query) {
  struct message message = query->message;
  query->flags = get16(message, AT_FLAGS);
  size_t tail = read_name(query);
  query->question_end = tail + QUESTION_TAIL_BYTES;
  if (get16(message, AT_QUESTIONS) != 1 || tail == 0 || query->question_end > message.length) return false;
  query->type = get16(message, tail);
  query->class = get16(message, tail + 2);
  struct record record = {.end = query->question_end};
  for (unsigned left = count_records(message); left > 0; left--) {
    if (!next_record(message, &record)) return false;
    if (record.type != TYPE_OPT) continue;
    if (query->has_edns) return false;
    query->has_edns = true;
    query->udp_bytes = record.class;
    query->edns_version = record.ttl >> 16 & 0xff;
    query->wants_signatures = (record.ttl & WANTS_SIGNATURES) != 0;
    query->has_options = record.end > record.data_offset;
  }
  return true;
}

bool is_response_to(struct message message, const struct query *query, unsigned id) {
  unsigned flags = get16(message, AT_FLAGS), questions = get16(message, AT_QUESTIONS);
  if (message.length < HEADER_BYTES || get16(message, 0) != id) return false;
  if ((flags & (RESPONSE | OPERATION)) != RESPONSE) return false;
  if (questions == 0) return (flags & CODE) != NO_ERROR;
  if (questions != 1 || message.length < query->question_end) return false;
  size_t tail = query->question_end - QUESTION_TAIL_BYTES;
  /* The lengths of labels are smaller than any letter. */
  for (size_t offset = HEADER_BYTES; offset < tail; offset++)
    if (tolower(message.bytes[offset]) != tolower(query->message.bytes[offset])) return false;
  return get32(message, tail) == get32(query->message, tail);
}
