/*
 * skep-keeper --one-shot: starts one container, or one program in a container, and exits. It serves callers that manage
 * their containers themselves, such as an OCI runtime. The started process belongs to the nearest subreaper.
 */
#include "one_shot/one_shot.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/sched.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/pidfd.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/types.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <termios.h>

#include "child/child.h"
#include "container/keeper_steps.h"
#include "container/start_status.h"
#include "protocol/passing.h"
#include "protocol/steps.h"
#include "protocol/wire.h"
#include "scope.h"
#include "server/answers.h"

/* The message that accompanies the terminal, as in runc. */
#define TERMINAL_NAME "/dev/ptmx"
/* The last output may still be in the terminal after the end of the program. */
#define LAST_OUTPUT_MS 200

/* Sends the master of a terminal to the unix socket at `path`. Returns -1 with errno. */
static int send_terminal(const char *path, int master) {
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  if (strlen(path) >= sizeof address.sun_path) {
    errno = ENAMETOOLONG;
    return -1;
  }
  (void)strcpy(address.sun_path, path);
  SCOPED_FD socket_end = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (socket_end < 0 || connect(socket_end, (struct sockaddr *)&address, sizeof address) < 0) return -1;
  return send_with_descriptors(socket_end, TERMINAL_NAME, strlen(TERMINAL_NAME), &master, 1);
}

static volatile sig_atomic_t resized;

static void note_resize(int number) {
  (void)number;
  resized = 1;
}

static void copy_size(int master) {
  struct winsize size;
  resized = 0;
  if (ioctl(STDIN_FILENO, TIOCGWINSZ, &size) == 0) (void)ioctl(master, TIOCSWINSZ, &size);
}

/* Returns false when there is no more output. */
static bool move_bytes(int from, int to) {
  char bytes[8192];
  ssize_t received = read(from, bytes, sizeof bytes);
  if (received < 0) return errno == EINTR || errno == EAGAIN;
  for (ssize_t done = 0; done < received;) {
    ssize_t written = write(to, bytes + done, (size_t)(received - done));
    if (written < 0 && errno == EINTR) continue;
    if (written <= 0) return false;
    done += written;
  }
  return received > 0;
}

static void relay(int master, int process) {
  struct pollfd watched[3] = {{.fd = master, .events = POLLIN},
                              {.fd = STDIN_FILENO, .events = POLLIN},
                              {.fd = process, .events = POLLIN}};
  for (bool ended = false;;) {
    if (resized) copy_size(master);
    int ready = poll(watched, 3, ended ? LAST_OUTPUT_MS : -1);
    if (ready < 0 && errno == EINTR) continue;
    if (ready <= 0) return;
    /* Reading from the terminal fails with an error when no program has it open. */
    if (watched[0].revents != 0 && !move_bytes(master, STDOUT_FILENO)) return;
    if (watched[1].revents != 0 && !move_bytes(STDIN_FILENO, master)) {
      char end_of_input = 4;
      (void)!write(master, &end_of_input, 1);
      watched[1].fd = -1;
    }
    if (watched[2].revents != 0) {
      ended = true;
      watched[2].fd = -1;
    }
  }
}

/* Copies data between the standard streams of this process and the terminal until the program has ended. */
static void relay_terminal(int master, pid_t process) {
  struct termios before;
  bool is_terminal = tcgetattr(STDIN_FILENO, &before) == 0;
  struct sigaction action = {.sa_handler = note_resize};
  SCOPED_FD watched = (int)syscall(SYS_pidfd_open, process, 0);
  if (is_terminal) {
    struct termios raw = before;
    cfmakeraw(&raw);
    (void)sigaction(SIGWINCH, &action, NULL);
    copy_size(master);
    (void)tcsetattr(STDIN_FILENO, TCSANOW, &raw);
  }
  relay(master, watched);
  if (is_terminal) (void)tcsetattr(STDIN_FILENO, TCSANOW, &before);
}

struct one_shot {
  /* The socket of the caller. */
  int channel;
  uint32_t request;
  uint64_t namespaces;
  /* The PID of a process in the container to enter; 0 = a new container. */
  uint64_t join;
  uint64_t wait;
  const char *cgroup;
  const char *gate;
  const char *console_socket;
  struct step_list list;
  pid_t pid;
  int status;
  int terminal;
  bool about_to_exec;
};

