#include "digest.h"

#include <stdio.h>

void digest_open(struct digest *digest) { SHA256_Init(&digest->context); }

void digest_add(struct digest *digest, const void *bytes, size_t length) {
  SHA256_Update(&digest->context, bytes, length);
}

void digest_close(struct digest *digest, unsigned char result[DIGEST_BYTES]) {
  SHA256_Final(result, &digest->context);
}

void digest_text(const unsigned char result[DIGEST_BYTES], char text[DIGEST_TEXT_BYTES]) {
  for (size_t i = 0; i < DIGEST_BYTES; i++) snprintf(text + 2 * i, 3, "%02x", result[i]);
}
