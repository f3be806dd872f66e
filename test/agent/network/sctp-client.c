/*
 * `serve PORT NAME` sends the name and the address of the client over each SCTP connection.
 * `ask ADDRESS PORT` prints the response of such a server.
 */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static int fail(const char *what) {
  perror(what);
  return 1;
}

static int serve(int port, const char *name) {
  int server = socket(AF_INET, SOCK_STREAM, IPPROTO_SCTP);
  struct sockaddr_in own = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
  if (server < 0 || bind(server, (struct sockaddr *)&own, sizeof own) < 0 || listen(server, 8) < 0)
    return fail("listen");
  if (write(1, "ready\n", 6) != 6) return 1;
  for (;;) {
    struct sockaddr_in caller;
    socklen_t length = sizeof caller;
    int connection = accept(server, (struct sockaddr *)&caller, &length);
    char text[256], address[INET_ADDRSTRLEN];
    if (connection < 0) return fail("accept");
    if (inet_ntop(AF_INET, &caller.sin_addr, address, sizeof address) == NULL) return fail("address");
    int bytes = snprintf(text, sizeof text, "%s %s", name, address);
    if (send(connection, text, (size_t)bytes, 0) != bytes) return fail("send");
    close(connection);
  }
}

static int ask(const char *address, int port) {
  int client = socket(AF_INET, SOCK_STREAM, IPPROTO_SCTP);
  struct sockaddr_in target = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
  char text[256];
  if (client < 0 || inet_pton(AF_INET, address, &target.sin_addr) != 1) return fail("socket");
  if (connect(client, (struct sockaddr *)&target, sizeof target) < 0) return fail("connect");
  ssize_t length = recv(client, text, sizeof text, 0);
  return length > 0 && write(1, text, (size_t)length) == length ? 0 : fail("receive");
}

int main(int argc, char **argv) {
  if (argc == 4 && strcmp(argv[1], "serve") == 0) return serve(atoi(argv[2]), argv[3]);
  if (argc == 4 && strcmp(argv[1], "ask") == 0) return ask(argv[2], atoi(argv[3]));
  return 1;
}
