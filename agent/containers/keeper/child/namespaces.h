/* The steps that join namespaces. */
#ifndef SKEP_NAMESPACES_H
#define SKEP_NAMESPACES_H

#include <sys/types.h>

#include "child/child.h"

/* Opens the namespace of a process; `kind` is its name in /proc. Returns a descriptor, or -1 with errno. */
int open_namespace(pid_t pid, const char *kind);
/* Joins the namespaces in `joins` except the PID namespace. */
int join_ipc_and_net(struct child *child);
int join_container(struct child *child);
int join_path(struct child *child);
int open_shm_slot(struct child *child);
int borrow_mounts(struct child *child);

#endif
