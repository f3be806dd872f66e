#include "child/namespaces.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <sys/mount.h>

#include "child/paths.h"
#include "child/users.h"
#include "protocol/step_flags.h"
#include "protocol/steps.h"
#include "scope.h"

#define SHM_FOLDER "/dev/shm"
#define NAMESPACES_TO_JOIN \
  (CLONE_NEWNS | CLONE_NEWUTS | CLONE_NEWIPC | CLONE_NEWNET | CLONE_NEWCGROUP)

int open_namespace(pid_t pid, const char *kind) {
  char path[64];
  (void)snprintf(path, sizeof path, "/proc/%d/ns/%s", pid, kind);
  return open(path, O_RDONLY | O_CLOEXEC);
}

/* The PID namespace is not joined here, because that must happen before the clone. */
int join_ipc_and_net(struct child *child) {
  if (child->joins.ipc >= 0 && setns(child->joins.ipc, CLONE_NEWIPC) < 0)
    return explain(child, "cannot join the IPC namespace of the other container");
  if (child->joins.net >= 0 && setns(child->joins.net, CLONE_NEWNET) < 0)
    return explain(child, "cannot join the network of the other container");
  return 0;
}

/*
 * CVE-2016-9962: joins the user namespace first, so that processes of the container cannot access this process while it
 * has the rights of the node.
 */
int join_container(struct child *child) {
  const struct step *step = child->step;
  /* The root of the other container may differ from the root of its mount namespace. */
  SCOPED_FD other_root = step->path == NULL ? -1 : open(step->path, O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (step->path != NULL && other_root < 0) return explain(child, "cannot enter the root of the container");
  if ((step->flags & JOIN_USERS) == 0) {
    if (setns(CHILD_NAMESPACES, NAMESPACES_TO_JOIN) < 0) return -1;
  } else {
    child->root_user = (uid_t)step->number;
    child->root_group = (gid_t)step->mode;
    if (become_mapped_root(child, CHILD_NAMESPACES, CLONE_NEWUSER | NAMESPACES_TO_JOIN) < 0) return -1;
  }
  if (other_root >= 0 && (fchdir(other_root) < 0 || chroot(".") < 0)) return -1;
  close_descriptor(&child->root);
  child->root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
  return child->root < 0 ? -1 : 0;
}

/*
 * Clones /dev/shm of another container. This is possible only in its mount namespace, so the child joins it for a
 * moment. The path is resolved without links, because root in that container could have replaced a folder with a link.
 */
int open_shm_slot(struct child *child) {
  SCOPED_FD original = open("/proc/self/ns/mnt", O_RDONLY | O_CLOEXEC);
  if (original < 0) return explain(child, "cannot open the container's own mount namespace");
  if (setns(child->joins.ipc, CLONE_NEWNS) < 0)
    return explain(child, "cannot enter the mount namespace of the other container");
  SCOPED_FD root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
  SCOPED_FD folder = root < 0 ? -1 : open_in_root(root, SHM_FOLDER, O_PATH | O_DIRECTORY, 0, false);
  int tree = folder < 0 ? -1 : open_tree(folder, "", OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_EMPTY_PATH);
  int saved = errno;
  child->trees[child->step->number] = tree;
  if (setns(original, CLONE_NEWNS) < 0) return explain(child, "cannot return to the container's own mount namespace");
  errno = saved;
  return tree < 0 ? explain(child, "cannot open /dev/shm of the other container") : 0;
}

/*
 * Joins the namespace at the step's path. A PID namespace was already joined before the clone and is skipped, unless
 * DO_ENTER_USERS will clone again.
 */
int join_path(struct child *child) {
  const struct step *step = child->step;
  if ((step->flags & CLONE_NEWPID) != 0 && !has_step(child->list, DO_ENTER_USERS)) return 0;
  SCOPED_FD namespace = open(step->path, O_RDONLY | O_CLOEXEC);
  if (namespace < 0 || setns(namespace, (int)step->flags) < 0)
    return explain(child, "cannot join the namespace %s", step->path);
  return 0;
}

/* Enters a temporary mount namespace, so that other processes do not see the new mounts. */
static int leave_mounts(struct child *child) {
  const char *path = child->step->path == NULL ? "/proc/self/ns/mnt" : child->step->path;
  child->mounts = open(path, O_RDONLY | O_CLOEXEC);
  if (child->mounts < 0) return explain(child, "cannot join the namespace %s", path);
  return unshare(CLONE_NEWNS);
}

/*
 * Enters the shared mount namespace that leave_mounts saved, where the container runs. The container's root stays as
 * a detached tree that only the container sees. The kernel removes it with the last process.
 */
static int return_to_mounts(struct child *child) {
  int root = open_tree(AT_FDCWD, "/", OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_RECURSIVE);
  if (root < 0) return explain(child, "cannot clone the root");
  close_descriptor(&child->root);
  child->root = root;
  if (setns(child->mounts, CLONE_NEWNS) < 0) return explain(child, "cannot enter the mount namespace of the container");
  close_descriptor(&child->mounts);
  return fchdir(root) < 0 ? -1 : chroot(".");
}

int borrow_mounts(struct child *child) {
  return (child->step->flags & RETURN_TO_MOUNTS) != 0 ? return_to_mounts(child) : leave_mounts(child);
}
