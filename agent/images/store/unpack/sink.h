/* Writes an assembled tar, compressed or not. The same input always gives the same output. */
#ifndef SKEP_UNPACK_SINK_H
#define SKEP_UNPACK_SINK_H

#include <stddef.h>
#include <stdint.h>

#include "digest.h"

enum sink_format { SINK_PLAIN, SINK_GZIP, SINK_ZSTD };

/* With `hashes`, the bytes written to `file` are hashed. Can be called again after sink_close, except for gzip. */
void sink_open(int file, enum sink_format format, int hashes);
void sink_write(const unsigned char *bytes, size_t length);

/* Writes the remaining data. Returns the number of written bytes, and their digest if requested. */
uint64_t sink_close(unsigned char digest[DIGEST_BYTES]);

#endif
