#define _GNU_SOURCE
#include "view.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/capability.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "ids.h"
#include "limits.h"
#include "refuse.h"

#define CGROUP_TEXT_BYTES 16384
#define MQUEUE_MAGIC 0x19800202

/* The node's /proc/self/fd, because the container's /proc does not contain this process. */
static int own_descriptors = -1;

void view_prepare(void) {
  if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) {
    fail_to("prepare the process");
  }
  if (syscall(SYS_close_range, 3U, ~0U, 0U) != 0) fail_to("close inherited files");
  own_descriptors = open("/proc/self/fd", O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (own_descriptors < 0) fail_to("open /proc/self/fd");
  umask(0);
}

/* Keeps only the capabilities for file access. SYS_ADMIN reads the trusted attributes that mark deleted files. */
static void drop_capabilities(void) {
  static const int kept[] = {CAP_CHOWN, CAP_DAC_OVERRIDE, CAP_FOWNER, CAP_FSETID, CAP_MKNOD, CAP_SETFCAP, CAP_SYS_ADMIN};
  struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3, .pid = 0};
  struct __user_cap_data_struct data[2] = {{0}, {0}};
  for (size_t i = 0; i < sizeof kept / sizeof *kept; i++) {
    data[kept[i] / 32].effective |= 1U << (kept[i] % 32);
    data[kept[i] / 32].permitted |= 1U << (kept[i] % 32);
  }
  if (syscall(SYS_capset, &header, data) != 0) fail_to("drop capabilities");
}

static void make_root(int root) {
  if (fchdir(root) != 0 || chroot(".") != 0 || chdir("/") != 0) fail_to("make the folder the root");
  close(root);
  ids_become_root();
  drop_capabilities();
}

/* Each line has the form `number:controllers:path`. */
static int line_has_cgroup(const char *line, size_t length, const char *cgroup) {
  const char *end = line + length;
  const char *path = memchr(line, ':', length);
  path = path == NULL ? NULL : memchr(path + 1, ':', (size_t)(end - path - 1));
  if (path == NULL) return 0;
  size_t wanted = strlen(cgroup);
  for (const char *at = path + 1; at + wanted <= end; at++) {
    if (memcmp(at, cgroup, wanted) == 0 && (at + wanted == end || at[wanted] == '/')) return 1;
  }
  return 0;
}

static int is_in_cgroup(int process, const char *cgroup) {
  static char text[CGROUP_TEXT_BYTES];
  int file = openat(process, "cgroup", O_RDONLY | O_CLOEXEC);
  if (file < 0) return 0;
  size_t used = 0;
  ssize_t count;
  while (used < sizeof text && (count = read(file, text + used, sizeof text - used)) > 0) used += (size_t)count;
  close(file);
  for (size_t at = 0; at < used;) {
    const char *newline = memchr(text + at, '\n', used - at);
    size_t length = newline == NULL ? used - at : (size_t)(newline - (text + at));
    if (line_has_cgroup(text + at, length, cgroup)) return 1;
    at += length + 1;
  }
  return 0;
}

void view_ids(const char *pid) {
  char path[32];
  if (strcmp(pid, "0") == 0) return;
  if (strspn(pid, "0123456789") != strlen(pid) || strlen(pid) > 10) refuse("invalid process");
  snprintf(path, sizeof path, "/proc/%s", pid);
  int process = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (process < 0) exit_with(EXIT_GONE, "the container is no longer running");
  ids_of_process(process);
  close(process);
}

