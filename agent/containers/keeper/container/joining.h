/* The namespaces of other containers that a new container joins. */
#ifndef SKEP_JOINING_H
#define SKEP_JOINING_H

#include <stdbool.h>

#include "child/child.h"
#include "protocol/steps.h"
#include "protocol/wire.h"

struct container;

/* Container IDs; NULL = none. */
struct join_request {
  const char *pid;
  const char *ipc;
  const char *net;
};

/* Reads a FIELD_JOIN_* field. Returns false for other fields and malformed fields. */
bool read_join(struct join_request *request, const struct field *field);
/*
 * Finds the containers. Returns false, with the reason in `text`, if a container is not running. The pidfds in `out`
 * belong to the containers; close_joins closes only `users`.
 */
bool open_joins(const struct join_request *request, const struct step_list *list, struct namespace_joins *out,
                const char **text);
void close_joins(struct namespace_joins *joins);
/* Runs the steps that need the container's network. Returns false and stores the failure in the container. */
bool link_to_node(struct container *container);
/* Reports whether the container has its own PID namespace, so that all its processes end with the first one. */
bool makes_pid_namespace(uint64_t namespaces, const struct step_list *list);

/*
 * Enters the network of a running container. Returns a descriptor for leave_network, which returns to the node's
 * network and closes it; or -1 with errno, EINVAL when the container uses the node's network. The code in between must
 * not wait for anything.
 */
int enter_network(const struct container *container);
void leave_network(int node_net);

#endif
