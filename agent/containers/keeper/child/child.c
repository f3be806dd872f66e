#include "child/child.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sched.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "child/identity.h"
#include "child/launch.h"
#include "child/mounts.h"
#include "child/namespaces.h"
#include "child/netlink.h"
#include "child/paths.h"
#include "child/program_copy.h"
#include "child/syscall_filter.h"
#include "child/sysctl.h"
#include "child/terminal.h"
#include "child/users.h"
#include "protocol/step_flags.h"
#include "protocol/steps.h"
#include "protocol/wire.h"
#include "scope.h"

static int send_status(char status) { return write(CHILD_STATUS, &status, 1) == 1 ? 0 : -1; }

/* Waits while the caller of a one-shot start runs its OCI hooks. */
static int await_hooks(void) { return send_status(STATUS_WAITING) < 0 ? -1 : await_keeper(); }

static void end_by_signal(int number) { _exit(128 + number); }

/*
 * The kernel ignores signals without a handler for the first process of a PID namespace, so this sets handlers
 * that exit. The exec removes them.
 */
static int exit_on_signals(void) {
  const int signals[] = {SIGHUP, SIGINT, SIGTERM};
  struct sigaction action = {.sa_handler = end_by_signal};
  for (size_t index = 0; index < sizeof signals / sizeof signals[0]; index++)
    if (sigaction(signals[index], &action, NULL) < 0) return -1;
  return 0;
}

/*
 * Checks that the program can run, and then waits at the gate: a FIFO to which the caller writes to start the
 * container. Nobody reads the status socket after the check, so later errors go to standard error, and the gate
 * replaces the socket to absorb further status messages.
 */
static int await_gate(struct child *child) {
  char path[PATH_MAX];
  char opened = 0;
  if (find_program(child, child->step->argv[0], path, sizeof path) < 0) return -1;
  if (exit_on_signals() < 0 || send_status(STATUS_AT_GATE) < 0) return -1;
  if (dup3(CHILD_GATE, CHILD_STATUS, O_CLOEXEC) < 0) return -1;
  child->status_unread = true;
  return await_byte(CHILD_GATE, &opened);
}

static int await_start(struct child *child) {
  return (child->step->flags & AWAIT_GATE) != 0 ? await_gate(child) : await_hooks();
}

#define ATTRIBUTE "security.selinux"
/* The depth limit for nested folders, because each level needs a descriptor and a buffer on the stack. */
#define MAX_DEPTH 512
#define ENTRIES_BYTES 4096

/* Labels are accessed through this path, because links, sockets and devices can only be opened with O_PATH. */
static void format_descriptor_path(int file, char *path, size_t size) {
  (void)snprintf(path, size, "/proc/self/fd/%d", file);
}

static bool has_label(int file, const char *label) {
  char name[40], current[512];
  format_descriptor_path(file, name, sizeof name);
  size_t size = strlen(label) + 1;
  return getxattr(name, ATTRIBUTE, current, sizeof current) == (ssize_t)size && memcmp(current, label, size) == 0;
}

/* Ignores file systems without labels. */
static int set_label(int file, const char *label) {
  char name[40];
  if (has_label(file, label)) return 0;
  format_descriptor_path(file, name, sizeof name);
  if (setxattr(name, ATTRIBUTE, label, strlen(label) + 1, 0) == 0) return 0;
  return errno == EOPNOTSUPP || errno == EROFS ? 0 : -1;
}

static int label_below(struct child *child, int parent, int depth);

/* The folder gets its label last, so that a label on a folder means that its content is labelled too. */
static int label_file(struct child *child, int file, int depth) {
  struct stat status;
  if (fstat(file, &status) < 0) return -1;
  if (S_ISDIR(status.st_mode) && label_below(child, file, depth) < 0) return -1;
  return set_label(file, child->step->text);
}

static bool is_dot_entry(const char *name) { return strcmp(name, ".") == 0 || strcmp(name, "..") == 0; }

