#ifndef SKEP_UNPACK_CONTENT_H
#define SKEP_UNPACK_CONTENT_H

#include "tar.h"

/* Copies the data of an entry to a new file, and skips the padding. The gaps of a sparse entry become holes. */
void content_write(int file, const struct entry *entry);

#endif
