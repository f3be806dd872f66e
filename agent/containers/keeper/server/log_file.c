#include "server/log_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "container/state.h"
#include "scope.h"
#include "server/log_record.h"

#define OPEN_FLAGS (O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)
/* Space for `.1000` or `.next` after the path. */
#define SUFFIX_BYTES 8
/* How far back to search for the end of the last complete record. This exceeds the maximum length of a record. */
#define MAX_TORN_BYTES (MAX_LOG_PIECE * 6 + 4096)

bool log_read_setting(struct log_settings *settings, const struct field *field) {
  switch (field->tag) {
    case FIELD_LOG_KIND: return field_number(field, &settings->kind) && settings->kind <= LOG_NONE;
    case FIELD_LOG_MAX_BYTES:
      return field_number(field, &settings->max_bytes) && settings->max_bytes <= (uint64_t)INT64_MAX;
    case FIELD_LOG_MAX_FILES:
      return field_number(field, &settings->max_files) && settings->max_files >= 1 &&
             settings->max_files <= MAX_LOG_FILES;
    default: return false;
  }
}

/* Returns the path of a file in the log: 0 is the current file, 1 the newest old file. */
static void format_file_path(const struct log_file *log, unsigned index, char path[PATH_MAX]) {
  if (index == 0) (void)snprintf(path, PATH_MAX, "%s", log->path);
  else (void)snprintf(path, PATH_MAX, "%s.%u", log->path, index);
}

static void format_next_path(const struct log_file *log, char path[PATH_MAX]) {
  (void)snprintf(path, PATH_MAX, "%s.next", log->path);
}

/* Returns the end of the complete records. After a power failure, a part of a record may follow them. */
static int64_t end_of_records(int descriptor, int64_t size) {
  char block[4096];
  for (int64_t end = size; end > 0 && size - end < MAX_TORN_BYTES;) {
    int64_t start = end > (int64_t)sizeof block ? end - (int64_t)sizeof block : 0;
    ssize_t received = pread(descriptor, block, (size_t)(end - start), start);
    if (received != end - start) return size;
    const char *newline = memrchr(block, '\n', (size_t)received);
    if (newline != NULL) return start + (newline - block) + 1;
    end = start;
    if (start == 0) return 0;
  }
  return size;
}

/* Removes files beyond a limit that was reduced, and the new file of a rotation that a crash interrupted. */
static void remove_surplus(const struct log_file *log) {
  char path[PATH_MAX];
  format_next_path(log, path);
  (void)unlink(path);
  for (unsigned index = log->max_files; index <= MAX_LOG_FILES; index++) {
    format_file_path(log, index, path);
    if (unlink(path) < 0) return;
  }
}

bool log_open(struct log_file *log, const char *path, const struct log_settings *settings) {
  log->discards = settings->kind == LOG_NONE;
  log->max_bytes = (int64_t)settings->max_bytes;
  log->max_files = settings->max_files == 0 ? 1 : (unsigned)settings->max_files;
  if (log->discards) return true;
  if (strlen(path) + SUFFIX_BYTES > PATH_MAX) {
    errno = ENAMETOOLONG;
    return false;
  }
  SCOPED_FD file = open(path, OPEN_FLAGS, 0640);
  struct stat status;
  if (file < 0 || fstat(file, &status) < 0) return false;
  if (!S_ISREG(status.st_mode)) {
    errno = EINVAL;
    return false;
  }
  log->path = strdup(path);
  if (log->path == NULL) return false;
  log->end = end_of_records(file, status.st_size);
  if (log->end < status.st_size && ftruncate(file, log->end) < 0) return false;
  if (log->max_bytes > 0) remove_surplus(log);
  log->descriptor = take_descriptor(&file);
  return true;
}

/*
 * Renames the current file to `<path>.1`, and gives each older file the next number. Renaming stops at the first unused
 * number, which a crash may have left. If all numbers are in use, the oldest file is overwritten.
 */
static bool shift_files(const struct log_file *log) {
  char from[PATH_MAX], to[PATH_MAX];
  unsigned gap = 1;
  for (; gap < log->max_files - 1; gap++) {
    format_file_path(log, gap, to);
    if (access(to, F_OK) < 0) break;
  }
  for (unsigned index = gap; index > 0; index--) {
    format_file_path(log, index - 1, from);
    format_file_path(log, index, to);
    /* A file may have been removed. The current file stays open and is still written. */
    if (rename(from, to) < 0 && errno != ENOENT) return false;
  }
  return true;
}

static int open_next(const struct log_file *log, const char *next) {
  int file = open(next, OPEN_FLAGS | O_TRUNC, 0640);
  if (file >= 0 || (errno != ENOSPC && errno != EDQUOT) || log->max_files < 2) return file;
  /* Frees space on the full disk. The rotation would replace the oldest file anyway. */
  char oldest[PATH_MAX];
  format_file_path(log, log->max_files - 1, oldest);
  (void)unlink(oldest);
  return open(next, OPEN_FLAGS | O_TRUNC, 0640);
}

/*
 * Creates the new file before the old ones are renamed, so that there is always a file to write to. If a step fails,
 * the current file grows, and the next records try again.
 */
