/* Writes data to a descriptor, compressed or not. */
#ifndef SKEP_UNPACK_OUTPUT_H
#define SKEP_UNPACK_OUTPUT_H

#include <stddef.h>
#include <zstd.h>

/* Writes all bytes. After an error it ends the program; `attempt` describes the action in the message. */
void write_all(int file, const void *bytes, size_t length, const char *attempt);

/* Creates a zstd compressor whose frames have a checksum. */
ZSTD_CCtx *zstd_create(int level);

/* Compresses data, and passes the result to `put`. ZSTD_e_end finishes the frame. */
void zstd_put(ZSTD_CCtx *zstd, const void *bytes, size_t length, ZSTD_EndDirective directive,
              void (*put)(const unsigned char *bytes, size_t length));

#endif
