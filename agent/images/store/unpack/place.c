#define _GNU_SOURCE
#include "place.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "content.h"
#include "input.h"
#include "path.h"
#include "record.h"
#include "refuse.h"
#include "remember.h"
#include "walk.h"
#include "whiteout.h"

/* Files that AUFS stored in its layers. Old layers still contain them. */
#define AUFS_PREFIX ".wh..wh."
#define AUFS_LINKS ".wh..wh.plnk"
/* openat2 returns EAGAIN when another process renamed a file at the same time. */
#define OPEN_ATTEMPTS 100

static int root = -1, has_aufs_links;
static uint64_t content_bytes;
static int opaque_root;
/* The parent folder of the previous entry, because archives list the files of a folder together. */
static struct path cached_path;
static int cached_parent = -1;
/* The path of `cached_parent` with links resolved. It stays valid, because a non-empty folder is never replaced. */
static char real_parent[MAX_PATH_BYTES + 1];

uint64_t place_content_bytes(void) { return content_bytes; }
int place_is_opaque_root(void) { return opaque_root; }

void place_open(const char *folder) {
  if (chdir(folder) != 0) fail_to("open the layer's folder");
  if (chroot(".") != 0 || chdir("/") != 0) fail_to("make the layer's folder the root");
  root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (root < 0) fail_to("open the layer's folder");
  umask(0);
}

static int open_beneath(const char *path, uint64_t flags) {
  struct open_how how = {
      .flags = flags | O_CLOEXEC,
      .resolve = RESOLVE_BENEATH | RESOLVE_NO_MAGICLINKS | RESOLVE_NO_XDEV,
  };
  long result = -1;
  for (int attempt = 0; attempt < OPEN_ATTEMPTS; attempt++) {
    result = syscall(SYS_openat2, root, path[0] == '\0' ? "." : path, &how, sizeof how);
    if (result >= 0 || errno != EAGAIN) break;
  }
  return (int)result;
}

/* Ends the program with the error, in errno, of opening the folder `path`. */
static _Noreturn void refuse_folder(const char *path) {
  if (errno == EXDEV) refuse("its path contains a symbolic link that leads out of the layer");
  if (errno == ENOTDIR || errno == ELOOP) refuse("\"%.200s\" is not a folder of this layer", path);
  if (errno == ENAMETOOLONG) refuse("its path is too long after resolving links");
  fail_to("open its folder");
}

/* Sets real_parent. Refuses a folder that symbolic links have nested too deeply to be removed by its path later. */
static void set_real_parent(int folder) {
  char real[MAX_PATH_BYTES + 1];
  if (fchdir(folder) != 0) fail_to("enter its folder");
  if (getcwd(real, sizeof real) == NULL) {
    if (errno == ERANGE || errno == ENAMETOOLONG) refuse("its path is longer than %d bytes after resolving links", MAX_PATH_BYTES);
    fail_to("find the path of its folder");
  }
  /* The layer is the root of this process, so the path starts there. */
  if (real[0] != '/') refuse("its folder is outside of the layer");
  memcpy(real_parent, real + 1, strlen(real));
}

/* Creates the folders that the archive does not list. Each folder is checked before the next is created in it. */
static int make_parents(const char *path) {
  char prefix[MAX_PATH_BYTES + 1];
  int folder = open_beneath("", O_PATH | O_DIRECTORY);
  for (const char *at = path; folder >= 0 && *at != '\0';) {
    size_t length = strcspn(at, "/");
    size_t end = (size_t)(at - path) + length;
    memcpy(prefix, path, end);
    prefix[end] = '\0';
    int next = open_beneath(prefix, O_PATH | O_DIRECTORY);
    if (next < 0 && errno == ENOENT) {
      const char *leaf = prefix + (at - path);
      if (mkdirat(folder, leaf, 0755) != 0) {
        if (errno == EEXIST) refuse("\"%.200s\" is a broken symbolic link", prefix);
        fail_to("create its folder");
      }
      next = open_beneath(prefix, O_PATH | O_DIRECTORY);
    }
    close(folder);
    folder = next;
    at += length;
    if (*at == '/') at++;
  }
  return folder;
}

static void forget_parent(void) {
  if (cached_parent >= 0) close(cached_parent);
  cached_parent = -1;
}

static int open_parent(const struct path *path) {
  if (cached_parent >= 0 && strcmp(cached_path.text, path->text) == 0) return cached_parent;
  forget_parent();
  int folder = open_beneath(path->text, O_PATH | O_DIRECTORY);
  if (folder < 0 && errno == ENOENT) folder = make_parents(path->text);
  if (folder < 0) refuse_folder(path->text);
  set_real_parent(folder);
  cached_path = *path;
  cached_parent = folder;
  return folder;
}

