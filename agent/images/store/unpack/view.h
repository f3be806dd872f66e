/*
 * Changes the root of this process to the root of a container, so that no path leads to the rest of the node. A running
 * container has a mounted root. The root of a stopped container is mounted temporarily.
 */
#ifndef SKEP_UNPACK_VIEW_H
#define SKEP_UNPACK_VIEW_H

#include <stddef.h>

#define MAX_VOLUMES 128

struct volume {
  const char *source;
  /* The path below the source to mount; empty = the whole source. Links do not lead out of the source. */
  const char *below;
  const char *target;
  int is_read_only;
};

struct stopped_view {
  /* The options for overlayfs. Lower folders are relative to `layers_folder`. */
  const char *overlay_options;
  const char *layers_folder;
  /* An existing folder as the mount point. Its content is hidden. */
  const char *mount_point;
  /* If 0, missing mount points of volumes are created, as at the start of the container. */
  int is_read_only;
  const struct volume *volumes;
  size_t volume_count;
};

/*
 * Closes all files except the standard streams, and makes this process end when the daemon ends. Must be the first
 * call.
 */
void view_prepare(void);

/* Enters the root of a running container. `pid` must be in or below `cgroup`, which guards against a reused PID. */
void view_running(const char *pid, const char *cgroup);
/* Uses the ID map of a process in the container; 0 = no map. Must be called before view_folder. */
void view_ids(const char *pid);
void view_stopped(const struct stopped_view *view);
/* Uses a folder of the node as the root. */
void view_folder(const char *folder);

/* Mounts the overlay, and returns its root, opened with O_PATH. Call only in a separate mount namespace. */
int view_mount(const char *options, const char *layers_folder, const char *mount_point, int is_read_only);

/* Opens a path with O_PATH. Links are followed only inside the root; with `no_follow`, a final link is not. */
int view_open(const char *path, int no_follow);

/* Like view_open, but relative to a folder, for names from archives. */
int view_open_at(int folder, const char *path, int flags);

/* Opens the file behind an O_PATH descriptor, even if its name now belongs to another file. */
int view_reopen(int file, int flags);

/* Finds the path of an open file from the root. Returns 0 when it has none. */
int view_path(int file, char *path, size_t size);

/* Reports whether a file is in /proc, /sys or a similar file system, where files have no real content. */
int view_is_kernel_file(int file);

#endif
