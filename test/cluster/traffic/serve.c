/*
 * traffic serve PORT: an HTTP server with persistent connections, and a UDP echo server on the same port. Both return
 * the variable IDENTITY. After SIGTERM, the server continues for a while, and asks clients to close their connections.
 */
#include "traffic.h"
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define CONNECTIONS 1000
#define REQUEST_BYTES 2048
/* Long enough for clients with four requests per second to close. For slower ones, set LINGER_MS. */
#define LINGER_MS 1500
#define QUIET_MS 200

static volatile sig_atomic_t told_to_stop;
static char *requests[CONNECTIONS + 2];
static size_t lengths[CONNECTIONS + 2];

static void stop(int number) {
  (void)number;
  told_to_stop = 1;
}

static int listen_at(int type, int port) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
  int yes = 1;
  int descriptor = socket(AF_INET, type | SOCK_CLOEXEC, 0);
  setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
  if (bind(descriptor, (struct sockaddr *)&address, sizeof address) != 0) return -1;
  if (type == SOCK_STREAM && listen(descriptor, 512) != 0) return -1;
  return descriptor;
}

static const char *identity(void) {
  const char *text = getenv("IDENTITY");
  return text == NULL ? "?" : text;
}

/* Lets the kernel select the source address of the response, as most servers do. */
static void answer_datagram(int descriptor) {
  char data[512], answer[1024];
  struct sockaddr_in from;
  socklen_t size = sizeof from;
  ssize_t got = recvfrom(descriptor, data, sizeof data - 1, MSG_DONTWAIT, (struct sockaddr *)&from, &size);
  if (got < 0) return;
  data[got] = '\0';
  int length = snprintf(answer, sizeof answer, "%s %s", data, identity());
  sendto(descriptor, answer, (size_t)length, 0, (struct sockaddr *)&from, size);
}

/* Returns 0 if the connection should be closed. */
static int answer_request(int place, int descriptor) {
  ssize_t got = recv(descriptor, requests[place] + lengths[place], REQUEST_BYTES - 1 - lengths[place], MSG_DONTWAIT);
  if (got < 0 && (errno == EAGAIN || errno == EINTR)) return 1;
  if (got <= 0) return 0;
  lengths[place] += (size_t)got;
  requests[place][lengths[place]] = '\0';
  if (strstr(requests[place], "\r\n\r\n") == NULL) return lengths[place] < REQUEST_BYTES - 1;
  int ends = told_to_stop || strstr(requests[place], "Connection: close") != NULL;
  char answer[1024];
  int length = snprintf(answer, sizeof answer, "HTTP/1.1 200 OK\r\nContent-Length: %zu\r\nConnection: %s\r\n\r\n%s\n",
                        strlen(identity()) + 1, ends ? "close" : "keep-alive", identity());
  lengths[place] = 0;
  return send(descriptor, answer, (size_t)length, MSG_NOSIGNAL) == length && !ends;
}

static void take(struct pollfd *polled, nfds_t *count) {
  int descriptor = accept4(polled[0].fd, NULL, NULL, SOCK_CLOEXEC);
  if (descriptor < 0) return;
  if (*count >= CONNECTIONS + 2) {
    close(descriptor);
    return;
  }
  if (requests[*count] == NULL) requests[*count] = malloc(REQUEST_BYTES);
  if (requests[*count] == NULL) exit(1);
  lengths[*count] = 0;
  polled[(*count)++] = (struct pollfd){.fd = descriptor, .events = POLLIN};
}

static void forget(struct pollfd *polled, nfds_t *count, nfds_t place) {
  close(polled[place].fd);
  nfds_t last = --*count;
  char *unused = requests[place];
  polled[place] = polled[last];
  requests[place] = requests[last];
  lengths[place] = lengths[last];
  requests[last] = unused;
}

static int linger_ms(void) {
  const char *text = getenv("LINGER_MS");
  return text == NULL ? LINGER_MS : atoi(text);
}

int serve(int port) {
  static struct pollfd polled[CONNECTIONS + 2];
  struct sigaction action = {.sa_handler = stop};
  sigaction(SIGTERM, &action, NULL);
  sigaction(SIGINT, &action, NULL);
  nfds_t count = 2;
  polled[0] = (struct pollfd){.fd = listen_at(SOCK_STREAM, port), .events = POLLIN};
  polled[1] = (struct pollfd){.fd = listen_at(SOCK_DGRAM, port), .events = POLLIN};
  if (polled[0].fd < 0 || polled[1].fd < 0) return perror("cannot listen"), 1;
  int64_t ends_ms = 0, heard_ms = now_ms();
  for (;;) {
    if (poll(polled, count, 50) < 0 && errno != EINTR) return 1;
    int64_t now = now_ms();
    if (told_to_stop && ends_ms == 0) ends_ms = now + linger_ms(), heard_ms = now;
    if (ends_ms != 0 && (now > ends_ms || (count == 2 && now > heard_ms + QUIET_MS))) return 0;
    if (polled[0].revents != 0) take(polled, &count), heard_ms = now;
    if (polled[1].revents != 0) answer_datagram(polled[1].fd), heard_ms = now;
    for (nfds_t place = 2; place < count; place++)
      if (polled[place].revents != 0 && !answer_request((int)place, polled[place].fd)) forget(polled, &count, place--);
  }
}
