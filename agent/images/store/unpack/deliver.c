/*
 * The container may change its files at the same time. So each name is opened without following a final link, and all
 * further changes use the opened file.
 */
#define _GNU_SOURCE
#include "deliver.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "ids.h"
#include "content.h"
#include "input.h"
#include "path.h"
#include "refuse.h"
#include "remember.h"
#include "stream.h"
#include "tar.h"
#include "view.h"
#include "whiteout.h"

static int destination = -1;
static int owner_is_kept, sets_mode, may_be_compressed;
static uid_t new_user;
static gid_t new_group;
static mode_t new_mode;

static int open_folder_at(const char *path, int flags) {
  return view_open_at(destination, path, O_DIRECTORY | flags);
}

/* Ends the program with the error of open_parent, which is in errno. */
static _Noreturn void refuse_parent(void) {
  if (errno == ENOTDIR || errno == ELOOP || errno == ENOENT) exit_with(EXIT_UNFIT, "its parent is not a folder");
  fail_to("open its folder");
}

/* Opens a parent folder. If it is missing in the archive and the container, creates it with the owner of the files. */
static int open_parent(const char *path) {
  char prefix[MAX_PATH_BYTES + 1];
  int folder = open_folder_at(path, O_PATH);
  if (folder >= 0 || errno != ENOENT) return folder;
  folder = open_folder_at("", O_PATH);
  for (const char *at = path; folder >= 0 && *at != '\0';) {
    size_t length = strcspn(at, "/");
    size_t start = (size_t)(at - path);
    memcpy(prefix, path, start + length);
    prefix[start + length] = '\0';
    int created = mkdirat(folder, prefix + start, 0755) == 0;
    if (!created && errno != EEXIST) fail_to("create its folder");
    if (created && !owner_is_kept &&
        fchownat(folder, prefix + start, user_outside(new_user), group_outside(new_group), AT_SYMLINK_NOFOLLOW) != 0) {
      fail_to("set its folder's owner");
    }
    close(folder);
    folder = open_folder_at(prefix, O_PATH);
    at += length;
    if (*at == '/') at++;
  }
  return folder;
}

/* Removes a file that is in the way. A folder can only be replaced by a folder. */
static void remove_existing(int parent, const char *leaf) {
  if (unlinkat(parent, leaf, 0) == 0 || errno == ENOENT) return;
  if (errno == EISDIR) exit_with(EXIT_UNFIT, "it would replace a folder");
  if (errno == EBUSY) exit_with(EXIT_UNFIT, "a mount point with that name exists");
  fail_to("replace an existing file");
}

static int may_set(const char *name, enum entry_kind kind) {
  if (strcmp(name, "security.capability") == 0) return kind == ENTRY_FILE;
  return strncmp(name, "user.", 5) == 0 && strncmp(name, "user.overlay.", 13) != 0;
}

/* The order matters: a change of owner clears set-user-ID bits and capabilities. */
static void set_attributes(int file, const struct entry *entry) {
  uid_t uid = user_outside(owner_is_kept ? entry->uid : new_user);
  gid_t gid = group_outside(owner_is_kept ? entry->gid : new_group);
  if (fchown(file, uid, gid) != 0) fail_to("set the owner");
  if (fchmod(file, sets_mode ? new_mode : entry->mode) != 0) fail_to("set the mode");
  for (size_t i = 0; i < entry->xattr_count; i++) {
    const struct entry_xattr *xattr = &entry->xattrs[i];
    if (!may_set(xattr->name, entry->kind)) continue;
    /* Ignores file systems without extended attributes. */
    if (fsetxattr(file, xattr->name, xattr->value, xattr->length, 0) != 0 && errno != ENOTSUP) {
      fail_to("set an extended attribute");
    }
  }
}

