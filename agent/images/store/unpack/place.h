/*
 * Unpacks entries into the folder of a layer, which is the root of this process. All names are opened with
 * openat2(RESOLVE_BENEATH), so the kernel refuses paths that lead out of the folder.
 */
#ifndef SKEP_UNPACK_PLACE_H
#define SKEP_UNPACK_PLACE_H

#include <stdint.h>

#include "tar.h"

/* Makes `folder` the root of this process. This cannot be undone. */
void place_open(const char *folder);

/* Unpacks an entry, and reads its data from the input. */
void place_entry(const struct entry *entry);

/* Must be called after the last entry while the record is open. Removes files of AUFS that only hard links need. */
void place_finish(void);

/* Sets the times of the folders. */
void place_close(void);

/* Returns the number of bytes of file content, and whether the layer hides everything below it. */
uint64_t place_content_bytes(void);
int place_is_opaque_root(void);

#endif
