/* Tells whether an entry's content is in the tree, or was overwritten and moved to a "kept" file (record.h). */
#ifndef SKEP_UNPACK_PATH_INDEX_H
#define SKEP_UNPACK_PATH_INDEX_H

#include <stdint.h>

/* Must be called before all other functions. */
void path_index_open(void);

/*
 * Call these in the order of the record's steps. `put` adds an entry. `replace` notes that an earlier entry was
 * replaced, and that its content is now in the kept file with the number `kept`; 0 = it had no content.
 */
void path_index_put(const char *path, uint64_t step);
void path_index_replace(const char *path, uint64_t step, uint64_t kept);

/* Must be called after the last step, and before the functions below. */
void path_index_close(void);

/* Returns the number of the kept file with the content of the entry from this step; 0 = the content is in the tree. */
uint64_t path_index_kept(const char *path, uint64_t step);

int path_index_is_final(const char *path, uint64_t step);
int path_index_has(const char *path);

#endif
