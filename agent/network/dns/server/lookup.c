#include "lookup.h"
#include "response.h"
#include "table.h"
#include <ctype.h>

/* The longest prefix wins. */
static const char *find_client(struct in_addr client) {
  for (int length = 32; length >= 0; length--) {
    uint32_t base = length == 0 ? 0 : ntohl(client.s_addr) & UINT32_MAX << (32 - length);
    const char *found =
        table_find("client %u.%u.%u.%u/%d", base >> 24, base >> 16 & 255, base >> 8 & 255, base & 255, length);
    if (found != NULL) return found;
  }
  return NULL;
}

static const char *find_in_zone(const char *zone, const char *spelled, const char *name) {
  const char *found = table_find("name %s %s", zone, name);
  if (found != NULL) {
    const char *exact = table_find("name %s %s", zone, spelled);
    return exact != NULL ? exact : found;
  }
  const char *dot = strchr(name, '.');
  if (dot != NULL && dot == strrchr(name, '.') && strchr(dot, '_') != NULL)
    found = table_find("before-underscore %s %.*s", zone, (int)(dot - name), name);
  for (; found == NULL && dot != NULL; dot = strchr(dot + 1, '.')) found = table_find("below %s %s", zone, dot + 1);
  return found;
}

struct finding look_up(struct in_addr client, const struct query *query) {
  char name[sizeof query->name], zone[128];
  for (size_t index = 0; index < sizeof name; index++) name[index] = (char)tolower((uint8_t)query->name[index]);
  for (const char *zones = find_client(client); next_word(&zones, zone, sizeof zone);) {
    const char *answer = find_in_zone(zone, query->name, name);
    if (answer != NULL) return (struct finding){.answer = answer};
    const char *resolvers = table_find("forward %s", zone);
    if (resolvers != NULL) return (struct finding){.resolvers = resolvers};
  }
  return (struct finding){.answer = ABSENT};
}
