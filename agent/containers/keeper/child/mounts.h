/* The steps that mount the root, file systems and bind sources, and that mask paths. */
#ifndef SKEP_MOUNTS_H
#define SKEP_MOUNTS_H

#include "child/child.h"

int set_propagation(struct child *child);
int bind_root(struct child *child);
int mount_overlay(struct child *child);
int mount_new(struct child *child);
int open_tree_slot(struct child *child);
int open_tree_below(struct child *child);
int place_tree_slot(struct child *child);
int mask_path(struct child *child);
int make_read_only(struct child *child);
int make_root_read_only(struct child *child);
int pivot_root_step(struct child *child);
int set_attributes(struct child *child);

#endif
