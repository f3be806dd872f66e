#include "exchange.h"
#include "cache.h"
#include "forward.h"
#include "lookup.h"
#include "response.h"
#include "table.h"
#include <sys/socket.h>

enum { IDLE_MS = 10000, MAX_ROUTE_WAIT_MS = 250, ROUTE_POLL_MS = 2, DATAGRAMS_PER_TURN = 64 };
/* Queries are small. This limits the memory of those that wait. */
enum { MAX_QUERY_BYTES = 4096 };
/* One client can have an eighth of each limit, so that it cannot block the others. */
enum { MAX_CONNECTIONS = 256, MAX_WAITING = 1024, CLIENT_SHARE = 8 };

struct exchange {
  struct exchange *next;
  struct sockaddr_in client;
  struct channel connection;
  struct query query;
  struct race *race;
  struct message response;
  /* The client connects as soon as it has the response, so the routes of this change have to exist first. */
  uint64_t awaited_change;
  int64_t held_until_ms, idle_at_ms;
};

static struct exchange *exchanges;

static bool is_connection(const struct exchange *exchange) { return exchange->connection.descriptor >= 0; }
static bool is_forwarded(const struct exchange *exchange) { return exchange->race != NULL; }
static bool is_held(const struct exchange *exchange) { return exchange->awaited_change != 0; }

static bool has_room(struct sockaddr_in client, bool (*counts)(const struct exchange *), unsigned limit) {
  unsigned all = 0, own = 0;
  for (const struct exchange *other = exchanges; other != NULL; other = other->next) {
    if (!counts(other)) continue;
    all++;
    if (other->client.sin_addr.s_addr == client.sin_addr.s_addr) own++;
  }
  return all < limit && own < limit / CLIENT_SHARE;
}

static uint64_t table_number(const char *key) {
  const char *value = table_find("%s", key);
  return value == NULL ? 0 : strtoull(value, NULL, 10);
}

/* The time counts once for each change, so a daemon that ended in the middle of one delays nothing for long. */
static void hold_for_routes(struct exchange *exchange) {
  static uint64_t last_change;
  static int64_t until_ms;
  uint64_t change = table_number("change");
  if (change <= table_number("routed") || !has_room(exchange->client, is_held, MAX_WAITING)) return;
  if (change != last_change) until_ms = now_ms() + MAX_ROUTE_WAIT_MS;
  exchange->awaited_change = last_change = change;
  exchange->held_until_ms = until_ms;
}

/* Returns no bytes if it has started a race, or if the message is no query: servers must not answer each other. */
static struct message respond(struct exchange *exchange, struct message message) {
  struct query *query = &exchange->query;
  *query = (struct query){.message = message, .is_tcp = is_connection(exchange)};
  if (message.length < HEADER_BYTES || (get16(message, AT_FLAGS) & RESPONSE) != 0) return (struct message){0};
  if (!read_query(query) || message.length > MAX_QUERY_BYTES) return build_format_error(query);
  if ((query->flags & OPERATION) != 0) return build_empty(query, NOT_IMPLEMENTED);
  if (query->class != CLASS_IN && query->class != CLASS_ANY) return build_empty(query, REFUSED);
  if (query->type == TYPE_AXFR || query->type == TYPE_IXFR) return build_empty(query, REFUSED);
  /* The daemon writes the table before it starts a container, so a table that is newer than the query knows it. */
  if (!table_refresh()) return build_empty(query, SERVER_FAILURE);
  struct finding found = look_up(exchange->client.sin_addr, query);
  if (found.answer != NULL) {
    hold_for_routes(exchange);
    return build_answer(query, found.answer);
  }
  struct message cached = cache_find(query, found.resolvers);
  if (cached.bytes != NULL) return cached;
  if (!has_room(exchange->client, is_forwarded, MAX_WAITING)) return build_empty(query, SERVER_FAILURE);
  exchange->race = start_race(query, found.resolvers);
  return (struct message){0};
}

static struct exchange *add_exchange(struct sockaddr_in client, int descriptor) {
  struct exchange *exchange = allocate(sizeof *exchange);
  exchange->client = client;
  exchange->connection.descriptor = descriptor;
  exchange->idle_at_ms = now_ms() + IDLE_MS;
  struct exchange **last = &exchanges;
  while (*last != NULL) last = &(*last)->next;
  return *last = exchange;
}

void receive_datagrams(struct channel *udp) {
  struct message message;
  struct sockaddr_in client;
  for (int count = 0; count < DATAGRAMS_PER_TURN && read_datagram(udp, &message, &client) == COMPLETE; count++) {
    struct exchange *exchange = add_exchange(client, -1);
    exchange->response = respond(exchange, message);
  }
}

void accept_connection(struct channel *tcp) {
  struct sockaddr_in client = {0};
  int descriptor = accept4(tcp->descriptor, &client, &(socklen_t){sizeof client}, SOCK_NONBLOCK);
  if (descriptor >= 0 && has_room(client, is_connection, MAX_CONNECTIONS)) (void)add_exchange(client, descriptor);
  else close_descriptor(&descriptor);
}

static bool await_client(struct exchange *exchange, short events) {
  if (now_ms() >= exchange->idle_at_ms) return false;
  wake_for(&exchange->connection, events);
  return true;
}

static bool send_response(struct exchange *exchange, int udp) {
  struct message *response = &exchange->response;
  if (!is_connection(exchange)) {
    /* If this fails, the datagram is lost like any other, and the client asks again. */
    (void)sendto(udp, response->bytes, response->length, 0, &exchange->client, sizeof exchange->client);
    return false;
  }
  enum progress progress = write_frame(&exchange->connection, *response);
  if (progress != COMPLETE) return progress == WAITING && await_client(exchange, POLLOUT);
  free_message(response);
  free_message(&exchange->query.message);
  exchange->idle_at_ms = now_ms() + IDLE_MS;
  return await_client(exchange, POLLIN);
}

/* Returns false when the exchange is over. */
static bool advance(struct exchange *exchange, int udp) {
  if (exchange->query.message.bytes == NULL) {
    struct message message;
    enum progress progress = exchange->connection.is_ready ? read_frame(&exchange->connection, &message) : WAITING;
    if (progress != COMPLETE) return progress == WAITING && await_client(exchange, POLLIN);
    exchange->response = respond(exchange, message);
  }
  if (is_forwarded(exchange)) {
    exchange->response = advance_race(exchange->race);
    if (exchange->response.bytes == NULL) return true;
    exchange->race = NULL;
  }
  if (is_held(exchange) && exchange->awaited_change > table_number("routed") && now_ms() < exchange->held_until_ms) {
    wake_at(now_ms() + ROUTE_POLL_MS);
    return true;
  }
  exchange->awaited_change = 0;
  return exchange->response.bytes != NULL && send_response(exchange, udp);
}

bool advance_exchanges(int udp) {
  for (struct exchange **place = &exchanges; *place != NULL;) {
    struct exchange *exchange = *place;
    if (advance(exchange, udp)) {
      place = &exchange->next;
      continue;
    }
    *place = exchange->next;
    close_channel(&exchange->connection);
    free_message(&exchange->query.message);
    free_message(&exchange->response);
    free(exchange);
  }
  return exchanges != NULL;
}
