/* Whiteouts, which hide files of the layers below, in images and in overlayfs (OCI image specification, layers). */
#ifndef SKEP_UNPACK_WHITEOUT_H
#define SKEP_UNPACK_WHITEOUT_H

#include <sys/stat.h>

#include "tar.h"

/* In archives: a file with this prefix hides the rest of its name, and OPAQUE_NAME hides everything in its folder. */
#define WHITEOUT_PREFIX ".wh."
#define OPAQUE_NAME ".wh..wh..opq"

/* On disk: a character device 0/0, or an attribute of the folder. */
int is_whiteout(const struct stat *status);
int is_opaque(int folder);
void make_opaque(int folder);

struct node {
  mode_t type;
  dev_t device;
};

/* Returns the type and device number of a pipe or device. Refuses a device that would be a whiteout. */
struct node special_file_of(const struct entry *entry);

#endif