/* Removes an earlier entry with the same name. Returns whether it was a whiteout. */
static int remove_earlier(int parent, const char *leaf) {
  struct stat status;
  if (fstatat(parent, leaf, &status, AT_SYMLINK_NOFOLLOW) != 0) {
    if (errno == ENOENT) return 0;
    fail_to("look for an earlier entry");
  }
  int is_folder = S_ISDIR(status.st_mode);
  if (record_replaced(parent, real_parent, leaf, &status)) return 0;
  if (unlinkat(parent, leaf, is_folder ? AT_REMOVEDIR : 0) != 0) {
    if (errno == ENOTEMPTY || errno == EEXIST) refuse("it would replace a folder that is not empty");
    fail_to("replace an earlier entry");
  }
  return is_whiteout(&status);
}

/* The order matters: a change of owner clears set-user-ID bits and capabilities. */
static void set_attributes(int file, const struct entry *entry) {
  if (fchown(file, entry->uid, entry->gid) != 0) fail_to("set the owner");
  if (fchmod(file, entry->mode) != 0) fail_to("set the mode");
  for (size_t i = 0; i < entry->xattr_count; i++) {
    const struct entry_xattr *xattr = &entry->xattrs[i];
    if (!tar_keeps_xattr(entry, xattr->name)) continue;
    if (fsetxattr(file, xattr->name, xattr->value, xattr->length, 0) != 0) {
      if (errno == EINVAL || errno == ERANGE || errno == E2BIG) refuse("the extended attribute %s is invalid", xattr->name);
      fail_to("set an extended attribute");
    }
  }
}

static void set_time(int folder, const char *leaf, struct timespec modified) {
  struct timespec times[2] = {modified, modified};
  if (utimensat(folder, leaf, times, AT_SYMLINK_NOFOLLOW) != 0) fail_to("set the time");
}

