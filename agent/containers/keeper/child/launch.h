/* The last steps of a start: the working directory and the exec. */
#ifndef SKEP_LAUNCH_H
#define SKEP_LAUNCH_H

#include <stddef.h>

#include "child/child.h"

int enter_workdir(struct child *child);
/*
 * Looks up a program in the step's PATH, and writes its path to `out`. On failure, stores the reason in `child` and
 * returns -1. Must be called before the seccomp filter is loaded.
 */
int find_program(struct child *child, const char *program, char *out, size_t size);
int execute(struct child *child);

#endif
