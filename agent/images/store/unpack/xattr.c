#include <string.h>

#include "tar.h"

int tar_keeps_xattr(const struct entry *entry, const char *name) {
  if (strcmp(name, "security.capability") == 0) return entry->kind == ENTRY_FILE;
  if (strncmp(name, "user.overlay.", 13) == 0) return 0;
  return strncmp(name, "user.", 5) == 0;
}

int tar_has_xattr(const struct entry *entry, const char *name) {
  for (size_t i = 0; i < entry->xattr_count; i++) {
    if (strcmp(entry->xattrs[i].name, name) == 0) return 1;
  }
  return 0;
}

int tar_has_later_xattr(const struct entry *entry, size_t index) {
  for (size_t i = index + 1; i < entry->xattr_count; i++) {
    if (strcmp(entry->xattrs[i].name, entry->xattrs[index].name) == 0) return 1;
  }
  return 0;
}
