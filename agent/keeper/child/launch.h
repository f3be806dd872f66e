/* The last steps of a start: the working directory and the exec. */
#ifndef SKEP_LAUNCH_H
#define SKEP_LAUNCH_H

#include <stddef.h>

#include "child/child.h"

int enter_workdir(struct child *child);
/* Uses PATH of the step's environment. Returns -1 with an explanation. Must be called before a filter is loaded. */
int find_program(struct child *child, const char *program, char *out, size_t size);
int execute(struct child *child);

#endif
