#include "decode.h"

#include <bzlib.h>
#include <errno.h>
#include <isa-l/igzip_lib.h>
#include <limits.h>
#include <lzma.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zstd.h>

#include "limits.h"

#define INPUT_BUFFER_BYTES (256U << 10)
/* The length of the longest signature below. */
#define SIGNATURE_BYTES 6
/* A window of at most 128 MiB, which zstd accepts by default. */
#define ZSTD_WINDOW_LOG 27
/* Enough for a dictionary of 256 MiB, four times that of xz -9. */
#define XZ_MEMORY_BYTES (260ULL << 20)

enum format { FORMAT_UNKNOWN, FORMAT_PLAIN, FORMAT_GZIP, FORMAT_ZSTD, FORMAT_BZIP2, FORMAT_XZ };

static size_t fail(struct decoder *decoder, const char *reason) {
  decoder->fault = DECODE_BAD_INPUT;
  decoder->reason = reason;
  return 0;
}

static size_t fail_to_read(struct decoder *decoder) {
  decoder->fault = DECODE_READ_FAILED;
  decoder->read_errno = errno;
  return 0;
}

void decode_open(struct decoder *decoder, int file, int hashes_input) {
  memset(decoder, 0, sizeof *decoder);
  decoder->file = file;
  decoder->hashes_input = hashes_input;
  digest_open(&decoder->input_digest);
}

/* Reads more input into the buffer, which must have free space. Returns 0 at the end of the file or on an error. */
static int read_more(struct decoder *decoder) {
  if (decoder->is_at_end) return 0;
  if (decoder->first == decoder->last) decoder->first = decoder->last = 0;
  ssize_t count;
  do {
    count = read(decoder->file, decoder->buffer + decoder->last, INPUT_BUFFER_BYTES - decoder->last);
  } while (count < 0 && errno == EINTR);
  if (count < 0) return (int)fail_to_read(decoder);
  if (count == 0) {
    decoder->is_at_end = 1;
    return 0;
  }
  if (decoder->hashes_input) digest_add(&decoder->input_digest, decoder->buffer + decoder->last, (size_t)count);
  decoder->last += (size_t)count;
  __atomic_add_fetch(&decoder->input_bytes, (uint64_t)count, __ATOMIC_RELAXED);
  return 1;
}

static int begins_with(const struct decoder *decoder, const void *signature, size_t length) {
  return decoder->last - decoder->first >= length && memcmp(decoder->buffer + decoder->first, signature, length) == 0;
}

/* Sets the state of the decompressor; NULL = there was not enough memory for it. */
static void set_state(struct decoder *decoder, void *state) {
  decoder->state = state;
  if (state != NULL) return;
  errno = ENOMEM;
  fail_to_read(decoder);
}

static void open_gzip(struct decoder *decoder) {
  struct inflate_state *state = malloc(sizeof *state);
  if (state != NULL) {
    isal_inflate_init(state);
    state->crc_flag = ISAL_GZIP;
  }
  set_state(decoder, state);
}

static void open_zstd(struct decoder *decoder) {
  ZSTD_DStream *state = ZSTD_createDStream();
  int ready = state != NULL && !ZSTD_isError(ZSTD_DCtx_setParameter(state, ZSTD_d_windowLogMax, ZSTD_WINDOW_LOG));
  set_state(decoder, ready ? state : NULL);
}

static void open_bzip2(struct decoder *decoder) {
  bz_stream *state = calloc(1, sizeof *state);
  int ready = state != NULL && BZ2_bzDecompressInit(state, 0, 0) == BZ_OK;
  set_state(decoder, ready ? state : NULL);
}

static void open_xz(struct decoder *decoder) {
  lzma_stream *state = calloc(1, sizeof *state);
  int ready = state != NULL && lzma_stream_decoder(state, XZ_MEMORY_BYTES, LZMA_CONCATENATED) == LZMA_OK;
  set_state(decoder, ready ? state : NULL);
}

