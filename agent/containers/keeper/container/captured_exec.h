/* Programs in a running container whose output is returned when they end: health checks. */
#ifndef SKEP_CAPTURED_EXEC_H
#define SKEP_CAPTURED_EXEC_H

#include "container/execution.h"

#define MAX_CAPTURED_BYTES 4096
/* The upper bound for the timeout of a request. */
#define MAX_CAPTURED_EXEC_MS (24ull * 3600 * 1000)

extern const struct execution_kind captured_exec;

/* Kills all these programs before a takeover, and sends an error to their clients. */
void captured_exec_cancel_all(const char *reason);

#endif
