#include "response.h"
#include "table.h"
#include <arpa/inet.h>

/* Larger datagrams may be fragmented (DNS flag day 2020). */
enum { PLAIN_UDP_BYTES = 512, MAX_UDP_BYTES = 1232 };
enum { RECORD_HEAD_BYTES = 12, EDNS_BYTES = 11, QUESTION_POINTER = 0xc000 | HEADER_BYTES };
/* A response repeats the operation, RD and CD. BADVERS is 16, of which the EDNS record has the upper bits. */
enum { REPEATED_FLAGS = 0x7910, RECURSION_AVAILABLE = 0x80, BAD_VERSION = 0x100 };
/* Short, because the name may exist a second later. */
enum { NEGATIVE_TTL_SECONDS = 1 };

struct data {
  unsigned type, ttl;
  size_t length;
  uint8_t bytes[MAX_NAME_BYTES];
};

/* The server and the mailbox are the root. Of the five numbers, only the last is set (RFC 2308). */
static const struct data NEGATIVE = {TYPE_SOA, NEGATIVE_TTL_SECONDS, 22, {[21] = NEGATIVE_TTL_SECONDS}};

static uint8_t buffer[MAX_MESSAGE_BYTES];
static struct message draft = {buffer, 0};

size_t response_limit(const struct query *query) {
  if (query->is_tcp) return MAX_MESSAGE_BYTES;
  if (query->udp_bytes < PLAIN_UDP_BYTES) return PLAIN_UDP_BYTES;
  return query->udp_bytes < MAX_UDP_BYTES ? query->udp_bytes : MAX_UDP_BYTES;
}

static void append(const void *bytes, size_t length) {
  require(length <= sizeof buffer - draft.length, "fit the response");
  memcpy(buffer + draft.length, bytes, length);
  draft.length += length;
}

static void append16(unsigned value) { append(&(uint16_t){htons((uint16_t)value)}, 2); }

static void begin(const struct query *query) {
  draft.length = 0;
  append(query->message.bytes, query->question_end);
  memset(buffer + AT_ANSWERS, 0, HEADER_BYTES - AT_ANSWERS);
}

static struct message finish(const struct query *query, unsigned flags) {
  set16(draft, AT_FLAGS, flags | RESPONSE | RECURSION_AVAILABLE | (query->flags & REPEATED_FLAGS));
  if (query->has_edns) {
    set16(draft, AT_ADDITIONALS, 1);
    append("", 1);
    append16(TYPE_OPT);
    append16(MAX_UDP_BYTES);
    append16(query->edns_version > 0 ? BAD_VERSION : 0);
    append16(query->wants_signatures ? WANTS_SIGNATURES : 0);
    append16(0);
  }
  return copy_message(draft);
}

static bool append_record(const struct query *query, size_t section, const struct data *data) {
  size_t needed = RECORD_HEAD_BYTES + data->length + (query->has_edns ? EDNS_BYTES : 0);
  if (draft.length + needed > response_limit(query)) return false;
  append16(QUESTION_POINTER);
  append16(data->type);
  append16(CLASS_IN);
  append16(data->ttl >> 16);
  append16(data->ttl);
  append16((unsigned)data->length);
  append(data->bytes, data->length);
  set16(draft, section, get16(draft, section) + 1);
  return true;
}

static bool encode_name(char *name, struct data *data) {
  data->length = 0;
  while (name != NULL) {
    const char *label = strsep(&name, ".");
    size_t length = strlen(label);
    if (length == 0 || length > MAX_LABEL_BYTES || data->length + length + 2 > sizeof data->bytes) return false;
    data->bytes[data->length++] = (uint8_t)length;
    memcpy(data->bytes + data->length, label, length);
    data->length += length;
  }
  data->bytes[data->length++] = 0;
  return true;
}

/* Reads the next record of the wanted type. Skips those that DNS cannot express. */
static bool next_data(const char **records, unsigned wanted, struct data *data) {
  char type[8], ttl[12], text[MAX_NAME_BYTES + 1];
  while (next_word(records, type, sizeof type) && next_word(records, ttl, sizeof ttl) &&
         next_word(records, text, sizeof text)) {
    data->type = strcmp(type, "A") == 0 ? TYPE_A : strcmp(type, "AAAA") == 0 ? TYPE_AAAA : TYPE_PTR;
    if (wanted != TYPE_ANY && wanted != data->type) continue;
    data->ttl = (unsigned)strtoul(ttl, NULL, 10);
    data->length = data->type == TYPE_A ? sizeof(struct in_addr) : sizeof(struct in6_addr);
    if (data->type == TYPE_A && inet_pton(AF_INET, text, data->bytes) == 1) return true;
    if (data->type == TYPE_AAAA && inet_pton(AF_INET6, text, data->bytes) == 1) return true;
    if (strcmp(type, "PTR") == 0 && encode_name(text, data)) return true;
  }
  return false;
}

/* Appends the records with the numbers `from` and up, before `to`. */
static bool append_range(const struct query *query, const char *records, unsigned from, unsigned to) {
  struct data data;
  for (unsigned index = 0; index < to && next_data(&records, query->type, &data); index++)
    if (index >= from && !append_record(query, AT_ANSWERS, &data)) return false;
  return true;
}

struct message build_answer(const struct query *query, const char *answer) {
  /* One for each family, because programs ask for both, and would otherwise skip every second task. */
  static unsigned rotations[2];
  char kind[16];
  if (query->edns_version > 0) return build_empty(query, AUTHORITATIVE);
  if (!next_word(&answer, kind, sizeof kind)) return build_empty(query, SERVER_FAILURE);
  struct data data;
  unsigned count = 0;
  for (const char *rest = answer; next_data(&rest, query->type, &data);) count++;
  unsigned first = count > 0 && strcmp(kind, "rotating") == 0 ? rotations[query->type == TYPE_A]++ % count : 0;
  begin(query);
  bool fits = count == 0 ? append_record(query, AT_AUTHORITIES, &NEGATIVE)
                         : append_range(query, answer, first, count) && append_range(query, answer, 0, first);
  return finish(query, AUTHORITATIVE | (fits ? 0 : TRUNCATED) | (strcmp(kind, ABSENT) == 0 ? NO_SUCH_NAME : NO_ERROR));
}

struct message build_empty(const struct query *query, unsigned flags) {
  begin(query);
  return finish(query, flags);
}

struct message build_format_error(const struct query *query) {
  struct query header = {.message = query->message, .flags = query->flags, .question_end = HEADER_BYTES};
  struct message response = build_empty(&header, FORMAT_ERROR);
  set16(response, AT_QUESTIONS, 0);
  return response;
}