static void place_file(int parent, const char *leaf, const struct entry *entry) {
  remove_earlier(parent, leaf);
  int file = openat(parent, leaf, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
  if (file < 0) fail_to("create the file");
  record_entry(real_parent, leaf, entry->is_sparse ? entry->real_size : entry->size);
  content_write(file, entry);
  content_bytes += entry->size;
  set_attributes(file, entry);
  struct timespec times[2] = {entry->modified, entry->modified};
  if (futimens(file, times) != 0) fail_to("set the time");
  if (close(file) != 0) fail_to("close the file");
}

static int open_folder(int parent, const char *leaf) {
  int folder = openat(parent, leaf, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (folder < 0) fail_to("open the folder");
  return folder;
}

static void place_folder(const struct path *entry_path, int parent, const char *leaf, const struct entry *entry) {
  struct stat status;
  int hides_lower = 0;
  int is_root = leaf[0] == '\0';
  if (is_root) {
    leaf = ".";
  } else if (fstatat(parent, leaf, &status, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISDIR(status.st_mode)) {
    hides_lower = remove_earlier(parent, leaf);
    if (mkdirat(parent, leaf, 0700) != 0) fail_to("create the folder");
  }
  record_entry(real_parent, is_root ? "" : leaf, 0);
  int folder = open_folder(parent, leaf);
  if (hides_lower) make_opaque(folder);
  set_attributes(folder, entry);
  close(folder);
  /* A later entry may replace a symbolic link in the path, so the path is kept without links where it fits. */
  char real[MAX_PATH_BYTES + 1];
  int length = snprintf(real, sizeof real, "%s%s%s", real_parent, real_parent[0] == '\0' ? "" : "/", leaf);
  remember_time(length >= 0 && (size_t)length < sizeof real ? real : entry_path->text, entry->modified);
}

static void place_symbolic_link(int parent, const char *leaf, const struct entry *entry) {
  require_link_text(entry->link);
  remove_earlier(parent, leaf);
  if (symlinkat(entry->link, parent, leaf) != 0) fail_to("create the symbolic link");
  if (fchownat(parent, leaf, entry->uid, entry->gid, AT_SYMLINK_NOFOLLOW) != 0) fail_to("set the owner");
  set_time(parent, leaf, entry->modified);
  record_entry(real_parent, leaf, 0);
}

static void place_hard_link(int parent, const char *leaf, const struct entry *entry) {
  struct path target;
  char target_leaf[MAX_COMPONENT_BYTES + 1];
  path_of_link_target(entry->link, &target);
  path_split(&target, target_leaf);
  if (strncmp(target_leaf, WHITEOUT_PREFIX, 4) == 0) refuse("a hard link to a whiteout");
  struct stat source, existing;
  int target_parent = open_beneath(target.text, O_PATH | O_DIRECTORY);
  if (target_parent < 0 && errno != ENOENT) refuse_folder(target.text);
  if (target_parent < 0 || target_leaf[0] == '\0' ||
      fstatat(target_parent, target_leaf, &source, AT_SYMLINK_NOFOLLOW) != 0 || is_whiteout(&source)) {
    refuse("the hard link's target \"%.200s\" is not in this layer", entry->link);
  }
  if (S_ISDIR(source.st_mode)) refuse("the hard link's target \"%.200s\" is a folder", entry->link);
  int exists = fstatat(parent, leaf, &existing, AT_SYMLINK_NOFOLLOW) == 0;
  if (!exists || existing.st_dev != source.st_dev || existing.st_ino != source.st_ino) {
    remove_earlier(parent, leaf);
    if (linkat(target_parent, target_leaf, parent, leaf, 0) != 0) {
      if (errno == EMLINK) refuse("too many hard links to one file");
      fail_to("create the hard link");
    }
  }
  close(target_parent);
  record_entry(real_parent, leaf, 0);
}

static void place_node(int parent, const char *leaf, const struct entry *entry) {
  struct node node = special_file_of(entry);
  remove_earlier(parent, leaf);
  if (mknodat(parent, leaf, node.type | 0600, node.device) != 0) fail_to("create the device");
  if (fchownat(parent, leaf, entry->uid, entry->gid, AT_SYMLINK_NOFOLLOW) != 0) fail_to("set the owner");
  if (fchmodat(parent, leaf, entry->mode, 0) != 0) fail_to("set the mode");
  set_time(parent, leaf, entry->modified);
  record_entry(real_parent, leaf, 0);
}

/*
 * Creates a whiteout, which hides a name in the layers below but not in its own layer (OCI image specification,
 * layers). overlayfs represents it as a character device 0/0, or as an attribute of an opaque folder.
 */
static void place_whiteout(const struct path *parent_path, int parent, const char *leaf) {
  if (strcmp(leaf, OPAQUE_NAME) == 0) {
    int folder = open_folder(parent, ".");
    make_opaque(folder);
    close(folder);
    if (parent_path->text[0] == '\0') opaque_root = 1;
    return;
  }
  const char *hidden = leaf + strlen(WHITEOUT_PREFIX);
  if (hidden[0] == '\0' || strcmp(hidden, ".") == 0 || strcmp(hidden, "..") == 0) {
    refuse("the whiteout does not name a file");
  }
  struct stat status;
  if (fstatat(parent, hidden, &status, AT_SYMLINK_NOFOLLOW) == 0) {
    if (!S_ISDIR(status.st_mode)) return;
    int folder = open_folder(parent, hidden);
    make_opaque(folder);
    close(folder);
    return;
  }
  if (mknodat(parent, hidden, S_IFCHR, makedev(0, 0)) != 0) fail_to("create the whiteout");
  record_entry(real_parent, hidden, 0);
}

static int is_aufs_metadata(const char *path) {
  for (const char *part = path; part != NULL; part = strchr(part, '/')) {
    if (*part == '/') part++;
    if (strncmp(part, AUFS_PREFIX, strlen(AUFS_PREFIX)) == 0 && strcmp(part, OPAQUE_NAME) != 0) return 1;
  }
  return 0;
}

/* Reports whether an entry is a file in AUFS_LINKS. Hard links may refer to it, so it stays until place_finish. */
static int is_aufs_link(const struct entry *entry, const char *path) {
  const char *leaf = path + strlen(AUFS_LINKS "/");
  return entry->kind == ENTRY_FILE && strncmp(path, AUFS_LINKS "/", strlen(AUFS_LINKS "/")) == 0 &&
         strchr(leaf, '/') == NULL && strncmp(leaf, WHITEOUT_PREFIX, strlen(WHITEOUT_PREFIX)) != 0;
}

static void skip_entry(const struct entry *entry) {
  input_skip(entry->size);
  tar_skip_padding(entry->size);
}

void place_entry(const struct entry *entry) {
  struct path entry_path, parent_path;
  char leaf[MAX_COMPONENT_BYTES + 1];
  path_of_entry(entry->name, &entry_path);
  if (is_aufs_metadata(entry_path.text)) {
    if (!is_aufs_link(entry, entry_path.text)) return skip_entry(entry);
    has_aufs_links = 1;
  }
  parent_path = entry_path;
  path_split(&parent_path, leaf);
  if (leaf[0] == '\0' && entry->kind != ENTRY_FOLDER) refuse("the layer's root must be a folder");
  int parent = open_parent(&parent_path);
  if (strncmp(leaf, WHITEOUT_PREFIX, 4) == 0) {
    if (entry->kind == ENTRY_FOLDER) refuse("a folder's name begins with .wh.");
    place_whiteout(&parent_path, parent, leaf);
    return skip_entry(entry);
  }
  switch (entry->kind) {
    case ENTRY_FILE:
      return place_file(parent, leaf, entry);
    case ENTRY_FOLDER: return place_folder(&entry_path, parent, leaf, entry);
    case ENTRY_SYMBOLIC_LINK:
      return place_symbolic_link(parent, leaf, entry);
    case ENTRY_HARD_LINK:
      return place_hard_link(parent, leaf, entry);
    default:
      return place_node(parent, leaf, entry);
  }
}

void place_finish(void) {
  if (!has_aufs_links) return;
  struct path links;
  path_of_entry(AUFS_LINKS, &links);
  int parent = open_parent(&links);
  DIR *list = open_listing(parent);
  for (const char *name = next_name(list); name != NULL; name = next_name(list)) remove_earlier(parent, name);
  closedir(list);
  forget_parent();
  if (unlinkat(root, AUFS_LINKS, AT_REMOVEDIR) != 0) fail_to("remove the files of AUFS");
}

static int open_placed_folder(const char *path) {
  return open_beneath(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
}

void place_close(void) {
  forget_parent();
  set_remembered_times(open_placed_folder);
}
