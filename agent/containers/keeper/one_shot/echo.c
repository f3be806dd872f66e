#include "one_shot/echo.h"

#include <errno.h>
#include <netinet/ip_icmp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

/* ICMP_FILTER of linux/icmp.h, which conflicts with the headers of the C library. */
enum { IGNORED_TYPES_OPTION = 1 };
enum { ECHO_ID = 0x534b, MAX_IP_HEADER_BYTES = 60, BUFFER_BYTES = 4 << 20 };

/* A request that cannot be sent counts as lost. */
static void send_request(int icmp, struct in_addr address) {
  struct icmphdr request = {.type = ICMP_ECHO, .un.echo.id = htons(ECHO_ID)};
  request.checksum = htons(0xffff - (ICMP_ECHO << 8) - ECHO_ID);
  struct sockaddr_in target = {.sin_family = AF_INET, .sin_addr = address};
  (void)sendto(icmp, &request, sizeof request, 0, (struct sockaddr *)&target, sizeof target);
}

static int report_reply(int icmp) {
  struct icmphdr reply;
  unsigned char packet[MAX_IP_HEADER_BYTES + sizeof reply] = {0};
  struct sockaddr_in sender;
  socklen_t size = sizeof sender;
  if (recvfrom(icmp, packet, sizeof packet, 0, (struct sockaddr *)&sender, &size) < 0) return 0;
  memcpy(&reply, packet + (packet[0] & 0x0f) * 4, sizeof reply);
  if (reply.type != ICMP_ECHOREPLY || reply.un.echo.id != htons(ECHO_ID)) return 0;
  return write(STDOUT_FILENO, &sender.sin_addr, sizeof sender.sin_addr) < 0 ? -1 : 0;
}

int relay_echoes(void) {
  (void)prctl(PR_SET_NAME, "skep-echo");
  int icmp = socket(AF_INET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, IPPROTO_ICMP);
  uint32_t ignored = ~(1U << ICMP_ECHOREPLY);
  if (icmp < 0 || setsockopt(icmp, SOL_RAW, IGNORED_TYPES_OPTION, &ignored, sizeof ignored) < 0) {
    perror("cannot open a socket for ICMP");
    return 1;
  }
  /* Requests for dead nodes wait for ARP, and must leave room for the others. */
  (void)setsockopt(icmp, SOL_SOCKET, SO_SNDBUFFORCE, &(int){BUFFER_BYTES}, sizeof(int));
  (void)setsockopt(icmp, SOL_SOCKET, SO_RCVBUFFORCE, &(int){BUFFER_BYTES}, sizeof(int));
  struct in_addr address;
  for (size_t filled = 0;;) {
    struct pollfd sources[] = {{.fd = icmp, .events = POLLIN}, {.fd = STDIN_FILENO, .events = POLLIN}};
    if (poll(sources, 2, -1) < 0 && errno != EINTR) return 1;
    if (sources[0].revents != 0 && report_reply(icmp) < 0) return 1;
    if (sources[1].revents == 0) continue;
    ssize_t length = read(STDIN_FILENO, (char *)&address + filled, sizeof address - filled);
    if (length <= 0) return length < 0;
    filled = (filled + (size_t)length) % sizeof address;
    if (filled == 0) send_request(icmp, address);
  }
}
