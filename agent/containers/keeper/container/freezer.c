#include "container/freezer.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "scope.h"

#define FREEZE_ATTEMPTS 500
#define FREEZE_PAUSE_NS (4L * 1000 * 1000)

int open_group_file(const char *cgroup, const char *name, int flags) {
  char path[PATH_MAX];
  if (snprintf(path, sizeof path, "%s/%s", cgroup, name) >= (int)sizeof path) {
    errno = ENAMETOOLONG;
    return -1;
  }
  return open(path, flags | O_CLOEXEC);
}

bool write_group_file(const char *cgroup, const char *name, const char *value) {
  SCOPED_FD file = open_group_file(cgroup, name, O_WRONLY);
  return file >= 0 && write(file, value, strlen(value)) == (ssize_t)strlen(value);
}

static bool has_line(const char *cgroup, const char *name, const char *expected) {
  char text[512];
  SCOPED_FD file = open_group_file(cgroup, name, O_RDONLY);
  ssize_t length = file < 0 ? -1 : read(file, text, sizeof text - 1);
  if (length <= 0) return false;
  text[length] = 0;
  char *rest = text;
  for (char *line; (line = strsep(&rest, "\n")) != NULL;)
    if (strcmp(line, expected) == 0) return true;
  return false;
}

/* With cgroup v1, each read of the state also freezes processes that were missed (freezer-subsystem.rst). */
static bool is_frozen(const char *cgroup) {
  return has_line(cgroup, "freezer.state", "FROZEN") || has_line(cgroup, "cgroup.events", "frozen 1");
}

static int wait_until_frozen(const char *cgroup) {
  for (int attempt = 0; attempt < FREEZE_ATTEMPTS; attempt++) {
    if (is_frozen(cgroup)) return 0;
    struct timespec pause = {.tv_nsec = FREEZE_PAUSE_NS};
    (void)nanosleep(&pause, NULL);
  }
  return ETIMEDOUT;
}

void thaw_group(const char *cgroup) {
  if (!write_group_file(cgroup, "freezer.state", "THAWED")) (void)write_group_file(cgroup, "cgroup.freeze", "0");
}

void thaw_groups(char *const *cgroups, int count) {
  for (int index = 0; index < count; index++) thaw_group(cgroups[index]);
}

int freeze_groups(char *const *cgroups, int count) {
  for (int index = 0; index < count; index++) {
    bool has_freezer = write_group_file(cgroups[index], "freezer.state", "FROZEN") ||
                       write_group_file(cgroups[index], "cgroup.freeze", "1");
    if (!has_freezer) continue;
    int error = wait_until_frozen(cgroups[index]);
    if (error != 0) thaw_group(cgroups[index]);
    return error;
  }
  return ENOTSUP;
}
