/*
 * Sparse files in the old GNU format and in PAX formats 0.0, 0.1 and 1.0 (GNU tar manual, "Storing Sparse Files"). The
 * data of an entry consist of the parts between the holes.
 */
#ifndef SKEP_UNPACK_SPARSE_H
#define SKEP_UNPACK_SPARSE_H

#include "tar.h"

/* The PAX records about a sparse file before its header. */
struct sparse_records {
  struct sparse_part *parts;
  size_t part_count, part_capacity;
  uint64_t real_size, major, minor;
  char *name;
  int has_real_size, has_major, has_offset, is_sparse;
};

/* Adds a PAX record to `records`. `key` is the part after `GNU.sparse.`. */
void sparse_record(struct sparse_records *records, const char *key, const char *value, size_t length);

/* Applies the records, if any, to the entry and frees them. For format 1.0, also reads the map from the input. */
void sparse_finish(struct sparse_records *records, struct entry *entry);

/* Reads the map of an old GNU header, which may continue in the blocks after it. */
void sparse_old(struct entry *entry, const unsigned char header[BLOCK_BYTES]);

#endif
