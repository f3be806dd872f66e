#include "one_shot/rebind.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "child/paths.h"
#include "scope.h"

static int fail(const char *action) {
  (void)fprintf(stderr, "cannot %s: %s\n", action, strerror(errno));
  return 1;
}

/* The container can change its paths at any time, so only the ID proves which mount was opened. */
static bool is_mount(int file, const char *mount_id) {
  struct statx status;
  char found[32];
  if (statx(file, "", AT_EMPTY_PATH, STATX_MNT_ID, &status) < 0) return false;
  if (snprintf(found, sizeof found, "%llu", (unsigned long long)status.stx_mnt_id) < 0) return false;
  errno = ESTALE;
  return strcmp(found, mount_id) == 0;
}

static int copy_attributes(int old, int tree) {
  struct statfs status;
  if (fstatfs(old, &status) < 0) return -1;
  struct mount_attr attributes = {
    .attr_set = (status.f_flags & ST_RDONLY) != 0 ? MOUNT_ATTR_RDONLY : 0,
    .propagation = MS_PRIVATE,
  };
  return mount_setattr(tree, "", AT_EMPTY_PATH, &attributes, sizeof attributes);
}

/* `descriptors` is /proc/self/fd of the node, because this process does not appear in the container's /proc. */
static int detach_mount(int descriptors, int old) {
  char name[16];
  if (snprintf(name, sizeof name, "%d", old) < 0 || fchdir(descriptors) < 0) return -1;
  return umount2(name, MNT_DETACH);
}

int run_rebind(char **words) {
  const char *pid = words[0], *mount_id = words[1], *target = words[2], *source = words[3];
  SCOPED_FD tree = open_tree(AT_FDCWD, source, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
  if (tree < 0) return fail("open the new file");
  SCOPED_FD descriptors = open("/proc/self/fd", O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (descriptors < 0 || chdir("/proc") < 0 || chdir(pid) < 0) return fail("find the process");
  SCOPED_FD root = open("root", O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (root < 0) return fail("open the root of the container");
  SCOPED_FD old = open_in_root(root, target, O_PATH, 0, false);
  if (old < 0 || !is_mount(old, mount_id)) return fail("find the old mount");
  if (copy_attributes(old, tree) < 0) return fail("prepare the new mount");
  SCOPED_FD mounts = open("ns/mnt", O_RDONLY | O_CLOEXEC);
  if (mounts < 0 || setns(mounts, CLONE_NEWNS) < 0) return fail("enter the container");
  /* The kernel mounts nothing on a deleted file, so the old mount goes first. */
  if (detach_mount(descriptors, old) < 0) return fail("remove the old mount");
  SCOPED_FD point = open_in_root(root, target, O_PATH, 0, false);
  if (point < 0 || move_mount(tree, "", point, "", MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH) < 0)
    return fail("mount the new file");
  return 0;
}
