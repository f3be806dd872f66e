#ifndef SKEP_UNPACK_PATH_H
#define SKEP_UNPACK_PATH_H

#include "limits.h"

/* A path relative to the layer's root, without `.`, `..` or extra slashes. Empty = the root itself. */
struct path {
  char text[MAX_PATH_BYTES + 1];
};

/* Normalizes the name of an entry. Refuses a name that leads out of the layer. */
void path_of_entry(const char *name, struct path *path);

/* Normalizes the target of a hard link. Some builders write a leading slash, which means the root of the layer. */
void path_of_link_target(const char *name, struct path *path);

/* Refuses a symbolic link with an empty or too long target. */
void require_link_text(const char *target);

/* Treats names that begin with `.wh.` as normal names from now on, because the archive is not a layer. */
void path_allow_any_name(void);

/* Removes the last component and returns it. */
const char *path_split(struct path *path, char leaf[MAX_COMPONENT_BYTES + 1]);

#endif
