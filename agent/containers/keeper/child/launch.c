#include "child/launch.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>

#include "child/exec_fault.h"
#include "child/init.h"
#include "child/paths.h"
#include "child/syscall_filter.h"
#include "protocol/step_flags.h"
#include "protocol/steps.h"
#include "scope.h"

#define TEXT_OF_(number) #number
#define TEXT_OF(number) TEXT_OF_(number)
#define INIT_PROGRAM "/proc/self/fd/" TEXT_OF(CHILD_PROGRAM)
#define DEFAULT_PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

/* CVE-2024-21626: after chdir the working directory must have a path inside the root. */
int enter_workdir(struct child *child) {
  const char *path = child->step->path;
  bool must_exist = (child->step->flags & WORKDIR_MUST_EXIST) != 0;
  SCOPED_FD folder = must_exist ? open_in_root(child->root, path, O_PATH | O_DIRECTORY, 0, true)
                                : make_folder_in_root(child->root, path, 0755, true);
  if (folder < 0 && errno == ENOENT) return explain(child, "working directory %s: no such file or directory", path);
  if (folder < 0) return explain(child, "working directory %s: %s", path, strerror(errno));
  if (fchdir(folder) < 0) return explain(child, "working directory %s", path);
  char current[PATH_MAX];
  if (getcwd(current, sizeof current) == NULL || current[0] != '/') {
    errno = EPERM;
    return explain(child, "working directory %s is outside the container's root", path);
  }
  return 0;
}

static const char *find_variable(char *const *env, const char *name) {
  size_t length = strlen(name);
  for (; *env != NULL; env++)
    if (strncmp(*env, name, length) == 0 && (*env)[length] == '=') return *env + length + 1;
  return NULL;
}

static int explain_program(struct child *child, const char *program, int error, const struct exec_fault *fault) {
  format_exec_failure(child->text, sizeof child->text, program, error, fault);
  errno = error;
  return -1;
}

int find_program(struct child *child, const char *program, char *out, size_t size) {
  struct exec_fault fault = {0};
  if (strchr(program, '/') != NULL) {
    (void)snprintf(out, size, "%s", program);
    if (strlen(program) >= size) errno = ENAMETOOLONG;
    else if (check_program(program, &fault) == 0) return 0;
    return explain_program(child, program, errno, &fault);
  }
  const char *folders = find_variable(child->step->env, "PATH");
  if (folders == NULL) folders = DEFAULT_PATH;
  struct exec_fault denied = {0};
  bool is_denied = false;
  for (const char *at = folders; *program != 0;) {
    const char *end = strchrnul(at, ':');
    int length = (int)(end - at);
    int written = snprintf(out, size, "%.*s/%s", length == 0 ? 1 : length, length == 0 ? "." : at, program);
    if (written > 0 && (size_t)written < size) {
      if (check_program(out, &fault) == 0) return 0;
      if (errno == EACCES && !is_denied) is_denied = true, denied = fault;
    }
    if (*end == 0) break;
    at = end + 1;
  }
  if (is_denied) return explain_program(child, program, EACCES, &denied);
  errno = ENOENT;
  return explain(child, "exec: \"%s\": executable file not found in $PATH", program);
}

/* `env` has space for two more variables: HOME, and INIT_FAULT for the reaper. */
static void add_variable(char **env, char *variable) {
  while (*env != NULL) env++;
  *env++ = variable;
  *env = NULL;
}

static void add_home(struct child *child) {
  char **env = child->step->env;
  if (find_variable(env, "HOME") != NULL || child->home_variable[0] == 0) return;
  add_variable(env, child->home_variable);
}

/*
 * Runs the keeper's own sealed program as PID 1, with the status socket at CHILD_STATUS. Tries the path first, because
 * seccomp profiles may not allow execveat.
 */
static void execute_init(struct child *child, const char *path, const struct exec_fault *fault) {
  static char *arguments[MAX_STRINGS + 3];
  static char predicted[sizeof fault->text + sizeof INIT_FAULT + 16];
  int count = 0;
  arguments[count++] = (char *)(uintptr_t)INIT_NAME;
  arguments[count++] = (char *)(uintptr_t)path;
  for (char **argument = child->step->argv; *argument != NULL; argument++) arguments[count++] = *argument;
  if (fault->error != 0) {
    (void)snprintf(predicted, sizeof predicted, INIT_FAULT "%d %s", fault->error, fault->text);
    add_variable(child->step->env, predicted);
  }
  (void)execve(INIT_PROGRAM, arguments, child->step->env);
  (void)fexecve(CHILD_PROGRAM, arguments, child->step->env);
}

/*
 * Closes descriptors before the exec. O_CLOEXEC is not enough: there is a moment during execve when root in a joined
 * container could still reach them through /proc. Only the status socket stays open and, with --init, the reaper's
 * program, which contains no secrets.
 */
static void close_descriptors(struct child *child, bool is_init) {
  int *const owned[] = {&child->root, &child->users, &child->device_folder, &child->procfs, &child->mounts,
                        &child->joins.pid, &child->joins.ipc, &child->joins.net, &child->joins.users};
  for (size_t index = 0; index < sizeof owned / sizeof owned[0]; index++) close_descriptor(owned[index]);
  for (int slot = 0; slot < MAX_TREE_SLOTS; slot++) close_descriptor(&child->trees[slot]);
  (void)close(CHILD_NAMESPACES);
  if (!is_init) (void)close(CHILD_PROGRAM);
}

/* Everything that can fail is done before the filter is loaded. Only the exec follows it. */
int execute(struct child *child) {
  const struct step *step = child->step;
  char path[PATH_MAX];
  struct exec_fault fault;
  if (find_program(child, step->argv[0], path, sizeof path) < 0) return -1;
  predict_exec_fault(path, &fault);
  add_home(child);
  /* Unless it may outlive the keeper, the container dies with it: the next keeper could not learn its exit status. */
  bool outlives = (step->flags & EXEC_OUTLIVES_KEEPER) != 0;
  if (!outlives && prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) < 0) return -1;
  bool is_init = (step->flags & EXEC_INIT) != 0;
  if (is_init && fcntl(CHILD_STATUS, F_SETFD, 0) < 0) return -1;
  close_descriptors(child, is_init);
  char about_to_exec = STATUS_ABOUT_TO_EXEC;
  if (write(CHILD_STATUS, &about_to_exec, 1) != 1) return -1;
  if (load_filter(child) < 0) return -1;
  if (is_init) execute_init(child, path, &fault);
  else (void)execve(path, step->argv, step->env);
  return explain_program(child, step->argv[0], errno, &fault);
}
