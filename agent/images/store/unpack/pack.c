#define _GNU_SOURCE
#include "pack.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "ids.h"
#include "refuse.h"
#include "remember.h"
#include "tar_write.h"
#include "view.h"
#include "walk.h"
#include "whiteout.h"

#define BUFFER_BYTES (256 << 10)
#define XATTR_LIST_BYTES 65536

static uint64_t entries;
static int is_layer, omits_children;
static time_t latest_time;
static int has_latest_time;
static char *const *mount_points;
static size_t mount_point_count;
static char buffer[BUFFER_BYTES];
/* The name of the current entry in the archive. */
static struct walk walk;
static struct entry entry;

static void pack_folder(int folder, const struct stat *status, int depth);

static void clear_entry(void) {
  for (size_t i = 0; i < entry.xattr_count; i++) free(entry.xattrs[i].value);
  memset(&entry, 0, sizeof entry);
}

/* Starts a new `entry` with the attributes in `status`. */
static void begin_entry(enum entry_kind kind, const struct stat *status) {
  if (++entries > MAX_ENTRIES) refuse("there are more than %llu entries", MAX_ENTRIES);
  clear_entry();
  entry.kind = kind;
  entry.name = walk.text;
  entry.mode = status->st_mode & 07777;
  entry.uid = user_inside(status->st_uid);
  entry.gid = group_inside(status->st_gid);
  entry.modified = status->st_mtim;
  if (has_latest_time && entry.modified.tv_sec >= latest_time) entry.modified = (struct timespec){.tv_sec = latest_time};
}

/* Refuses layers with attributes of overlayfs that an archive cannot represent. */
static void check_overlay_attribute(const char *name) {
  if (strcmp(name, "trusted.overlay.redirect") == 0 || strcmp(name, "trusted.overlay.metacopy") == 0) {
    exit_with(EXIT_UNFIT, "it has an attribute of overlayfs that archives do not support (%s)", name);
  }
}

static void read_xattrs(int file) {
  static char names[XATTR_LIST_BYTES], value[MAX_XATTR_VALUE_BYTES];
  ssize_t total = flistxattr(file, names, sizeof names);
  if (total < 0 && errno == ENOTSUP) return;
  if (total < 0) fail_to("list the extended attributes");
  for (ssize_t at = 0; at < total; at += (ssize_t)strlen(names + at) + 1) {
    const char *name = names + at;
    if (is_layer) check_overlay_attribute(name);
    if (strncmp(name, "user.overlay.", 13) == 0) continue;
    if (strncmp(name, "user.", 5) != 0 && strcmp(name, "security.capability") != 0) continue;
    if (entry.xattr_count == MAX_XATTRS_PER_ENTRY) refuse("more than %d extended attributes", MAX_XATTRS_PER_ENTRY);
    ssize_t length = fgetxattr(file, name, value, sizeof value);
    if (length < 0 && errno == ENODATA) continue;
    if (length < 0) fail_to("read an extended attribute");
    struct entry_xattr *xattr = &entry.xattrs[entry.xattr_count];
    xattr->value = malloc((size_t)length + 1);
    if (xattr->value == NULL) fail_to("allocate memory");
    memcpy(xattr->value, value, (size_t)length);
    memcpy(xattr->name, name, strlen(name) + 1);
    xattr->length = (size_t)length;
    entry.xattr_count++;
  }
}

/* Writes a hard link and returns 1 if the same file was already written. */
static int pack_known_file(const struct stat *status) {
  char *known = first_link_name(status, walk.text);
  if (known == NULL) return 0;
  begin_entry(ENTRY_HARD_LINK, status);
  entry.link = known;
  tar_write_entry(&entry);
  return 1;
}

/* Writes exactly the size in the header. If the file has changed, its data is padded with zeros or cut off. */
static void pack_content(int file, uint64_t size) {
  uint64_t rest = size;
  while (rest > 0) {
    ssize_t count = read(file, buffer, rest < sizeof buffer ? (size_t)rest : sizeof buffer);
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) fail_to("read the file");
    if (count == 0) break;
    tar_write_data(buffer, (size_t)count);
    rest -= (uint64_t)count;
  }
  memset(buffer, 0, sizeof buffer);
  while (rest > 0) {
    size_t count = rest < sizeof buffer ? (size_t)rest : sizeof buffer;
    tar_write_data(buffer, count);
    rest -= count;
  }
  tar_write_padding(size);
}

