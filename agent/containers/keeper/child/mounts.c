#include "child/mounts.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>

#include "child/paths.h"
#include "child/users.h"
#include "protocol/step_flags.h"
#include "scope.h"

/* Linux 6.5 has this flag, but the C library may be older. */
#ifndef MOVE_MOUNT_BENEATH
#define MOVE_MOUNT_BENEATH 0x00000200
#endif

#define ATTRIBUTE_BITS 0xffffffffull
#define PROPAGATION_BITS (MS_PRIVATE | MS_SHARED | MS_SLAVE | MS_UNBINDABLE)

int set_propagation(struct child *child) {
  return mount(NULL, child->step->path, NULL, (unsigned long)child->step->flags, NULL);
}

/* Mounts the folder on itself, because the root must be a mount. */
int bind_root(struct child *child) {
  const char *path = child->step->path;
  if (mount(path, path, NULL, MS_BIND | MS_REC, NULL) < 0)
    return explain(child, "cannot open the root folder %s", path);
  child->root_path = path;
  child->root = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
  return child->root < 0 ? -1 : 0;
}

/* Uses paths relative to the folder of the layers, because the options of mount(2) are limited to one page. */
int mount_overlay(struct child *child) {
  const struct step *step = child->step;
  if (chdir(step->other) < 0) return explain(child, "cannot open the layer folder %s", step->other);
  if (mount("overlay", step->path, "overlay", (unsigned long)step->flags, step->text) < 0) return -1;
  if (chdir("/") < 0) return -1;
  child->root_path = step->path;
  child->root = open(step->path, O_PATH | O_DIRECTORY | O_CLOEXEC);
  return child->root < 0 ? -1 : 0;
}

/*
 * CVE-2019-16884, CVE-2023-27561: a link in the image must not lead a mount into /proc, where it would cover masked and
 * read-only paths. The check uses the opened target, so all links are already resolved.
 */
static int refuse_proc(struct child *child, int target) {
  struct statfs filesystem;
  if (fstatfs(target, &filesystem) < 0) return -1;
  if (filesystem.f_type != PROC_SUPER_MAGIC) return 0;
  errno = EPERM;
  return explain(child, "mount target %s leads into /proc", child->step->path);
}

static int attach(int mount, int target) {
  return move_mount(mount, "", target, "", MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH);
}

/* The new mount API returns the reason of an error through the descriptor of the file system. */
static int explain_filesystem(struct child *child, int filesystem) {
  int saved = errno;
  char message[256];
  ssize_t length = read(filesystem, message, sizeof message - 1);
  errno = saved;
  if (length <= 2) return -1;
  message[length] = 0;
  message[strcspn(message, "\n")] = 0;
  return explain(child, "%s", message + 2);
}

/* Returns the next comma-separated option without its quotes. Quoted commas, as in SELinux labels, do not split. */
static char *next_option(char **rest) {
  char *option = *rest, *to = option;
  bool quoted = false;
  if (option == NULL) return NULL;
  char *from = option;
  for (; *from != 0 && (quoted || *from != ','); from++) {
    if (*from == '"') quoted = !quoted;
    else *to++ = *from;
  }
  *rest = *from == 0 ? NULL : from + 1;
  *to = 0;
  return option;
}

/* Sets the options, which are separated by commas: `key=value` or a flag. */
static int configure(int filesystem, const char *options) {
  char copy[1024];
  if (strlen(options) >= sizeof copy) {
    errno = ENAMETOOLONG;
    return -1;
  }
  (void)strcpy(copy, options);
  char *rest = copy;
  for (char *option; (option = next_option(&rest)) != NULL;) {
    if (*option == 0) continue;
    char *value = strchr(option, '=');
    if (value != NULL) *value++ = 0;
    unsigned int command = value == NULL ? FSCONFIG_SET_FLAG : FSCONFIG_SET_STRING;
    if (fsconfig(filesystem, command, option, value, 0) < 0) return -1;
  }
  return 0;
}

/* Creates a detached mount, which is not yet visible anywhere. `attributes` are MOUNT_ATTR_ bits. */
static int create_mount(struct child *child, const char *type, const char *source, const char *options,
                        uint64_t attributes) {
  SCOPED_FD filesystem = fsopen(type, FSOPEN_CLOEXEC);
  if (filesystem < 0) return -1;
  if (fsconfig(filesystem, FSCONFIG_SET_STRING, "source", source, 0) < 0) return -1;
  if (options != NULL && configure(filesystem, options) < 0) return explain_filesystem(child, filesystem);
  if (fsconfig(filesystem, FSCONFIG_CMD_CREATE, NULL, NULL, 0) < 0) return explain_filesystem(child, filesystem);
  return fsmount(filesystem, FSMOUNT_CLOEXEC, (unsigned int)attributes);
}

