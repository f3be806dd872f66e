#include "container/start_status.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "child/child.h"
#include "protocol/passing.h"
#include "scope.h"

/* Checks that the descriptors form a terminal, in case a container traced the child and faked the message. */
static bool is_terminal(const struct terminal *terminal) {
  unsigned int number;
  return ioctl(terminal->master, TIOCGPTN, &number) == 0 && isatty(terminal->slave) == 1 &&
         fcntl(terminal->master, F_SETFL, O_RDWR | O_NONBLOCK) == 0;
}

static ssize_t receive_packet(int socket, struct step_failure *packet, struct terminal *terminal) {
  int ends[TERMINAL_DESCRIPTORS];
  ssize_t received =
    receive_with_descriptors(socket, packet, sizeof *packet, MSG_DONTWAIT, ends, TERMINAL_DESCRIPTORS);
  struct terminal sent = {.master = ends[0], .slave = ends[1]};
  if (sent.master < 0 && sent.slave < 0) return received;
  if (terminal->master >= 0 || !is_terminal(&sent)) close_terminal(&sent);
  else *terminal = sent;
  return received;
}

enum start_status read_start_status(int socket, struct step_failure *failure, bool *about_to_exec,
                                    struct terminal *terminal, pid_t *next) {
  for (;;) {
    struct step_failure packet;
    ssize_t received = receive_packet(socket, &packet, terminal);
    /* If the child exits without reading the keeper's byte, ECONNRESET is reported once before the remaining data. */
    if (received < 0 && (errno == EINTR || errno == ECONNRESET)) continue;
    if (received < 0 && errno == EAGAIN) return START_PENDING;
    if (received == (ssize_t)sizeof packet) {
      *failure = packet;
      failure->text[sizeof failure->text - 1] = 0;
      return START_FAILED;
    }
    if (received == (ssize_t)sizeof(struct stage_message)) {
      struct stage_message stage;
      memcpy(&stage, &packet, sizeof stage);
      *next = stage.pid;
      return START_NEXT_STAGE;
    }
    if (received != 1) return *about_to_exec ? START_DONE : START_DIED;
    if (*(const char *)&packet == STATUS_ABOUT_TO_EXEC) *about_to_exec = true;
  }
}

void close_terminal(struct terminal *terminal) {
  close_descriptor(&terminal->slave);
  close_descriptor(&terminal->master);
}

int exit_code_of(int wait_status) {
  return WIFSIGNALED(wait_status) ? 128 + WTERMSIG(wait_status) : WEXITSTATUS(wait_status);
}