static bool read_all(int descriptor, void *bytes, size_t length) {
  for (size_t done = 0; done < length;) {
    ssize_t received = read(descriptor, (uint8_t *)bytes + done, length - done);
    if (received < 0 && errno == EINTR) continue;
    if (received <= 0) return false;
    done += (size_t)received;
  }
  return true;
}

static bool write_all(int descriptor, const void *bytes, size_t length) {
  for (size_t done = 0; done < length;) {
    ssize_t written = send(descriptor, (const uint8_t *)bytes + done, length - done, MSG_NOSIGNAL);
    if (written < 0 && errno == EINTR) continue;
    if (written <= 0) return false;
    done += (size_t)written;
  }
  return true;
}

static void answer(struct one_shot *shot, struct writer *writer) {
  end_message(writer);
  /* If the caller is gone, the answer is lost, but the container stays. */
  if (!writer->failed) (void)write_all(shot->channel, writer->bytes, writer->length);
  free_writer(writer);
}

static void answer_started(struct one_shot *shot, bool waiting) {
  struct writer writer = {0};
  begin_message(&writer, MESSAGE_OK, shot->request);
  write_number(&writer, FIELD_PID, (uint64_t)shot->pid);
  if (waiting) write_number(&writer, FIELD_WAITING, 1);
  answer(shot, &writer);
}

static int answer_failure(struct one_shot *shot, enum keeper_error code, const struct step_failure *failure) {
  struct writer writer = {0};
  write_failure(&writer, shot->request, code, failure, step_name(&shot->list, failure->step));
  answer(shot, &writer);
  return 1;
}

static int fail(struct one_shot *shot, const char *text) {
  struct step_failure failure = {.step = UINT32_MAX, .error = errno};
  (void)snprintf(failure.text, sizeof failure.text, "%s: %s", text, strerror(failure.error));
  return answer_failure(shot, ERROR_SYSTEM, &failure);
}

static bool read_request_fields(struct one_shot *shot, struct reader reader) {
  struct field field;
  enum read_result result;
  while ((result = read_field(&reader, &field)) == READ_FIELD) {
    bool good = false;
    switch (field.tag) {
      case FIELD_NAMESPACES: good = field_number(&field, &shot->namespaces); break;
      case FIELD_CGROUP: good = field_string(&field, &shot->cgroup); break;
      case FIELD_STEP: good = read_step(&shot->list, &field); break;
      case FIELD_CONSOLE_SOCKET: good = field_string(&field, &shot->console_socket); break;
      case FIELD_WAIT: good = field_number(&field, &shot->wait); break;
      case FIELD_GATE: good = field_string(&field, &shot->gate); break;
      case FIELD_JOIN: good = field_number(&field, &shot->join); break;
      default: break;
    }
    if (!good) return false;
  }
  if (result != READ_END || shot->list.count == 0) return false;
  if (shot->join != 0) return shot->namespaces == 0 && shot->gate == NULL;
  /* The container's mounts must never be visible on the node. */
  bool has_mounts = (shot->namespaces & CLONE_NEWNS) != 0 || has_step(&shot->list, DO_BORROW_MOUNTS);
  return (shot->namespaces & ~(uint64_t)ALLOWED_NAMESPACES) == 0 && has_mounts;
}

/* The memory of the request is never freed, because the steps point into it. */
static bool read_request(struct one_shot *shot) {
  uint8_t header[FRAME_HEADER_BYTES];
  if (!read_all(shot->channel, header, sizeof header)) return false;
  uint32_t length = read_u32(header);
  if (length < MESSAGE_HEADER_BYTES || length > MAX_REQUEST_BYTES) return false;
  uint8_t *message = malloc(length);
  if (message == NULL || !read_all(shot->channel, message, length)) return false;
  shot->request = read_u32(message + 2);
  uint16_t kind = read_u16(message);
  if (kind != MESSAGE_START && kind != MESSAGE_EXEC) return false;
  return read_request_fields(
    shot, (struct reader){.at = message + MESSAGE_HEADER_BYTES, .end = message + length});
}

