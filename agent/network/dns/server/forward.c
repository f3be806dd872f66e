#include "forward.h"
#include "cache.h"
#include "channel.h"
#include "response.h"
#include "table.h"
#include <arpa/inet.h>
#include <net/if.h>
#include <sys/random.h>

/* The total is shorter than the 5 s after which most programs ask again. */
enum { STEP_MS = 1000, TOTAL_MS = 4000, AVOIDED_MS = 30000, MAX_ATTEMPTS = 4, MAX_RESOLVERS = 3, MAX_AVOIDED = 256 };

union address {
  struct sockaddr_in6 six;
  struct sockaddr_in four;
  struct sockaddr any;
};

struct resolver {
  union address address;
  bool has_failed, has_answered, is_late;
};

/* Each has its own socket, so that its port cannot be guessed (RFC 5452). */
struct attempt {
  struct channel channel;
  struct resolver *resolver;
  bool is_sent;
};

struct race {
  const struct query *query;
  char *resolver_list;
  /* The query with a random ID, and the best response so far. */
  struct message request, response;
  struct resolver resolvers[MAX_RESOLVERS];
  struct attempt attempts[MAX_ATTEMPTS];
  size_t resolver_count, started;
  int64_t step_at_ms, end_at_ms;
};

/* The resolvers that are asked last, because they did not answer. */
static struct avoided {
  union address address;
  int64_t until_ms;
} avoided[MAX_AVOIDED];

static struct avoided *find_avoided(const union address *address) {
  for (size_t index = 0; index < MAX_AVOIDED; index++)
    if (memcmp(&avoided[index].address, address, sizeof *address) == 0) return &avoided[index];
  return NULL;
}

static void remember(const struct resolver *resolver) {
  static size_t oldest;
  struct avoided *entry = find_avoided(&resolver->address);
  if (resolver->has_answered && entry != NULL) entry->until_ms = 0;
  if (resolver->has_answered || !(resolver->is_late || resolver->has_failed)) return;
  if (entry == NULL) entry = &avoided[oldest++ % MAX_AVOIDED];
  *entry = (struct avoided){resolver->address, now_ms() + AVOIDED_MS};
}

/* A link-local IPv6 address may end with `%` and the name or number of an interface. */
static bool parse_address(char *text, uint16_t port, union address *address) {
  const char *host = strsep(&text, "%");
  *address = (union address){.six = {.sin6_family = AF_INET6, .sin6_port = htons(port)}};
  if (text != NULL) {
    unsigned index = if_nametoindex(text);
    address->six.sin6_scope_id = index != 0 ? index : (uint32_t)strtoul(text, NULL, 10);
  }
  if (inet_pton(AF_INET6, host, &address->six.sin6_addr) == 1) return true;
  address->four.sin_family = AF_INET;
  return inet_pton(AF_INET, host, &address->four.sin_addr) == 1;
}

static void add_resolvers(struct race *race, bool wants_avoided, int64_t now) {
  const char *list = race->resolver_list;
  char host[128], port[8];
  union address address;
  while (next_word(&list, host, sizeof host) && next_word(&list, port, sizeof port)) {
    if (!parse_address(host, (uint16_t)strtoul(port, NULL, 10), &address)) continue;
    const struct avoided *entry = find_avoided(&address);
    if ((entry != NULL && entry->until_ms > now) == wants_avoided && race->resolver_count < MAX_RESOLVERS)
      race->resolvers[race->resolver_count++].address = address;
  }
}

/* Starts again after the last one, because packets may have been lost. */
static struct resolver *next_resolver(struct race *race) {
  for (size_t step = 0; step < race->resolver_count && race->started < MAX_ATTEMPTS; step++) {
    struct resolver *resolver = &race->resolvers[(race->started + step) % race->resolver_count];
    if (!resolver->has_failed) return resolver;
  }
  return NULL;
}

