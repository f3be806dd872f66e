#define _GNU_SOURCE
#include "container_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sched.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "build.h"
#include "deliver.h"
#include "ids.h"
#include "limits.h"
#include "pack.h"
#include "refuse.h"
#include "tar.h"
#include "view.h"
#include "walk.h"
#include "whiteout.h"

#define MAX_CHANGES 100000
#define MAX_CHANGES_BYTES (8U << 20)

static struct walk walk = {.rooted = 1};
static uint64_t entries;
static size_t changes, change_bytes;

static void compare_folder(int upper, int lower, int depth);

static void report(char kind) {
  change_bytes += walk.length + 2;
  if (++changes > MAX_CHANGES || change_bytes > MAX_CHANGES_BYTES) {
    exit_with(EXIT_UNFIT, "there are more than %d changes", MAX_CHANGES);
  }
  putchar(kind);
  fputs(walk.text, stdout);
  putchar('\0');
}

static int same_time(struct timespec first, struct timespec second) {
  return first.tv_sec == second.tv_sec && first.tv_nsec == second.tv_nsec;
}

/* Returns the letter of a change for list_changes; '\0' = the folder is unchanged. */
static char kind_of_folder(const struct stat *upper, const struct stat *lower) {
  /* The layers store the container's IDs and the upper folder the node's, so convert before comparing. */
  int same_owner = user_inside(upper->st_uid) == lower->st_uid && group_inside(upper->st_gid) == lower->st_gid;
  if (upper->st_mode != lower->st_mode || !same_owner) return 'M';
  return same_time(upper->st_mtim, lower->st_mtim) ? '\0' : 'T';
}

static char kind_of_file(const struct stat *file, int existed) {
  if (existed) return 'C';
  if (S_ISDIR(file->st_mode)) return 'F';
  return S_ISREG(file->st_mode) && file->st_size == 0 ? 'E' : 'A';
}

