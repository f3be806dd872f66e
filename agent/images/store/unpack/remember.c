#define _GNU_SOURCE
#include "remember.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "limits.h"
#include "refuse.h"

#define LINK_BUCKETS 4096

struct remembered {
  struct remembered *next;
  dev_t device;
  ino_t inode;
  struct timespec modified;
  char name[];
};

static size_t remembered_bytes;
static struct remembered *files[LINK_BUCKETS];
static struct remembered *folders, **last_folder = &folders;

static struct remembered *remember(const char *name, const char *what) {
  size_t length = strlen(name) + 1;
  remembered_bytes += sizeof(struct remembered) + length;
  if (remembered_bytes > MAX_REMEMBERED_BYTES) refuse("there are too many %s", what);
  struct remembered *item = calloc(1, sizeof *item + length);
  if (item == NULL) fail_to("allocate memory");
  memcpy(item->name, name, length);
  return item;
}

char *first_link_name(const struct stat *status, const char *name) {
  struct remembered **bucket = &files[(size_t)(status->st_ino ^ status->st_dev) % LINK_BUCKETS];
  for (struct remembered *file = *bucket; file != NULL; file = file->next) {
    if (file->device == status->st_dev && file->inode == status->st_ino) return file->name;
  }
  struct remembered *file = remember(name, "hard links");
  file->device = status->st_dev;
  file->inode = status->st_ino;
  file->next = *bucket;
  *bucket = file;
  return NULL;
}

void remember_time(const char *folder, struct timespec modified) {
  struct remembered *item = remember(folder, "folders");
  item->modified = modified;
  *last_folder = item;
  last_folder = &item->next;
}

void set_remembered_times(int (*open_folder)(const char *path)) {
  for (const struct remembered *at = folders; at != NULL; at = at->next) {
    int folder = open_folder(at->name);
    if (folder < 0) continue; /* It was replaced in the meantime. */
    struct timespec times[2] = {at->modified, at->modified};
    if (futimens(folder, times) != 0) fail_to("set a folder's time");
    close(folder);
  }
}