static void ask_next(struct race *race) {
  for (struct resolver *resolver; (resolver = next_resolver(race)) != NULL; resolver->has_failed = true) {
    const struct sockaddr *address = &resolver->address.any;
    int descriptor = socket(address->sa_family, (race->query->is_tcp ? SOCK_STREAM : SOCK_DGRAM) | SOCK_NONBLOCK, 0);
    struct attempt *attempt = &race->attempts[race->started++];
    *attempt = (struct attempt){.channel = {.descriptor = descriptor, .is_ready = true}, .resolver = resolver};
    if (descriptor < 0) continue;
    /* A connected socket receives only packets of this resolver, and learns when its port is closed. */
    if (connect(descriptor, address, sizeof resolver->address) == 0 || errno == EINPROGRESS) return;
    close_channel(&attempt->channel);
  }
}

struct race *start_race(const struct query *query, const char *resolvers) {
  struct race *race = allocate(sizeof *race);
  int64_t now = now_ms();
  race->query = query;
  race->resolver_list = duplicate(resolvers, strlen(resolvers) + 1);
  race->request = copy_message(query->message);
  require(getrandom(race->request.bytes, 2, 0) == 2, "get a random ID");
  race->step_at_ms = now + STEP_MS;
  race->end_at_ms = now + TOTAL_MS;
  add_resolvers(race, false, now);
  add_resolvers(race, true, now);
  ask_next(race);
  return race;
}

static enum progress send_request(const struct race *race, struct channel *channel) {
  if (race->query->is_tcp) return write_frame(channel, race->request);
  return write(channel->descriptor, race->request.bytes, race->request.length) < 0 ? BROKEN : COMPLETE;
}

static enum progress advance_attempt(struct race *race, struct attempt *attempt) {
  struct channel *channel = &attempt->channel;
  if (!channel->is_ready) return WAITING;
  if (!attempt->is_sent) {
    enum progress sending = send_request(race, channel);
    attempt->is_sent = sending == COMPLETE;
    return sending == BROKEN ? BROKEN : WAITING;
  }
  struct message message;
  enum progress reading = race->query->is_tcp ? read_frame(channel, &message) : read_datagram(channel, &message, NULL);
  if (reading != COMPLETE) return reading;
  if (!is_response_to(message, race->query, get16(race->request, 0))) {
    free_message(&message);
    return WAITING;
  }
  attempt->resolver->has_answered = true;
  free_message(&race->response);
  race->response = message;
  /* After these, the C library also asks the next resolver. */
  unsigned code = get16(message, AT_FLAGS) & CODE;
  return code == SERVER_FAILURE || code == NOT_IMPLEMENTED || code == REFUSED ? BROKEN : COMPLETE;
}

static struct message end_race(struct race *race) {
  struct message response = race->response.bytes != NULL ? race->response : build_empty(race->query, SERVER_FAILURE);
  set16(response, 0, get16(race->query->message, 0));
  cache_keep(race->query, race->resolver_list, response);
  for (size_t index = 0; index < race->started; index++) close_channel(&race->attempts[index].channel);
  for (size_t index = 0; index < race->resolver_count; index++) remember(&race->resolvers[index]);
  free_message(&race->request);
  free(race->resolver_list);
  free(race);
  return response;
}

struct message advance_race(struct race *race) {
  int64_t now = now_ms();
  if (now >= race->step_at_ms) {
    race->step_at_ms += STEP_MS;
    for (size_t index = 0; index < race->started; index++) race->attempts[index].resolver->is_late = true;
    ask_next(race);
  }
  bool is_running = false;
  for (struct attempt *attempt = race->attempts; attempt < race->attempts + race->started; attempt++) {
    enum progress progress = advance_attempt(race, attempt);
    if (progress == COMPLETE) return end_race(race);
    if (progress == BROKEN) {
      close_channel(&attempt->channel);
      attempt->resolver->has_failed = true;
      ask_next(race);
    }
    if (attempt->channel.descriptor >= 0) is_running = true;
  }
  if (!is_running || now >= race->end_at_ms) return end_race(race);
  for (struct attempt *attempt = race->attempts; attempt < race->attempts + race->started; attempt++)
    wake_for(&attempt->channel, attempt->is_sent ? POLLIN : POLLOUT);
  wake_at(race->step_at_ms);
  return (struct message){0};
}
