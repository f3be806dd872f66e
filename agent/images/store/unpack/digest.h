/* SHA-256 from OpenSSL, which uses the processor's SHA instructions where available. */
#ifndef SKEP_UNPACK_DIGEST_H
#define SKEP_UNPACK_DIGEST_H

#include <stddef.h>

/* Uses OpenSSL's old interface, because the new one would read configuration files inside the image's root. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/sha.h>

#define DIGEST_BYTES SHA256_DIGEST_LENGTH
#define DIGEST_TEXT_BYTES (2 * DIGEST_BYTES + 1)

struct digest {
  SHA256_CTX context;
};

void digest_open(struct digest *digest);
void digest_add(struct digest *digest, const void *bytes, size_t length);
void digest_close(struct digest *digest, unsigned char result[DIGEST_BYTES]);

void digest_text(const unsigned char result[DIGEST_BYTES], char text[DIGEST_TEXT_BYTES]);

#endif
