/*
 * new-flows ADDRESS PORT OTHER_PORT FLOWS: sends datagrams from different ports, so that each starts a new flow. Alternates
 * between the two ports after each hundred datagrams. For each hundred, prints the number of the port (0 or 1) and the
 * average processor time of a flow in ns.
 */
#include <arpa/inet.h>
#include <netinet/ip.h>
#include <netinet/udp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>

#define CHUNK 100
#define FIRST_SOURCE 0xc6120101u /* 198.18.1.1 */
#define FIRST_PORT 10000
#define PORTS 50000

struct datagram {
  struct iphdr ip;
  struct udphdr udp;
};

static double processor_ns(void) {
  struct timespec now;
  if (clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now) < 0) exit(1);
  return (double)now.tv_sec * 1e9 + (double)now.tv_nsec;
}

int main(int count, char **arguments) {
  if (count != 5) return 2;
  struct sockaddr_in to = {.sin_family = AF_INET};
  if (inet_pton(AF_INET, arguments[1], &to.sin_addr) != 1) return 2;
  long ports[2] = {atol(arguments[2]), atol(arguments[3])};
  long flows = atol(arguments[4]);
  int raw = socket(AF_INET, SOCK_RAW, IPPROTO_RAW);
  if (raw < 0) {
    perror("socket");
    return 1;
  }
  struct datagram datagram = {
    .ip = {.version = 4, .ihl = 5, .ttl = 64, .protocol = IPPROTO_UDP, .tot_len = htons(sizeof datagram)},
    .udp = {.len = htons(sizeof datagram.udp)},
  };
  datagram.ip.daddr = to.sin_addr.s_addr;
  for (long flow = 0; flow < flows;) {
    /* The order of the ports alternates, too: 0 1 1 0 0 1 1 … */
    long which = (flow / CHUNK + 1) / 2 % 2;
    datagram.udp.dest = htons((uint16_t)ports[which]);
    double begin = processor_ns();
    for (int sent = 0; sent < CHUNK; sent++, flow++) {
      datagram.ip.saddr = htonl(FIRST_SOURCE + (uint32_t)(flow / PORTS));
      datagram.udp.source = htons((uint16_t)(FIRST_PORT + flow % PORTS));
      if (sendto(raw, &datagram, sizeof datagram, 0, (struct sockaddr *)&to, sizeof to) < 0) {
        perror("sendto");
        return 1;
      }
    }
    printf("%ld %.0f\n", which, (processor_ns() - begin) / CHUNK);
  }
  return 0;
}
