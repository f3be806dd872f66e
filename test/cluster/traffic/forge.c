/*
 * traffic spoof SOURCE DESTINATION PORT WORD: sends a UDP datagram with any source address.
 * traffic vxlan NODE UDPPORT VNI SOURCEMAC DESTINATIONMAC SOURCE DESTINATION PORT WORD: sends an overlay packet, as
 *   another node would, from an ordinary socket.
 * traffic claim LINK ADDRESS TARGET: sends TARGET an ARP reply that maps ADDRESS to the MAC address of LINK.
 */
#include "traffic.h"
#include <arpa/inet.h>
#include <errno.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <netinet/udp.h>
#include <netpacket/packet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#define PACKET_BYTES 512

static uint16_t checksum(const void *data, size_t length) {
  const unsigned char *bytes = data;
  uint32_t sum = 0;
  for (size_t place = 0; place + 1 < length; place += 2) sum += (uint32_t)bytes[place] << 8 | bytes[place + 1];
  while (sum >> 16) sum = (sum & 0xffff) + (sum >> 16);
  return htons((uint16_t)~sum);
}

/* Writes an IPv4 packet with a UDP datagram (without the optional checksum), and returns its length. */
static size_t make_packet(unsigned char *packet, const char *source, const char *destination, int port, const char *word) {
  size_t length = sizeof(struct iphdr) + sizeof(struct udphdr) + strlen(word);
  struct iphdr head = {.version = 4, .ihl = 5, .ttl = 64, .protocol = IPPROTO_UDP, .tot_len = htons((uint16_t)length)};
  struct udphdr datagram = {.source = htons(5555), .dest = htons((uint16_t)port)};
  inet_aton(source, (struct in_addr *)&head.saddr);
  inet_aton(destination, (struct in_addr *)&head.daddr);
  head.check = checksum(&head, sizeof head);
  datagram.len = htons((uint16_t)(sizeof datagram + strlen(word)));
  memcpy(packet, &head, sizeof head);
  memcpy(packet + sizeof head, &datagram, sizeof datagram);
  memcpy(packet + sizeof head + sizeof datagram, word, strlen(word));
  return length;
}

static int end(ssize_t sent) {
  if (sent < 0) return puts(strerrorname_np(errno)), 0;
  return puts("sent"), 0;
}

static int spoof(char **argv) {
  unsigned char packet[PACKET_BYTES];
  struct sockaddr_in peer = {.sin_family = AF_INET};
  int yes = 1;
  if (!inet_aton(argv[2], &peer.sin_addr)) return 2;
  int descriptor = socket(AF_INET, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_RAW);
  setsockopt(descriptor, IPPROTO_IP, IP_HDRINCL, &yes, sizeof yes);
  size_t length = make_packet(packet, argv[1], argv[2], atoi(argv[3]), argv[4]);
  return end(sendto(descriptor, packet, length, 0, (struct sockaddr *)&peer, sizeof peer));
}

static void read_mac(const char *text, unsigned char *mac) {
  sscanf(text, "%hhx:%hhx:%hhx:%hhx:%hhx:%hhx", mac, mac + 1, mac + 2, mac + 3, mac + 4, mac + 5);
}

static int wrap(char **argv) {
  unsigned char packet[PACKET_BYTES] = {0x08};
  struct sockaddr_in node = {.sin_family = AF_INET, .sin_port = htons((uint16_t)atoi(argv[2]))};
  uint32_t network = htonl((uint32_t)atoi(argv[3]) << 8);
  memcpy(packet + 4, &network, 4);
  read_mac(argv[5], packet + 8);
  read_mac(argv[4], packet + 14);
  packet[20] = 0x08;
  size_t length = 22 + make_packet(packet + 22, argv[6], argv[7], atoi(argv[8]), argv[9]);
  if (!inet_aton(argv[1], &node.sin_addr)) return 2;
  int descriptor = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  return end(sendto(descriptor, packet, length, 0, (struct sockaddr *)&node, sizeof node));
}

static int claim(char **argv) {
  unsigned char frame[42] = {0};
  struct ifreq wish = {0};
  int descriptor = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, htons(ETH_P_ARP));
  snprintf(wish.ifr_name, sizeof wish.ifr_name, "%s", argv[1]);
  if (ioctl(descriptor, SIOCGIFHWADDR, &wish) != 0) return end(-1);
  static const unsigned char answer[] = {0x08, 0x06, 0, 1, 8, 0, 6, 4, 0, 2};
  memset(frame, 0xff, 6);
  memcpy(frame + 6, wish.ifr_hwaddr.sa_data, 6);
  memcpy(frame + 12, answer, sizeof answer);
  memcpy(frame + 22, wish.ifr_hwaddr.sa_data, 6);
  inet_aton(argv[2], (struct in_addr *)(frame + 28));
  memset(frame + 32, 0xff, 6);
  inet_aton(argv[3], (struct in_addr *)(frame + 38));
  struct sockaddr_ll link = {.sll_family = AF_PACKET, .sll_ifindex = (int)if_nametoindex(argv[1]), .sll_halen = 6};
  memset(link.sll_addr, 0xff, 6);
  return end(sendto(descriptor, frame, sizeof frame, 0, (struct sockaddr *)&link, sizeof link));
}

int forge(int argc, char **argv) {
  if (argc == 5 && strcmp(argv[0], "spoof") == 0) return spoof(argv);
  if (argc == 10 && strcmp(argv[0], "vxlan") == 0) return wrap(argv);
  if (argc == 4 && strcmp(argv[0], "claim") == 0) return claim(argv);
  return fprintf(stderr, "not known: %s\n", argv[0]), 2;
}
