/* The ID of a keeper's run. It stays the same after a takeover, and is different for each newly started keeper. */
#ifndef SKEP_INSTANCE_H
#define SKEP_INSTANCE_H

#include <stdbool.h>

const char *keeper_instance(void);
bool make_instance(void);
bool set_instance(const char *taken_over);

#endif
