#define _GNU_SOURCE
#include "walk.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "refuse.h"

size_t walk_enter(struct walk *walk, const char *name) {
  size_t before = walk->length;
  size_t length = strlen(name);
  if (before + 1 + length > MAX_PATH_BYTES) refuse("a name is longer than %d bytes", MAX_PATH_BYTES);
  if (before > 0 || walk->rooted) walk->text[walk->length++] = '/';
  memcpy(walk->text + walk->length, name, length + 1);
  walk->length += length;
  return before;
}

void walk_leave(struct walk *walk, size_t before) {
  walk->length = before;
  walk->text[before] = '\0';
}

DIR *open_listing(int folder) {
  int listed = openat(folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  DIR *list = listed < 0 ? NULL : fdopendir(listed);
  if (list == NULL) fail_to("open a folder");
  return list;
}

const char *next_name(DIR *list) {
  for (;;) {
    errno = 0;
    const struct dirent *found = readdir(list);
    if (found == NULL && errno != 0 && errno != ENOENT) fail_to("list a folder");
    if (found == NULL) return NULL;
    if (strcmp(found->d_name, ".") != 0 && strcmp(found->d_name, "..") != 0) return found->d_name;
  }
}
