#include "container/forker.h"

#include <errno.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/pidfd.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/time.h>

#include "child/child.h"
#include "container/spawn.h"
#include "protocol/passing.h"
#include "protocol/steps.h"
#include "scope.h"

#define PASSED_COUNT 3
#define FORKER_NAME "skep-forker"

static int keeper_end = -1;
static int forker = -1;

/* Receives a packet with its descriptors. Returns false at the end or after an invalid packet. */
static bool receive(int socket, uint8_t *bytes, struct reader *fields, struct forked_descriptors *descriptors) {
  int passed[PASSED_COUNT];
  ssize_t received;
  do received = receive_with_descriptors(socket, bytes, MAX_FORKED_BYTES, 0, passed, PASSED_COUNT);
  while (received < 0 && errno == EINTR);
  if (received <= 0) return false;
  for (int index = 0; index < PASSED_COUNT; index++)
    if (passed[index] < 0) return false;
  *descriptors = (struct forked_descriptors){.output = passed[0], .status = passed[1], .join = passed[2]};
  *fields = (struct reader){.at = bytes, .end = bytes + received};
  return true;
}

static bool read_list(struct reader fields, struct step_list *list) {
  struct field field;
  enum read_result result;
  while ((result = read_field(&fields, &field)) == READ_FIELD)
    if (field.tag == FIELD_STEP && !read_step(list, &field)) return false;
  return result == READ_END && list->count > 0;
}

/* The main function of the forker. It ends when the keeper closes its socket, or after an error. */
static noreturn void serve(int socket) {
  static uint8_t bytes[MAX_FORKED_BYTES];
  struct reader fields;
  struct forked_descriptors descriptors;
  while (receive(socket, bytes, &fields, &descriptors)) {
    struct step_list list = {0};
    int32_t pid = read_list(fields, &list) ? (int32_t)spawn_sibling(&list, &descriptors) : -1;
    free_steps(&list);
    (void)close(descriptors.output);
    (void)close(descriptors.status);
    (void)close(descriptors.join);
    if (send(socket, &pid, sizeof pid, MSG_NOSIGNAL) != (ssize_t)sizeof pid || has_wrong_pid_namespace()) break;
  }
  _exit(0);
}

/* Closes the descriptors that the forker does not need. After a keeper upgrade, they include container streams. */
static void close_others(int socket) {
  int highest = socket;
  for (int descriptor = FIRST_KEEPER_DESCRIPTOR; descriptor <= highest; descriptor++) {
    if (spawn_needs(descriptor) || descriptor == socket) continue;
    (void)close(descriptor);
  }
  (void)close_range((unsigned)highest + 1, ~0u, 0);
}

static void rename_self(char **argv) {
  (void)prctl(PR_SET_NAME, FORKER_NAME, 0, 0, 0);
  for (int index = 0; argv[index] != NULL; index++) {
    size_t length = strlen(argv[index]);
    memset(argv[index], 0, length);
    if (index == 0 && length >= strlen(FORKER_NAME)) (void)strcpy(argv[index], FORKER_NAME);
  }
}

void forker_begin(char **argv) {
  int descriptors[2];
  /* close_others closes every descriptor numbered above this socket, so those of spawn_needs must already be open. */
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, descriptors) < 0) return perror("skep-keeper: forker");
  struct timeval timeout = {.tv_sec = FORKER_TIMEOUT_MS / 1000, .tv_usec = FORKER_TIMEOUT_MS % 1000 * 1000};
  (void)setsockopt(descriptors[0], SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
  (void)setsockopt(descriptors[0], SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
  pid_t pid = fork();
  if (pid == 0) {
    close_others(descriptors[1]);
    rename_self(argv);
    serve(descriptors[1]);
  }
  (void)close(descriptors[1]);
  keeper_end = descriptors[0];
  forker = pid < 0 ? -1 : pidfd_open(pid, 0);
  if (forker < 0) close_descriptor(&keeper_end);
}

static bool send_request(struct reader fields, const struct forked_descriptors *descriptors) {
  const int passed[PASSED_COUNT] = {descriptors->output, descriptors->status, descriptors->join};
  return send_with_descriptors(keeper_end, fields.at, (size_t)(fields.end - fields.at), passed, PASSED_COUNT) == 0;
}

/* Returns the child's PID, or -1. errno is then 0 if the clone failed, and nonzero if the forker did not answer. */
static pid_t receive_answer(void) {
  int32_t pid = -1;
  ssize_t received;
  do received = recv(keeper_end, &pid, sizeof pid, 0);
  while (received < 0 && errno == EINTR);
  if (received < 0) return -1;
  /* End of file: the forker has ended. */
  errno = received == (ssize_t)sizeof pid ? 0 : EPIPE;
  return errno == 0 ? pid : -1;
}

/* Kills the forker. Returns its last answer, if any, so that a request that it has served is not repeated. */
static pid_t stop_forker(void) {
  (void)fprintf(stderr, "skep-keeper: the forker is gone: %s\n", strerror(errno));
  (void)pidfd_send_signal(forker, SIGKILL, NULL, 0);
  pid_t pid = receive_answer();
  close_descriptor(&keeper_end);
  close_descriptor(&forker);
  return pid;
}

pid_t forker_clone(struct reader fields, const struct forked_descriptors *descriptors) {
  size_t length = (size_t)(fields.end - fields.at);
  if (keeper_end < 0 || length == 0 || length > MAX_FORKED_BYTES) return -1;
  errno = 0;
  pid_t pid = send_request(fields, descriptors) ? receive_answer() : -1;
  /* The forker reports a failed clone as -1 without errno. The keeper then tries the clone, and gets the reason. */
  return pid < 0 && errno != 0 ? stop_forker() : pid;
}
