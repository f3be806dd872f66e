/* Programs in a running container that are connected to a client. */
#ifndef SKEP_STREAM_EXEC_H
#define SKEP_STREAM_EXEC_H

#include "container/execution.h"
#include "container/state.h"
#include "protocol/wire.h"

/* The connection of the request becomes the stream of the program. */
extern const struct execution_kind stream_exec;

/*
 * For a takeover: running programs continue with the next keeper, but their clients are disconnected. Returns the next
 * running program, or NULL at the end. Pass NULL to get the first one.
 */
const struct execution *stream_exec_next(const struct execution *execution);
void stream_exec_write_state(const struct execution *execution, struct state_writer *state);
bool stream_exec_read_state(const struct field *field);

#endif
