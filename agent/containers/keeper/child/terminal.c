#include "child/terminal.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>

#include "child/paths.h"
#include "protocol/passing.h"
#include "protocol/step_flags.h"
#include "scope.h"

/* CVE-2025-52565: accepts only the multiplexer of a devpts, and no link or other device in its place. */
static int open_multiplexer(struct child *child) {
  SCOPED_FD master = open_in_root(child->root, "/dev/pts/ptmx", O_RDWR | O_NOCTTY | O_NOFOLLOW, 0, false);
  struct statfs filesystem;
  struct stat status;
  if (master < 0) return explain(child, "cannot open /dev/pts/ptmx of the container");
  if (fstatfs(master, &filesystem) < 0 || fstat(master, &status) < 0) return -1;
  if (filesystem.f_type != DEVPTS_SUPER_MAGIC || !S_ISCHR(status.st_mode) || status.st_rdev != makedev(5, 2)) {
    errno = EINVAL;
    return explain(child, "/dev/pts/ptmx of the container is not a terminal multiplexer");
  }
  return take_descriptor(&master);
}

static int bind_console(struct child *child, int slave) {
  SCOPED_FD target = make_file_in_root(child->root, "/dev/console", 0600);
  if (target < 0) return explain(child, "/dev/console");
  SCOPED_FD tree = open_tree(slave, "", OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_EMPTY_PATH);
  if (tree < 0) return explain(child, "cannot clone the terminal");
  if (move_mount(tree, "", target, "", MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH) == 0) return 0;
  return explain(child, "cannot bind the terminal to /dev/console");
}

struct terminal_request {
  uint16_t columns;
  uint16_t rows;
  bool on_console;
  /* The number of descriptors to send: the master, or the master and the slave. */
  size_t ends;
};

/* The child is already a session leader. The slave is opened through the master and not by its name. */
static int open_terminal(struct child *child, const struct terminal_request *request) {
  SCOPED_FD master = open_multiplexer(child);
  int unlocked = 0;
  if (master < 0 || ioctl(master, TIOCSPTLCK, &unlocked) < 0) return -1;
  SCOPED_FD slave = ioctl(master, TIOCGPTPEER, O_RDWR | O_NOCTTY | O_CLOEXEC);
  if (slave < 0) return explain(child, "cannot open the terminal");
  if (request->columns + request->rows != 0 && !resize_terminal(master, request->columns, request->rows)) return -1;
  if (request->on_console && bind_console(child, slave) < 0) return -1;
  if (ioctl(slave, TIOCSCTTY, 0) < 0) return explain(child, "cannot set the controlling terminal");
  for (int stream = STDIN_FILENO; stream <= STDERR_FILENO; stream++)
    if (dup2(slave, stream) < 0) return -1;
  const char kind = STATUS_TERMINAL;
  const int ends[TERMINAL_DESCRIPTORS] = {master, slave};
  return send_with_descriptors(CHILD_STATUS, &kind, 1, ends, request->ends);
}

int make_terminal(struct child *child) {
  const struct step *step = child->step;
  const struct terminal_request request = {
    .columns = (uint16_t)step->number,
    .rows = (uint16_t)(step->number >> 16),
    .on_console = (step->flags & TERMINAL_CONSOLE) != 0,
    .ends = TERMINAL_DESCRIPTORS,
  };
  return open_terminal(child, &request);
}

/* The caller of a one-shot start gets only the master. */
int make_one_shot_terminal(struct child *child) {
  const struct step *step = child->step;
  const struct terminal_request request = {
    .columns = (uint16_t)step->number,
    .rows = (uint16_t)step->mode,
    .on_console = (step->flags & CONSOLE_PLACE) != 0,
    .ends = 1,
  };
  return open_terminal(child, &request);
}

bool resize_terminal(int master, uint16_t columns, uint16_t rows) {
  struct winsize size = {.ws_col = columns, .ws_row = rows};
  return ioctl(master, TIOCSWINSZ, &size) == 0;
}
