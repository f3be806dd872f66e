/*
 * Records how the tar of a layer was built, so that it can be reproduced byte for byte from the unpacked tree. The
 * record is a zstd frame with RECORD_MAGIC and steps. Each step is a letter, followed by numbers (LEB128) and bytes:
 *
 *     R length bytes            these bytes of the tar: headers, padding, and everything else except file content
 *     E length path size        an entry was created at this path (with resolved links); size is 0 for all but files
 *     C offset length           a part of the content of the last E
 *     G length path number      a later entry replaces this path; if number > 0, the old file is now kept/<number>
 *     Z length digest           the end: the length of the tar and its SHA-256
 *
 * C refers to the file that was at the path at that time. If a later G of the same path has a number, the content is
 * now in the kept file with this number.
 */
#ifndef SKEP_UNPACK_RECORD_H
#define SKEP_UNPACK_RECORD_H

#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include "digest.h"
#include "limits.h"

#define RECORD_MAGIC "skep layer 1\n"
#define RECORD_NAME "record"
#define KEPT_NAME "kept"
/* The maximum length of an R step. */
#define RECORD_RAW_BYTES (64U << 10)
/* The length of a folder's path, a slash and a name. */
#define RECORD_PATH_BYTES (MAX_PATH_BYTES + 1 + MAX_COMPONENT_BYTES)

/* Creates `folder`/record, which must not exist. If this is not called, the other functions do nothing. */
void record_open(const char *folder);

void record_raw(const unsigned char *bytes, size_t length);
void record_entry(const char *parent, const char *leaf, uint64_t size);
void record_content(uint64_t offset, uint64_t length);

/* Must be called before `leaf` is replaced. Returns 1 when the file was moved away to keep its content. */
int record_replaced(int folder, const char *parent, const char *leaf, const struct stat *status);

void record_close(uint64_t tar_bytes, const unsigned char digest[DIGEST_BYTES]);

#endif
