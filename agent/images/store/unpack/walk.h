/* Walks through a tree of folders, and keeps track of the current path. */
#ifndef SKEP_UNPACK_WALK_H
#define SKEP_UNPACK_WALK_H

#include <dirent.h>
#include <stddef.h>

#include "limits.h"

struct walk {
  /* Includes space for a slash at the end of a folder's name. */
  char text[MAX_PATH_BYTES + 2];
  size_t length;
  /* True when paths begin with a slash. */
  int rooted;
};

/* Appends `name` to the path. Returns the old length, for walk_leave. Refuses a path that becomes too long. */
size_t walk_enter(struct walk *walk, const char *name);
void walk_leave(struct walk *walk, size_t before);

/* Opens the list of names in a folder. The descriptor `folder` stays open. */
DIR *open_listing(int folder);

/* Returns the next name except `.` and `..`; NULL at the end, or when the folder was removed. */
const char *next_name(DIR *list);

#endif
