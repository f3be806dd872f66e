/* Removes a container's control groups and folder after it has ended. */
#ifndef SKEP_CLEANUP_H
#define SKEP_CLEANUP_H

#include <stdbool.h>

/* The parent of the containers' folders `<folder>/<id>`; empty = folders are not removed. */
void set_state_folder(const char *folder);
const char *state_folder(void);

/* Kills leftover processes, and removes the groups and the folder. Slow: run it in a worker. Returns 0 or an errno. */
int clean_up(const char *id, char *const *cgroups, int count);

/*
 * Removes the groups and the folder without a worker process if this is fast: no process is left, and the folder does
 * not contain the container's changes. Returns false when clean_up must do the rest.
 */
bool try_quick_clean_up(const char *id, char *const *cgroups, int count);

/* Kills all processes in the groups, and blocks until they are gone. Returns 0 or an errno. */
int kill_all_processes(char *const *cgroups, int count);

/* Returns the counter `oom_kill` in memory.oom_control or memory.events; -1 when it cannot be read. */
long count_oom_kills(const char *path);
/* Reports whether the kills in that file cannot have come from the group's own limit; false if that is unknown. */
bool stayed_below_limit(const char *path);

#endif
