#include "child/program_copy.h"

#include <fcntl.h>
#include <stddef.h>
#include <sys/mount.h>
#include <sys/sendfile.h>
#include <sys/stat.h>

#include "scope.h"

#define PROGRAM_NAME "skep-init"
#define PROGRAM_MODE 0555

int copy_program(int original, int copy) {
  struct stat status;
  if (fstat(original, &status) < 0) return -1;
  off_t at = 0;
  while (at < status.st_size)
    if (sendfile(copy, original, &at, (size_t)(status.st_size - at)) <= 0) return -1;
  return 0;
}

static int mount_memory(const char *label) {
  SCOPED_FD filesystem = fsopen("tmpfs", FSOPEN_CLOEXEC);
  if (filesystem < 0) return -1;
  if (label != NULL && fsconfig(filesystem, FSCONFIG_SET_STRING, "context", label, 0) < 0) return -1;
  if (fsconfig(filesystem, FSCONFIG_CMD_CREATE, NULL, NULL, 0) < 0) return -1;
  return fsmount(filesystem, FSMOUNT_CLOEXEC, MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV);
}

/*
 * The container can access the program of its reaper as /proc/1/exe, and its root owns that file. The seals of the
 * memfd protect the content but not the mode, so `chmod 0 /proc/1/exe` would break the reaper for all other containers.
 * A separate read-only mount protects the mode too.
 */
int open_immutable_program(int original, int lowest, const char *label) {
  SCOPED_FD mount = mount_memory(label);
  if (mount < 0) return -1;
  SCOPED_FD copy = openat(mount, PROGRAM_NAME, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, PROGRAM_MODE);
  if (copy < 0 || fchmod(copy, PROGRAM_MODE) < 0 || copy_program(original, copy) < 0) return -1;
  /* A file that is open for writing cannot be executed. */
  close_descriptor(&copy);
  struct mount_attr read_only = {.attr_set = MOUNT_ATTR_RDONLY};
  if (mount_setattr(mount, "", AT_EMPTY_PATH, &read_only, sizeof read_only) < 0) return -1;
  SCOPED_FD program = openat(mount, PROGRAM_NAME, O_RDONLY | O_CLOEXEC);
  return program < 0 ? -1 : fcntl(program, F_DUPFD_CLOEXEC, lowest);
}
