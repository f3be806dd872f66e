#include "cache.h"
#include "response.h"
#include <ctype.h>

enum { ENTRIES = 1000, MAX_RESPONSE_BYTES = 4096, MAX_KEY_BYTES = 640, MAX_SECONDS = 30, MAX_NEGATIVE_SECONDS = 5 };
/* The flags of a query that change its answer: the operation, AA, RD, AD and CD. */
enum { QUERY_FLAGS = 0x7d30 };

static struct entry {
  char *key;
  uint32_t hash;
  struct message response;
  int64_t kept_at_ms, expires_at_ms;
} entries[ENTRIES];
static size_t oldest;

/* Returns false if the answer is not for others: options of EDNS, such as cookies, belong to one client. */
static bool write_key(char key[MAX_KEY_BYTES], const struct query *query, const char *resolvers) {
  if (query->has_options || query->edns_version > 0 || strchr(query->name, '?') != NULL) return false;
  int length = snprintf(key, MAX_KEY_BYTES, "%u %d %d %u %u %s %s", query->flags & QUERY_FLAGS, query->has_edns,
                        query->wants_signatures, query->class, query->type, query->name, resolvers);
  if (length < 0 || length >= MAX_KEY_BYTES) return false;
  for (int index = 0; index < length; index++) key[index] = (char)tolower((uint8_t)key[index]);
  return true;
}

static uint32_t lower(uint32_t left, uint32_t right) { return left < right ? left : right; }

/* The lowest TTL. A negative answer needs the SOA record of its zone, whose last field also counts (RFC 2308). */
static uint32_t lifetime_seconds(const struct query *query, struct message response) {
  unsigned flags = get16(response, AT_FLAGS), code = flags & CODE, answers = get16(response, AT_ANSWERS);
  if ((flags & TRUNCATED) != 0 || (code != NO_ERROR && code != NO_SUCH_NAME)) return 0;
  if (get16(response, AT_QUESTIONS) != 1 || response.length > MAX_RESPONSE_BYTES) return 0;
  uint32_t lowest = MAX_SECONDS, negative = 0;
  struct record record = {.end = query->question_end};
  for (unsigned index = 0; index < count_records(response); index++) {
    if (!next_record(response, &record)) return 0;
    if (record.type != TYPE_OPT) lowest = lower(lowest, record.ttl);
    bool is_authority = index >= answers && index < answers + get16(response, AT_AUTHORITIES);
    if (is_authority && record.type == TYPE_SOA && record.end - record.data_offset >= 4)
      negative = lower(MAX_NEGATIVE_SECONDS, get32(response, record.end - 4));
  }
  return code == NO_ERROR && answers > 0 ? lowest : lower(lowest, negative);
}

void cache_keep(const struct query *query, const char *resolvers, struct message response) {
  char key[MAX_KEY_BYTES];
  uint32_t seconds = lifetime_seconds(query, response);
  if (seconds == 0 || !write_key(key, query, resolvers)) return;
  struct entry *entry = &entries[oldest++ % ENTRIES];
  free(entry->key);
  free_message(&entry->response);
  int64_t now = now_ms();
  *entry = (struct entry){duplicate(key, strlen(key) + 1), hash_text(key), copy_message(response), now,
                          now + seconds * 1000};
}

static struct message as_response_to(const struct query *query, struct message kept, uint32_t age_seconds) {
  if (kept.length > response_limit(query)) return build_empty(query, TRUNCATED);
  struct message response = copy_message(kept);
  set16(response, 0, get16(query->message, 0));
  for (size_t offset = HEADER_BYTES; offset < query->question_end && offset < response.length; offset++)
    response.bytes[offset] = query->message.bytes[offset];
  struct record record = {.end = query->question_end};
  for (unsigned left = count_records(response); left > 0 && next_record(response, &record); left--) {
    if (record.type == TYPE_OPT) continue;
    uint32_t ttl = record.ttl - lower(record.ttl, age_seconds);
    set16(response, record.ttl_offset, ttl >> 16);
    set16(response, record.ttl_offset + 2, ttl);
  }
  return response;
}

struct message cache_find(const struct query *query, const char *resolvers) {
  char key[MAX_KEY_BYTES];
  if (!write_key(key, query, resolvers)) return (struct message){0};
  uint32_t hash = hash_text(key);
  int64_t now = now_ms();
  for (const struct entry *entry = entries; entry < entries + ENTRIES; entry++)
    if (entry->hash == hash && entry->expires_at_ms > now && strcmp(entry->key, key) == 0)
      return as_response_to(query, entry->response, (uint32_t)((now - entry->kept_at_ms) / 1000));
  return (struct message){0};
}