/* Other processes may change the folder at the same time, so links are not followed, and missing files are ignored. */
static int label_below(struct child *child, int parent, int depth) {
  _Alignas(struct dirent64) char entries[ENTRIES_BYTES];
  if (depth > MAX_DEPTH) {
    errno = ELOOP;
    return explain(child, "cannot label %s: folders are nested more than %d deep", child->step->path, MAX_DEPTH);
  }
  SCOPED_FD folder = openat(parent, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (folder < 0) return -1;
  for (;;) {
    long length = syscall(SYS_getdents64, folder, entries, sizeof entries);
    if (length <= 0) return (int)length;
    for (long at = 0; at < length;) {
      const struct dirent64 *entry = (const struct dirent64 *)(const void *)(entries + at);
      at += entry->d_reclen;
      if (is_dot_entry(entry->d_name)) continue;
      SCOPED_FD file = openat(folder, entry->d_name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
      if (file < 0 && errno == ENOENT) continue;
      if (file < 0 || label_file(child, file, depth + 1) < 0) return -1;
    }
  }
}

/* Replaces the reaper's program by a copy with the label, because the copy that containers share cannot be changed. */
static int label_reaper(const struct child *child) {
  SCOPED_FD program = open_immutable_program(CHILD_PROGRAM, FIRST_KEEPER_DESCRIPTOR, child->step->text);
  return program < 0 || dup3(program, CHILD_PROGRAM, O_CLOEXEC) < 0 ? -1 : 0;
}

static int label_files(struct child *child) {
  const struct step *step = child->step;
  if ((step->flags & LABEL_REAPER) != 0) return label_reaper(child);
  bool inside = (step->flags & LABEL_IN_ROOT) != 0;
  SCOPED_FD file = inside ? open_in_root(child->root, step->path, O_PATH, 0, false)
                          : open(step->path, O_PATH | O_CLOEXEC);
  if (file < 0) return explain(child, "cannot find %s to label it", step->path);
  if ((step->flags & LABEL_ONCE) != 0 && has_label(file, step->text)) return 0;
  if (label_file(child, file, 0) == 0) return 0;
  return child->text[0] != 0 ? -1 : explain(child, "cannot label %s: %s", step->path, strerror(errno));
}

static bool is_null_device(int descriptor) {
  struct stat status;
  return fstat(descriptor, &status) == 0 && S_ISCHR(status.st_mode) && status.st_rdev == makedev(1, 3);
}

/* The container must not have a descriptor of the node's /dev/null, because it could change the mode of that file. */
static int replace_with_null(struct child *child, int stream) {
  SCOPED_FD null = open_in_root(child->root, "/dev/null", O_RDWR | O_NOFOLLOW, 0, false);
  if (null < 0) return explain(child, "/dev/null of the container: %s", strerror(errno));
  if (!is_null_device(null)) {
    errno = EINVAL;
    return explain(child, "/dev/null of the container is not the null device");
  }
  return dup2(null, stream) < 0 ? -1 : 0;
}

/* Replaces standard input, or all standard streams that are the node's null device, by the container's null device. */
static int replace_null_streams(struct child *child) {
  if ((child->step->flags & ONLY_NULL_STREAMS) == 0) return replace_with_null(child, STDIN_FILENO);
  for (int stream = STDIN_FILENO; stream <= STDERR_FILENO; stream++)
    if (is_null_device(stream) && replace_with_null(child, stream) < 0) return -1;
  return 0;
}

static int set_limit(struct child *child) {
  const struct step *step = child->step;
  struct rlimit limit = {.rlim_cur = read_u64(step->bytes), .rlim_max = read_u64(step->bytes + 8)};
  if (setrlimit((__rlimit_resource_t)step->number, &limit) == 0) return 0;
  if (errno != EPERM) return -1;
  if (step->number != RLIMIT_NOFILE) return explain(child, "the keeper is not allowed to raise its own hard limit");
  return explain(child, "the keeper is not allowed to raise its hard limit to this value; fs.nr_open limits it too");
}

static int make_device_from(struct child *child, const char *path, const uint8_t *record) {
  mode_t mode = (mode_t)read_u32(record);
  dev_t number = (dev_t)read_u64(record + 16);
  if (!S_ISCHR(mode) && !S_ISBLK(mode)) {
    errno = EINVAL;
    return explain(child, "invalid device type for %s", path);
  }
  const char *name;
  SCOPED_FD parent = open_parent_in_root(child->root, path, &name);
  if (parent < 0) return explain(child, "cannot create the device %s", path);
  if (mknodat(parent, name, mode, number) == 0) {
    if (fchownat(parent, name, read_u32(record + 4), read_u32(record + 8), AT_SYMLINK_NOFOLLOW) == 0) return 0;
    return explain(child, "cannot create the device %s", path);
  }
  if (errno != EEXIST) return explain(child, "cannot create the device %s", path);
  /* An earlier start with the same writable layer, or the image, may have created the same device. */
  struct stat status;
  if (fstatat(parent, name, &status, AT_SYMLINK_NOFOLLOW) < 0) return -1;
  if ((status.st_mode & S_IFMT) == (mode & S_IFMT) && status.st_rdev == number) return 0;
  errno = EEXIST;
  return explain(child, "the image already contains another file at %s", path);
}

static int make_devices(struct child *child) {
  const struct step *step = child->step;
  for (uint32_t index = 0; step->argv[index] != NULL; index++)
    if (make_device_from(child, step->argv[index], step->bytes + (size_t)index * DEVICE_RECORD_BYTES) < 0) return -1;
  return 0;
}

int explain(struct child *child, const char *format, ...) {
  int saved = errno;
  va_list arguments;
  va_start(arguments, format);
  (void)vsnprintf(child->text, sizeof child->text, format, arguments);
  va_end(arguments);
  errno = saved;
  return -1;
}

static int write_host_file(struct child *child) {
  const struct step *step = child->step;
  bool optional = (step->flags & WRITE_OPTIONAL) != 0;
  SCOPED_FD file = open(step->path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
  if (file < 0) return optional ? 0 : -1;
  ssize_t written = write(file, step->bytes, step->byte_count);
  return written == (ssize_t)step->byte_count || optional ? 0 : -1;
}

static int make_folder(struct child *child) {
  SCOPED_FD folder = make_folder_in_root(child->root, child->step->path, (mode_t)child->step->mode, true);
  return folder < 0 ? -1 : 0;
}

static int make_device(struct child *child) {
  const struct step *step = child->step;
  const char *name;
  SCOPED_FD parent = open_parent_in_root(child->root, step->path, &name);
  if (parent < 0) return -1;
  if (mknodat(parent, name, (mode_t)step->mode, (dev_t)step->number) < 0) return step_tolerates(step, errno) ? 0 : -1;
  if (step->flags == 0) return 0;
  return fchownat(parent, name, (uid_t)step->flags, (gid_t)(step->flags >> 32), AT_SYMLINK_NOFOLLOW);
}

static int make_symlink(struct child *child) {
  const char *name;
  SCOPED_FD parent = open_parent_in_root(child->root, child->step->path, &name);
  if (parent < 0) return -1;
  if (symlinkat(child->step->text, parent, name) == 0 || step_tolerates(child->step, errno)) return 0;
  return -1;
}

int await_byte(int descriptor, char *byte) {
  ssize_t received;
  do received = read(descriptor, byte, 1);
  while (received < 0 && errno == EINTR);
  if (received == 0) errno = ECANCELED;
  return received == 1 ? 0 : -1;
}

int await_keeper(void) {
  char answer = 0;
  if (await_byte(CHILD_STATUS, &answer) < 0) return -1;
  if (answer == STATUS_GO) return 0;
  errno = ECANCELED;
  return -1;
}

/* Ends the child after its last step when no program follows. */
static noreturn void exit_successfully(void) {
  _exit(send_status(STATUS_ABOUT_TO_EXEC) == 0 ? 0 : 127);
}

static int run_step(struct child *child) {
  const struct step *step = child->step;
  switch (step->kind) {
    case DO_WRITE: return write_host_file(child);
    case DO_UNSHARE: return unshare((int)step->flags);
    case DO_PROPAGATION: return set_propagation(child);
    case DO_OVERLAY: return mount_overlay(child);
    case DO_MOUNT: return mount_new(child);
    case DO_TREE_OPEN: return open_tree_slot(child);
    case DO_TREE_OPEN_BELOW: return open_tree_below(child);
    case DO_TREE_PLACE: return place_tree_slot(child);
    case DO_FOLDER: return make_folder(child);
    case DO_DEVICE: return make_device(child);
    case DO_DEVICES: return make_devices(child);
    case DO_SYMLINK: return make_symlink(child);
    case DO_MASK: return mask_path(child);
    case DO_READ_ONLY: return make_read_only(child);
    case DO_ROOT_READ_ONLY: return make_root_read_only(child);
    case DO_PIVOT: return pivot_root_step(child);
    case DO_HOSTNAME: return sethostname(step->text, strlen(step->text));
    case DO_AWAIT_KEEPER: return await_keeper();
    case DO_NETLINK: return send_netlink_step(step, -1, child->text, sizeof child->text);
    case DO_RLIMIT: return set_limit(child);
    case DO_NO_NEW_PRIVILEGES: return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    case DO_BOUNDING: return drop_bounding(child);
    case DO_CAPABILITIES: return set_capabilities(child);
    case DO_USER: return become_user(child);
    case DO_WORKDIR: return enter_workdir(child);
    case DO_UMASK: (void)umask((mode_t)step->mode); return 0;
    case DO_JOIN_NAMESPACES: return join_container(child);
    case DO_STDIN_NULL: return replace_null_streams(child);
    case DO_FILTER_SYSCALLS: return remember_filter(child);
    case DO_KEEP_RIGHTS: return keep_capabilities();
    case DO_EXEC: return execute(child);
    case DO_SYSCTL: return set_sysctl(child);
    case DO_TERMINAL: return make_terminal(child);
    case DO_SHM_OPEN: return open_shm_slot(child);
    case DO_USER_NAMESPACE: return make_user_namespace(child);
    case DO_MAPPED_LAYERS: return mount_mapped_layers(child);
    case DO_DEVICE_TREE: return open_device_slot(child);
    case DO_ENTER_USERS: return enter_user_namespace(child);
    case DO_BIND_ROOT: return bind_root(child);
    case DO_JOIN_PATH: return join_path(child);
    case DO_AWAIT_START: return await_start(child);
    case DO_ATTRIBUTES: return set_attributes(child);
    case DO_CONSOLE: return make_one_shot_terminal(child);
    case DO_BORROW_MOUNTS: return borrow_mounts(child);
    case DO_LABEL: return label_files(child);
    case DO_LEAVE: exit_successfully();
    default: return 0;
  }
}

static noreturn void report_and_exit(struct child *child) {
  struct step_failure failure = {.step = child->index, .error = errno};
  memcpy(failure.text, child->text, sizeof failure.text);
  if (child->status_unread) {
    (void)!write(STDERR_FILENO, failure.text, strnlen(failure.text, sizeof failure.text));
    (void)!write(STDERR_FILENO, "\n", 1);
  }
  ssize_t written;
  do written = write(CHILD_STATUS, &failure, sizeof failure);
  while (written < 0 && errno == EINTR);
  _exit(127);
}

/*
 * Moves a descriptor to the fixed number `target`, and returns that number; -1 without a descriptor. The keeper holds a
 * placeholder at each fixed number, so an unused placeholder must be closed.
 */
static int move_descriptor(int descriptor, int target, bool *failed) {
  if (descriptor >= 0 && dup3(descriptor, target, O_CLOEXEC) >= 0) return target;
  if (descriptor >= 0) *failed = true;
  else (void)close(target);
  return -1;
}

/* Runs first, so that no descriptor of the keeper or of another container remains open in the child. */
static int arrange_descriptors(struct child *child, const struct child_setup *setup) {
  if (dup2(setup->standard_input, STDIN_FILENO) < 0) return -1;
  if (dup2(setup->standard_output, STDOUT_FILENO) < 0) return -1;
  if (dup2(setup->standard_error, STDERR_FILENO) < 0) return -1;
  if (dup3(setup->status, CHILD_STATUS, O_CLOEXEC) < 0) return -1;
  bool failed = false;
  (void)move_descriptor(setup->program, CHILD_PROGRAM, &failed);
  (void)move_descriptor(setup->namespaces, CHILD_NAMESPACES, &failed);
  const struct namespace_joins *joins = setup->joins;
  child->joins = (struct namespace_joins){
    .pid = move_descriptor(joins == NULL ? -1 : joins->pid, CHILD_JOIN_PID, &failed),
    .ipc = move_descriptor(joins == NULL ? -1 : joins->ipc, CHILD_JOIN_IPC, &failed),
    .net = move_descriptor(joins == NULL ? -1 : joins->net, CHILD_JOIN_NET, &failed),
    .users = move_descriptor(joins == NULL ? -1 : joins->users, CHILD_USERS, &failed),
    .late = joins != NULL && joins->late,
  };
  if (failed) return -1;
  return close_range(FIRST_KEEPER_DESCRIPTOR, ~0u, 0);
}

/* The clone has reset the signal handlers. Signals that the keeper ignores would stay ignored even after the exec. */
static void reset_signals(void) {
  struct sigaction standard = {.sa_handler = SIG_DFL};
  for (int number = 1; number < NSIG; number++) (void)sigaction(number, &standard, NULL);
  sigset_t none;
  (void)sigemptyset(&none);
  (void)sigprocmask(SIG_SETMASK, &none, NULL);
}

noreturn void run_child(const struct child_setup *setup) {
  static struct child child;
  child.list = setup->list;
  child.root = child.users = child.device_folder = child.procfs = child.mounts = -1;
  for (int slot = 0; slot < MAX_TREE_SLOTS; slot++) child.trees[slot] = -1;
  (void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
  if (arrange_descriptors(&child, setup) < 0) report_and_exit(&child);
  reset_signals();
  (void)setsid();
  (void)setrlimit(RLIMIT_NOFILE, &setup->open_files);
  (void)umask(0);
  if (!child.joins.late && join_ipc_and_net(&child) < 0) {
    child.index = UINT32_MAX;
    report_and_exit(&child);
  }
  for (child.index = 0; child.index < setup->list->count; child.index++) {
    child.step = &setup->list->steps[child.index];
    if (run_step(&child) < 0) report_and_exit(&child);
  }
  child.index = setup->list->count == 0 ? 0 : setup->list->count - 1;
  errno = ENOEXEC;
  report_and_exit(&child);
}
