/* Opens and creates paths inside a container's root. Links cannot lead out of the root. */
#ifndef SKEP_PATHS_H
#define SKEP_PATHS_H

#include <stdbool.h>
#include <sys/types.h>

/* Calls openat2 with RESOLVE_IN_ROOT and RESOLVE_NO_MAGICLINKS. If `links` is false, it refuses symbolic links. */
int open_in_root(int root, const char *path, int flags, mode_t mode, bool links);
/* Calls openat2 with RESOLVE_BENEATH. Fails with EXDEV when a link or `..` leads out of `folder`. */
int open_below(int folder, const char *path, int flags);
/* Creates the missing folders of `path`, and opens the last one with O_PATH. */
int make_folder_in_root(int root, const char *path, mode_t mode, bool links);
/* Opens the file `path`, or creates an empty one with its folders. */
int make_file_in_root(int root, const char *path, mode_t mode);
/* Opens the parent folder of `path`. `name` points to the last component within `path`. */
int open_parent_in_root(int root, const char *path, const char **name);
/* Works like mkdir -p on the node. New folders get `mode`. */
int make_host_folder(const char *path, mode_t mode);
/* Removes a folder of the node with its content, without following links. Returns 0, or -1 with errno. */
int remove_tree(const char *path);

#endif
