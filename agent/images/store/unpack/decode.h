/*
 * Decompresses a file or pipe with gzip (RFC 1952), zstd (RFC 8878), bzip2 or xz, which are detected by the first
 * bytes. The data may consist of several members (concatenated streams). Other files are returned as they are. After an
 * error the decoder sets `fault` instead of ending the program, because it may run in a separate thread.
 */
#ifndef SKEP_UNPACK_DECODE_H
#define SKEP_UNPACK_DECODE_H

#include <stddef.h>
#include <stdint.h>

#include "digest.h"

enum decode_fault {
  DECODE_OK,
  /* The input is invalid; `reason` explains it. */
  DECODE_BAD_INPUT,
  /* Reading failed with `read_errno`. */
  DECODE_READ_FAILED,
};

struct decoder {
  int file;
  enum decode_fault fault;
  const char *reason;
  int read_errno;
  /* The number of bytes read so far. Other threads may read it. */
  uint64_t input_bytes;
  uint64_t output_bytes;
  struct digest input_digest;
  int hashes_input;
  int format;
  int is_at_end;
  /* True between members, where the input may end. */
  int at_member_end;
  unsigned char *buffer;
  size_t first, last;
  void *state;
};

void decode_open(struct decoder *decoder, int file, int hashes_input);

/* Returns up to `size` bytes; 0 at the end, or after an error in `fault`. */
size_t decode_some(struct decoder *decoder, unsigned char *target, size_t size);

/* Reports whether more bytes can be returned without waiting for the input. */
int decode_has_input(const struct decoder *decoder);

#endif