/* Moves `*from` to a descriptor above the fixed numbers of the child's descriptors. */
static int move_to_high_number(int *from) {
  int moved = fcntl(*from, F_DUPFD_CLOEXEC, FIRST_KEEPER_DESCRIPTOR);
  close_descriptor(from);
  return moved;
}

/* Creates the gate, a FIFO on which the container waits for its start. O_RDWR avoids a blocking open and EOF. */
static int open_gate(const char *path) {
  if (mkfifo(path, 0600) < 0) return -1;
  SCOPED_FD gate = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
  return gate < 0 ? -1 : move_to_high_number(&gate);
}

/* Joins the PID namespace before the clone, because only new processes enter it. The child joins the others. */
static int join_process_namespaces(const struct one_shot *shot, int target_pidfd) {
  if (target_pidfd >= 0) return setns(target_pidfd, CLONE_NEWPID);
  if (has_step(&shot->list, DO_ENTER_USERS)) return 0;
  for (uint32_t index = 0; index < shot->list.count; index++) {
    const struct step *step = &shot->list.steps[index];
    if (step->kind != DO_JOIN_PATH || (step->flags & CLONE_NEWPID) == 0) continue;
    SCOPED_FD namespace = open(step->path, O_RDONLY | O_CLOEXEC);
    if (namespace < 0 || setns(namespace, CLONE_NEWPID) < 0) return -1;
  }
  return 0;
}

static int clone_child(struct one_shot *shot, int target_pidfd, int gate) {
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0) return -1;
  shot->status = move_to_high_number(&ends[0]);
  SCOPED_FD child_status = move_to_high_number(&ends[1]);
  SCOPED_FD group = shot->cgroup == NULL ? -1 : open(shot->cgroup, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (shot->status < 0 || child_status < 0 || (shot->cgroup != NULL && group < 0)) return -1;
  struct child_setup setup = {
    .list = &shot->list,
    .standard_input = STDIN_FILENO,
    .standard_output = STDOUT_FILENO,
    .standard_error = STDERR_FILENO,
    .status = child_status,
    .program = gate,
    .namespaces = target_pidfd,
  };
  if (getrlimit(RLIMIT_NOFILE, &setup.open_files) < 0) return -1;
  struct clone_args arguments = {
    .flags = shot->namespaces | (group >= 0 ? CLONE_INTO_CGROUP : 0),
    .exit_signal = SIGCHLD,
    .cgroup = (uint64_t)(group >= 0 ? group : 0),
  };
  shot->pid = (pid_t)syscall(SYS_clone3, &arguments, sizeof arguments);
  if (shot->pid == 0) run_child(&setup);
  return shot->pid < 0 ? -1 : 0;
}

/* Waits until the caller has run its hooks and sends one byte. Fails when the caller is gone. */
static bool wait_for_caller(struct one_shot *shot) {
  uint8_t answered;
  answer_started(shot, true);
  if (!read_all(shot->channel, &answered, 1)) return false;
  char go = STATUS_GO;
  return send(shot->status, &go, 1, MSG_NOSIGNAL) == 1;
}

enum progress { PROGRESS_PENDING, PROGRESS_STARTED, PROGRESS_FAILED };

/* The first stage of a container with mapped users has created the process that becomes the program. */
static enum progress take_next_stage(struct one_shot *shot, pid_t next) {
  while (waitpid(shot->pid, NULL, 0) < 0 && errno == EINTR) continue;
  shot->pid = next;
  char go = STATUS_GO;
  /* Errors are ignored: if the process has already ended, the next read returns end of file. */
  (void)send(shot->status, &go, 1, MSG_NOSIGNAL);
  return PROGRESS_PENDING;
}

