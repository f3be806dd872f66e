/* The steps that the keeper runs itself: control groups, files of the node, and the node's end of a network link. */
#ifndef SKEP_KEEPER_STEPS_H
#define SKEP_KEEPER_STEPS_H

#include <stdbool.h>

#include "protocol/steps.h"

/*
 * Runs the steps that are due before the clone, or those due after it. If one fails, fills `failure` and returns false.
 * `container_net` is the container's network namespace, or -1 before the clone.
 */
bool run_keeper_steps(const struct step_list *list, bool after_clone, int container_net,
                      struct step_failure *failure);

#endif
