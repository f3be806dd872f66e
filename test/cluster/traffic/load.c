/*
 * traffic load INTERVAL_MS LOG KIND:HOST:PORT:LABEL …: sends requests to `traffic serve`, with a thread for each flow.
 * Kinds: new (a TCP connection for each request), kept (a lasting one), udp (a socket for each), flow (a lasting one).
 * The log has a line for each failure (F), and a summary of each flow every few seconds (S):
 *   F startMs endMs kind label lastAnswerer stage/reason@address
 *   S nowMs kind label answered again worstMs
 * `again` counts reopened connections, and datagrams that were sent once more without a response.
 */
#include "traffic.h"
#include <arpa/inet.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define FLOWS 128
#define TIMEOUT_MS 4000
#define DATAGRAM_MS 1500
#define DATAGRAMS 2
#define TELL_MS 2000
#define NAME_BYTES 96

struct flow {
  char kind[8], host[64], label[32];
  int port, descriptor;
  char answerer[NAME_BYTES], address[INET_ADDRSTRLEN];
  const char *stage;
  const char *reason;
  unsigned sequence;
  long answered, again;
  int64_t worst_ms, told_ms;
};

static struct flow flows[FLOWS];
static int64_t interval_ms;
static FILE *report;

static int failed(struct flow *flow, const char *stage) {
  flow->stage = stage;
  if (flow->reason == NULL) flow->reason = strerrorname_np(errno);
  return -1;
}

static void hang_up(struct flow *flow) {
  if (flow->descriptor >= 0) close(flow->descriptor);
  flow->descriptor = -1;
}

static int open_flow(struct flow *flow, int type, int64_t timeout_ms) {
  struct sockaddr_in peer = {.sin_family = AF_INET, .sin_port = htons((uint16_t)flow->port)};
  if (resolve(flow->host, &peer.sin_addr, &flow->reason) != 0) return failed(flow, "name");
  flow->reason = NULL;
  inet_ntop(AF_INET, &peer.sin_addr, flow->address, sizeof flow->address);
  flow->descriptor = open_socket(type, timeout_ms);
  if (flow->descriptor < 0) return failed(flow, "socket");
  if (connect(flow->descriptor, (struct sockaddr *)&peer, sizeof peer) != 0) return failed(flow, "connect");
  return 0;
}

static void remember(struct flow *flow, const char *answerer) {
  snprintf(flow->answerer, sizeof flow->answerer, "%.*s", (int)strcspn(answerer, "\r\n"), answerer);
}

/* Sends a request over the open connection. Returns 1 if the server wants to close it. */
static int exchange(struct flow *flow, int keeps) {
  char request[128], answer[1024];
  int length = snprintf(request, sizeof request, "GET / HTTP/1.1\r\nHost: x\r\nConnection: %s\r\n\r\n", keeps ? "keep-alive" : "close");
  size_t used = 0;
  if (send(flow->descriptor, request, (size_t)length, MSG_NOSIGNAL) != length) return failed(flow, "send");
  for (;;) {
    ssize_t got = recv(flow->descriptor, answer + used, sizeof answer - 1 - used, 0);
    if (got == 0) flow->reason = "closed";
    if (got <= 0) return failed(flow, used == 0 ? "answer" : "half");
    used += (size_t)got;
    answer[used] = '\0';
    char *body = strstr(answer, "\r\n\r\n");
    if (body == NULL || strchr(body + 4, '\n') == NULL) continue;
    remember(flow, body + 4);
    return strstr(answer, "Connection: close") != NULL;
  }
}

static int ask_new(struct flow *flow) {
  int result = open_flow(flow, SOCK_STREAM, TIMEOUT_MS);
  if (result == 0) result = exchange(flow, 0);
  hang_up(flow);
  return result < 0 ? -1 : 0;
}