static enum progress take_packet(struct one_shot *shot, struct step_failure *failure) {
  int descriptor = -1;
  ssize_t received = receive_with_descriptors(shot->status, failure, sizeof *failure, 0, &descriptor, 1);
  if (received < 0 && (errno == EINTR || errno == ECONNRESET)) return PROGRESS_PENDING;
  if (received == (ssize_t)sizeof *failure) {
    failure->text[sizeof failure->text - 1] = 0;
    return PROGRESS_FAILED;
  }
  if (received == (ssize_t)sizeof(struct stage_message)) {
    struct stage_message stage;
    memcpy(&stage, failure, sizeof stage);
    return take_next_stage(shot, stage.pid);
  }
  char letter = received == 1 ? *(const char *)failure : 0;
  *failure = (struct step_failure){.step = UINT32_MAX, .error = ECHILD};
  (void)strcpy(failure->text, "the first process of the container ended before the program was started");
  if (received <= 0) return shot->about_to_exec ? PROGRESS_STARTED : PROGRESS_FAILED;
  if (letter == STATUS_AT_GATE) return PROGRESS_STARTED;
  if (letter == STATUS_ABOUT_TO_EXEC) shot->about_to_exec = true;
  if (letter == STATUS_TERMINAL && descriptor >= 0) {
    shot->terminal = descriptor;
    if (shot->console_socket == NULL || send_terminal(shot->console_socket, descriptor) == 0) return PROGRESS_PENDING;
    failure->error = errno;
    (void)snprintf(failure->text, sizeof failure->text, "console socket %.300s", shot->console_socket);
    return PROGRESS_FAILED;
  }
  if (letter == STATUS_WAITING && !wait_for_caller(shot)) {
    failure->error = ECANCELED;
    (void)strcpy(failure->text, "the caller cancelled the start");
    return PROGRESS_FAILED;
  }
  return PROGRESS_PENDING;
}

/* Sends the exit status of the program to a caller that waits. */
static int wait_for_end(struct one_shot *shot) {
  if (shot->terminal >= 0 && shot->console_socket == NULL) relay_terminal(shot->terminal, shot->pid);
  int status = 0;
  while (waitpid(shot->pid, &status, 0) < 0 && errno == EINTR) continue;
  struct writer writer = {0};
  begin_message(&writer, MESSAGE_OK, shot->request);
  write_number(&writer, FIELD_EXIT_CODE, (uint64_t)exit_code_of(status));
  write_number(&writer, FIELD_EXIT_SIGNAL, WIFSIGNALED(status) ? (uint64_t)WTERMSIG(status) : 0);
  answer(shot, &writer);
  return 0;
}

static int await_start(struct one_shot *shot) {
  struct step_failure failure;
  enum progress progress;
  do progress = take_packet(shot, &failure);
  while (progress == PROGRESS_PENDING);
  if (progress == PROGRESS_FAILED) {
    (void)kill(shot->pid, SIGKILL);
    while (waitpid(shot->pid, NULL, 0) < 0 && errno == EINTR) continue;
    return answer_failure(shot, ERROR_STEP_FAILED, &failure);
  }
  close_descriptor(&shot->status);
  answer_started(shot, false);
  return shot->wait != 0 ? wait_for_end(shot) : 0;
}

int run_one_shot(void) {
  struct one_shot shot = {.status = -1, .terminal = -1};
  int channel = ONE_SHOT_CHANNEL;
  shot.channel = move_to_high_number(&channel);
  if (shot.channel < 0 || !read_request(&shot)) {
    (void)fprintf(stderr, "skep-keeper: no request on descriptor %d\n", ONE_SHOT_CHANNEL);
    return 2;
  }
  /* Ignores the signals of the terminal. The caller forwards signals that are meant for the program. */
  const int ignored[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGPIPE};
  for (size_t index = 0; index < sizeof ignored / sizeof ignored[0]; index++) (void)signal(ignored[index], SIG_IGN);
  (void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
  struct step_failure failure;
  if (!run_keeper_steps(&shot.list, false, -1, &failure)) return answer_failure(&shot, ERROR_STEP_FAILED, &failure);
  SCOPED_FD target_pidfd = -1;
  if (shot.join != 0) {
    int opened = pidfd_open((pid_t)shot.join, 0);
    target_pidfd = opened < 0 ? -1 : move_to_high_number(&opened);
    if (target_pidfd < 0) return fail(&shot, "cannot open the first process of the container");
  }
  SCOPED_FD gate = shot.gate == NULL ? -1 : open_gate(shot.gate);
  if (shot.gate != NULL && gate < 0) return fail(&shot, "cannot create the start gate");
  if (join_process_namespaces(&shot, target_pidfd) < 0) return fail(&shot, "cannot join the PID namespace");
  if (clone_child(&shot, target_pidfd, gate) < 0) return fail(&shot, "cannot create the process");
  return await_start(&shot);
}