/* CVE-2019-19921, CVE-2026-41579: a mount point below /dev, /proc or /sys must not be a link. */
static int open_mount_point(struct child *child) {
  const struct step *step = child->step;
  bool links = (step->flags & MOUNT_REFUSE_LINKS) == 0;
  int target = (step->flags & MOUNT_MAKE_TARGET) != 0
                 ? make_folder_in_root(child->root, step->path, 0755, links)
                 : open_in_root(child->root, step->path, O_PATH | O_DIRECTORY, 0, links);
  if (target < 0 && errno == ELOOP && !links) (void)explain(child, "%s of the image is a symbolic link", step->path);
  return target;
}

/* Returns the options of the step, plus `mode=` with the mode of the mount point if that folder already exists. */
static const char *options_with_mode(struct child *child, char *buffer, size_t size) {
  const struct step *step = child->step;
  bool links = (step->flags & MOUNT_REFUSE_LINKS) == 0;
  struct stat status;
  SCOPED_FD covered = open_in_root(child->root, step->path, O_PATH | O_DIRECTORY, 0, links);
  if (covered < 0 || fstat(covered, &status) < 0) return step->text;
  const char *options = step->text == NULL ? "" : step->text;
  int length = snprintf(buffer, size, "%s,mode=%o", options, status.st_mode & 07777);
  return length > 0 && (size_t)length < size ? buffer : step->text;
}

int mount_new(struct child *child) {
  char buffer[1024];
  const struct step *step = child->step;
  const char *source = step->argv == NULL || step->argv[0] == NULL ? step->other : step->argv[0];
  bool keeps_mode = (step->flags & MOUNT_KEEP_MODE) != 0;
  const char *options = keeps_mode ? options_with_mode(child, buffer, sizeof buffer) : step->text;
  SCOPED_FD target = open_mount_point(child);
  if (target < 0 || refuse_proc(child, target) < 0) return -1;
  SCOPED_FD mount = create_mount(child, step->other, source, options, step->flags & ATTRIBUTE_BITS);
  if (mount < 0 && (step->flags & MOUNT_OPTIONAL) != 0) {
    child->text[0] = 0;
    return 0;
  }
  return mount < 0 ? -1 : attach(mount, target);
}

static int clone_into_slot(struct child *child, int folder, const char *path) {
  const struct step *step = child->step;
  unsigned int recursive = (step->flags & TREE_OPEN_ALONE) != 0 ? 0 : AT_RECURSIVE;
  int tree = open_tree(folder, path, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_EMPTY_PATH | recursive);
  child->trees[step->number] = tree;
  if (tree < 0) return explain(child, "cannot open the bind source %s", step->path);
  return (step->flags & TREE_MAPPED) != 0 && child->users >= 0 ? map_tree(child, tree) : 0;
}

/* Opens the source while the node's mounts are still visible. */
int open_tree_slot(struct child *child) { return clone_into_slot(child, AT_FDCWD, child->step->path); }

