#include "server/log_input.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "server/log_file.h"
#include "server/loop.h"

/* The size of the buffer and the pipe, enough for what a busy program writes during PAUSE_MS. */
#define INPUT_BYTES (1024u * 1024u)
#define QUEUE_BYTES (2 * INPUT_BYTES)
#define SPARE_BYTES (4u * 1024u * 1024u)
/* The pause between reads, because waking up for each line would cost more than writing it. */
#define PAUSE_MS 50
/* A write that takes longer than this hangs. */
#define HANGING_MS 1000

struct target {
  const char *path;
  struct log_settings settings;
  struct log_file file;
};

/* The records that wait for the thread which writes the log. No other thread waits for its disk. */
static struct {
  char buffers[2][QUEUE_BYTES];
  /* The buffer that takes new records. The other one is being written. */
  unsigned current;
  size_t length;
  bool is_writing, has_failed, has_ended;
  int64_t writing_since_ms;
} queue;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;

static void require(int error) {
  if (error != 0) abort();
}

static bool read_number(const char *text, uint64_t maximum, uint64_t *number) {
  char *end = NULL;
  errno = 0;
  *number = strtoull(text, &end, 10);
  return errno == 0 && end != text && *end == 0 && *number > 0 && *number <= maximum;
}

static bool open_target(struct target *target) {
  if (target->file.descriptor >= 0) return true;
  log_close(&target->file);
  return log_open(&target->file, target->path, &target->settings);
}

/* Returns false if the records are lost. */
static bool write_target(struct target *target, const char *records, size_t length) {
  if (!open_target(target)) return false;
  log_write(&target->file, records, length);
  return target->file.lost_records == 0;
}

/* Errors are ignored, because the log then fails to open. */
static void make_folder_of(const char *path) {
  char copy[PATH_MAX];
  if (snprintf(copy, sizeof copy, "%s", path) < (int)sizeof copy) (void)mkdir(dirname(copy), 0750);
}

static void *write_queue(void *argument) {
  struct target *log = argument;
  /* The first turn has no records, and opens the log. */
  const char *records = "";
  size_t length = 0;
  do {
    if (log->file.descriptor < 0) make_folder_of(log->path);
    bool is_written = write_target(log, records, length);
    require(pthread_mutex_lock(&mutex));
    queue.has_failed = !is_written;
    queue.is_writing = false;
    while (queue.length == 0 && !queue.has_ended) require(pthread_cond_wait(&changed, &mutex));
    records = queue.buffers[queue.current];
    length = queue.length;
    queue.current = 1 - queue.current;
    queue.length = 0;
    queue.is_writing = true;
    queue.writing_since_ms = monotonic_ms();
    require(pthread_mutex_unlock(&mutex));
  } while (length > 0);
  log_close(&log->file);
  return NULL;
}

/* Returns false if the records will probably not reach the log soon. */
static bool add_to_queue(const char *records, size_t length) {
  require(pthread_mutex_lock(&mutex));
  bool fits = length <= QUEUE_BYTES - queue.length;
  if (fits) {
    memcpy(queue.buffers[queue.current] + queue.length, records, length);
    queue.length += length;
  }
  bool hangs = queue.is_writing && monotonic_ms() - queue.writing_since_ms > HANGING_MS;
  bool works = fits && !hangs && !queue.has_failed;
  require(pthread_cond_signal(&changed));
  require(pthread_mutex_unlock(&mutex));
  return works;
}

static void end_queue(void) {
  require(pthread_mutex_lock(&mutex));
  queue.has_ended = true;
  require(pthread_cond_signal(&changed));
  require(pthread_mutex_unlock(&mutex));
}

static void remove_spare(struct target *spare) {
  log_close(&spare->file);
  if (unlink(spare->path) < 0 && errno != ENOENT) perror(spare->path);
}

static void pass_on(struct target *spare, const char *records, size_t length) {
  if (!add_to_queue(records, length)) (void)write_target(spare, records, length);
  else if (spare->file.descriptor >= 0) remove_spare(spare);
}

/*
 * Writes the complete lines that start with `{`, and drops the others. Moves the incomplete last line to the start of
 * `input`, and returns its length.
 */
static size_t write_records(struct target *spare, char *input, size_t length) {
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
  if (kept > 0) pass_on(spare, input, kept);
  if (start == 0) return length < INPUT_BYTES ? length : 0;
  memmove(input, input + start, length - start);
  return length - start;
}

static void read_input(struct target *spare) {
  static char input[INPUT_BYTES];
  /* Errors are ignored, because a smaller pipe works too, but loses lines earlier. */
  (void)fcntl(STDIN_FILENO, F_SETPIPE_SZ, INPUT_BYTES);
  size_t length = 0;
  for (;;) {
    ssize_t received = read(STDIN_FILENO, input + length, INPUT_BYTES - length);
    if (received < 0 && errno == EINTR) continue;
    if (received <= 0) return;
    length = write_records(spare, input, length + (size_t)received);
    const struct timespec pause = {.tv_nsec = PAUSE_MS * 1000000L};
    if ((size_t)received < INPUT_BYTES / 2) (void)nanosleep(&pause, NULL);
  }
}

int run_log_input(char *const *words) {
  struct target log = {.path = words[0], .file.descriptor = -1};
  struct target spare = {.path = words[3], .settings.max_bytes = SPARE_BYTES, .file.descriptor = -1};
  if (!read_number(words[1], INT64_MAX, &log.settings.max_bytes) ||
      !read_number(words[2], MAX_LOG_FILES, &log.settings.max_files))
    return 2;
  remove_spare(&spare);
  queue.is_writing = true;
  queue.writing_since_ms = monotonic_ms();
  pthread_t thread;
  errno = pthread_create(&thread, NULL, write_queue, &log);
  if (errno != 0) {
    perror("skep-keeper: start a thread");
    return 1;
  }
  read_input(&spare);
  log_close(&spare.file);
  end_queue();
  require(pthread_join(thread, NULL));
  return 0;
}
