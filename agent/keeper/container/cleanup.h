/* The removal of a container's groups and folder after its end. */
#ifndef SKEP_CLEANUP_H
#define SKEP_CLEANUP_H

#include <stdbool.h>

/* The parent of the containers' folders `<folder>/<id>`; empty = folders are not removed. */
void set_state_folder(const char *folder);
const char *state_folder(void);

/* Kills the remaining processes first. This may take long, so a worker process calls it. Returns 0 or an errno. */
int clean_up(const char *id, char *const *cgroups, int count);

/*
 * Removes the groups and the folder without a worker process if this is fast: no process is left, and the folder does
 * not contain the container's changes. Returns false when clean_up must do the rest.
 */
bool try_quick_clean_up(const char *id, char *const *cgroups, int count);

/* Waits until no process is left, so a worker process calls it. Returns 0 or an errno. */
int kill_all_processes(char *const *cgroups, int count);

/* Returns the counter `oom_kill` in memory.oom_control or memory.events; 0 when it cannot be read. */
long count_oom_kills(const char *path);

#endif
