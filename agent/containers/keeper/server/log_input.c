#include "server/log_input.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <poll.h>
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
#define BATCH_BYTES (2 * INPUT_BYTES)
#define SPARE_BYTES (4u * 1024u * 1024u)
/* The pause between reads, because waking up for each line would cost more than writing it. */
#define PAUSE_MS 50
/* A write that takes longer than this hangs. */
#define HANGING_MS 1000
/* The time for which the spare file stays after a fault, so that its reader finds it. */
#define KEEP_SPARE_MS 10000

struct target {
  const char *path;
  struct log_settings settings;
  struct log_file file;
};

struct batch {
  char records[BATCH_BYTES];
  size_t length;
};

/* The records on their way to the log. A thread writes them, so that the input never waits for a disk that hangs. */
static struct batch batches[2];
static struct {
  struct batch *waiting, *writing;
  bool is_writing, has_ended;
  int64_t writing_since_ms;
  /* While this is true, each record of the queue is also in the spare file. */
  bool hangs;
  struct target spare;
  int64_t spare_used_ms;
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

/* Errors are ignored, because the log then fails to open. */
static void make_folder_of(const char *path) {
  char copy[PATH_MAX];
  if (snprintf(copy, sizeof copy, "%s", path) < (int)sizeof copy) (void)mkdir(dirname(copy), 0750);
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

/* The caller holds the mutex. */
static void write_spare(const char *records, size_t length) {
  (void)write_target(&queue.spare, records, length);
  queue.spare_used_ms = monotonic_ms();
}

/* The caller holds the mutex. */
static void finish_write(bool was_written) {
  int64_t now_ms = monotonic_ms();
  if (queue.hangs) {
    queue.hangs = now_ms - queue.writing_since_ms > HANGING_MS && queue.waiting->length > 0;
  } else if (!was_written) {
    write_spare(queue.writing->records, queue.writing->length);
  } else if (queue.spare.file.descriptor >= 0 && now_ms - queue.spare_used_ms > KEEP_SPARE_MS) {
    log_close(&queue.spare.file);
    if (unlink(queue.spare.path) < 0 && errno != ENOENT) perror(queue.spare.path);
  }
}

/* Waits for the next records. Returns false at the end of the input. */
static bool take_batch(bool was_written) {
  require(pthread_mutex_lock(&mutex));
  /* After the end of the input, the spare file may belong to the next writer. */
  if (!queue.has_ended) finish_write(was_written);
  struct batch *written = queue.writing;
  written->length = 0;
  queue.is_writing = false;
  while (queue.waiting->length == 0 && !queue.has_ended) require(pthread_cond_wait(&changed, &mutex));
  queue.writing = queue.waiting;
  queue.waiting = written;
  queue.is_writing = true;
  queue.writing_since_ms = monotonic_ms();
  require(pthread_mutex_unlock(&mutex));
  return queue.writing->length > 0;
}

static void *write_queue(void *argument) {
  struct target *log = argument;
  make_folder_of(log->path);
  bool is_written = open_target(log);
  if (!is_written) perror(log->path);
  while (take_batch(is_written)) {
    if (log->file.descriptor < 0) make_folder_of(log->path);
    is_written = write_target(log, queue.writing->records, queue.writing->length);
  }
  log_close(&log->file);
  return NULL;
}

/* Begins the spare file if a write hangs. Returns the number of bytes that are in neither file yet. */
static size_t watch_queue(void) {
  require(pthread_mutex_lock(&mutex));
  if (!queue.hangs && queue.is_writing && monotonic_ms() - queue.writing_since_ms > HANGING_MS) {
    queue.hangs = true;
    write_spare(queue.writing->records, queue.writing->length);
    write_spare(queue.waiting->records, queue.waiting->length);
  }
  size_t unwritten = queue.hangs ? 0 : queue.writing->length + queue.waiting->length;
  require(pthread_mutex_unlock(&mutex));
  return unwritten;
}

static void pause_for(long duration_ms) {
  const struct timespec duration = {.tv_nsec = duration_ms * 1000000L};
  (void)nanosleep(&duration, NULL);
}

/* The log loses the records that do not fit while its disk hangs. */
static void add_to_queue(const char *records, size_t length) {
  while (watch_queue() + length > BATCH_BYTES) pause_for(1);
  require(pthread_mutex_lock(&mutex));
  struct batch *waiting = queue.waiting;
  if (length <= BATCH_BYTES - waiting->length) {
    memcpy(waiting->records + waiting->length, records, length);
    waiting->length += length;
  }
  if (queue.hangs) write_spare(records, length);
  require(pthread_cond_signal(&changed));
  require(pthread_mutex_unlock(&mutex));
}

static void end_queue(void) {
  require(pthread_mutex_lock(&mutex));
  queue.has_ended = true;
  log_close(&queue.spare.file);
  require(pthread_cond_signal(&changed));
  require(pthread_mutex_unlock(&mutex));
}

/*
 * Writes the complete lines that start with `{`, and drops the others. Moves the incomplete last line to the start of
 * `input`, and returns its length.
 */
static size_t write_records(char *input, size_t length) {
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
  if (kept > 0) add_to_queue(input, kept);
  if (start == 0) return length < INPUT_BYTES ? length : 0;
  memmove(input, input + start, length - start);
  return length - start;
}

static void read_input(void) {
  static char input[INPUT_BYTES];
  /* Errors are ignored, because a smaller pipe works too, but loses lines earlier. */
  (void)fcntl(STDIN_FILENO, F_SETPIPE_SZ, INPUT_BYTES);
  size_t length = 0;
  for (;;) {
    struct pollfd pipe = {.fd = STDIN_FILENO, .events = POLLIN};
    if (watch_queue() > 0 && poll(&pipe, 1, PAUSE_MS) <= 0) continue;
    ssize_t received = read(STDIN_FILENO, input + length, INPUT_BYTES - length);
    if (received < 0 && errno == EINTR) continue;
    if (received <= 0) return;
    length = write_records(input, length + (size_t)received);
    if ((size_t)received < INPUT_BYTES / 2) pause_for(PAUSE_MS);
  }
}

int run_log_input(char *const *words) {
  struct target log = {.path = words[0], .file.descriptor = -1};
  if (!read_number(words[1], INT64_MAX, &log.settings.max_bytes) ||
      !read_number(words[2], MAX_LOG_FILES, &log.settings.max_files))
    return 2;
  queue.spare = (struct target){.path = words[3], .settings.max_bytes = SPARE_BYTES, .file.descriptor = -1};
  /* Takes over the file of an earlier writer, to remove it later. */
  if (access(queue.spare.path, F_OK) == 0) write_spare("", 0);
  queue.waiting = &batches[0];
  queue.writing = &batches[1];
  queue.is_writing = true;
  queue.writing_since_ms = monotonic_ms();
  pthread_t thread;
  errno = pthread_create(&thread, NULL, write_queue, &log);
  if (errno != 0) {
    perror("skep-keeper: start a thread");
    return 1;
  }
  read_input();
  end_queue();
  require(pthread_join(thread, NULL));
  return 0;
}