static void pack_file(int path_only, const struct stat *status) {
  if (view_is_kernel_file(path_only)) return;
  if (status->st_nlink > 1 && pack_known_file(status)) return;
  int file = view_reopen(path_only, O_RDONLY | O_NONBLOCK | O_NOCTTY);
  if (file < 0) fail_to("open the file");
  begin_entry(ENTRY_FILE, status);
  entry.size = (uint64_t)status->st_size;
  read_xattrs(file);
  tar_write_entry(&entry);
  pack_content(file, entry.size);
  close(file);
}

static void pack_link(int link, const struct stat *status) {
  static char target[MAX_LINK_TEXT_BYTES + 2];
  ssize_t length = readlinkat(link, "", target, sizeof target - 1);
  if (length < 0) fail_to("read the symbolic link");
  target[length] = '\0';
  begin_entry(ENTRY_SYMBOLIC_LINK, status);
  entry.link = target;
  tar_write_entry(&entry);
}

static void pack_node(enum entry_kind kind, const struct stat *status) {
  begin_entry(kind, status);
  entry.device_major = kind == ENTRY_FIFO ? 0 : major(status->st_rdev);
  entry.device_minor = kind == ENTRY_FIFO ? 0 : minor(status->st_rdev);
  tar_write_entry(&entry);
}

static void pack_opened(int file, const struct stat *status, int depth) {
  if (S_ISDIR(status->st_mode)) return pack_folder(file, status, depth);
  if (S_ISREG(status->st_mode)) return pack_file(file, status);
  if (S_ISLNK(status->st_mode)) return pack_link(file, status);
  if (S_ISFIFO(status->st_mode)) return pack_node(ENTRY_FIFO, status);
  if (S_ISCHR(status->st_mode)) return pack_node(ENTRY_CHARACTER_DEVICE, status);
  if (S_ISBLK(status->st_mode)) return pack_node(ENTRY_BLOCK_DEVICE, status);
  /* Sockets are omitted, because archives do not support them. */
}

static int is_empty(int folder) {
  DIR *list = open_listing(folder);
  int found = next_name(list) != NULL;
  closedir(list);
  return !found;
}

static int is_left_out(int file, const struct stat *status) {
  for (size_t i = 0; i < mount_point_count; i++) {
    /* Names in a layer begin with `./`. */
    if (strcmp(mount_points[i], walk.text + 2) != 0) continue;
    if (S_ISREG(status->st_mode)) return status->st_size == 0;
    return S_ISDIR(status->st_mode) && is_empty(file);
  }
  return 0;
}

static void pack_whiteout(const char *name) {
  struct stat empty_file = {.st_uid = user_outside(0), .st_gid = group_outside(0)};
  size_t before = walk_enter(&walk, name);
  begin_entry(ENTRY_FILE, &empty_file);
  tar_write_entry(&entry);
  walk_leave(&walk, before);
}

/* Writes whiteouts, and omits empty mount points. Returns 0 for all other entries, which the caller must write. */
static int pack_layer_entry(int file, const char *name, const struct stat *status) {
  if (is_whiteout(status)) {
    if (strlen(name) + strlen(WHITEOUT_PREFIX) > MAX_COMPONENT_BYTES) {
      exit_with(EXIT_UNFIT, "\"%.100s\" was deleted, but its name is too long for a whiteout", name);
    }
    char whiteout[MAX_COMPONENT_BYTES + sizeof WHITEOUT_PREFIX];
    snprintf(whiteout, sizeof whiteout, "%s%s", WHITEOUT_PREFIX, name);
    pack_whiteout(whiteout);
    return 1;
  }
  if (strncmp(name, WHITEOUT_PREFIX, strlen(WHITEOUT_PREFIX)) == 0) {
    exit_with(EXIT_UNFIT, "a name that begins with %s cannot be in an image's layer", WHITEOUT_PREFIX);
  }
  size_t before = walk_enter(&walk, name);
  int left_out = is_left_out(file, status);
  walk_leave(&walk, before);
  return left_out;
}