static bool rotate(struct log_file *log) {
  char next[PATH_MAX];
  format_next_path(log, next);
  SCOPED_FD file = open_next(log, next);
  if (file < 0) return false;
  if (log->max_files > 1 && !shift_files(log)) return false;
  if (rename(next, log->path) < 0) return false;
  (void)close(log->descriptor);
  log->descriptor = take_descriptor(&file);
  log->end = 0;
  return true;
}

/* Returns how many bytes fit into the current file. A record that exceeds the size limit gets a separate file. */
static size_t fitting_length(const struct log_file *log, const char *records, size_t length) {
  if (log->max_bytes == 0) return length;
  int64_t space = log->max_bytes - log->end;
  if ((int64_t)length <= space) return length;
  const char *end = space > 0 ? memrchr(records, '\n', (size_t)space) : NULL;
  if (end == NULL && log->end == 0) end = memchr(records, '\n', length);
  return end == NULL ? 0 : (size_t)(end - records) + 1;
}

/* Returns the number of written bytes, which are always complete records. */
static size_t write_to_current_file(struct log_file *log, const char *records, size_t length) {
  size_t done = 0;
  int error = ENOSPC;
  while (done < length) {
    ssize_t written = write(log->descriptor, records + done, length - done);
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) error = errno;
    if (written <= 0) break;
    done += (size_t)written;
  }
  size_t complete = done;
  if (done < length) {
    log->lost_error = error;
    while (complete > 0 && records[complete - 1] != '\n') complete--;
  }
  log->end += (int64_t)complete;
  if (complete < done && ftruncate(log->descriptor, log->end) < 0)
    perror("skep-keeper: cannot remove an incomplete log record");
  return complete;
}

/* Returns the number of written bytes: all, or the complete records before a disk error. */
static size_t write_records(struct log_file *log, const char *records, size_t length) {
  size_t done = 0;
  while (done < length) {
    size_t part = fitting_length(log, records + done, length - done);
    if (part == 0 && rotate(log)) continue;
    if (part == 0) part = length - done;
    size_t written = write_to_current_file(log, records + done, part);
    done += written;
    if (written < part) break;
  }
  return done;
}

static void count_lost(struct log_file *log, const char *records, size_t length) {
  log->lost_bytes += length;
  for (const char *end = records + length; records < end; log->lost_records++) {
    const char *newline = memchr(records, '\n', (size_t)(end - records));
    if (newline == NULL) return;
    records = newline + 1;
  }
}

/* Writes a record about lost output when there is space again. Returns false while there is none. */
static bool resume(struct log_file *log) {
  struct statvfs disk;
  if (log->lost_records == 0) return true;
  if (fstatvfs(log->descriptor, &disk) == 0 && disk.f_bavail * disk.f_frsize < LOG_RESUME_BYTES) return false;
  char text[256], record[512];
  (void)snprintf(text, sizeof text, "skep: %llu records (%llu bytes) of this log were lost here: %s",
                 (unsigned long long)log->lost_records, (unsigned long long)log->lost_bytes,
                 strerror(log->lost_error));
  size_t length = log_format_note(record, sizeof record, text);
  if (write_records(log, record, length) < length) return false;
  log->lost_records = log->lost_bytes = 0;
  return true;
}

void log_write(struct log_file *log, const char *records, size_t length) {
  if (log->descriptor < 0) return;
  size_t written = resume(log) ? write_records(log, records, length) : 0;
  if (written < length) count_lost(log, records + written, length - written);
}

void log_close(struct log_file *log) {
  if (log->descriptor >= 0) (void)resume(log);
  close_descriptor(&log->descriptor);
  free(log->path);
  log->path = NULL;
}

#define AT(member) offsetof(struct log_file, member)

static const struct state_member members[] = {
  {STATE_LOG_FILE, STATE_DESCRIPTOR, AT(descriptor)},
  {STATE_LOG_DISCARDS, STATE_BOOL, AT(discards)},
  {STATE_LOG_END, STATE_LONG, AT(end)},
  {STATE_LOG_MAX_BYTES, STATE_LONG, AT(max_bytes)},
  {STATE_LOG_MAX_FILES, STATE_INT, AT(max_files)},
  {STATE_LOST_RECORDS, STATE_LONG, AT(lost_records)},
  {STATE_LOST_BYTES, STATE_LONG, AT(lost_bytes)},
  {STATE_LOST_ERROR, STATE_INT, AT(lost_error)},
};

void log_write_state(const struct log_file *log, struct state_writer *state) {
  size_t start = begin_nested(&state->fields, STATE_LOG);
  state_write_members(state, STATE_MEMBERS(members), log);
  if (log->path != NULL) write_string(&state->fields, STATE_LOG_PATH, log->path);
  end_nested(&state->fields, start);
}

bool log_read_state(struct log_file *log, const struct field *field) {
  struct reader reader = {.at = field->bytes, .end = field->bytes + field->length};
  struct field member;
  enum read_result result;
  while ((result = read_field(&reader, &member)) == READ_FIELD) {
    bool good = member.tag == STATE_LOG_PATH ? state_copy_string(&member, &log->path)
                                             : state_read_member(&member, STATE_MEMBERS(members), log);
    if (!good) return false;
  }
  return result == READ_END && (log->descriptor < 0 || (log->path != NULL && log->max_files > 0));
}
