#include "input.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "limits.h"
#include "refuse.h"

#define BUFFER_BYTES (1U << 20)

static input_source *current_source;
static void (*current_listener)(const unsigned char *bytes, size_t length);
static const unsigned char *next, *end;
static uint64_t consumed, received;

static int read_stdin(const unsigned char **bytes, size_t *length) {
  static unsigned char buffer[BUFFER_BYTES];
  ssize_t count;
  do {
    count = read(STDIN_FILENO, buffer, sizeof buffer);
  } while (count < 0 && errno == EINTR);
  if (count < 0) fail_to("read the archive");
  *bytes = buffer;
  *length = (size_t)count;
  return count > 0;
}

void input_open(void) { input_open_source(read_stdin); }

void input_open_source(input_source *source) { current_source = source; }

void input_listen(void (*listener)(const unsigned char *bytes, size_t length)) { current_listener = listener; }

/* Returns 0 at the end of the input. */
static int fill(void) {
  size_t length;
  if (next < end) return 1;
  if (!current_source(&next, &length)) {
    next = end = NULL;
    return 0;
  }
  end = next + length;
  received += length;
  if (received > MAX_LAYER_BYTES) refuse("the layer is larger than %llu GiB", MAX_LAYER_BYTES >> 30);
  return 1;
}

const unsigned char *input_content(size_t limit, size_t *length) {
  if (!fill()) refuse("the archive is truncated: it ends at byte %llu", (unsigned long long)consumed);
  size_t count = (size_t)(end - next);
  if (count > limit) count = limit;
  const unsigned char *bytes = next;
  next += count;
  consumed += count;
  *length = count;
  return bytes;
}

/* Returns bytes that are not file content, and passes them to the listener. */
static const unsigned char *input_metadata(size_t limit, size_t *length) {
  const unsigned char *bytes = input_content(limit, length);
  if (current_listener != NULL) current_listener(bytes, *length);
  return bytes;
}

int input_exactly(void *target, size_t length) {
  if (length > 0 && !fill()) return 0;
  unsigned char *to = target;
  while (length > 0) {
    size_t count;
    const unsigned char *bytes = input_metadata(length, &count);
    memcpy(to, bytes, count);
    to += count;
    length -= count;
  }
  return 1;
}

void input_skip(uint64_t length) {
  while (length > 0) {
    size_t count;
    input_metadata(length > BUFFER_BYTES ? BUFFER_BYTES : (size_t)length, &count);
    length -= count;
  }
}

void input_drain(void) {
  size_t count;
  while (fill()) input_metadata(SIZE_MAX, &count);
}

int input_has_ended(void) { return !fill(); }

int input_is_drained(void) { return next == end; }

uint64_t input_offset(void) { return consumed; }
