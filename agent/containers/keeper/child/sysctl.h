/* The step that sets sysctls of the container's namespaces. */
#ifndef SKEP_SYSCTL_H
#define SKEP_SYSCTL_H

#include "child/child.h"

/* Creates a procfs without a mount point. Returns a descriptor, or -1 with errno. */
int open_private_procfs(void);
int set_sysctl(struct child *child);

#endif
