#include "container/joining.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "child/namespaces.h"
#include "container/container.h"
#include "container/keeper_steps.h"
#include "scope.h"

bool makes_pid_namespace(uint64_t namespaces, const struct step_list *list) {
  for (uint32_t index = 0; index < list->count; index++)
    if (list->steps[index].kind == DO_ENTER_USERS) namespaces |= list->steps[index].flags;
  return (namespaces & CLONE_NEWPID) != 0;
}

bool read_join(struct join_request *request, const struct field *field) {
  switch (field->tag) {
    case FIELD_JOIN_PID: return field_string(field, &request->pid);
    case FIELD_JOIN_IPC: return field_string(field, &request->ipc);
    case FIELD_JOIN_NET: return field_string(field, &request->net);
    default: return false;
  }
}

static bool find_running(const char *id, int *pidfd, pid_t *pid) {
  if (id == NULL) return true;
  struct container *container = container_find(id);
  if (container == NULL || container->phase != CONTAINER_RUNNING) return false;
  *pidfd = container->pidfd;
  *pid = container->pid;
  return true;
}

bool open_joins(const struct join_request *request, const struct step_list *list, struct namespace_joins *out,
                const char **text) {
  pid_t pid = 0;
  *out = (struct namespace_joins){.pid = -1, .ipc = -1, .net = -1, .users = -1};
  out->late = has_step(list, DO_ENTER_USERS);
  *text = "the container to join is not running";
  if (!find_running(request->pid, &out->pid, &pid) || !find_running(request->ipc, &out->ipc, &pid) ||
      !find_running(request->net, &out->net, &pid))
    return false;
  *text = "/dev/shm of another container needs its IPC namespace";
  if (has_step(list, DO_SHM_OPEN) && out->ipc < 0) return false;
  if (pid == 0 || !has_step(list, DO_USER_NAMESPACE)) return true;
  out->users = open_namespace(pid, "user");
  *text = "cannot open the user namespace of the container to join";
  return out->users >= 0;
}

void close_joins(struct namespace_joins *joins) { close_descriptor(&joins->users); }

bool link_to_node(struct container *container) {
  SCOPED_FD network = open_namespace(container->pid, "net");
  if (network < 0) {
    container->failure = (struct step_failure){.step = UINT32_MAX, .error = errno};
    return false;
  }
  return run_keeper_steps(&container->list, true, network, &container->failure);
}

int enter_network(const struct container *container) {
  SCOPED_FD node_net = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
  SCOPED_FD network = open_namespace(container->pid, "net");
  struct stat node_status = {0};
  struct stat container_status = {0};
  if (node_net < 0 || network < 0 || fstat(node_net, &node_status) < 0 || fstat(network, &container_status) < 0)
    return -1;
  if (node_status.st_ino == container_status.st_ino && node_status.st_dev == container_status.st_dev) {
    errno = EINVAL;
    return -1;
  }
  return setns(network, CLONE_NEWNET) < 0 ? -1 : take_descriptor(&node_net);
}

void leave_network(int node_net) {
  /* Abort on failure: a keeper that stayed in this network would connect later containers to it. */
  if (setns(node_net, CLONE_NEWNET) < 0) abort();
  close_descriptor(&node_net);
}
