#define _GNU_SOURCE
#include "assemble.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <zstd.h>

#include "path_index.h"
#include "record.h"
#include "refuse.h"

/* A step of the record: R raw bytes, E entry, C content, G entry replaced, Z end. See record.h. */
struct record_step {
  char letter;
  /* E and G: path with a final zero byte. */
  char path[RECORD_PATH_BYTES + 1];
  /* E: size of the file. C: offset. G: number of the kept file. Z: length of the tar. */
  uint64_t number;
  /* C: length of the part. */
  uint64_t length;
  /* R: bytes of the tar. */
  unsigned char raw[RECORD_RAW_BYTES];
  size_t raw_length;
  /* Z: SHA-256 of the tar. */
  unsigned char digest[DIGEST_BYTES];
};

#define INPUT_BYTES (128U << 10)
#define OUTPUT_BYTES (256U << 10)

static int record_file = -1;
static ZSTD_DCtx *decompressor;
static unsigned char input_bytes[INPUT_BYTES], output_bytes[OUTPUT_BYTES];
static ZSTD_inBuffer input;
static size_t output_start, output_end;
/* The last result of ZSTD_decompressStream; 0 = the frame is complete, and its checksum is correct. */
static size_t frame_rest;

static _Noreturn void exit_damaged(void) { exit_with(EXIT_DAMAGED, "its record is damaged"); }

static void decompress(void) {
  if (input.pos == input.size) {
    ssize_t count;
    do {
      count = read(record_file, input_bytes, sizeof input_bytes);
    } while (count < 0 && errno == EINTR);
    if (count < 0) fail_to("read the layer's record");
    if (count == 0) exit_damaged();
    input = (ZSTD_inBuffer){.src = input_bytes, .size = (size_t)count, .pos = 0};
  }
  ZSTD_outBuffer output = {.dst = output_bytes, .size = sizeof output_bytes, .pos = 0};
  frame_rest = ZSTD_decompressStream(decompressor, &output, &input);
  if (ZSTD_isError(frame_rest)) exit_damaged();
  output_start = 0;
  output_end = output.pos;
}

static void fill(void) {
  while (output_start == output_end) decompress();
}

static void check_end(void) {
  while (output_start == output_end && frame_rest != 0) decompress();
  if (output_start != output_end) exit_damaged();
}

static void read_bytes(void *target, size_t length) {
  unsigned char *to = target;
  while (length > 0) {
    fill();
    size_t count = output_end - output_start < length ? output_end - output_start : length;
    memcpy(to, output_bytes + output_start, count);
    output_start += count;
    to += count;
    length -= count;
  }
}

static uint64_t read_number(void) {
  uint64_t number = 0;
  for (int shift = 0; shift < 64; shift += 7) {
    unsigned char byte;
    read_bytes(&byte, 1);
    number |= (uint64_t)(byte & 0x7f) << shift;
    if ((byte & 0x80) == 0) return number;
  }
  exit_damaged();
}

static void read_path(char path[RECORD_PATH_BYTES + 1]) {
  uint64_t length = read_number();
  if (length > RECORD_PATH_BYTES) exit_damaged();
  read_bytes(path, (size_t)length);
  path[length] = '\0';
  if (strlen(path) != length) exit_damaged();
}

