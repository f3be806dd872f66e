#define _GNU_SOURCE
#include "sparse.h"

#include <stdlib.h>
#include <string.h>

#include "input.h"
#include "refuse.h"

/* The old GNU header has four parts, and each further block 21. A part consists of two numbers with 12 bytes each. */
#define OLD_MAP_OFFSET 386
#define OLD_MAP_PARTS 4
#define OLD_MORE_OFFSET 482
#define OLD_SIZE_OFFSET 483
#define OLD_BLOCK_PARTS 21
#define OLD_BLOCK_MORE_OFFSET 504
#define OLD_NUMBER_BYTES 12
#define MAX_DIGITS 19

static void add_part(struct sparse_records *records, uint64_t offset, uint64_t length) {
  if (records->part_count == MAX_SPARSE_PARTS) refuse("a sparse file has more than %u parts", MAX_SPARSE_PARTS);
  if (records->part_count == records->part_capacity) {
    records->part_capacity = records->part_capacity == 0 ? 16 : records->part_capacity * 2;
    records->parts = reallocarray(records->parts, records->part_capacity, sizeof *records->parts);
    if (records->parts == NULL) fail_to("allocate memory");
  }
  records->parts[records->part_count++] = (struct sparse_part){.offset = offset, .length = length};
}

static uint64_t number_of(const char *text, size_t length) {
  uint64_t number = 0;
  if (length == 0 || length > MAX_DIGITS) refuse("a sparse file's map is malformed");
  for (size_t i = 0; i < length; i++) {
    if (text[i] < '0' || text[i] > '9') refuse("a sparse file's map is malformed");
    number = number * 10 + (uint64_t)(text[i] - '0');
  }
  if (number > INT64_MAX) refuse("a sparse file's map is malformed");
  return number;
}

/* Parses `offset,length,offset,length…`. */
static void read_list(struct sparse_records *records, const char *value, size_t length) {
  uint64_t offset = 0;
  int has_offset = 0;
  records->part_count = 0;
  for (size_t at = 0; at < length;) {
    const char *comma = memchr(value + at, ',', length - at);
    size_t digits = comma == NULL ? length - at : (size_t)(comma - (value + at));
    uint64_t number = number_of(value + at, digits);
    if (has_offset) add_part(records, offset, number);
    offset = number;
    has_offset = !has_offset;
    at += digits + 1;
  }
  if (has_offset) refuse("a sparse file's map is malformed");
}

void sparse_record(struct sparse_records *records, const char *key, const char *value, size_t length) {
  records->is_sparse = 1;
  if (strcmp(key, "size") == 0 || strcmp(key, "realsize") == 0) {
    records->real_size = number_of(value, length);
    records->has_real_size = 1;
  } else if (strcmp(key, "offset") == 0) {
    /* The length follows in a separate record. */
    add_part(records, number_of(value, length), 0);
    records->has_offset = 1;
  } else if (strcmp(key, "numbytes") == 0) {
    if (!records->has_offset) refuse("a sparse file's map is malformed");
    records->parts[records->part_count - 1].length = number_of(value, length);
    records->has_offset = 0;
  } else if (strcmp(key, "map") == 0) {
    read_list(records, value, length);
  } else if (strcmp(key, "major") == 0) {
    records->major = number_of(value, length);
    records->has_major = 1;
  } else if (strcmp(key, "minor") == 0) {
    records->minor = number_of(value, length);
  } else if (strcmp(key, "name") == 0) {
    if (length == 0 || memchr(value, '\0', length) != NULL)
      refuse("the name of a sparse file is empty or contains a zero byte");
    free(records->name);
    records->name = strndup(value, length);
    if (records->name == NULL) fail_to("allocate memory");
  } else if (strcmp(key, "numblocks") != 0) {
    refuse("a sparse file has an unknown format");
  }
}