static void pack_child(int folder, const char *name, int depth) {
  int file = openat(folder, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
  /* The file was removed after the folder was listed. */
  if (file < 0 && errno == ENOENT) return;
  struct stat status;
  if (file < 0 || fstat(file, &status) != 0) fail_to("read the attributes of an entry");
  if (!is_layer || !pack_layer_entry(file, name, &status)) {
    size_t before = walk_enter(&walk, name);
    set_current_entry(walk.text);
    pack_opened(file, &status, depth + 1);
    walk_leave(&walk, before);
    set_current_entry(walk.text);
  }
  close(file);
}

static int compare_names(const void *left, const void *right) {
  return strcmp(*(char *const *)left, *(char *const *)right);
}

/* Sorts by name, so that the same folder gives the same archive on every file system. */
static void pack_children(DIR *list, int folder, int depth) {
  char **names = NULL;
  size_t count = 0, capacity = 0;
  for (const char *name = next_name(list); name != NULL; name = next_name(list)) {
    if (count == MAX_ENTRIES) refuse("there are more than %llu entries", MAX_ENTRIES);
    if (count == capacity) {
      capacity = capacity == 0 ? 64 : 2 * capacity;
      names = realloc(names, capacity * sizeof *names);
      if (names == NULL) fail_to("allocate memory");
    }
    names[count] = strdup(name);
    if (names[count++] == NULL) fail_to("allocate memory");
  }
  if (count > 1) qsort(names, count, sizeof *names, compare_names);
  for (size_t i = 0; i < count; i++) {
    pack_child(folder, names[i], depth);
    free(names[i]);
  }
  free(names);
}

static void pack_folder(int folder, const struct stat *status, int depth) {
  if (depth > MAX_DEPTH) refuse("folders are nested more than %d deep", MAX_DEPTH);
  int listed = openat(folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (listed < 0 && errno == ENOENT) return;
  DIR *list = listed < 0 ? NULL : fdopendir(listed);
  if (list == NULL) fail_to("open the folder");
  /* In archives, names of folders end with a slash. */
  begin_entry(ENTRY_FOLDER, status);
  read_xattrs(listed);
  walk.text[walk.length] = '/';
  walk.text[walk.length + 1] = '\0';
  tar_write_entry(&entry);
  walk.text[walk.length] = '\0';
  if (is_layer && is_opaque(listed)) pack_whiteout(OPAQUE_NAME);
  if (!omits_children && !view_is_kernel_file(listed)) pack_children(list, listed, depth);
  closedir(list);
}

void pack_path(const char *path, int no_follow, const char *name) {
  int file = view_open(path, no_follow);
  if (file < 0) exit_with(EXIT_NO_PATH, "%s", strerror(errno));
  struct stat status;
  if (fstat(file, &status) != 0) fail_to("read its attributes");
  if (view_is_kernel_file(file)) exit_with(EXIT_UNFIT, "it is in a file system of the kernel");
  if (S_ISSOCK(status.st_mode)) exit_with(EXIT_UNFIT, "it is a socket");
  walk_enter(&walk, name);
  set_current_entry(walk.text);
  pack_opened(file, &status, 0);
  tar_write_end();
}

void pack_layer(char *const *left_out, size_t left_out_count) {
  is_layer = 1;
  mount_points = left_out;
  mount_point_count = left_out_count;
  pack_path("/", 1, ".");
}

void pack_limit_times(time_t last) {
  latest_time = last;
  has_latest_time = 1;
}

void pack_listed(int timeless) {
  char *path = NULL, *name = NULL;
  size_t path_capacity = 0, name_capacity = 0;
  omits_children = 1;
  if (timeless) pack_limit_times(0);
  while (getdelim(&path, &path_capacity, '\0', stdin) > 0 && getdelim(&name, &name_capacity, '\0', stdin) > 0) {
    size_t before = walk_enter(&walk, name);
    set_current_entry(walk.text);
    int no_follow = path[0] == 'k';
    int file = view_open(path + 1, no_follow);
    if (file < 0) exit_with(EXIT_NO_PATH, "%s", strerror(errno));
    struct stat status;
    if (fstat(file, &status) != 0) fail_to("read its attributes");
    pack_opened(file, &status, 0);
    close(file);
    walk_leave(&walk, before);
  }
  free(path);
  free(name);
  tar_write_end();
}