static int ask_kept(struct flow *flow) {
  char byte;
  /* A server can close a connection between two requests. */
  if (flow->descriptor >= 0 && recv(flow->descriptor, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0) hang_up(flow);
  if (flow->descriptor < 0) {
    flow->again++;
    if (open_flow(flow, SOCK_STREAM, TIMEOUT_MS) != 0) return -1;
  }
  int result = exchange(flow, 1);
  if (result == 1) hang_up(flow);
  return result < 0 ? -1 : 0;
}

/* Waits for the response to `data`, and ignores late responses to earlier datagrams. */
static int await_answer(struct flow *flow, const char *data, size_t length) {
  char answer[1024];
  int64_t limit = now_ms() + DATAGRAM_MS;
  while (now_ms() < limit) {
    ssize_t got = recv(flow->descriptor, answer, sizeof answer - 1, 0);
    if (got <= 0) return failed(flow, "answer");
    answer[got] = '\0';
    if (strncmp(answer, data, length) != 0 || answer[length] != ' ') continue;
    remember(flow, answer + length + 1);
    return 0;
  }
  flow->reason = "late";
  return failed(flow, "answer");
}

static int ask_datagram(struct flow *flow, int keeps) {
  char data[64];
  int result = -1;
  if (flow->descriptor < 0 && open_flow(flow, SOCK_DGRAM, DATAGRAM_MS) != 0) return -1;
  int length = snprintf(data, sizeof data, "%u", ++flow->sequence);
  for (int sent = 0; sent < DATAGRAMS && result != 0; sent++) {
    flow->reason = NULL;
    if (sent > 0) flow->again++;
    if (send(flow->descriptor, data, (size_t)length, 0) != length) result = failed(flow, "send");
    else result = await_answer(flow, data, (size_t)length);
  }
  if (result == 0 && !keeps) hang_up(flow);
  return result;
}

static int ask_once(struct flow *flow) {
  flow->reason = NULL;
  if (strcmp(flow->kind, "new") == 0) return ask_new(flow);
  if (strcmp(flow->kind, "kept") == 0) return ask_kept(flow);
  return ask_datagram(flow, strcmp(flow->kind, "flow") == 0);
}

static void tell(struct flow *flow, int64_t now) {
  fprintf(report, "S %lld %s %s %ld %ld %lld\n", (long long)now, flow->kind, flow->label, flow->answered, flow->again,
          (long long)flow->worst_ms);
  flow->answered = flow->again = 0;
  flow->worst_ms = 0;
  flow->told_ms = now;
}

static void *run_flow(void *argument) {
  struct flow *flow = argument;
  flow->told_ms = now_ms();
  for (;;) {
    int64_t start = now_ms();
    int result = ask_once(flow);
    int64_t end = now_ms();
    if (result != 0) {
      /* The socket of a flow stays open, to test that a client with a constant source address recovers. */
      if (strcmp(flow->kind, "flow") != 0) hang_up(flow);
      fprintf(report, "F %lld %lld %s %s %s %s/%s@%s\n", (long long)start, (long long)end, flow->kind, flow->label,
              flow->answerer[0] == '\0' ? "-" : flow->answerer, flow->stage, flow->reason, flow->address);
    } else {
      flow->answered++;
      if (end - start > flow->worst_ms) flow->worst_ms = end - start;
    }
    if (end - flow->told_ms >= TELL_MS) tell(flow, end);
    sleep_ms(start + interval_ms - now_ms());
  }
  return NULL;
}

static void leave(int number) {
  (void)number;
  _exit(0);
}

int load(int argc, char **argv) {
  interval_ms = atoi(argv[0]);
  report = fopen(argv[1], "ae");
  if (report == NULL) return perror(argv[1]), 1;
  setvbuf(report, NULL, _IOLBF, 0);
  signal(SIGTERM, leave);
  signal(SIGINT, leave);
  for (int place = 0; place + 2 < argc && place < FLOWS; place++) {
    struct flow *flow = &flows[place];
    pthread_t thread;
    flow->descriptor = -1;
    if (sscanf(argv[place + 2], "%7[^:]:%63[^:]:%d:%31s", flow->kind, flow->host, &flow->port, flow->label) != 4) {
      fprintf(stderr, "not a flow: %s\n", argv[place + 2]);
      return 2;
    }
    if (pthread_create(&thread, NULL, run_flow, flow) != 0) return perror("no thread"), 1;
    sleep_ms(interval_ms / (argc - 2));
  }
  for (;;) pause();
}

int ask(const char *host, int port) {
  struct flow flow = {.kind = "new", .port = port, .descriptor = -1};
  snprintf(flow.host, sizeof flow.host, "%s", host);
  if (ask_new(&flow) == 0) return puts(flow.answerer), 0;
  fprintf(stderr, "%s: %s\n", flow.stage, flow.reason);
  return 1;
}
