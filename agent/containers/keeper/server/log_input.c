#include "server/log_input.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "server/log_file.h"

/* The size of the buffer and the pipe, enough for what a busy program writes during PAUSE_MS. */
#define INPUT_BYTES (1024u * 1024u)
/* The pause between reads, because waking up for each line would cost more than writing it. */
#define PAUSE_MS 50

static bool read_number(const char *text, uint64_t maximum, uint64_t *number) {
  char *end = NULL;
  errno = 0;
  *number = strtoull(text, &end, 10);
  return errno == 0 && end != text && *end == 0 && *number > 0 && *number <= maximum;
}

/*
 * Writes the complete lines that start with `{`, and drops the others. Moves the incomplete last line to the start of
 * `input`, and returns its length.
 */
static size_t write_records(struct log_file *log, char *input, size_t length) {
  size_t kept = 0, start = 0;
  const char *newline;
  while ((newline = memchr(input + start, '\n', length - start)) != NULL) {
    size_t line_length = (size_t)(newline - input) + 1 - start;
    if (input[start] == '{') {
      memmove(input + kept, input + start, line_length);
      kept += line_length;
    }
    start += line_length;
  }
  if (kept > 0) log_write(log, input, kept);
  if (start == 0) return length < INPUT_BYTES ? length : 0;
  memmove(input, input + start, length - start);
  return length - start;
}

int run_log_input(const char *path, const char *max_bytes, const char *max_files) {
  struct log_settings settings = {.kind = LOG_JSON_FILE};
  if (!read_number(max_bytes, INT64_MAX, &settings.max_bytes) ||
      !read_number(max_files, MAX_LOG_FILES, &settings.max_files))
    return 2;
  struct log_file log = {.descriptor = -1};
  static char input[INPUT_BYTES];
  if (!log_open(&log, path, &settings)) {
    perror(path);
    return 1;
  }
  /* Errors are ignored, because a smaller pipe works too, but loses lines earlier. */
  (void)fcntl(STDIN_FILENO, F_SETPIPE_SZ, INPUT_BYTES);
  size_t length = 0;
  for (;;) {
    ssize_t received = read(STDIN_FILENO, input + length, INPUT_BYTES - length);
    if (received < 0 && errno == EINTR) continue;
    if (received <= 0) break;
    length = write_records(&log, input, length + (size_t)received);
    const struct timespec pause = {.tv_nsec = PAUSE_MS * 1000000L};
    if ((size_t)received < INPUT_BYTES / 2) (void)nanosleep(&pause, NULL);
  }
  log_close(&log);
  return 0;
}