static void compare_child(int upper, int lower, const char *name, int depth) {
  struct stat now, before;
  if (fstatat(upper, name, &now, AT_SYMLINK_NOFOLLOW) != 0) {
    if (errno == ENOENT) return;
    fail_to("read the attributes of a changed file");
  }
  int existed = lower >= 0 && fstatat(lower, name, &before, AT_SYMLINK_NOFOLLOW) == 0;
  if (is_whiteout(&now)) {
    if (existed) report('D');
    return;
  }
  if (!S_ISDIR(now.st_mode)) return report(kind_of_file(&now, existed));
  int was_folder = existed && S_ISDIR(before.st_mode);
  char kind = was_folder ? kind_of_folder(&now, &before) : kind_of_file(&now, existed);
  if (kind != '\0') report(kind);
  int upper_folder = openat(upper, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (upper_folder < 0) {
    /* The file was replaced or removed in the meantime. */
    if (errno == ENOENT || errno == ENOTDIR || errno == ELOOP) return;
    fail_to("open a changed folder");
  }
  int lower_folder = was_folder ? openat(lower, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC) : -1;
  compare_folder(upper_folder, lower_folder, depth + 1);
  close(upper_folder);
  if (lower_folder >= 0) close(lower_folder);
}

static const char *next_counted(DIR *list) {
  const char *name = next_name(list);
  if (name != NULL && ++entries > MAX_ENTRIES) exit_with(EXIT_UNFIT, "there are more than %llu files", MAX_ENTRIES);
  return name;
}

/* An opaque folder hides the lower folder, so files that exist only in the lower folder were deleted. */
static void report_hidden(int upper, int lower) {
  struct stat status;
  if (!is_opaque(upper)) return;
  DIR *list = open_listing(lower);
  for (const char *name = next_counted(list); name != NULL; name = next_counted(list)) {
    if (fstatat(upper, name, &status, AT_SYMLINK_NOFOLLOW) == 0) continue;
    size_t before = walk_enter(&walk, name);
    report('D');
    walk_leave(&walk, before);
  }
  closedir(list);
}

static void compare_folder(int upper, int lower, int depth) {
  if (depth > MAX_DEPTH) exit_with(EXIT_UNFIT, "changed folders are nested more than %d deep", MAX_DEPTH);
  if (lower >= 0) report_hidden(upper, lower);
  DIR *list = open_listing(upper);
  for (const char *name = next_counted(list); name != NULL; name = next_counted(list)) {
    size_t before = walk_enter(&walk, name);
    compare_child(upper, lower, name, depth);
    walk_leave(&walk, before);
  }
  closedir(list);
}

/*
 * Writes each change as a letter, the path from the root, and a zero byte: A added file, E added empty file, F added
 * folder, C changed, M folder with another mode or owner, T folder with only another time, D deleted. `upper` is the
 * opened upper folder, and `lower` the opened root of the layers.
 */
static void list_changes(int upper, int lower) {
  int below = openat(lower, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (below < 0) fail_to("open the layers");
  compare_folder(upper, below, 0);
  if (fflush(stdout) != 0) fail_to("write the list");
}

static _Noreturn void exit_usage(void) {
  fputs("skep-unpack: invalid arguments; container_files.h describes the valid ones\n", stderr);
  exit(EXIT_USAGE);
}

/* Returns the resolved target of a symbolic link inside the root, or its text when the target does not exist. */
static void link_target(const char *path, int link, char target[PATH_MAX]) {
  int file = view_open(path, 0);
  if (file >= 0 && view_path(file, target, PATH_MAX)) return;
  ssize_t length = readlinkat(link, "", target, PATH_MAX - 1);
  if (length < 0) fail_to("read the symbolic link");
  target[length] = '\0';
}

static void stat_path(const char *path) {
  static char target[PATH_MAX];
  int file = view_open(path, 1);
  if (file < 0) exit_with(EXIT_NO_PATH, "%s", strerror(errno));
  struct stat status;
  if (fstat(file, &status) != 0) fail_to("read its attributes");
  if (S_ISLNK(status.st_mode)) link_target(path, file, target);
  printf("{\"size\":%lld,\"mode\":%u,\"seconds\":%lld,\"nanoseconds\":%ld,\"link\":\"", (long long)status.st_size,
         (unsigned)status.st_mode, (long long)status.st_mtim.tv_sec, status.st_mtim.tv_nsec);
  for (const char *at = target; *at != '\0'; at++) printf("%02x", (unsigned char)*at);
  fputs("\"}\n", stdout);
  if (fflush(stdout) != 0) fail_to("write the answer");
}

static void place(const char *path, const char *owner) {
  uid_t user = 0;
  gid_t group = 0;
  int keeps_owner = strcmp(owner, "keep") == 0;
  if (!keeps_owner && !read_owner(owner, &user, &group)) exit_usage();
  deliver_set_owner(user, group);
  deliver_into(path, keeps_owner);
}

static void run_action(int count, char **arguments) {
  if (run_build_action(count, arguments)) return;
  /* Opening the view has already created the mount points of the volumes. */
  if (count == 1 && strcmp(arguments[0], "nothing") == 0) return;
  if (count == 2 && strcmp(arguments[0], "stat") == 0) return stat_path(arguments[1]);
  if (count == 4 && strcmp(arguments[0], "pack") == 0) {
    return pack_path(arguments[1], strcmp(arguments[2], "keep") == 0, arguments[3]);
  }
  if (count == 4 && strcmp(arguments[0], "place") == 0 && strcmp(arguments[3], "open-end") == 0) {
    tar_allow_open_end();
    return place(arguments[1], arguments[2]);
  }
  if (count == 3 && strcmp(arguments[0], "place") == 0) {
    return place(arguments[1], arguments[2]);
  }
  exit_usage();
}

static int is_read_only(const char *word) { return strcmp(word, "ro") == 0; }

static void run_in_stopped(int count, char **arguments) {
  static struct volume volumes[MAX_VOLUMES];
  if (count < 5) exit_usage();
  struct stopped_view view = {
      .overlay_options = arguments[0],
      .layers_folder = arguments[1],
      .mount_point = arguments[2],
      .is_read_only = is_read_only(arguments[3]),
      .volumes = volumes,
      .volume_count = strtoul(arguments[4], NULL, 10),
  };
  if (view.volume_count > MAX_VOLUMES || (size_t)(count - 5) < 4 * view.volume_count) exit_usage();
  for (size_t i = 0; i < view.volume_count; i++) {
    char **words = arguments + 5 + 4 * i;
    volumes[i] = (struct volume){
        .source = words[0], .below = words[1], .target = words[2], .is_read_only = is_read_only(words[3])};
  }
  view_stopped(&view);
  int used = 5 + 4 * (int)view.volume_count;
  run_action(count - used, arguments + used);
}

static void run_changes(char **arguments) {
  const char *options = arguments[1], *layers_folder = arguments[2], *mount_point = arguments[3];
  int lower;
  /* This folder must be opened before the mount, which may cover it. */
  int upper = open(arguments[0], O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (upper < 0) fail_to("open the container's changes");
  if (options[0] == '\0') {
    lower = open(layers_folder, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (lower < 0) fail_to("open the layer");
  } else {
    if (unshare(CLONE_NEWNS) != 0) fail_to("create a mount namespace");
    if (mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) fail_to("keep mounts private");
    lower = view_mount(options, layers_folder, mount_point, 1);
  }
  list_changes(upper, lower);
}

int run_container_action(int argument_count, char **arguments) {
  if (argument_count < 3) return 0;
  const char *mode = arguments[1];
  char **rest = arguments + 2;
  int count = argument_count - 2;
  int is_known = strcmp(mode, "--running") == 0 || strcmp(mode, "--stopped") == 0 || strcmp(mode, "--layer") == 0 ||
                 strcmp(mode, "--changes") == 0 || strcmp(mode, "--folder") == 0 ||
                 strcmp(mode, "--layer-until") == 0;
  if (!is_known) return 0;
  view_prepare();
  if (strcmp(mode, "--running") == 0) {
    if (count < 3) exit_usage();
    view_running(rest[0], rest[1]);
    run_action(count - 2, rest + 2);
  } else if (strcmp(mode, "--stopped") == 0) {
    run_in_stopped(count, rest);
  } else if (strcmp(mode, "--folder") == 0) {
    view_folder(rest[0]);
    run_action(count - 1, rest + 1);
  } else if (strcmp(mode, "--layer-until") == 0) {
    if (count < 2) exit_usage();
    pack_limit_times((time_t)strtoll(rest[0], NULL, 10));
    view_folder(rest[1]);
    pack_layer(rest + 2, (size_t)count - 2);
  } else if (strcmp(mode, "--layer") == 0) {
    if (count < 2) exit_usage();
    view_ids(rest[1]);
    view_folder(rest[0]);
    pack_layer(rest + 2, (size_t)count - 2);
  } else {
    if (count != 5) exit_usage();
    view_ids(rest[4]);
    run_changes(rest);
  }
  return 1;
}
