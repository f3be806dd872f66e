#include "protocol/passing.h"

#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

union control_buffer {
  struct cmsghdr header;
  char bytes[CMSG_SPACE(MAX_PASSED * sizeof(int))];
};

int send_with_descriptors(int socket, const void *bytes, size_t length, const int *descriptors, size_t count) {
  union control_buffer control = {0};
  struct iovec part = {.iov_base = (void *)(uintptr_t)bytes, .iov_len = length};
  struct msghdr message = {.msg_iov = &part,
                           .msg_iovlen = 1,
                           .msg_control = control.bytes,
                           .msg_controllen = CMSG_SPACE(count * sizeof *descriptors)};
  control.header.cmsg_level = SOL_SOCKET;
  control.header.cmsg_type = SCM_RIGHTS;
  control.header.cmsg_len = CMSG_LEN(count * sizeof *descriptors);
  memcpy(CMSG_DATA(&control.header), descriptors, count * sizeof *descriptors);
  return sendmsg(socket, &message, MSG_NOSIGNAL) == (ssize_t)length ? 0 : -1;
}

/* Copies the first `count` received descriptors, and closes all others. */
static void take_descriptors(const struct cmsghdr *header, int *descriptors, size_t count) {
  if (header == NULL || header->cmsg_level != SOL_SOCKET || header->cmsg_type != SCM_RIGHTS) return;
  size_t received = (header->cmsg_len - CMSG_LEN(0)) / sizeof *descriptors;
  for (size_t index = 0; index < received; index++) {
    int descriptor;
    memcpy(&descriptor, CMSG_DATA(header) + index * sizeof descriptor, sizeof descriptor);
    if (index < count) descriptors[index] = descriptor;
    else (void)close(descriptor);
  }
}

ssize_t receive_with_descriptors(int socket, void *bytes, size_t size, int flags, int *descriptors, size_t count) {
  union control_buffer control = {0};
  struct iovec part = {.iov_base = bytes, .iov_len = size};
  struct msghdr message = {
    .msg_iov = &part, .msg_iovlen = 1, .msg_control = control.bytes, .msg_controllen = sizeof control.bytes};
  for (size_t index = 0; index < count; index++) descriptors[index] = -1;
  ssize_t received = recvmsg(socket, &message, flags | MSG_CMSG_CLOEXEC);
  if (received >= 0) take_descriptors(CMSG_FIRSTHDR(&message), descriptors, count);
  return received;
}
