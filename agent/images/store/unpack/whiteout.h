/* Whiteouts, which hide files of the layers below, in images and in overlayfs (OCI image specification, layers). */
#ifndef SKEP_UNPACK_WHITEOUT_H
#define SKEP_UNPACK_WHITEOUT_H

#include <sys/stat.h>

#include "tar.h"

/* In archives: the file `.wh.NAME` hides NAME, and OPAQUE_NAME hides everything in its folder. */
#define WHITEOUT_PREFIX ".wh."
#define OPAQUE_NAME ".wh..wh..opq"

/* On disk: a whiteout is a character device 0/0, and an extended attribute marks a folder as opaque. */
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
