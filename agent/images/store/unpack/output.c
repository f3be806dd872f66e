#include "output.h"

#include <errno.h>
#include <unistd.h>

#include "refuse.h"

#define OUTPUT_BYTES (256U << 10)

void write_all(int file, const void *bytes, size_t length, const char *attempt) {
  const char *next = bytes;
  while (length > 0) {
    ssize_t count = write(file, next, length);
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) fail_to(attempt);
    next += count;
    length -= (size_t)count;
  }
}

ZSTD_CCtx *zstd_create(int level) {
  ZSTD_CCtx *zstd = ZSTD_createCCtx();
  if (zstd == NULL) fail_to("allocate memory");
  ZSTD_CCtx_setParameter(zstd, ZSTD_c_compressionLevel, level);
  ZSTD_CCtx_setParameter(zstd, ZSTD_c_checksumFlag, 1);
  return zstd;
}

void zstd_put(ZSTD_CCtx *zstd, const void *bytes, size_t length, ZSTD_EndDirective directive,
              void (*put)(const unsigned char *bytes, size_t length)) {
  static unsigned char output_bytes[OUTPUT_BYTES];
  ZSTD_inBuffer input = {.src = bytes, .size = length, .pos = 0};
  for (;;) {
    ZSTD_outBuffer output = {.dst = output_bytes, .size = sizeof output_bytes, .pos = 0};
    size_t rest = ZSTD_compressStream2(zstd, &output, &input, directive);
    if (ZSTD_isError(rest)) {
      errno = ENOMEM;
      fail_to("compress the layer");
    }
    put(output_bytes, output.pos);
    if (directive == ZSTD_e_end ? rest == 0 : input.pos == input.size) return;
  }
}
