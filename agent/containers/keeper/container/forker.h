/*
 * A small process that clones on behalf of the keeper. A clone copies the memory map and the descriptors of its caller,
 * which would take most of the time of a health check when the keeper has a thousand containers.
 */
#ifndef SKEP_FORKER_H
#define SKEP_FORKER_H

#include <sys/types.h>

#include "protocol/wire.h"

/* The size limit of a request to the forker. For larger requests, the keeper creates the child without it. */
#define MAX_FORKED_BYTES 131072u
/* The keeper stops using the forker when an answer takes longer than this. */
#define FORKER_TIMEOUT_MS 2000

/* The descriptors that the forker passes to the child. */
struct forked_descriptors {
  int output;
  int status;
  /* A pidfd of the container to join. */
  int join;
};

/*
 * Starts the forker. Must be called before the keeper opens other descriptors. The forker overwrites `argv`, so that a
 * search for the keeper's command line finds only one process. If the start fails, the keeper works without a forker.
 */
void forker_begin(char **argv);
/* Returns the PID of the child, or -1 when the keeper must create it. `fields` are those of the request. */
pid_t forker_clone(struct reader fields, const struct forked_descriptors *ends);

#endif
