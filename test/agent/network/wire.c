/*
 * `read DEVICE` writes every packet of a network device to standard output until it is killed.
 * `send ADDRESS PORT BYTES` sends a datagram with the number of bytes, without fragmentation.
 */
#include <arpa/inet.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static char packet[65536];

static int read_device(const char *name) {
  int reader = socket(AF_PACKET, SOCK_RAW, htons(ETH_P_ALL));
  struct sockaddr_ll device = {
      .sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL), .sll_ifindex = (int)if_nametoindex(name)};
  /* The default buffer drops packets of a burst, and a test cannot find what the capture has lost. */
  int buffer_bytes = 64 << 20;
  if (reader < 0 || setsockopt(reader, SOL_SOCKET, SO_RCVBUFFORCE, &buffer_bytes, sizeof buffer_bytes) < 0 ||
      bind(reader, (struct sockaddr *)&device, sizeof device) < 0)
    return 1;
  if (write(1, "ready\n", 6) != 6) return 1;
  for (;;) {
    ssize_t length = recv(reader, packet, sizeof packet, 0);
    if (length < 0 || write(1, packet, (size_t)length) != length) return 1;
  }
}

static int send_datagram(const char *address, int port, size_t bytes) {
  int sender = socket(AF_INET, SOCK_DGRAM, 0);
  int never = IP_PMTUDISC_DO;
  struct sockaddr_in target = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
  memset(packet, 'U', sizeof packet);
  if (inet_pton(AF_INET, address, &target.sin_addr) != 1 ||
      setsockopt(sender, IPPROTO_IP, IP_MTU_DISCOVER, &never, sizeof never) < 0 ||
      sendto(sender, packet, bytes, 0, (struct sockaddr *)&target, sizeof target) < 0) {
    perror("send");
    return 1;
  }
  return 0;
}

int main(int argc, char **argv) {
  if (argc == 3 && strcmp(argv[1], "read") == 0) return read_device(argv[2]);
  if (argc == 5 && strcmp(argv[1], "send") == 0)
    return send_datagram(argv[2], atoi(argv[3]), (size_t)atoi(argv[4]));
  return 1;
}
