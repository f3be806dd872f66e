#include "listeners.h"
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

static const struct sockaddr_un CONTROL = {AF_UNIX, "socket"}, NEXT_CONTROL = {AF_UNIX, "socket.new"};
static const struct timeval OFFER_TIMEOUT = {.tv_sec = 5};

struct pair {
  int udp, tcp;
};

union rights {
  char space[CMSG_SPACE(sizeof(struct pair))];
  struct cmsghdr header;
};

static struct msghdr envelope(union rights *rights) {
  static char byte;
  static struct iovec content = {&byte, 1};
  return (struct msghdr){.msg_iov = &content, .msg_iovlen = 1, .msg_control = rights, .msg_controllen = sizeof *rights};
}

void offer_listeners(const struct listeners *listeners) {
  int connection = accept4(listeners->control.descriptor, NULL, NULL, SOCK_NONBLOCK);
  if (connection < 0) return;
  struct pair pair = {listeners->udp.descriptor, listeners->tcp.descriptor};
  union rights rights = {0};
  rights.header.cmsg_len = CMSG_LEN(sizeof pair);
  rights.header.cmsg_level = SOL_SOCKET;
  rights.header.cmsg_type = SCM_RIGHTS;
  memcpy(rights.space + CMSG_LEN(0), &pair, sizeof pair);
  struct msghdr message = envelope(&rights);
  /* The other side notices a failure by the end of the connection. */
  (void)sendmsg(connection, &message, 0);
  close_descriptor(&connection);
}

static struct pair ask_predecessor(void) {
  struct pair pair = {-1, -1};
  union rights rights = {0};
  struct msghdr message = envelope(&rights);
  int connection = socket(AF_UNIX, SOCK_STREAM, 0);
  require(connection >= 0 && setsockopt(connection, SOL_SOCKET, SO_RCVTIMEO, &OFFER_TIMEOUT, sizeof OFFER_TIMEOUT) == 0,
          "create a socket");
  if (connect(connection, &CONTROL, sizeof CONTROL) == 0 && recvmsg(connection, &message, 0) == 1 &&
      rights.header.cmsg_type == SCM_RIGHTS && rights.header.cmsg_len == CMSG_LEN(sizeof pair))
    memcpy(&pair, rights.space + CMSG_LEN(0), sizeof pair);
  close_descriptor(&connection);
  return pair;
}

static void enable(int descriptor, int level, int option) {
  require(setsockopt(descriptor, level, option, &(int){1}, sizeof(int)) == 0, "set an option of a socket");
}

static int listen_at(struct sockaddr_in address, int type, int offered) {
  struct sockaddr_in bound = {0};
  if (getsockname(offered, &bound, &(socklen_t){sizeof bound}) == 0 && memcmp(&bound, &address, sizeof bound) == 0)
    return offered;
  close_descriptor(&offered);
  int descriptor = socket(AF_INET, type | SOCK_NONBLOCK, 0);
  require(descriptor >= 0, "create a socket");
  /* The node may not have the address yet. */
  enable(descriptor, IPPROTO_IP, IP_FREEBIND);
  if (type == SOCK_STREAM) enable(descriptor, SOL_SOCKET, SO_REUSEADDR);
  require(bind(descriptor, &address, sizeof address) == 0, "use the address");
  require(type != SOCK_STREAM || listen(descriptor, SOMAXCONN) == 0, "listen");
  return descriptor;
}

struct listeners open_listeners(struct sockaddr_in address) {
  struct pair offered = ask_predecessor();
  int udp = listen_at(address, SOCK_DGRAM, offered.udp), tcp = listen_at(address, SOCK_STREAM, offered.tcp);
  int control = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);
  struct stat status = {0};
  require(control >= 0 && (unlink(NEXT_CONTROL.sun_path) == 0 || errno == ENOENT) &&
              bind(control, &NEXT_CONTROL, sizeof NEXT_CONTROL) == 0 && listen(control, SOMAXCONN) == 0 &&
              stat(NEXT_CONTROL.sun_path, &status) == 0 && rename(NEXT_CONTROL.sun_path, CONTROL.sun_path) == 0,
          "create the control socket");
  return (struct listeners){{.descriptor = udp}, {.descriptor = tcp}, {.descriptor = control}, status.st_ino};
}

bool has_successor(const struct listeners *listeners) {
  struct stat status;
  /* Without the control socket, the daemon starts another server, which needs the port. */
  return stat(CONTROL.sun_path, &status) == 0 ? status.st_ino != listeners->control_inode : errno == ENOENT;
}
