/* Decompresses and hashes the layer in a separate thread, while the main thread writes the files. */
#ifndef SKEP_UNPACK_STREAM_H
#define SKEP_UNPACK_STREAM_H

#include <stddef.h>
#include <stdint.h>

#include "digest.h"

void stream_open(int file, int hashes_input);

/* Returns the next bytes of the tar, valid until the next call; 0 at the end. Ends the program on invalid input. */
int stream_next(const unsigned char **bytes, size_t *length);

uint64_t stream_input_bytes(void);

/* After the end: returns the length of the uncompressed tar, its digest, and that of the input. */
uint64_t stream_tar_bytes(void);
const unsigned char *stream_tar_digest(void);
const unsigned char *stream_input_digest(void);

#endif
