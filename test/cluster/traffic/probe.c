/*
 * traffic tcp ADDRESS PORT: prints `open` or the error (`ECONNREFUSED`, or `EAGAIN` without a response).
 * traffic udp ADDRESS PORT WORD: sends the word, and prints the response or the error.
 * traffic listen PORT: prints the sender and text of each datagram, and returns the text.
 */
#include "traffic.h"
#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define TIMEOUT_MS 1200

static int listen_for_words(int port) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
  int descriptor = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (bind(descriptor, (struct sockaddr *)&address, sizeof address) != 0) return perror("bind"), 1;
  puts("ready");
  for (;;) {
    char data[512];
    socklen_t size = sizeof address;
    ssize_t got = recvfrom(descriptor, data, sizeof data - 1, 0, (struct sockaddr *)&address, &size);
    if (got < 0) return 1;
    data[got] = '\0';
    printf("%s %s\n", inet_ntoa(address.sin_addr), data);
    sendto(descriptor, data, (size_t)got, 0, (struct sockaddr *)&address, size);
  }
}

static int say(const char *word) { return puts(word), 0; }

int probe(int argc, char **argv) {
  if (strcmp(argv[0], "listen") == 0) return listen_for_words(atoi(argv[1]));
  struct sockaddr_in peer = {.sin_family = AF_INET};
  if (argc < 3 || !inet_aton(argv[1], &peer.sin_addr)) return 2;
  peer.sin_port = htons((uint16_t)atoi(argv[2]));
  int isTcp = strcmp(argv[0], "tcp") == 0;
  int descriptor = open_socket(isTcp ? SOCK_STREAM : SOCK_DGRAM, TIMEOUT_MS);
  if (connect(descriptor, (struct sockaddr *)&peer, sizeof peer) != 0) return say(strerrorname_np(errno));
  if (isTcp) return say("open");
  char answer[512];
  if (argc < 4 || send(descriptor, argv[3], strlen(argv[3]), 0) < 0) return say(strerrorname_np(errno));
  ssize_t got = recv(descriptor, answer, sizeof answer - 1, 0);
  if (got < 0) return say(strerrorname_np(errno));
  answer[got] = '\0';
  return say(answer);
}
