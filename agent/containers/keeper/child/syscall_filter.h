/* The steps for the program's system call filter. */
#ifndef SKEP_SYSCALL_FILTER_H
#define SKEP_SYSCALL_FILTER_H

#include <stdbool.h>

#include "child/child.h"

int keep_capabilities(void);
int remember_filter(struct child *child);
/* Reports whether a filter is waiting to be loaded, and loading it needs CAP_SYS_ADMIN. */
bool filter_needs_sys_admin(const struct child *child);
/* Loads the filter, which applies from now on. Must be the last call before the exec. */
int load_filter(struct child *child);

#endif
