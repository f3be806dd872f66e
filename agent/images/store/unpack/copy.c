#define _GNU_SOURCE
#include "copy.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "limits.h"
#include "output.h"
#include "refuse.h"
#include "remember.h"
#include "walk.h"

#define BUFFER_BYTES (256 << 10)
#define XATTR_LIST_BYTES 65536

static int destination_root = -1;
static uint64_t entries;
static char buffer[BUFFER_BYTES];
/* The name of the current entry, relative to the copied folder. */
static struct walk walk;

static void copy_children(int from, int to, int depth);

/* Reports whether to copy an extended attribute. Those that belong to overlayfs or to this machine are left out. */
static int may_copy(const char *name) {
  if (strncmp(name, "user.overlay.", 13) == 0) return 0;
  return strncmp(name, "user.", 5) == 0 || strcmp(name, "security.capability") == 0 ||
         strncmp(name, "system.posix_acl_", 17) == 0;
}

static void copy_xattrs(int from, int to) {
  static char names[XATTR_LIST_BYTES], value[MAX_XATTR_VALUE_BYTES];
  ssize_t total = flistxattr(from, names, sizeof names);
  if (total < 0 && errno == ENOTSUP) return;
  if (total < 0) fail_to("list the extended attributes");
  for (ssize_t at = 0; at < total; at += (ssize_t)strlen(names + at) + 1) {
    if (!may_copy(names + at)) continue;
    ssize_t length = fgetxattr(from, names + at, value, sizeof value);
    if (length < 0) fail_to("read an extended attribute");
    /* Ignores file systems without extended attributes, because the volume is usable anyway. */
    if (fsetxattr(to, names + at, value, (size_t)length, 0) != 0 && errno != ENOTSUP) {
      fail_to("set an extended attribute");
    }
  }
}

/* The order matters: a change of owner clears set-user-ID bits and capabilities, and every change sets the time. */
static void copy_attributes(int from, int to, const struct stat *status) {
  if (fchown(to, status->st_uid, status->st_gid) != 0) fail_to("set the owner");
  if (fchmod(to, status->st_mode & 07777) != 0) fail_to("set the mode");
  copy_xattrs(from, to);
  struct timespec times[2] = {status->st_atim, status->st_mtim};
  if (futimens(to, times) != 0) fail_to("set the time");
}

static void copy_bytes(int from, int to) {
  for (;;) {
    ssize_t count = read(from, buffer, sizeof buffer);
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) fail_to("read the file");
    if (count == 0) return;
    write_all(to, buffer, (size_t)count, "write the file");
  }
}

