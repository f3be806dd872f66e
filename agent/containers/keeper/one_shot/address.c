#include "one_shot/address.h"

#include <errno.h>
#include <linux/netlink.h>
#include <net/ethernet.h>
#include <netpacket/packet.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <unistd.h>

/* The offsets in a claim. Type, mark and address say what it is about. */
enum { TYPE = 12, GENERATION = 34, HAS_ADDRESS = 42, CLAIM_BYTES = 43 };
/* How long another machine has to object, before this one takes the address. */
enum { OBJECTION_NS = 100 * 1000 * 1000 };

struct message {
  unsigned char bytes[256];
  size_t size;
};

struct guard {
  struct message add, delete, announcement, claim;
  int link_index, netlink, signals, timer;
  /* -1 for an address that is not announced. */
  int frames;
  bool has_address;
};

static bool decode(const char *text, struct message *message) {
  message->size = strlen(text) / 2;
  if (message->size > sizeof message->bytes) return false;
  for (size_t index = 0; index < message->size; index++) {
    char digits[] = {text[2 * index], text[2 * index + 1], 0}, *end;
    message->bytes[index] = (unsigned char)strtoul(digits, &end, 16);
    if (*end != 0) return false;
  }
  return true;
}

static bool ask_kernel(const struct guard *guard, const struct message *request, int tolerated) {
  struct {
    struct nlmsghdr header;
    struct nlmsgerr result;
  } answer;
  if (send(guard->netlink, request->bytes, request->size, 0) < 0) return false;
  if (recv(guard->netlink, &answer, sizeof answer, 0) != sizeof answer) return false;
  errno = -answer.result.error;
  return errno == 0 || errno == tolerated;
}

static struct sockaddr_ll place_of(const struct guard *guard, const struct message *frame) {
  struct sockaddr_ll place = {.sll_family = AF_PACKET, .sll_ifindex = guard->link_index};
  memcpy(&place.sll_protocol, frame->bytes + TYPE, sizeof place.sll_protocol);
  return place;
}

/* A frame that cannot be sent counts as lost. */
static void send_frame(const struct guard *guard, const struct message *frame) {
  struct sockaddr_ll place = place_of(guard, frame);
  (void)sendto(guard->frames, frame->bytes, frame->size, 0, (struct sockaddr *)&place, sizeof place);
}

static void speak(struct guard *guard) {
  if (guard->frames < 0) return;
  if (guard->has_address) send_frame(guard, &guard->announcement);
  guard->claim.bytes[HAS_ADDRESS] = guard->has_address;
  send_frame(guard, &guard->claim);
}

/* Reads one frame, and answers an earlier claim. */
static bool is_superseded(struct guard *guard) {
  unsigned char heard[CLAIM_BYTES];
  const unsigned char *own = guard->claim.bytes;
  struct sockaddr_ll from;
  if (recvfrom(guard->frames, heard, sizeof heard, 0, (struct sockaddr *)&from, &(socklen_t){sizeof from}) < CLAIM_BYTES)
    return false;
  /* The socket also gets the frames of VLANs on its interface. */
  if (from.sll_pkttype != PACKET_BROADCAST || from.sll_ifindex != guard->link_index) return false;
  if (memcmp(heard + TYPE, own + TYPE, GENERATION - TYPE) != 0) return false;
  int order = memcmp(heard + GENERATION, own + GENERATION, HAS_ADDRESS - GENERATION);
  if (order < 0) speak(guard);
  return order > 0 && heard[HAS_ADDRESS] != 0;
}

/* Also restores an address that a network manager has removed. Only the first attempt has to succeed. */
static bool renew(struct guard *guard) {
  uint64_t ticks;
  if (read(guard->timer, &ticks, sizeof ticks) < 0) return false;
  bool is_first = !guard->has_address;
  if (!ask_kernel(guard, &guard->add, EEXIST)) return !is_first;
  guard->has_address = true;
  speak(guard);
  return !is_first || write(STDOUT_FILENO, "\n", 1) == 1 || errno == EPIPE;
}

static bool open_guard(struct guard *guard, char **arguments) {
  errno = EINVAL;
  guard->link_index = atoi(arguments[1]);
  if (!decode(arguments[2], &guard->add) || !decode(arguments[3], &guard->delete) ||
      !decode(arguments[4], &guard->announcement) || !decode(arguments[5], &guard->claim))
    return false;
  sigset_t ending;
  if (signal(SIGPIPE, SIG_IGN) == SIG_ERR || sigemptyset(&ending) < 0 || sigaddset(&ending, SIGTERM) < 0 ||
      sigprocmask(SIG_BLOCK, &ending, NULL) < 0)
    return false;
  guard->signals = signalfd(-1, &ending, 0);
  guard->timer = timerfd_create(CLOCK_MONOTONIC, 0);
  guard->netlink = socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE);
  if (guard->signals < 0 || guard->timer < 0 || guard->netlink < 0) return false;
  if (guard->claim.size > 0) {
    struct sockaddr_ll place = place_of(guard, &guard->claim);
    guard->frames = socket(AF_PACKET, SOCK_RAW | SOCK_NONBLOCK, 0);
    if (guard->frames < 0 || bind(guard->frames, (struct sockaddr *)&place, sizeof place) < 0) return false;
  }
  struct itimerspec times = {.it_value.tv_nsec = OBJECTION_NS, .it_interval.tv_sec = 1};
  return timerfd_settime(guard->timer, 0, &times, NULL) == 0;
}

static int fail(const char *what) {
  perror(what);
  return 1;
}

/* The last claim makes the other machine announce the address at once. */
static int give_up(struct guard *guard, int exit_code) {
  if (!ask_kernel(guard, &guard->delete, EADDRNOTAVAIL)) return fail("it cannot delete the address");
  guard->has_address = false;
  speak(guard);
  return exit_code;
}

int guard_address(char **arguments) {
  (void)prctl(PR_SET_NAME, "skep-address");
  struct guard guard = {.frames = -1};
  if (!open_guard(&guard, arguments)) return fail("it cannot use its interface");
  speak(&guard);
  for (;;) {
    struct pollfd sources[] = {{guard.signals, POLLIN, 0}, {guard.frames, POLLIN, 0}, {guard.timer, POLLIN, 0}};
    if (poll(sources, 3, -1) < 0 && errno != EINTR) return fail("poll");
    if (sources[0].revents != 0) return give_up(&guard, 0);
    /* Frames come first, so that a machine that wakes up hears of its successor before it speaks. */
    if (sources[1].revents != 0) {
      if (is_superseded(&guard)) return give_up(&guard, EXIT_SUPERSEDED);
    } else if (sources[2].revents != 0 && !renew(&guard)) {
      return fail("it cannot add the address");
    }
  }
}
