/*
 * skep-keeper --socket PATH [--state FOLDER]: the parent process of all containers on a node.
 *
 * protocol/   the messages between agent, keeper and child: frames, steps, descriptors
 * server/     clients and their requests, streams, logs, the takeover by a new version
 * container/  containers and the programs in them: start, end, freezing and removal
 * child/      the steps with which a child becomes the program; independent of the keeper
 * one_shot/   single actions without a running keeper: a start, an exec, the replacement of a mount, pings
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "child/init.h"
#include "container/cleanup.h"
#include "container/container.h"
#include "container/execution.h"
#include "container/forker.h"
#include "container/freezer.h"
#include "container/program.h"
#include "container/spawn.h"
#include "one_shot/address.h"
#include "one_shot/echo.h"
#include "one_shot/one_shot.h"
#include "one_shot/rebind.h"
#include "scope.h"
#include "server/instance.h"
#include "server/log_input.h"
#include "server/loop.h"
#include "server/requests.h"
#include "server/resume.h"
#include "server/server.h"
#include "server/takeover.h"

/* Thaws frozen containers before the keeper ends, because frozen processes cannot be killed. */
static void thaw_containers(void) {
  for (struct container *container = container_first(); container != NULL; container = container->next)
    if (container->paused) thaw_groups(container->cgroups, container->cgroup_count);
}

/* Kills the processes of containers without their own PID namespace, which would survive the keeper. */
static void kill_containers(void) {
  for (struct container *container = container_first(); container != NULL; container = container->next)
    if (!container->has_pid_namespace) (void)kill_all_processes(container->cgroups, container->cgroup_count);
}

static struct watch child_signals;

static void reap_children(void) {
  for (;;) {
    int status;
    pid_t ended = waitpid(-1, &status, WNOHANG);
    if (ended <= 0) return;
    /* Executions are searched first: most ended processes are health checks, and that list is short. */
    if (execution_process_ended(ended, status)) continue;
    if (takeover_process_ended(ended, status)) continue;
    (void)container_process_ended(ended, status);
  }
}

static void child_ended(struct watch *watch, uint32_t events) {
  (void)events;
  struct signalfd_siginfo information[16];
  if (read(watch->descriptor, information, sizeof information) < 0 && errno != EAGAIN) return;
  reap_children();
}

/* Starts reaping children when they end. Returns false when that is not possible. */
static bool watch_children(void) {
  sigset_t signals;
  (void)sigemptyset(&signals);
  (void)sigaddset(&signals, SIGCHLD);
  if (sigprocmask(SIG_BLOCK, &signals, NULL) < 0) return false;
  int descriptor = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
  return descriptor >= 0 && loop_add(&child_signals, descriptor, EPOLLIN, child_ended);
}

/* Runs a sealed copy of the keeper's program, which containers cannot change. Returns only after a failure. */
static int run_sealed(int program, char **argv, char **env) {
  SCOPED_FD sealed = open_sealed_program(program);
  if (sealed >= 0) (void)fexecve(sealed, argv, env);
  return -1;
}

static bool detach(void) {
  (void)setsid();
  (void)umask(0022);
  if (chdir("/") < 0) return false;
  struct sigaction ignore = {.sa_handler = SIG_IGN};
  const int ignored[] = {SIGPIPE, SIGHUP, SIGINT, SIGQUIT, SIGTSTP, SIGTTIN, SIGTTOU};
  for (size_t index = 0; index < sizeof ignored / sizeof ignored[0]; index++)
    if (sigaction(ignored[index], &ignore, NULL) < 0) return false;
  return prctl(PR_SET_NAME, "skep-keeper", 0, 0, 0) == 0 && prctl(PR_SET_DUMPABLE, 0, 0, 0, 0) == 0;
}

static int next_timeout(void) {
  const int64_t deadlines[] = {
    container_next_deadline(), execution_next_deadline(), server_next_deadline(), takeover_next_deadline()};
  int64_t deadline = INT64_MAX;
  for (size_t index = 0; index < sizeof deadlines / sizeof deadlines[0]; index++)
    if (deadlines[index] < deadline) deadline = deadlines[index];
  if (deadline == INT64_MAX) return -1;
  int64_t left = deadline - monotonic_ms();
  if (left < 0) return 0;
  return left > 60000 ? 60000 : (int)left + 1;
}

static int serve(void) {
  while (!shutdown_requested) {
    if (!loop_turn(next_timeout())) {
      perror("skep-keeper: event loop");
      return 1;
    }
    int64_t now = monotonic_ms();
    container_check_deadlines(now);
    execution_check_deadlines(now);
    server_check_deadlines(now);
    takeover_continue(now);
  }
  thaw_containers();
  server_close();
  kill_containers();
  return 0;
}

