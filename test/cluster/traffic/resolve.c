/* A DNS client, because a static program has no resolver, and to report each kind of error. */
#include "traffic.h"
#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define DNS_PORT 53
#define ATTEMPTS 2
#define ATTEMPT_MS 2000
#define HEADER_BYTES 12

static int find_server(struct sockaddr_in *server) {
  FILE *file = fopen("/etc/resolv.conf", "re");
  if (file == NULL) return -1;
  char line[256], address[64];
  int found = -1;
  while (found != 0 && fgets(line, sizeof line, file) != NULL)
    if (sscanf(line, "nameserver %63s", address) == 1 && inet_aton(address, &server->sin_addr)) found = 0;
  fclose(file);
  server->sin_family = AF_INET;
  server->sin_port = htons(DNS_PORT);
  return found;
}

static size_t write_query(unsigned char *query, const char *name, unsigned id) {
  memset(query, 0, HEADER_BYTES);
  query[0] = (unsigned char)(id >> 8), query[1] = (unsigned char)id;
  query[2] = 1; /* recursion desired */
  query[5] = 1; /* one question */
  size_t used = HEADER_BYTES;
  for (const char *label = name; *label != '\0';) {
    size_t length = strcspn(label, ".");
    query[used++] = (unsigned char)length;
    memcpy(query + used, label, length);
    used += length;
    label += length + (label[length] == '.');
  }
  memcpy(query + used, "\0\0\1\0\1", 5); /* end of the name, type A, class IN */
  return used + 5;
}

static size_t skip_name(const unsigned char *answer, size_t at, size_t end) {
  while (at < end && answer[at] != 0) {
    if (answer[at] >= 0xc0) return at + 2;
    at += (size_t)answer[at] + 1;
  }
  return at + 1;
}

static int read_answer(const unsigned char *answer, size_t end, struct in_addr *address, const char **reason) {
  if (end < HEADER_BYTES) return *reason = "dns-short", -1;
  if ((answer[3] & 15) != 0) return *reason = (answer[3] & 15) == 3 ? "dns-no-such-name" : "dns-error", -1;
  unsigned answers = (unsigned)answer[6] << 8 | answer[7];
  size_t at = skip_name(answer, HEADER_BYTES, end) + 4;
  for (; answers > 0 && at < end; answers--) {
    at = skip_name(answer, at, end);
    if (at + 10 > end) break;
    size_t length = (size_t)answer[at + 8] << 8 | answer[at + 9];
    if (answer[at + 1] == 1 && length == 4 && at + 14 <= end) return memcpy(address, answer + at + 10, 4), 0;
    at += 10 + length;
  }
  return *reason = "dns-empty", -1;
}

int resolve(const char *name, struct in_addr *address, const char **reason) {
  static _Thread_local unsigned id;
  struct sockaddr_in server = {0};
  unsigned char query[300], answer[4096];
  if (inet_aton(name, address)) return 0;
  if (strlen(name) > 200 || find_server(&server) != 0) return *reason = "dns-no-server", -1;
  int descriptor = open_socket(SOCK_DGRAM, ATTEMPT_MS);
  if (descriptor < 0) return *reason = "dns-socket", -1;
  int result = -1;
  *reason = "dns-timeout";
  if (connect(descriptor, (struct sockaddr *)&server, sizeof server) != 0) *reason = "dns-connect";
  else
    for (int attempt = 0; attempt < ATTEMPTS && result != 0; attempt++) {
      size_t length = write_query(query, name, ++id);
      if (send(descriptor, query, length, 0) < 0) continue;
      ssize_t got;
      /* Ignore late responses to the previous attempt. */
      do got = recv(descriptor, answer, sizeof answer, 0);
      while (got >= 2 && (answer[0] != query[0] || answer[1] != query[1]));
      if (got < 2) continue;
      result = read_answer(answer, (size_t)got, address, reason);
      break;
    }
  close(descriptor);
  return result;
}
