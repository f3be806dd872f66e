/* skep-dns, the name server of a node. See ../README.md. */
#include "exchange.h"
#include "listeners.h"
#include "table.h"
#include <arpa/inet.h>
#include <grp.h>
#include <linux/capability.h>
#include <signal.h>
#include <sys/inotify.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>

enum { NOBODY = 65534, MAX_FAREWELL_MS = 15000, MAX_ROUND_SECONDS = 10, RESTART_MS = 100 };

/* A daemon of 0.4.0 writes this file in the run root. After a downgrade, it needs the port for its own name server. */
#define EARLIER_NAMES "names.json"
#define JAIL "dns/jail"

static int watch_run_root(void) {
  int descriptor = inotify_init1(IN_NONBLOCK);
  /* Containers may have used up all watches, which must not prevent the start. */
  if (descriptor >= 0 && inotify_add_watch(descriptor, ".", IN_MOVED_TO) < 0) close_descriptor(&descriptor);
  return descriptor;
}

static bool is_downgraded(const struct channel *run_root) {
  char events[4096];
  ssize_t length = run_root->is_ready ? read(run_root->descriptor, events, sizeof events) : 0;
  return length > 0 && memmem(events, (size_t)length, EARLIER_NAMES, sizeof EARLIER_NAMES) != NULL;
}

static void drop_privileges(void) {
  if (geteuid() == 0) {
    require(chroot(".") == 0, "change the root folder");
    /* A user namespace may forbid changes of groups, and may have no other user. */
    require(setgroups(0, NULL) == 0 || errno == EPERM, "leave the groups");
    require(setgid(NOBODY) == 0 || errno == EINVAL, "change the group");
    require(setuid(NOBODY) == 0 || errno == EINVAL, "change the user");
  }
  struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
  struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {0};
  require(syscall(SYS_capset, &header, none) == 0, "drop the capabilities");
  require(prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) == 0, "forbid new privileges");
  require(prctl(PR_SET_DUMPABLE, 0L, 0L, 0L, 0L) == 0, "forbid tracing");
}

/* Returns true if the child has finished its work. */
static bool await_child(pid_t child) {
  int status;
  do {
    require(waitpid(child, &status, WUNTRACED) == child, "wait for the server");
    if (WIFSTOPPED(status)) (void)kill(child, SIGKILL);
  } while (WIFSTOPPED(status));
  if (WIFSIGNALED(status)) (void)fprintf(stderr, "ended by signal %d\n", WTERMSIG(status));
#ifdef __SANITIZE_ADDRESS__
  /* A restart would hide a finding from the tests. */
  if (status != 0 && !(WIFSIGNALED(status) && (WTERMSIG(status) == SIGKILL || WTERMSIG(status) == SIGALRM))) _exit(1);
#endif
  return status == 0;
}

/* Returns in a child, and again in a new one after each failure. The parent keeps the sockets, so queries wait. */
static void supervise(const struct listeners *listeners) {
  (void)prctl(PR_SET_NAME, "skep-dns-parent");
  for (pid_t child; (child = fork()) != 0; (void)poll(NULL, 0, RESTART_MS))
    if ((child > 0 && await_child(child)) || has_successor(listeners)) _exit(0);
  (void)prctl(PR_SET_NAME, "skep-dns");
  require(setrlimit(RLIMIT_NPROC, &(struct rlimit){0, 0}) == 0, "forbid new processes");
}

static void serve(struct listeners *listeners, struct channel *run_root) {
  while (table_refresh() && !has_successor(listeners) && !is_downgraded(run_root)) {
    /* The signal ends a server that hangs. */
    (void)alarm(MAX_ROUND_SECONDS);
    if (listeners->control.is_ready) offer_listeners(listeners);
    if (listeners->udp.is_ready) receive_datagrams(&listeners->udp);
    if (listeners->tcp.is_ready) accept_connection(&listeners->tcp);
    (void)advance_exchanges(listeners->udp.descriptor);
    wake_for(&listeners->control, POLLIN);
    wake_for(&listeners->udp, POLLIN);
    wake_for(&listeners->tcp, POLLIN);
    wake_for(run_root, POLLIN);
    await_events();
  }
  (void)alarm(MAX_FAREWELL_MS / 1000 + MAX_ROUND_SECONDS);
  int64_t end_at_ms = now_ms() + MAX_FAREWELL_MS;
  while (table_refresh() && advance_exchanges(listeners->udp.descriptor) && now_ms() < end_at_ms) await_events();
}

int main(int count, char **arguments) {
  struct sockaddr_in address = {.sin_family = AF_INET};
  if (count != 4 || inet_pton(AF_INET, arguments[2], &address.sin_addr) != 1) {
    (void)fputs("usage: skep-dns RUN-ROOT ADDRESS PORT\n", stderr);
    return 2;
  }
  address.sin_port = htons((uint16_t)strtoul(arguments[3], NULL, 10));
  require(signal(SIGPIPE, SIG_IGN) != SIG_ERR, "ignore SIGPIPE");
  require(chdir(arguments[1]) == 0, "enter the run root");
  struct channel run_root = {.descriptor = watch_run_root()};
  require(chdir(JAIL) == 0 && access(TABLE_FILE, R_OK) == 0, "find the table");
  struct listeners listeners = open_listeners(address);
  drop_privileges();
  /* The daemon may have ended in the meantime. */
  require(write(STDOUT_FILENO, "\n", 1) == 1 || errno == EPIPE, "report the start");
  supervise(&listeners);
  serve(&listeners, &run_root);
  return 0;
}
