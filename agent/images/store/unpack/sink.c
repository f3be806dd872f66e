#include "sink.h"

#include <errno.h>
#include <isa-l/igzip_lib.h>
#include <stdlib.h>
#include <unistd.h>
#include <zstd.h>

#include "output.h"
#include "refuse.h"

#define OUTPUT_BYTES (256U << 10)
/* The compression levels; see docs/decisions/0011. */
#define GZIP_LEVEL 2
#define ZSTD_LEVEL 1
/* ISA-L uses 32-bit lengths. */
#define GZIP_PIECE_BYTES (1U << 20)

static int file = -1, hashes;
static enum sink_format format;
static struct digest digest;
static uint64_t written;
static unsigned char output_bytes[OUTPUT_BYTES];
static struct isal_zstream gzip;
static ZSTD_CCtx *zstd;

static void put(const unsigned char *bytes, size_t length) {
  if (hashes) digest_add(&digest, bytes, length);
  written += length;
  write_all(file, bytes, length, "write the layer");
}

static void open_gzip(void) {
  isal_deflate_init(&gzip);
  gzip.level = GZIP_LEVEL;
  gzip.level_buf_size = ISAL_DEF_LVL2_DEFAULT;
  gzip.level_buf = malloc(gzip.level_buf_size);
  if (gzip.level_buf == NULL) fail_to("allocate memory");
  /* This form of the header has no time and no name. */
  gzip.gzip_flag = IGZIP_GZIP;
}

static void put_gzip(const unsigned char *bytes, size_t length, int is_last) {
  do {
    size_t piece = length < GZIP_PIECE_BYTES ? length : GZIP_PIECE_BYTES;
    gzip.next_in = (unsigned char *)bytes;
    gzip.avail_in = (uint32_t)piece;
    gzip.end_of_stream = is_last;
    do {
      gzip.next_out = output_bytes;
      gzip.avail_out = sizeof output_bytes;
      if (isal_deflate(&gzip) != COMP_OK) {
        errno = EINVAL;
        fail_to("compress the layer");
      }
      put(output_bytes, sizeof output_bytes - gzip.avail_out);
    } while (gzip.avail_out == 0);
    bytes += piece;
    length -= piece;
  } while (length > 0);
}

void sink_open(int output_file, enum sink_format output_format, int hashes_output) {
  file = output_file;
  format = output_format;
  hashes = hashes_output;
  written = 0;
  digest_open(&digest);
  if (format == SINK_GZIP) open_gzip();
  /* A compressor that has finished a frame can start the next one. */
  if (format == SINK_ZSTD && zstd == NULL) zstd = zstd_create(ZSTD_LEVEL);
}

void sink_write(const unsigned char *bytes, size_t length) {
  if (length == 0) return;
  if (format == SINK_GZIP) put_gzip(bytes, length, 0);
  else if (format == SINK_ZSTD) zstd_put(zstd, bytes, length, ZSTD_e_continue, put);
  else put(bytes, length);
}

uint64_t sink_close(unsigned char result[DIGEST_BYTES]) {
  if (format == SINK_GZIP) put_gzip(NULL, 0, 1);
  if (format == SINK_ZSTD) zstd_put(zstd, NULL, 0, ZSTD_e_end, put);
  digest_close(&digest, result);
  return written;
}