/* Moves the parts to `entry`. They must be in order, disjoint, inside the file, and add up to the data's length. */
static void take_parts(struct sparse_records *records, struct entry *entry) {
  uint64_t end = 0, total = 0;
  if (records->real_size > MAX_LAYER_BYTES) refuse("the file is larger than %llu GiB", MAX_LAYER_BYTES >> 30);
  for (size_t i = 0; i < records->part_count; i++) {
    const struct sparse_part *part = &records->parts[i];
    if (part->offset < end || part->offset > records->real_size || part->length > records->real_size - part->offset) {
      refuse("a sparse file's parts overlap or lie outside of it");
    }
    end = part->offset + part->length;
    total += part->length;
  }
  if (total != entry->size) refuse("the parts of a sparse file do not match the length of its data");
  entry->is_sparse = 1;
  entry->real_size = records->real_size;
  entry->parts = records->parts;
  entry->part_count = records->part_count;
  records->parts = NULL;
}

/* Reads a line with a number from the map in front of the data. `left` is the remaining length of the data. */
static uint64_t read_line(uint64_t *left, uint64_t *used) {
  char digits[MAX_DIGITS + 1];
  size_t length = 0;
  for (;;) {
    char byte;
    if (*left == 0 || !input_exactly(&byte, 1)) refuse("a sparse file's map is malformed");
    *left -= 1;
    *used += 1;
    if (byte == '\n') return number_of(digits, length);
    if (length == sizeof digits) refuse("a sparse file's map is malformed");
    digits[length++] = byte;
  }
}

static void read_map(struct sparse_records *records, struct entry *entry) {
  uint64_t left = entry->size, used = 0;
  uint64_t count = read_line(&left, &used);
  if (count > MAX_SPARSE_PARTS) refuse("a sparse file has more than %u parts", MAX_SPARSE_PARTS);
  records->part_count = 0;
  for (uint64_t i = 0; i < count; i++) {
    uint64_t offset = read_line(&left, &used);
    add_part(records, offset, read_line(&left, &used));
  }
  uint64_t padding = (BLOCK_BYTES - used % BLOCK_BYTES) % BLOCK_BYTES;
  if (padding > left) refuse("a sparse file's map is malformed");
  input_skip(padding);
  entry->size = left - padding;
}

void sparse_finish(struct sparse_records *records, struct entry *entry) {
  if (records->is_sparse) {
    if (entry->kind != ENTRY_FILE) refuse("a sparse entry is not a file");
    if (records->has_major && (records->major != 1 || records->minor != 0)) {
      refuse("a sparse file has an unknown format");
    }
    if (!records->has_real_size) refuse("a sparse file has no size");
    if (records->has_major) read_map(records, entry);
    if (records->name != NULL) {
      free(entry->name);
      entry->name = records->name;
      records->name = NULL;
      set_current_entry(entry->name);
    }
    take_parts(records, entry);
  }
  free(records->parts);
  free(records->name);
}

/* Reads parts of a map in the old form. An empty part ends it. */
static void read_old_parts(struct sparse_records *records, const unsigned char *fields, int count) {
  for (int i = 0; i < count; i++) {
    const char *offset = (const char *)fields + i * 2 * OLD_NUMBER_BYTES;
    const char *length = offset + OLD_NUMBER_BYTES;
    if (offset[0] == '\0') return;
    add_part(records, tar_number(offset, OLD_NUMBER_BYTES, "map"), tar_number(length, OLD_NUMBER_BYTES, "map"));
  }
}

void sparse_old(struct entry *entry, const unsigned char header[BLOCK_BYTES]) {
  struct sparse_records records = {0};
  unsigned char block[BLOCK_BYTES];
  if (memcmp(((const struct header *)header)->magic, "ustar  ", 7) != 0) refuse("a sparse file needs a GNU header");
  read_old_parts(&records, header + OLD_MAP_OFFSET, OLD_MAP_PARTS);
  int has_more = header[OLD_MORE_OFFSET] != 0;
  while (has_more) {
    if (!input_exactly(block, sizeof block)) refuse("the archive is truncated in a sparse file's map");
    read_old_parts(&records, block, OLD_BLOCK_PARTS);
    has_more = block[OLD_BLOCK_MORE_OFFSET] != 0;
    /* Every block but the last must be full. Otherwise an endless series of empty blocks would be accepted. */
    if (has_more && records.part_count % OLD_BLOCK_PARTS != OLD_MAP_PARTS) refuse("a sparse file's map is malformed");
  }
  records.real_size = tar_number((const char *)header + OLD_SIZE_OFFSET, OLD_NUMBER_BYTES, "size");
  take_parts(&records, entry);
  free(records.parts);
}
