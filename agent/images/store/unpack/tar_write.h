/* Writes a tar archive to stdout in the format ustar, with PAX headers for values that do not fit. */
#ifndef SKEP_UNPACK_TAR_WRITE_H
#define SKEP_UNPACK_TAR_WRITE_H

#include "tar.h"

/* Writes the headers of an entry. The caller must then write its data and padding. */
void tar_write_entry(const struct entry *entry);
void tar_write_data(const void *bytes, size_t length);
/* Writes the padding after `size` bytes of data. */
void tar_write_padding(uint64_t size);
/* Writes the end marker, and flushes the output. */
void tar_write_end(void);

#endif
