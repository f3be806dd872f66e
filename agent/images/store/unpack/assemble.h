/*
 * Reproduces the tar of a layer from its tree and its record. The author of the image controls the names in the tree,
 * so each file is opened without following links, and must have the size in the record.
 */
#ifndef SKEP_UNPACK_ASSEMBLE_H
#define SKEP_UNPACK_ASSEMBLE_H

#include <stddef.h>
#include <stdint.h>

#include "digest.h"

/* Opens the tree and the record, and reads the record completely once. */
void assemble_open(const char *tree, const char *record_folder);

/*
 * Selects a range of the uncompressed tar; `to` is exclusive. By default, the whole tar is returned. Can be called
 * again at the end of a range. A later range is fast; an earlier range reads the record again.
 */
void assemble_select_range(uint64_t from, uint64_t to);

/* Returns the next bytes of the tar, which are valid until the next call; 0 at the end. */
int assemble_next(const unsigned char **bytes, size_t *length);

/* Returns the path of the entry whose headers assemble_next has just returned; NULL if it returned anything else. */
const char *assemble_entry(void);

/* Reports whether the entry from assemble_entry is still in the tree, rather than replaced by a later entry. */
int assemble_entry_is_final(void);

int assemble_has_path(const char *path);

/* Return the descriptor of the tree, and the length and digest of the whole tar according to the record. */
int assemble_tree(void);
uint64_t assemble_tar_bytes(void);
const unsigned char *assemble_tar_digest(void);

#endif
