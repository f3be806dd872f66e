/*
 * Copies a folder of an image to an empty folder, as the first content of a volume. The layers are mounted read-only,
 * as in a container, in the mount namespace of this process.
 */
#ifndef SKEP_UNPACK_COPY_H
#define SKEP_UNPACK_COPY_H

#include <stdint.h>

struct copy_request {
  /* The options for overlayfs. Lower folders are relative to `layers_folder`. */
  const char *overlay_options;
  const char *layers_folder;
  /* An empty folder as the mount point. */
  const char *mount_point;
  /* The absolute path in the image. Links are followed only inside the image. */
  const char *source;
  const char *destination;
};

/* Copies the folder, and syncs it to disk. Returns the number of entries; 0 when the image has no such folder. */
uint64_t copy_folder_of_image(const struct copy_request *request);

#endif
