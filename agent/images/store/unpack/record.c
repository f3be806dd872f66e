#define _GNU_SOURCE
#include "record.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <zstd.h>

#include "output.h"
#include "refuse.h"

#define MAX_VARINT_BYTES 10
#define ZSTD_LEVEL 3

static int folder = -1, kept_folder = -1, file = -1;
static uint64_t kept_count;
static ZSTD_CCtx *compressor;
static unsigned char raw[RECORD_RAW_BYTES];
static size_t raw_used;

static void write_out(const unsigned char *bytes, size_t length) {
  write_all(file, bytes, length, "write the layer's record");
}

static void put(const void *bytes, size_t length) {
  zstd_put(compressor, bytes, length, ZSTD_e_continue, write_out);
}

static size_t varint(unsigned char *target, uint64_t number) {
  size_t length = 0;
  do {
    target[length++] = (unsigned char)((number & 0x7f) | (number > 0x7f ? 0x80 : 0));
    number >>= 7;
  } while (number > 0);
  return length;
}

static void put_step(char letter, uint64_t number) {
  unsigned char step[1 + MAX_VARINT_BYTES] = {(unsigned char)letter};
  put(step, 1 + varint(step + 1, number));
}

static void put_number(uint64_t number) {
  unsigned char bytes[MAX_VARINT_BYTES];
  put(bytes, varint(bytes, number));
}

static void put_path(char letter, const char *parent, const char *leaf) {
  char path[RECORD_PATH_BYTES + 1];
  const char *slash = parent[0] == '\0' || leaf[0] == '\0' ? "" : "/";
  int length = snprintf(path, sizeof path, "%s%s%s", parent, slash, leaf);
  if (length < 0 || (size_t)length >= sizeof path) refuse("its path is too long after resolving links");
  put_step(letter, (uint64_t)length);
  put(path, (size_t)length);
}

static void flush_raw(void) {
  if (raw_used == 0) return;
  put_step('R', raw_used);
  put(raw, raw_used);
  raw_used = 0;
}

void record_open(const char *path) {
  folder = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (folder < 0) fail_to("open the folder for the layer's record");
  file = openat(folder, RECORD_NAME, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
  if (file < 0) fail_to("create the layer's record");
  compressor = zstd_create(ZSTD_LEVEL);
  put(RECORD_MAGIC, strlen(RECORD_MAGIC));
}

void record_raw(const unsigned char *bytes, size_t length) {
  if (file < 0) return;
  while (length > 0) {
    size_t space = sizeof raw - raw_used;
    size_t count = length < space ? length : space;
    memcpy(raw + raw_used, bytes, count);
    raw_used += count;
    bytes += count;
    length -= count;
    if (raw_used == sizeof raw) flush_raw();
  }
}

void record_entry(const char *parent, const char *leaf, uint64_t size) {
  if (file < 0) return;
  flush_raw();
  put_path('E', parent, leaf);
  put_number(size);
}

void record_content(uint64_t offset, uint64_t length) {
  if (file < 0) return;
  flush_raw();
  put_step('C', offset);
  put_number(length);
}

static void open_kept(void) {
  if (kept_folder >= 0) return;
  if (mkdirat(folder, KEPT_NAME, 0700) != 0) fail_to("create the folder for replaced files");
  kept_folder = openat(folder, KEPT_NAME, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (kept_folder < 0) fail_to("open the folder for replaced files");
}

int record_replaced(int parent_folder, const char *parent, const char *leaf, const struct stat *status) {
  char name[24];
  if (file < 0) return 0;
  int keeps = S_ISREG(status->st_mode) && status->st_size > 0;
  flush_raw();
  put_path('G', parent, leaf);
  put_number(keeps ? kept_count + 1 : 0);
  if (!keeps) return 0;
  if (++kept_count > MAX_KEPT) refuse("the layer replaces more than %u of its own files", MAX_KEPT);
  open_kept();
  snprintf(name, sizeof name, "%llu", (unsigned long long)kept_count);
  if (renameat(parent_folder, leaf, kept_folder, name) != 0) fail_to("keep a replaced file");
  return 1;
}

void record_close(uint64_t tar_bytes, const unsigned char digest[DIGEST_BYTES]) {
  if (file < 0) return;
  flush_raw();
  put_step('Z', tar_bytes);
  put(digest, DIGEST_BYTES);
  zstd_put(compressor, NULL, 0, ZSTD_e_end, write_out);
  if (close(file) != 0) fail_to("write the layer's record");
}
