#include "container/cleanup.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "child/paths.h"
#include "container/freezer.h"
#include "scope.h"

/* The kernel needs a moment to release the last process of a group. This allows two seconds in total. */
#define REMOVE_ATTEMPTS 500
#define REMOVE_PAUSE_NS (4L * 1000 * 1000)
/* The number of levels below a container's group that are removed. */
#define MAX_GROUP_DEPTH 16

static char containers_folder[PATH_MAX];

void set_state_folder(const char *folder) {
  (void)snprintf(containers_folder, sizeof containers_folder, "%s", folder);
}

const char *state_folder(void) { return containers_folder; }

/* cgroup v2 kills a group with its subgroups in one step, so that no process escapes with a fork (kernel 5.14). */
static void kill_processes(const char *cgroup) {
  if (write_group_file(cgroup, "cgroup.kill", "1")) return;
  char path[PATH_MAX];
  if (snprintf(path, sizeof path, "%s/cgroup.procs", cgroup) >= (int)sizeof path) return;
  FILE *members = fopen(path, "re");
  if (members == NULL) return;
  int pid;
  while (fscanf(members, "%d", &pid) == 1)
    if (pid > 1) (void)kill(pid, SIGKILL);
  (void)fclose(members);
}

static bool has_processes(const char *cgroup) {
  SCOPED_FD file = open_group_file(cgroup, "cgroup.procs", O_RDONLY);
  char first;
  return file >= 0 && read(file, &first, 1) == 1;
}

int kill_all_processes(char *const *cgroups, int count) {
  for (int attempt = 0; attempt < REMOVE_ATTEMPTS; attempt++) {
    bool busy = false;
    for (int index = 0; index < count; index++) busy = busy || has_processes(cgroups[index]);
    if (!busy) return 0;
    /* With cgroup v1, freeze the processes first, so that none can fork while the others are killed. */
    for (int index = 0; index < count; index++) (void)write_group_file(cgroups[index], "freezer.state", "FROZEN");
    for (int index = 0; index < count; index++) kill_processes(cgroups[index]);
    thaw_groups(cgroups, count);
    struct timespec pause = {.tv_nsec = REMOVE_PAUSE_NS};
    (void)nanosleep(&pause, NULL);
  }
  return EBUSY;
}

static int remove_cgroup(const char *path, int depth);

/* A container with the right to mount can have created subgroups. */
static void remove_groups_below(const char *cgroup, int depth) {
  DIR *folder = opendir(cgroup);
  if (folder == NULL) return;
  for (struct dirent *entry; (entry = readdir(folder)) != NULL;) {
    char path[PATH_MAX];
    if (entry->d_type != DT_DIR || entry->d_name[0] == '.') continue;
    if (snprintf(path, sizeof path, "%s/%s", cgroup, entry->d_name) >= (int)sizeof path) continue;
    (void)remove_cgroup(path, depth + 1);
  }
  (void)closedir(folder);
}

static int remove_cgroup(const char *path, int depth) {
  for (int attempt = 0; attempt < REMOVE_ATTEMPTS; attempt++) {
    if (rmdir(path) == 0 || errno == ENOENT) return 0;
    if (errno != EBUSY) return errno;
    /* With cgroup v1, frozen processes cannot be killed, so they are thawed first. */
    thaw_group(path);
    kill_processes(path);
    if (depth < MAX_GROUP_DEPTH) remove_groups_below(path, depth);
    struct timespec pause = {.tv_nsec = REMOVE_PAUSE_NS};
    (void)nanosleep(&pause, NULL);
  }
  return EBUSY;
}

int clean_up(const char *id, char *const *cgroups, int count) {
  int failure = 0;
  /* Thaws all groups first, because a frozen process keeps its other groups busy. */
  thaw_groups(cgroups, count);
  for (int index = count - 1; index >= 0; index--) {
    int error = remove_cgroup(cgroups[index], 0);
    if (error != 0) failure = error;
  }
  if (containers_folder[0] == 0) return failure;
  char path[PATH_MAX];
  if (snprintf(path, sizeof path, "%s/%s", containers_folder, id) >= (int)sizeof path) return ENAMETOOLONG;
  if (remove_tree(path) < 0) failure = errno;
  return failure;
}

bool try_quick_clean_up(const char *id, char *const *cgroups, int count) {
  for (int index = count - 1; index >= 0; index--)
    if (rmdir(cgroups[index]) < 0 && errno != ENOENT) return false;
  if (containers_folder[0] == 0) return true;
  char path[PATH_MAX];
  int length = snprintf(path, sizeof path, "%s/%s/upper", containers_folder, id);
  if (length >= (int)sizeof path || access(path, F_OK) == 0) return false;
  path[length - (int)strlen("/upper")] = 0;
  return remove_tree(path) == 0;
}

/* Returns the number after `key` at the start of a line; -1 if there is none. */
static long read_figure(const char *path, const char *key) {
  char text[4096];
  SCOPED_FD file = open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return -1;
  ssize_t length = read(file, text, sizeof text - 1);
  if (length <= 0) return -1;
  text[length] = 0;
  for (char *line = text; line != NULL;) {
    if (strncmp(line, key, strlen(key)) == 0) return strtol(line + strlen(key), NULL, 10);
    line = strchr(line, '\n');
    if (line != NULL) line++;
  }
  return -1;
}

static long read_figure_beside(const char *path, const char *name) {
  const char *slash = strrchr(path, '/');
  if (slash == NULL) return -1;
  char other[PATH_MAX];
  int length = snprintf(other, sizeof other, "%.*s/%s", (int)(slash - path), path, name);
  return length >= (int)sizeof other ? -1 : read_figure(other, "");
}

long count_oom_kills(const char *path) {
  return read_figure(path, "oom_kill ");
}

/* The request that fails at a limit can be for several pages. */
#define LIMIT_SLACK_BYTES (256L * 1024)

bool stayed_below_limit(const char *path) {
  /* Version 2 counts this only in the group whose limit was hit, and above it. Version 1 only has the peak. */
  long own_failures = read_figure(path, "oom ");
  if (own_failures >= 0) return own_failures == 0;
  long peak = read_figure_beside(path, "memory.max_usage_in_bytes");
  return peak >= 0 && peak < read_figure_beside(path, "memory.limit_in_bytes") - LIMIT_SLACK_BYTES;
}