/* Opens the record in the opened `folder`. Can be called again to start from the beginning. */
static void record_read_open(int folder) {
  char magic[sizeof RECORD_MAGIC - 1];
  if (record_file >= 0) close(record_file);
  record_file = openat(folder, RECORD_NAME, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
  if (record_file < 0 && (errno == ENOENT || errno == ELOOP)) exit_with(EXIT_DAMAGED, "its record is missing");
  if (record_file < 0) fail_to("open the layer's record");
  if (decompressor == NULL) decompressor = ZSTD_createDCtx();
  if (decompressor == NULL) fail_to("allocate memory");
  ZSTD_DCtx_reset(decompressor, ZSTD_reset_session_only);
  input = (ZSTD_inBuffer){.src = input_bytes};
  output_start = output_end = 0;
  read_bytes(magic, sizeof magic);
  if (memcmp(magic, RECORD_MAGIC, sizeof magic) != 0) exit_damaged();
}

/* Reads the next step into `step`. Z is the last one. */
static void record_read(struct record_step *step) {
  read_bytes(&step->letter, 1);
  switch (step->letter) {
    case 'R':
      step->raw_length = (size_t)read_number();
      if (step->raw_length > sizeof step->raw) exit_damaged();
      read_bytes(step->raw, step->raw_length);
      return;
    case 'E':
    case 'G':
      read_path(step->path);
      step->number = read_number();
      return;
    case 'C':
      step->number = read_number();
      step->length = read_number();
      if (step->number > MAX_LAYER_BYTES || step->length > MAX_LAYER_BYTES) exit_damaged();
      return;
    case 'Z':
      step->number = read_number();
      read_bytes(step->digest, sizeof step->digest);
      check_end();
      return;
    default: exit_damaged();
  }
}

#define BUFFER_BYTES (256U << 10)
#define OPEN_ATTEMPTS 100

static int tree = -1, record_folder = -1, kept_folder = -1, file = -1;
static struct record_step step;
/* True when `step` was read in advance, to check whether it is an E. */
static int has_step;
static int is_at_end;
static uint64_t step_count, position, range_start, range_end = UINT64_MAX;
/* The current entry, the number of its step, and the rest of the current part of its content. */
static char entry_path[RECORD_PATH_BYTES + 1];
static uint64_t entry_size, entry_step, part_offset, part_left;
/* Bytes after the end of the requested range, which belong to the next range. */
static const unsigned char *rest;
static size_t rest_length;
static uint64_t tar_bytes;
static unsigned char tar_digest[DIGEST_BYTES];

static int open_folder(const char *path) {
  int folder = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (folder < 0 && errno == ENOENT) exit_with(EXIT_DAMAGED, "the layer's folder is missing");
  if (folder < 0) fail_to("open the layer's folder");
  return folder;
}

/* Finds where the content of each entry is now, because later entries may have replaced the file. */
static void index_content(void) {
  path_index_open();
  record_read_open(record_folder);
  for (uint64_t number = 1;; number++) {
    record_read(&step);
    if (step.letter == 'E') path_index_put(step.path, number);
    if (step.letter == 'G') {
      path_index_replace(step.path, number, step.number);
      path_index_put(step.path, number);
    }
    if (step.letter != 'Z') continue;
    tar_bytes = step.number;
    memcpy(tar_digest, step.digest, sizeof tar_digest);
    break;
  }
  path_index_close();
  record_read_open(record_folder);
}

void assemble_open(const char *tree_path, const char *record_path) {
  tree = open_folder(tree_path);
  record_folder = open_folder(record_path);
  kept_folder = openat(record_folder, KEPT_NAME, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (kept_folder < 0 && errno != ENOENT) fail_to("open the folder of replaced files");
  index_content();
}

static void restart(void) {
  record_read_open(record_folder);
  if (file >= 0) close(file);
  file = -1;
  has_step = is_at_end = 0;
  step_count = position = part_left = 0;
  rest_length = 0;
}

void assemble_select_range(uint64_t from, uint64_t to) {
  if (from < position) restart();
  range_start = from;
  range_end = to;
}

static int open_beneath(int folder, const char *path) {
  struct open_how how = {
      .flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC,
      .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_MAGICLINKS | RESOLVE_NO_XDEV,
  };
  long result = -1;
  for (int attempt = 0; attempt < OPEN_ATTEMPTS; attempt++) {
    result = syscall(SYS_openat2, folder, path, &how, sizeof how);
    if (result >= 0 || errno != EAGAIN) break;
  }
  return (int)result;
}

/* Opens the file that was at the path of the entry when it was unpacked. */
static void open_content(void) {
  char name[24];
  struct stat status;
  uint64_t number = path_index_kept(entry_path, entry_step);
  set_current_entry(entry_path);
  if (number > 0) {
    snprintf(name, sizeof name, "%llu", (unsigned long long)number);
    file = open_beneath(kept_folder, name);
  } else {
    file = open_beneath(tree, entry_path);
  }
  if (file < 0 && (errno == EMFILE || errno == ENFILE || errno == ENOMEM || errno == EIO)) fail_to("open the file");
  if (file < 0) exit_with(EXIT_DAMAGED, "the file is missing: %s", strerror(errno));
  if (fstat(file, &status) != 0) fail_to("read the attributes of the file");
  if (!S_ISREG(status.st_mode)) exit_with(EXIT_DAMAGED, "it is no longer a file");
  if ((uint64_t)status.st_size != entry_size) {
    exit_with(EXIT_DAMAGED, "the file has %llu bytes instead of %llu", (unsigned long long)status.st_size,
              (unsigned long long)entry_size);
  }
  set_current_entry(NULL);
}

static size_t read_content(unsigned char *buffer, size_t size) {
  ssize_t count;
  do {
    count = pread(file, buffer, part_left < size ? (size_t)part_left : size, (off_t)part_offset);
  } while (count < 0 && errno == EINTR);
  if (count > 0) return (size_t)count;
  set_current_entry(entry_path);
  if (count < 0) fail_to("read the file");
  exit_with(EXIT_DAMAGED, "the file has become shorter");
}

/* Skips content that is not in the requested range. */
static void skip_content(void) {
  uint64_t skipped = 0;
  if (position + part_left <= range_start) skipped = part_left;
  else if (position < range_start) skipped = range_start - position;
  position += skipped;
  part_offset += skipped;
  part_left -= skipped;
}

static int next_content(const unsigned char **bytes, size_t *length) {
  static unsigned char buffer[BUFFER_BYTES];
  skip_content();
  if (part_left == 0) return 0;
  if (file < 0) open_content();
  size_t count = read_content(buffer, sizeof buffer);
  part_offset += count;
  part_left -= count;
  *bytes = buffer;
  *length = count;
  return 1;
}

static void begin_entry(void) {
  if (file >= 0) close(file);
  file = -1;
  memcpy(entry_path, step.path, strlen(step.path) + 1);
  entry_size = step.number;
  entry_step = step_count;
}

static void read_step(void) {
  if (has_step) return;
  record_read(&step);
  step_count++;
  has_step = 1;
}

/* Returns the next bytes of the tar, which may be outside of the requested range. */
static int next_bytes(const unsigned char **bytes, size_t *length) {
  while (!is_at_end) {
    if (part_left > 0 && next_content(bytes, length)) return 1;
    read_step();
    has_step = 0;
    if (step.letter == 'E') begin_entry();
    if (step.letter == 'C') {
      part_offset = step.number;
      part_left = step.length;
    }
    if (step.letter == 'R') {
      *bytes = step.raw;
      *length = step.raw_length;
      return 1;
    }
    is_at_end = step.letter == 'Z';
  }
  if (position != tar_bytes) exit_with(EXIT_DAMAGED, "the length of its tar differs from the length in its record");
  return 0;
}

int assemble_next(const unsigned char **bytes, size_t *length) {
  while (position < range_end) {
    if (rest_length > 0) {
      *bytes = rest;
      *length = rest_length;
      rest_length = 0;
    } else if (!next_bytes(bytes, length)) {
      break;
    }
    uint64_t start = position;
    if (*length > range_end - position) {
      rest = *bytes + (range_end - position);
      rest_length = *length - (size_t)(range_end - position);
      *length = (size_t)(range_end - position);
    }
    position += *length;
    if (position <= range_start) continue;
    size_t skipped = start < range_start ? (size_t)(range_start - start) : 0;
    *bytes += skipped;
    *length -= skipped;
    return 1;
  }
  return 0;
}

const char *assemble_entry(void) {
  if (part_left > 0 || is_at_end) return NULL;
  do {
    if (has_step && step.letter == 'G') has_step = 0;
    read_step();
  } while (step.letter == 'G');
  if (step.letter != 'E') return NULL;
  begin_entry();
  has_step = 0;
  return entry_path;
}

int assemble_entry_is_final(void) { return path_index_is_final(entry_path, entry_step); }
int assemble_has_path(const char *path) { return path_index_has(path); }
int assemble_tree(void) { return tree; }
uint64_t assemble_tar_bytes(void) { return tar_bytes; }
const unsigned char *assemble_tar_digest(void) { return tar_digest; }
