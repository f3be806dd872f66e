/* Freezes and thaws all processes in control groups. */
#ifndef SKEP_FREEZER_H
#define SKEP_FREEZER_H

#include <stdbool.h>

/* Blocks for up to 2 s, so run it in a worker. Returns 0, or an errno after thawing the processes again. */
int freeze_groups(char *const *cgroups, int count);
/* Thaws the processes without waiting. */
void thaw_groups(char *const *cgroups, int count);
void thaw_group(const char *cgroup);

int open_group_file(const char *cgroup, const char *name, int flags);
bool write_group_file(const char *cgroup, const char *name, const char *value);

#endif