static void copy_file(int from, int to, const char *name) {
  int source = openat(from, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
  struct stat status;
  if (source < 0 || fstat(source, &status) != 0) fail_to("open the file");
  int copy = openat(to, name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
  if (copy < 0) fail_to("create the file");
  copy_bytes(source, copy);
  copy_attributes(source, copy, &status);
  close(source);
  if (close(copy) != 0) fail_to("close the file");
}

/* Creates a hard link and returns 1 if the same file was already copied. */
static int link_known_file(int to, const char *name, const struct stat *status) {
  const char *known = first_link_name(status, walk.text);
  if (known == NULL) return 0;
  /* Nobody else can access the copy yet, so its folders cannot have been replaced. */
  if (linkat(destination_root, known, to, name, 0) != 0) fail_to("create the hard link");
  return 1;
}

static void copy_symbolic_link(int from, int to, const char *name) {
  ssize_t length = readlinkat(from, name, buffer, MAX_LINK_TEXT_BYTES + 1);
  if (length < 0) fail_to("read the symbolic link");
  if (length > MAX_LINK_TEXT_BYTES) refuse("the symbolic link's target is too long");
  buffer[length] = '\0';
  if (symlinkat(buffer, to, name) != 0) fail_to("create the symbolic link");
}

static void copy_folder(int from, int to, const char *name, int depth) {
  if (depth > MAX_DEPTH) refuse("folders are nested more than %d deep", MAX_DEPTH);
  int source = openat(from, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (source < 0) fail_to("open the folder");
  if (mkdirat(to, name, 0700) != 0) fail_to("create the folder");
  int copy = openat(to, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (copy < 0) fail_to("open the new folder");
  copy_children(source, copy, depth);
  close(source);
  close(copy);
}

/* Links, pipes, sockets and devices cannot be opened to set their attributes. */
static void copy_attributes_by_name(int to, const char *name, const struct stat *status) {
  struct timespec times[2] = {status->st_atim, status->st_mtim};
  if (fchownat(to, name, status->st_uid, status->st_gid, AT_SYMLINK_NOFOLLOW) != 0) fail_to("set the owner");
  if (!S_ISLNK(status->st_mode) && fchmodat(to, name, status->st_mode & 07777, 0) != 0) fail_to("set the mode");
  if (utimensat(to, name, times, AT_SYMLINK_NOFOLLOW) != 0) fail_to("set the time");
}

static void copy_entry(int from, int to, const char *name, int depth) {
  struct stat status;
  if (fstatat(from, name, &status, AT_SYMLINK_NOFOLLOW) != 0) fail_to("read the attributes of the entry");
  if (++entries > MAX_ENTRIES) refuse("the folder has more than %llu entries", MAX_ENTRIES);
  if (S_ISDIR(status.st_mode)) return copy_folder(from, to, name, depth + 1);
  if (status.st_nlink > 1 && link_known_file(to, name, &status)) return;
  if (S_ISREG(status.st_mode)) return copy_file(from, to, name);
  if (S_ISLNK(status.st_mode)) copy_symbolic_link(from, to, name);
  else if (mknodat(to, name, (status.st_mode & S_IFMT) | 0600, status.st_rdev) != 0) fail_to("create the node");
  copy_attributes_by_name(to, name, &status);
}

/* Copies the content of a folder, and then its own attributes, because each new entry changes its time. */
static void copy_children(int from, int to, int depth) {
  struct stat status;
  DIR *list = open_listing(from);
  if (fstat(from, &status) != 0) fail_to("read the attributes of the folder");
  for (const char *name = next_name(list); name != NULL; name = next_name(list)) {
    size_t before = walk_enter(&walk, name);
    set_current_entry(walk.text);
    copy_entry(from, to, name, depth);
    walk_leave(&walk, before);
    set_current_entry(before == 0 ? NULL : walk.text);
  }
  closedir(list);
  copy_attributes(from, to, &status);
}

/* Mounts the root of the image in the mount namespace of this process. */
static int mount_image(const struct copy_request *request) {
  if (unshare(CLONE_NEWNS) != 0) fail_to("create a mount namespace");
  if (mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) fail_to("keep mounts private");
  if (chdir(request->layers_folder) != 0) fail_to("enter the folder of the layers");
  unsigned long flags = MS_RDONLY | MS_NOSUID | MS_NODEV | MS_NOEXEC;
  if (mount("overlay", request->mount_point, "overlay", flags, request->overlay_options) != 0) {
    fail_to("mount the image");
  }
  int root = open(request->mount_point, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (root < 0) fail_to("open the image");
  return root;
}

uint64_t copy_folder_of_image(const struct copy_request *request) {
  if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) {
    fail_to("prepare the process");
  }
  if (syscall(SYS_close_range, 3U, ~0U, 0U) != 0) fail_to("close inherited files");
  umask(0);
  destination_root = open(request->destination, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (destination_root < 0) fail_to("open the folder to copy to");
  int root = mount_image(request);
  struct open_how how = {
      .flags = O_RDONLY | O_DIRECTORY | O_CLOEXEC,
      .resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS,
  };
  int source = (int)syscall(SYS_openat2, root, request->source, &how, sizeof how);
  if (source < 0) {
    /* If the image has no such folder, the volume stays empty, like the folder in the container. */
    if (errno == ENOENT || errno == ENOTDIR || errno == ELOOP || errno == ENAMETOOLONG) return 0;
    fail_to("open the folder to copy");
  }
  copy_children(source, destination_root, 0);
  if (syncfs(destination_root) != 0) fail_to("sync the copy to disk");
  return entries;
}
