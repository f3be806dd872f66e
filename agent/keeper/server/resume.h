/* Saves and loads the whole state for a takeover. */
#ifndef SKEP_RESUME_H
#define SKEP_RESUME_H

#include <stdbool.h>

struct state_writer;

/* Returns a descriptor of a sealed file with the state, or -1 with errno. Adds the descriptors to `state`. */
int write_whole_state(struct state_writer *state);
/* Returns false after a message on standard error, and then nothing was closed or changed. */
bool read_whole_state(int descriptor, const char *socket);

#endif
