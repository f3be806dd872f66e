#define _GNU_SOURCE
#include "content.h"

#include <errno.h>
#include <unistd.h>

#include "input.h"
#include "record.h"
#include "refuse.h"

static void write_at(int file, const unsigned char *bytes, size_t length, uint64_t offset) {
  while (length > 0) {
    ssize_t count = pwrite(file, bytes, length, (off_t)offset);
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) fail_to("write the file");
    bytes += count;
    offset += (uint64_t)count;
    length -= (size_t)count;
  }
}

static void write_part(int file, uint64_t offset, uint64_t length) {
  if (length == 0) return;
  record_content(offset, length);
  while (length > 0) {
    size_t count;
    const unsigned char *bytes = input_content(length > SIZE_MAX ? SIZE_MAX : (size_t)length, &count);
    write_at(file, bytes, count, offset);
    offset += count;
    length -= count;
  }
}

void content_write(int file, const struct entry *entry) {
  if (!entry->is_sparse) {
    write_part(file, 0, entry->size);
  } else {
    if (ftruncate(file, (off_t)entry->real_size) != 0) fail_to("make a sparse file");
    for (size_t i = 0; i < entry->part_count; i++) write_part(file, entry->parts[i].offset, entry->parts[i].length);
  }
  tar_skip_padding(entry->size);
}