struct arguments {
  const char *socket;
  const char *state_folder;
  /* For a takeover: descriptors of the previous keeper's saved state and of its program; -1 = none. */
  int saved_state;
  int previous_program;
};

static bool read_arguments(int argc, char **argv, struct arguments *out) {
  for (int index = 1; index + 1 < argc; index += 2) {
    if (strcmp(argv[index], "--socket") == 0) out->socket = argv[index + 1];
    else if (strcmp(argv[index], "--state") == 0) out->state_folder = argv[index + 1];
    else if (strcmp(argv[index], "--resume") == 0) out->saved_state = atoi(argv[index + 1]);
    else if (strcmp(argv[index], "--previous") == 0) out->previous_program = atoi(argv[index + 1]);
    else return false;
  }
  if (argc % 2 == 0 || out->socket == NULL || out->socket[0] != '/') return false;
  return out->state_folder[0] == '/' || out->state_folder[0] == 0;
}

static bool set_up(int program, char **argv) {
  bool prepared = program >= 0 && detach() && spawn_prepare(program);
  if (prepared) forker_begin(argv);
  if (prepared && loop_open() && watch_children()) return true;
  perror("skep-keeper: set-up");
  return false;
}

static int begin(const struct arguments *arguments, char **argv) {
  if (close_range(3, ~0u, 0) < 0) return 1;
  /* Occupies descriptor 3 until the keeper ends. spawn_prepare occupies the other descriptors that children need. */
  SCOPED_FD program = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
  if (!set_up(program, argv) || !make_instance()) return 1;
  set_state_folder(arguments->state_folder);
  if (!server_open(arguments->socket)) return 1;
  return serve();
}

/* After a takeover, all descriptors that are already open belong to the state of the previous keeper. */
static int resume(const struct arguments *arguments, char **argv) {
  SCOPED_FD program = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
  if (!set_up(program, argv) || !read_keeper_state(arguments->saved_state, arguments->socket)) {
    takeover_revert(arguments->previous_program, arguments->socket, arguments->state_folder, arguments->saved_state);
    return 1;
  }
  set_state_folder(arguments->state_folder);
  (void)close(arguments->saved_state);
  if (arguments->previous_program >= 0) (void)close(arguments->previous_program);
  if (close_range(3, ~0u, CLOSE_RANGE_CLOEXEC) < 0) perror("skep-keeper: descriptors");
  /* Signals for children that ended during the takeover went to the previous program. */
  reap_children();
  return serve();
}

static int print_build(void) {
  if (keeper_build()[0] == 0) return 1;
  return puts(keeper_build()) < 0 || fflush(stdout) != 0 ? 1 : 0;
}

int main(int argc, char **argv, char **env) {
  if (argc > 2 && strcmp(argv[0], INIT_NAME) == 0) run_init(argv, env);
  if (argc == 2 && strcmp(argv[1], "--build") == 0) return print_build();
  if (argc == 2 && strcmp(argv[1], "--echo") == 0) return relay_echoes();
  if (argc == 2 + ADDRESS_ARGUMENTS && strcmp(argv[1], "--address") == 0) return guard_address(argv + 2);
  if (argc == 3 && strcmp(argv[1], "--can-resume") == 0) return can_resume(argv[2]);
  if (argc == 2 + LOG_INPUT_WORDS && strcmp(argv[1], LOG_INPUT_OPTION) == 0) return run_log_input(argv + 2);
  if (argc == 2 + REBIND_WORDS && strcmp(argv[1], REBIND_OPTION) == 0) return run_rebind(argv + 2);
  struct arguments arguments = {.state_folder = "", .saved_state = -1, .previous_program = -1};
  bool one_shot = argc == 2 && strcmp(argv[1], ONE_SHOT_OPTION) == 0;
  if (!one_shot && !read_arguments(argc, argv, &arguments)) {
    (void)fprintf(stderr, "usage: skep-keeper --socket /PATH [--state /FOLDER]\n");
    return 2;
  }
  int own_program = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
  if (own_program < 0) {
    perror("skep-keeper: /proc/self/exe");
    return 1;
  }
  if (!is_sealed(own_program)) {
    (void)run_sealed(own_program, argv, env);
    perror("skep-keeper: run from a sealed copy");
    return 1;
  }
  (void)close(own_program);
  if (one_shot) return run_one_shot();
  return arguments.saved_state >= 0 ? resume(&arguments, argv) : begin(&arguments, argv);
}