/* Opens a subpath of a volume. The path is resolved only once, because others may change the volume meanwhile. */
int open_tree_below(struct child *child) {
  const struct step *step = child->step;
  SCOPED_FD volume = open(step->path, O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (volume < 0) return explain(child, "cannot open the bind source %s", step->path);
  SCOPED_FD part = open_below(volume, step->other, O_PATH);
  if (part >= 0) return clone_into_slot(child, part, "");
  if (errno == EXDEV) return explain(child, "subpath %s leads out of the volume", step->other);
  return explain(child, "cannot open the subpath %s of the volume: %s", step->other,
                 errno == ENOENT ? "no such file or directory" : strerror(errno));
}

static int set_tree_attributes(int tree, uint64_t flags) {
  struct mount_attr propagation = {.propagation = flags & PROPAGATION_BITS};
  unsigned int recursive = (flags & TREE_PROPAGATE_RECURSIVE) != 0 ? AT_RECURSIVE : 0;
  if (propagation.propagation != 0 &&
      mount_setattr(tree, "", AT_EMPTY_PATH | recursive, &propagation, sizeof propagation) < 0)
    return -1;
  if ((flags & TREE_READ_ONLY) == 0) return 0;
  struct mount_attr read_only = {.attr_set = MOUNT_ATTR_RDONLY};
  recursive = (flags & TREE_READ_ONLY_TOP) != 0 ? 0 : AT_RECURSIVE;
  if (mount_setattr(tree, "", AT_EMPTY_PATH | recursive, &read_only, sizeof read_only) == 0) return 0;
  if ((flags & TREE_READ_ONLY_STRICT) != 0 || recursive == 0) return -1;
  return mount_setattr(tree, "", AT_EMPTY_PATH, &read_only, sizeof read_only);
}

/*
 * Replaces a mount without a gap: attaches the new mount below the old one, and then removes the old one. Kernels
 * before 6.5 do not support this, so the new mount covers the old one until the container ends. The old mount is
 * identified by its descriptor, because its path could be changed in the meantime.
 */
static int replace_mount(int tree, int target) {
  char name[64];
  struct stat old, named;
  (void)snprintf(name, sizeof name, "/proc/self/fd/%d", target);
  bool can_remove = fstat(target, &old) == 0 && stat(name, &named) == 0 && old.st_dev == named.st_dev &&
                    old.st_ino == named.st_ino;
  unsigned int flags = MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH | MOVE_MOUNT_BENEATH;
  if (!can_remove || move_mount(tree, "", target, "", flags) < 0) return attach(tree, target);
  return umount2(name, MNT_DETACH);
}

int place_tree_slot(struct child *child) {
  const struct step *step = child->step;
  int tree = child->trees[step->number];
  struct stat source;
  if (tree < 0 || fstat(tree, &source) < 0) return -1;
  SCOPED_FD target = S_ISDIR(source.st_mode) ? make_folder_in_root(child->root, step->path, 0755, true)
                                             : make_file_in_root(child->root, step->path, 0644);
  if (target < 0) return explain(child, "cannot mount on the bind target %s", step->path);
  if (refuse_proc(child, target) < 0) return -1;
  if (set_tree_attributes(tree, step->flags) < 0) return -1;
  bool replaces = (step->flags & TREE_REPLACE) != 0;
  if ((replaces ? replace_mount(tree, target) : attach(tree, target)) < 0)
    return explain(child, "cannot mount on the bind target %s", step->path);
  close_descriptor(&child->trees[step->number]);
  return 0;
}

/* CVE-2025-31133: only the real null device may be bound over a masked file. */
static int clone_null_device(struct child *child) {
  SCOPED_FD null = open_in_root(child->root, "/dev/null", O_PATH | O_NOFOLLOW, 0, false);
  struct stat status;
  if (null < 0 || fstat(null, &status) < 0) return -1;
  if (!S_ISCHR(status.st_mode) || status.st_rdev != makedev(1, 3)) {
    errno = EINVAL;
    return explain(child, "/dev/null of the container is not the null device");
  }
  return open_tree(null, "", OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_EMPTY_PATH);
}

/* Follows links within the root, because masking the link alone would not hide its target. */
int mask_path(struct child *child) {
  SCOPED_FD target = open_in_root(child->root, child->step->path, O_PATH, 0, true);
  if (target < 0) return errno == ENOENT ? 0 : -1;
  struct stat status;
  if (fstat(target, &status) < 0) return -1;
  SCOPED_FD cover = -1;
  if (S_ISDIR(status.st_mode)) {
    uint64_t attributes = MOUNT_ATTR_RDONLY | MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV | MOUNT_ATTR_NOEXEC;
    const char *options = child->step->text == NULL ? "size=0k,mode=755" : child->step->text;
    cover = create_mount(child, "tmpfs", "tmpfs", options, attributes);
  } else {
    cover = clone_null_device(child);
  }
  return cover < 0 ? -1 : attach(cover, target);
}

int make_read_only(struct child *child) {
  SCOPED_FD target = open_in_root(child->root, child->step->path, O_PATH, 0, true);
  if (target < 0) return errno == ENOENT ? 0 : -1;
  SCOPED_FD tree = open_tree(target, "", OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_EMPTY_PATH | AT_RECURSIVE);
  if (tree < 0) return -1;
  struct mount_attr read_only = {.attr_set = MOUNT_ATTR_RDONLY};
  if (mount_setattr(tree, "", AT_EMPTY_PATH | AT_RECURSIVE, &read_only, sizeof read_only) < 0) return -1;
  return attach(tree, target);
}

/* Makes the root read-only, or another mount of the container if STEP_PATH names one. */
int make_root_read_only(struct child *child) {
  const char *path = child->step->path == NULL ? "/" : child->step->path;
  SCOPED_FD target = open_in_root(child->root, path, O_PATH | O_DIRECTORY, 0, false);
  if (target < 0) return -1;
  struct mount_attr read_only = {.attr_set = MOUNT_ATTR_RDONLY};
  return mount_setattr(target, "", AT_EMPTY_PATH, &read_only, sizeof read_only);
}

int pivot_root_step(struct child *child) {
  if (fchdir(child->root) < 0) return -1;
  /* The old root is mounted on top of the new root and then removed, so that it needs no folder. */
  if (syscall(SYS_pivot_root, ".", ".") < 0) return -1;
  if (umount2(".", MNT_DETACH) < 0) return -1;
  if (chdir("/") < 0) return -1;
  close_descriptor(&child->root);
  child->root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
  return child->root < 0 ? -1 : 0;
}

int set_attributes(struct child *child) {
  const struct step *step = child->step;
  SCOPED_FD target = open_in_root(child->root, step->path, O_PATH, 0, true);
  if (target < 0) return -1;
  struct mount_attr attributes = {
    .attr_set = step->flags & UINT32_MAX,
    .attr_clr = step->mode,
    .propagation = step->flags >> ATTRIBUTES_PROPAGATION,
  };
  unsigned int recursive = step->number == 1 ? AT_RECURSIVE : 0;
  return mount_setattr(target, "", AT_EMPTY_PATH | recursive, &attributes, sizeof attributes);
}