void view_running(const char *pid, const char *cgroup) {
  char path[32];
  if (strspn(pid, "0123456789") != strlen(pid) || strlen(pid) > 10 || cgroup[0] != '/') {
    refuse("invalid process or control group");
  }
  snprintf(path, sizeof path, "/proc/%s", pid);
  /* The descriptor keeps referring to the same process, even if its PID is reused later. */
  int process = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (process < 0 || !is_in_cgroup(process, cgroup)) exit_with(EXIT_GONE, "the container is no longer running");
  int root = openat(process, "root", O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (root < 0) exit_with(EXIT_GONE, "the container is no longer running");
  ids_of_process(process);
  close(process);
  make_root(root);
}

static int open_from(int folder, const char *path, int flags, unsigned long long resolve) {
  struct open_how how = {
      .flags = (unsigned long long)flags | O_CLOEXEC,
      .resolve = resolve | RESOLVE_NO_MAGICLINKS,
  };
  return (int)syscall(SYS_openat2, folder, path, &how, sizeof how);
}

int view_mount(const char *options, const char *layers_folder, const char *mount_point, int is_read_only) {
  if (chdir(layers_folder) != 0) fail_to("enter the folder of the layers");
  unsigned long flags = MS_NOSUID | MS_NODEV | MS_NOEXEC | (is_read_only ? MS_RDONLY : 0);
  if (mount("overlay", mount_point, "overlay", flags, options) != 0) fail_to("mount the container's files");
  int root = open(mount_point, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (root < 0) fail_to("open the container's files");
  return root;
}

/*
 * Creates the missing parts of a path; the last one is a folder or an empty file. Failures are ignored, for example in
 * a read-only volume, because the start of the container will report them.
 */
static void make_mount_point(int root, const char *target, int is_folder) {
  char path[PATH_MAX];
  if (strlen(target) >= sizeof path) return;
  strcpy(path, target);
  int parent = open_from(root, "/", O_PATH, RESOLVE_IN_ROOT);
  for (char *name = path + strspn(path, "/"); parent >= 0 && *name != '\0';) {
    char *end = name + strcspn(name, "/");
    char *next = end + strspn(end, "/");
    char after = *end;
    *end = '\0';
    int inner = open_from(root, path, O_PATH, RESOLVE_IN_ROOT);
    if (inner < 0 && errno == ENOENT) {
      if (*next != '\0' || is_folder) (void)mkdirat(parent, name, 0755);
      else (void)mknodat(parent, name, S_IFREG | 0644, 0);
      inner = open_from(root, path, O_PATH, RESOLVE_IN_ROOT);
    }
    close(parent);
    parent = inner;
    *end = after;
    name = next;
  }
  if (parent >= 0) close(parent);
}

static void mount_volume(int root, int tree, const char *target, int may_create) {
  if (may_create) {
    struct stat status;
    if (fstat(tree, &status) != 0) fail_to("read the attributes of a volume");
    make_mount_point(root, target, S_ISDIR(status.st_mode));
  }
  int mount_point = open_from(root, target, O_PATH, RESOLVE_IN_ROOT);
  if (mount_point < 0 && (errno == ENOENT || errno == ENOTDIR || errno == ELOOP)) return;
  if (mount_point < 0) fail_to("open the mount point of a volume");
  if (move_mount(tree, "", mount_point, "", MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH) != 0) {
    fail_to("mount a volume");
  }
  close(mount_point);
}

static int clone_volume(const struct volume *volume) {
  unsigned int clone = OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_RECURSIVE;
  if (volume->below[0] == '\0') return open_tree(AT_FDCWD, volume->source, clone);
  int source = open(volume->source, O_PATH | O_DIRECTORY | O_CLOEXEC);
  int part = source < 0 ? -1 : open_from(source, volume->below, O_PATH, RESOLVE_BENEATH);
  int tree = part < 0 ? -1 : open_tree(part, "", clone | AT_EMPTY_PATH);
  int saved = errno;
  if (part >= 0) close(part);
  if (source >= 0) close(source);
  errno = saved;
  return tree;
}

void view_stopped(const struct stopped_view *view) {
  int trees[MAX_VOLUMES];
  if (unshare(CLONE_NEWNS) != 0) fail_to("create a mount namespace");
  if (mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) fail_to("keep mounts private");
  for (size_t i = 0; i < view->volume_count; i++) {
    trees[i] = clone_volume(&view->volumes[i]);
    if (trees[i] < 0 && errno == ENOENT) continue;
    if (trees[i] < 0) fail_to("open a volume");
    struct mount_attr attributes = {.attr_set = view->volumes[i].is_read_only ? MOUNT_ATTR_RDONLY : 0};
    attributes.attr_set |= MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV | MOUNT_ATTR_NOEXEC;
    if (mount_setattr(trees[i], "", AT_EMPTY_PATH | AT_RECURSIVE, &attributes, sizeof attributes) != 0) {
      fail_to("prepare a volume");
    }
  }
  int root = view_mount(view->overlay_options, view->layers_folder, view->mount_point, view->is_read_only);
  for (size_t i = 0; i < view->volume_count; i++) {
    if (trees[i] < 0) continue;
    mount_volume(root, trees[i], view->volumes[i].target, !view->is_read_only);
    close(trees[i]);
  }
  make_root(root);
}

void view_folder(const char *folder) {
  int root = open(folder, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (root < 0) fail_to("open the folder");
  make_root(root);
}

int view_open(const char *path, int no_follow) {
  int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (root < 0) fail_to("open the root");
  int file = -1;
  /* openat2 returns EAGAIN when another process renamed a file at the same time. */
  for (int attempt = 0; attempt < 100; attempt++) {
    file = open_from(root, path, O_PATH | (no_follow ? O_NOFOLLOW : 0), RESOLVE_IN_ROOT);
    if (file >= 0 || errno != EAGAIN) break;
  }
  int number = errno;
  close(root);
  errno = number;
  return file;
}

int view_open_at(int folder, const char *path, int flags) {
  return open_from(folder, path[0] == '\0' ? "." : path, flags, 0);
}

int view_reopen(int file, int flags) {
  char name[16];
  snprintf(name, sizeof name, "%d", file);
  return openat(own_descriptors, name, flags | O_CLOEXEC);
}

int view_path(int file, char *path, size_t size) {
  char name[16];
  snprintf(name, sizeof name, "%d", file);
  ssize_t length = readlinkat(own_descriptors, name, path, size - 1);
  if (length <= 0 || path[0] != '/') return 0;
  path[length] = '\0';
  return 1;
}

int view_is_kernel_file(int file) {
  struct statfs status;
  if (fstatfs(file, &status) != 0) fail_to("read the attributes of the file system");
  switch ((unsigned long)status.f_type) {
    case PROC_SUPER_MAGIC:
    case SYSFS_MAGIC:
    case CGROUP_SUPER_MAGIC:
    case CGROUP2_SUPER_MAGIC:
    case DEVPTS_SUPER_MAGIC:
    case DEBUGFS_MAGIC:
    case TRACEFS_MAGIC:
    case SECURITYFS_MAGIC:
    case BPF_FS_MAGIC:
    case BINFMTFS_MAGIC:
    case PSTOREFS_MAGIC:
    case EFIVARFS_MAGIC:
    case NSFS_MAGIC:
    case MQUEUE_MAGIC:
      return 1;
    default:
      return 0;
  }
}
