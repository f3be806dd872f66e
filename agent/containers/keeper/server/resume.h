/* Saves and loads the whole state for a takeover. */
#ifndef SKEP_RESUME_H
#define SKEP_RESUME_H

#include <stdbool.h>

struct state_writer;

/* Returns a descriptor of a sealed file with the state, or -1 with errno. `state` lists the descriptors to keep. */
int write_keeper_state(struct state_writer *state);
/* On failure, prints an error and returns false; nothing has been closed or changed then. */
bool read_keeper_state(int descriptor, const char *socket);

#endif
