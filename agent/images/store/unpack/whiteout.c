#define _GNU_SOURCE
#include "whiteout.h"

#include <sys/sysmacros.h>
#include <sys/xattr.h>

#include "refuse.h"

#define OPAQUE_ATTRIBUTE "trusted.overlay.opaque"

int is_whiteout(const struct stat *status) {
  return S_ISCHR(status->st_mode) && status->st_rdev == makedev(0, 0);
}

int is_opaque(int folder) {
  char value[4];
  return fgetxattr(folder, OPAQUE_ATTRIBUTE, value, sizeof value) == 1 && value[0] == 'y';
}

void make_opaque(int folder) {
  if (fsetxattr(folder, OPAQUE_ATTRIBUTE, "y", 1, 0) != 0) fail_to("mark a folder as opaque");
}

struct node special_file_of(const struct entry *entry) {
  if (entry->kind == ENTRY_FIFO) return (struct node){.type = S_IFIFO};
  if (entry->kind == ENTRY_CHARACTER_DEVICE && entry->device_major == 0 && entry->device_minor == 0) {
    refuse("character device 0/0 is reserved for whiteouts");
  }
  return (struct node){
      .type = entry->kind == ENTRY_BLOCK_DEVICE ? S_IFBLK : S_IFCHR,
      .device = makedev(entry->device_major, entry->device_minor),
  };
}
