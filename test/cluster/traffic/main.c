/* traffic serve PORT | ask HOST PORT | load … | tcp|udp|listen … | spoof|vxlan|claim …: see the other files. */
#include "traffic.h"
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

int64_t now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

void sleep_ms(int64_t duration_ms) {
  if (duration_ms <= 0) return;
  struct timespec rest = {duration_ms / 1000, (duration_ms % 1000) * 1000000};
  while (nanosleep(&rest, &rest) != 0 && errno == EINTR) continue;
}

int open_socket(int type, int64_t timeout_ms) {
  int descriptor = socket(AF_INET, type | SOCK_CLOEXEC, 0);
  if (descriptor < 0) return -1;
  struct timeval limit = {timeout_ms / 1000, (timeout_ms % 1000) * 1000};
  setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
  return descriptor;
}

int main(int argc, char **argv) {
  setvbuf(stdout, NULL, _IOLBF, 0);
  if (argc == 3 && strcmp(argv[1], "serve") == 0) return serve(atoi(argv[2]));
  if (argc == 4 && strcmp(argv[1], "ask") == 0) return ask(argv[2], atoi(argv[3]));
  if (argc > 4 && strcmp(argv[1], "load") == 0) return load(argc - 2, argv + 2);
  if (argc > 2 && (strcmp(argv[1], "tcp") == 0 || strcmp(argv[1], "udp") == 0 || strcmp(argv[1], "listen") == 0))
    return probe(argc - 1, argv + 1);
  if (argc > 2) return forge(argc - 1, argv + 1);
  fprintf(stderr, "usage: traffic serve|ask|load|tcp|udp|listen|spoof|vxlan|claim …\n");
  return 2;
}