static void find_format(struct decoder *decoder) {
  decoder->buffer = malloc(INPUT_BUFFER_BYTES);
  if (decoder->buffer == NULL) {
    fail_to_read(decoder);
    return;
  }
  while (decoder->last < SIGNATURE_BYTES && read_more(decoder)) continue;
  if (decoder->fault != DECODE_OK) return;
  decoder->format = FORMAT_PLAIN;
  /* zstd data begins with a frame, or with a skippable frame, whose first byte is 0x50 to 0x5f. */
  if (begins_with(decoder, "\x1f\x8b", 2)) {
    decoder->format = FORMAT_GZIP;
    open_gzip(decoder);
  } else if (begins_with(decoder, "\x28\xb5\x2f\xfd", 4) ||
             (decoder->last >= 4 && (decoder->buffer[0] & 0xf0) == 0x50 && memcmp(decoder->buffer + 1, "\x2a\x4d\x18", 3) == 0)) {
    decoder->format = FORMAT_ZSTD;
    open_zstd(decoder);
  } else if (begins_with(decoder, "BZh", 3)) {
    decoder->format = FORMAT_BZIP2;
    open_bzip2(decoder);
  } else if (begins_with(decoder, "\xfd\x37\x7a\x58\x5a\x00", SIGNATURE_BYTES)) {
    decoder->format = FORMAT_XZ;
    open_xz(decoder);
  }
}

static size_t decode_plain(struct decoder *decoder, unsigned char *target, size_t size) {
  if (decoder->first == decoder->last && !read_more(decoder)) return 0;
  size_t count = decoder->last - decoder->first < size ? decoder->last - decoder->first : size;
  memcpy(target, decoder->buffer + decoder->first, count);
  decoder->first += count;
  return count;
}

/* Reports whether the rest of the input is all zeros. Some tools add such padding after the last member. */
static int only_zeros_follow(struct decoder *decoder) {
  do {
    for (; decoder->first < decoder->last; decoder->first++) {
      if (decoder->buffer[decoder->first] != 0) return 0;
    }
  } while (read_more(decoder));
  return decoder->fault == DECODE_OK;
}

/* Called at the end of a member. Returns 1 when another member follows. */
static int next_gzip_member(struct decoder *decoder) {
  struct inflate_state *state = decoder->state;
  if (decoder->first == decoder->last && !read_more(decoder)) return 0;
  if (decoder->buffer[decoder->first] != 0x1f) {
    if (!only_zeros_follow(decoder) && decoder->fault == DECODE_OK)
      fail(decoder, "the gzip data is followed by other data");
    return 0;
  }
  isal_inflate_reset(state);
  state->crc_flag = ISAL_GZIP;
  decoder->at_member_end = 0;
  return 1;
}

static size_t decode_gzip(struct decoder *decoder, unsigned char *target, size_t size) {
  struct inflate_state *state = decoder->state;
  state->next_out = target;
  state->avail_out = (uint32_t)size;
  while (state->avail_out == size) {
    if (decoder->at_member_end && !next_gzip_member(decoder)) return 0;
    if (decoder->first == decoder->last) read_more(decoder);
    if (decoder->fault != DECODE_OK) return 0;
    size_t before = decoder->last - decoder->first;
    state->next_in = decoder->buffer + decoder->first;
    state->avail_in = (uint32_t)before;
    int result = isal_inflate(state);
    decoder->first = decoder->last - state->avail_in;
    if (result != ISAL_DECOMP_OK && result != ISAL_END_INPUT) return fail(decoder, "the gzip data is damaged");
    decoder->at_member_end = state->block_state == ISAL_BLOCK_FINISH;
    if (!decoder->at_member_end && before == 0 && state->avail_out == size)
      return fail(decoder, "the gzip data is truncated");
  }
  return size - state->avail_out;
}

static size_t decode_zstd(struct decoder *decoder, unsigned char *target, size_t size) {
  ZSTD_outBuffer output = {.dst = target, .size = size, .pos = 0};
  while (output.pos == 0) {
    if (decoder->first == decoder->last) read_more(decoder);
    if (decoder->fault != DECODE_OK) return 0;
    size_t before = decoder->last - decoder->first;
    if (before == 0 && decoder->at_member_end) return 0;
    ZSTD_inBuffer input = {.src = decoder->buffer + decoder->first, .size = before, .pos = 0};
    size_t result = ZSTD_decompressStream(decoder->state, &output, &input);
    decoder->first += input.pos;
    if (ZSTD_isError(result)) return fail(decoder, "the zstd data is damaged, or followed by other data");
    decoder->at_member_end = result == 0;
    if (before == 0 && output.pos == 0 && result != 0) return fail(decoder, "the zstd data is truncated");
  }
  return output.pos;
}

