/*
 * The ID map of a container with its own user namespace (user_namespaces(7)). Archives and images contain the
 * container's IDs. If the container has no map, its IDs equal those of the node.
 */
#ifndef SKEP_UNPACK_IDS_H
#define SKEP_UNPACK_IDS_H

#include <sys/types.h>

/* Reads the map of a process; `process` is its opened folder in /proc. */
void ids_of_process(int process);

/* Returns the container's ID for an ID of the node, or 65534 (nobody) if that ID is not mapped. */
uid_t user_inside(uid_t outside);
gid_t group_inside(gid_t outside);

/* Returns the node's ID for an ID of the container. Ends the program if the container does not have the ID. */
uid_t user_outside(uid_t inside);
gid_t group_outside(gid_t inside);

/* Makes the container's root the owner of new files. This drops capabilities, which must be set again afterwards. */
void ids_become_root(void);

#endif