static void deliver_file(int parent, const char *leaf, const struct entry *entry) {
  remove_existing(parent, leaf);
  int file = openat(parent, leaf, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
  if (file < 0) fail_to("create the file");
  content_write(file, entry);
  set_attributes(file, entry);
  struct timespec times[2] = {entry->modified, entry->modified};
  if (futimens(file, times) != 0) fail_to("set the time");
  if (close(file) != 0) fail_to("close the file");
}

static void deliver_folder(const struct path *path, int parent, const char *leaf, const struct entry *entry) {
  /* The destination folder belongs to the container, and is not changed. */
  if (leaf[0] == '\0') return;
  if (mkdirat(parent, leaf, 0700) != 0 && errno != EEXIST) fail_to("create the folder");
  int folder = openat(parent, leaf, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (folder < 0 && (errno == ENOTDIR || errno == ELOOP)) {
    exit_with(EXIT_UNFIT, "it would replace something other than a folder");
  }
  if (folder < 0) fail_to("open the folder");
  set_attributes(folder, entry);
  close(folder);
  remember_time(path->text, entry->modified);
}

/* Sets the attributes by name, for files that cannot be opened. A link that replaced the file is not followed. */
static void set_owner_and_time(int parent, const char *leaf, const struct entry *entry) {
  struct timespec times[2] = {entry->modified, entry->modified};
  uid_t uid = user_outside(owner_is_kept ? entry->uid : new_user);
  gid_t gid = group_outside(owner_is_kept ? entry->gid : new_group);
  if (fchownat(parent, leaf, uid, gid, AT_SYMLINK_NOFOLLOW) != 0) fail_to("set the owner");
  if (utimensat(parent, leaf, times, AT_SYMLINK_NOFOLLOW) != 0) fail_to("set the time");
}

static void deliver_symbolic_link(int parent, const char *leaf, const struct entry *entry) {
  require_link_text(entry->link);
  remove_existing(parent, leaf);
  if (symlinkat(entry->link, parent, leaf) != 0) fail_to("create the symbolic link");
  set_owner_and_time(parent, leaf, entry);
}

static void deliver_hard_link(int parent, const char *leaf, const struct entry *entry) {
  struct path target;
  char target_leaf[MAX_COMPONENT_BYTES + 1];
  path_of_link_target(entry->link, &target);
  path_split(&target, target_leaf);
  int target_parent = open_folder_at(target.text, O_PATH);
  struct stat source, existing;
  if (target_parent < 0 || target_leaf[0] == '\0' ||
      fstatat(target_parent, target_leaf, &source, AT_SYMLINK_NOFOLLOW) != 0) {
    refuse("the hard link's target \"%.200s\" does not exist", entry->link);
  }
  if (S_ISDIR(source.st_mode)) refuse("the hard link's target \"%.200s\" is a folder", entry->link);
  int exists = fstatat(parent, leaf, &existing, AT_SYMLINK_NOFOLLOW) == 0;
  if (!exists || existing.st_dev != source.st_dev || existing.st_ino != source.st_ino) {
    remove_existing(parent, leaf);
    if (linkat(target_parent, target_leaf, parent, leaf, 0) != 0) fail_to("create the hard link");
  }
  close(target_parent);
}

static void deliver_node(int parent, const char *leaf, const struct entry *entry) {
  struct node node = special_file_of(entry);
  remove_existing(parent, leaf);
  mode_t mode = sets_mode ? new_mode : entry->mode;
  /* The umask is 0, so mknodat sets the exact mode. This avoids a chmod by name, which would follow a link. */
  if (mknodat(parent, leaf, node.type | (mode & 01777), node.device) != 0) fail_to("create the device");
  set_owner_and_time(parent, leaf, entry);
}

static void deliver_entry(const struct entry *entry) {
  struct path path, parent_path;
  char leaf[MAX_COMPONENT_BYTES + 1];
  path_of_entry(entry->name, &path);
  parent_path = path;
  path_split(&parent_path, leaf);
  if (leaf[0] == '\0' && entry->kind != ENTRY_FOLDER) refuse("the entry for the destination must be a folder");
  int parent = open_parent(parent_path.text);
  if (parent < 0) refuse_parent();
  if (view_is_kernel_file(parent)) exit_with(EXIT_UNFIT, "it is in a file system of the kernel");
  if (entry->kind == ENTRY_FILE) deliver_file(parent, leaf, entry);
  else if (entry->kind == ENTRY_FOLDER) deliver_folder(&path, parent, leaf, entry);
  else if (entry->kind == ENTRY_SYMBOLIC_LINK) deliver_symbolic_link(parent, leaf, entry);
  else if (entry->kind == ENTRY_HARD_LINK) deliver_hard_link(parent, leaf, entry);
  else deliver_node(parent, leaf, entry);
  close(parent);
}

static int open_placed_folder(const char *path) { return open_folder_at(path, O_RDONLY | O_NOFOLLOW); }

static void open_destination(const char *path) {
  int folder = view_open(path, 0);
  if (folder < 0) exit_with(EXIT_NO_PATH, "%s", strerror(errno));
  struct stat status;
  struct statvfs system;
  if (fstat(folder, &status) != 0 || fstatvfs(folder, &system) != 0) fail_to("read the attributes of the folder");
  if (!S_ISDIR(status.st_mode)) exit_with(EXIT_UNFIT, "it is not a folder");
  if (view_is_kernel_file(folder)) exit_with(EXIT_UNFIT, "it is in a file system of the kernel");
  if (system.f_flag & ST_RDONLY) exit_with(EXIT_UNFIT, "it is read-only");
  destination = folder;
}

void deliver_set_owner(uid_t user, gid_t group) {
  new_user = user;
  new_group = group;
}

void deliver_set_mode(mode_t mode) {
  new_mode = mode;
  sets_mode = 1;
}

void deliver_allow_compressed(void) { may_be_compressed = 1; }

void deliver_into(const char *path, int keeps_owner) {
  static struct entry entry;
  uint64_t count = 0;
  owner_is_kept = keeps_owner;
  open_destination(path);
  path_allow_any_name();
  if (may_be_compressed) {
    stream_open(STDIN_FILENO, 0);
    input_open_source(stream_next);
  } else {
    input_open();
  }
  while (tar_next(&entry)) {
    if (++count > MAX_ENTRIES) refuse("the archive has more than %llu entries", MAX_ENTRIES);
    deliver_entry(&entry);
  }
  input_drain();
  set_current_entry(NULL);
  set_remembered_times(open_placed_folder);
}
