/* Reads tar archives in the formats ustar (POSIX.1-1988), PAX (POSIX.1-2001) and GNU. */
#ifndef SKEP_UNPACK_TAR_H
#define SKEP_UNPACK_TAR_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <time.h>

#include "limits.h"

struct header {
  char name[100], mode[8], uid[8], gid[8], size[12], modified[12], checksum[8], type;
  char link[100], magic[8], user[32], group[32], major[8], minor[8], prefix[155], padding[12];
};
_Static_assert(sizeof(struct header) == BLOCK_BYTES, "a tar header is one block");

enum entry_kind {
  ENTRY_FILE,
  ENTRY_HARD_LINK,
  ENTRY_SYMBOLIC_LINK,
  ENTRY_CHARACTER_DEVICE,
  ENTRY_BLOCK_DEVICE,
  ENTRY_FOLDER,
  ENTRY_FIFO,
};

struct entry_xattr {
  char name[MAX_XATTR_NAME_BYTES + 1];
  unsigned char *value;
  size_t length;
};

struct sparse_part {
  uint64_t offset, length;
};

struct entry {
  enum entry_kind kind;
  char *name;
  char *link;
  /* The length of the data in the archive. A sparse file is larger. */
  uint64_t size;
  int is_sparse;
  uint64_t real_size;
  struct sparse_part *parts;
  size_t part_count;
  mode_t mode;
  uid_t uid;
  gid_t gid;
  unsigned device_major;
  unsigned device_minor;
  struct timespec modified;
  struct entry_xattr xattrs[MAX_XATTRS_PER_ENTRY];
  size_t xattr_count;
};

/*
 * Accepts an archive without the end marker and the padding of the last file, which some tools omit. Must be called
 * before tar_next, and only if another check ensures that nothing is missing.
 */
void tar_allow_open_end(void);

/* Reads the headers of the next entry. Its data follow in the input. Returns 0 at the end of the archive. */
int tar_next(struct entry *entry);

/* Parses an octal or base-256 number of a header. Refuses negative numbers; `what` names the field in the message. */
uint64_t tar_number(const char *text, size_t length, const char *what);

/* Reports whether a layer may contain the attribute: capabilities, and `user.` attributes except for overlayfs. */
int tar_keeps_xattr(const struct entry *entry, const char *name);

int tar_has_xattr(const struct entry *entry, const char *name);

/* Reports whether the attribute at `index` occurs again later in the entry. Only its last value is used. */
int tar_has_later_xattr(const struct entry *entry, size_t index);

/* Skips the padding after `size` bytes of data. */
void tar_skip_padding(uint64_t size);

#endif
