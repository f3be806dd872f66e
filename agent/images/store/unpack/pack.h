/* Writes files and folders to stdout as a tar archive. */
#ifndef SKEP_UNPACK_PACK_H
#define SKEP_UNPACK_PACK_H

#include <stddef.h>
#include <time.h>

/* Writes a path of the container (see view.h), with the name `name` in the archive. */
void pack_path(const char *path, int no_follow, const char *name);

/*
 * Writes the root as a layer. The deletion markers of overlayfs become whiteouts (OCI image specification, layers).
 * `left_out` lists mount points to omit if they are empty, as paths without a leading or trailing slash.
 */
void pack_layer(char *const *left_out, size_t left_out_count);

/* Clamps the times of entries to `last` (in seconds since 1970). Must be called before the archive is written. */
void pack_limit_times(time_t last);

/*
 * Writes the entries that stdin lists; folders are written without their content. For each entry, stdin contains `k` or
 * `f` (keep or follow a link), the path in the container, a zero byte, the name in the archive, and a zero byte. With
 * `timeless` all times are 0, so that the archive depends only on the content.
 */
void pack_listed(int timeless);

#endif
