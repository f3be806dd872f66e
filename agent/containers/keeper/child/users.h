/*
 * The steps for user namespaces. A first stage runs the steps that need the rights of the node: control groups, the
 * overlay, mapped mounts and device nodes. It then enters the user namespace, and creates the process that becomes the
 * program as its sibling, so that all namespaces of the container belong to that user namespace. The first stage then
 * ends, so that no process keeps the rights of the node.
 */
#ifndef SKEP_USERS_H
#define SKEP_USERS_H

#include "child/child.h"

int make_user_namespace(struct child *child);
/* Applies the ID map of the user namespace to a detached tree. */
int map_tree(struct child *child, int tree);
int mount_mapped_layers(struct child *child);
int open_device_slot(struct child *child);
int enter_user_namespace(struct child *child);
/* Gives the standard streams to the root of the user namespace, enters the namespace, and becomes its root. */
int become_mapped_root(struct child *child, int users, int flags);

#endif
