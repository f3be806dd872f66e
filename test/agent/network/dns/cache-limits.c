/* usage: cache-limits QUERY RESPONSE COUNT AGE-MS, with the messages in hexadecimal.
   Keeps the response of COUNT resolvers in the cache, moves the clock, and prints 1 or 0 for whether each is left. */
#include "cache.h"

static long clock_ms;

int clock_gettime(clockid_t id, struct timespec *time) {
  (void)id;
  *time = (struct timespec){clock_ms / 1000, clock_ms % 1000 * 1000000};
  return 0;
}

static struct message parse(const char *text) {
  struct message message = {allocate(strlen(text) / 2), strlen(text) / 2};
  for (size_t index = 0; index < message.length; index++) sscanf(text + 2 * index, "%2hhx", message.bytes + index);
  return message;
}

static const char *resolver(int number) {
  static char name[16];
  snprintf(name, sizeof name, "%d", number);
  return name;
}

int main(int count, char **words) {
  require(count == 5, "read the arguments");
  struct query query = {.message = parse(words[1]), .is_tcp = true};
  require(read_query(&query), "read the query");
  for (int number = 0; number < atoi(words[3]); number++) cache_keep(&query, resolver(number), parse(words[2]));
  clock_ms += atol(words[4]);
  for (int number = 0; number < atoi(words[3]); number++) putchar(cache_find(&query, resolver(number)).bytes ? '1' : '0');
}
