/* The steps for control group limits that some kernels do not support. */
#ifndef SKEP_GROUP_LIMITS_H
#define SKEP_GROUP_LIMITS_H

#include <stddef.h>

#include "protocol/steps.h"

/* Sets a limit. Returns -1 with errno, and a text that names the missing file or the refused value. */
int set_group_limit(const struct step *step, char *text, size_t size);
/*
 * With cgroup v1, new cpuset groups have no processors and memory nodes. This copies them from the group `step->other`
 * to each group on the way down to `step->path` that has none.
 */
int inherit_cpuset(const struct step *step, char *text, size_t size);

#endif
