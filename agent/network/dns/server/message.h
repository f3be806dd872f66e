/* Reads DNS messages (RFC 1035, 6891). They come from containers and from the network, so nothing in them is trusted. */
#ifndef SKEP_DNS_MESSAGE_H
#define SKEP_DNS_MESSAGE_H

#include "system.h"

enum { HEADER_BYTES = 12, MAX_LABEL_BYTES = 63, MAX_NAME_BYTES = 255, MAX_MESSAGE_BYTES = 65535 };
enum { AT_FLAGS = 2, AT_QUESTIONS = 4, AT_ANSWERS = 6, AT_AUTHORITIES = 8, AT_ADDITIONALS = 10 };
enum { TYPE_A = 1, TYPE_SOA = 6, TYPE_PTR = 12, TYPE_AAAA = 28, TYPE_OPT = 41 };
enum { TYPE_IXFR = 251, TYPE_AXFR = 252, TYPE_ANY = 255, CLASS_IN = 1, CLASS_ANY = 255 };
enum { NO_ERROR, FORMAT_ERROR, SERVER_FAILURE, NO_SUCH_NAME, NOT_IMPLEMENTED, REFUSED };
enum { RESPONSE = 0x8000, OPERATION = 0x7800, AUTHORITATIVE = 0x400, TRUNCATED = 0x200, CODE = 15 };
enum { WANTS_SIGNATURES = 0x8000 };

struct message {
  uint8_t *bytes;
  size_t length;
};

struct query {
  struct message message;
  bool is_tcp;
  /* In the client's spelling. `?` stands for the bytes that no name in the table has, such as a dot inside a label. */
  char name[MAX_NAME_BYTES + 1];
  unsigned flags, type, class;
  size_t question_end;
  bool has_edns, has_options, wants_signatures;
  unsigned edns_version, udp_bytes;
};

struct record {
  unsigned type, class;
  uint32_t ttl;
  size_t ttl_offset, data_offset, end;
};

/* Beyond the end of a message, these read zero and write nothing. */
unsigned get16(struct message message, size_t offset);
uint32_t get32(struct message message, size_t offset);
void set16(struct message message, size_t offset, unsigned value);

struct message copy_message(struct message message);
void free_message(struct message *message);
unsigned count_records(struct message message);
/* Reads the record that starts at `record->end`. Returns false if it is malformed. */
bool next_record(struct message message, struct record *record);
/* Fills a query from its message. Returns false if that is malformed. */
bool read_query(struct query *query);
/* The question may differ in case, and an error may leave it out. */
bool is_response_to(struct message message, const struct query *query, unsigned id);

#endif