/* Called at the end of a stream. Returns 1 when another stream follows. */
static int next_bzip2_member(struct decoder *decoder) {
  if (decoder->first == decoder->last && !read_more(decoder)) return 0;
  if (decoder->buffer[decoder->first] != 'B') {
    if (!only_zeros_follow(decoder) && decoder->fault == DECODE_OK)
      fail(decoder, "the bzip2 data is followed by other data");
    return 0;
  }
  if (BZ2_bzDecompressEnd(decoder->state) != BZ_OK || BZ2_bzDecompressInit(decoder->state, 0, 0) != BZ_OK) {
    errno = ENOMEM;
    return (int)fail_to_read(decoder);
  }
  decoder->at_member_end = 0;
  return 1;
}

static size_t decode_bzip2(struct decoder *decoder, unsigned char *target, size_t size) {
  bz_stream *state = decoder->state;
  unsigned capacity = size > UINT_MAX ? UINT_MAX : (unsigned)size;
  state->next_out = (char *)target;
  state->avail_out = capacity;
  while (state->avail_out == capacity) {
    if (decoder->at_member_end && !next_bzip2_member(decoder)) return 0;
    if (decoder->first == decoder->last) read_more(decoder);
    if (decoder->fault != DECODE_OK) return 0;
    size_t before = decoder->last - decoder->first;
    state->next_in = (char *)decoder->buffer + decoder->first;
    state->avail_in = (unsigned)before;
    int result = BZ2_bzDecompress(state);
    decoder->first = decoder->last - state->avail_in;
    if (result != BZ_OK && result != BZ_STREAM_END) return fail(decoder, "the bzip2 data is damaged");
    decoder->at_member_end = result == BZ_STREAM_END;
    if (!decoder->at_member_end && before == 0 && state->avail_out == capacity)
      return fail(decoder, "the bzip2 data is truncated");
  }
  return capacity - state->avail_out;
}

static size_t decode_xz(struct decoder *decoder, unsigned char *target, size_t size) {
  lzma_stream *state = decoder->state;
  state->next_out = target;
  state->avail_out = size;
  while (state->avail_out == size && !decoder->at_member_end) {
    if (decoder->first == decoder->last) read_more(decoder);
    if (decoder->fault != DECODE_OK) return 0;
    state->next_in = decoder->buffer + decoder->first;
    state->avail_in = decoder->last - decoder->first;
    lzma_ret result = lzma_code(state, decoder->is_at_end ? LZMA_FINISH : LZMA_RUN);
    decoder->first = decoder->last - state->avail_in;
    if (result == LZMA_MEMLIMIT_ERROR) return fail(decoder, "the xz data needs more than 260 MiB of memory: compress it with a smaller dictionary");
    if (result == LZMA_BUF_ERROR) return fail(decoder, "the xz data is truncated");
    if (result != LZMA_OK && result != LZMA_STREAM_END) return fail(decoder, "the xz data is damaged");
    decoder->at_member_end = result == LZMA_STREAM_END;
  }
  return size - state->avail_out;
}

size_t decode_some(struct decoder *decoder, unsigned char *target, size_t size) {
  if (decoder->format == FORMAT_UNKNOWN && decoder->fault == DECODE_OK) find_format(decoder);
  if (decoder->fault != DECODE_OK) return 0;
  size_t count = 0;
  switch (decoder->format) {
    case FORMAT_GZIP: count = decode_gzip(decoder, target, size); break;
    case FORMAT_ZSTD: count = decode_zstd(decoder, target, size); break;
    case FORMAT_BZIP2: count = decode_bzip2(decoder, target, size); break;
    case FORMAT_XZ: count = decode_xz(decoder, target, size); break;
    default: count = decode_plain(decoder, target, size);
  }
  decoder->output_bytes += count;
  if (decoder->output_bytes > MAX_LAYER_BYTES) return fail(decoder, "the archive is larger than 64 GiB");
  if (decoder->output_bytes > RATIO_EXEMPT_BYTES && decoder->output_bytes / MAX_RATIO > decoder->input_bytes) {
    return fail(decoder, "the archive is more than 1000 times as large as its compressed form");
  }
  return count;
}

int decode_has_input(const struct decoder *decoder) { return decoder->first < decoder->last; }
