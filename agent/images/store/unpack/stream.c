#define _GNU_SOURCE
#include "stream.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#include "decode.h"
#include "refuse.h"

/* Few and small buffers, which fit into the cache of the processor. */
#define SLOT_BYTES (256U << 10)
#define SLOTS 4

struct slot {
  unsigned char bytes[SLOT_BYTES];
  size_t length;
};

static struct slot *slots;
/* The numbers of slots that were filled and released since the start. The index of a slot is number % SLOTS. */
static uint64_t filled, released;
static int has_slot, is_done;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static struct decoder decoder;
static unsigned char tar_digest[DIGEST_BYTES], input_digest[DIGEST_BYTES];

static void lock(void) {
  if (pthread_mutex_lock(&mutex) != 0) abort();
}

static void unlock(void) {
  if (pthread_mutex_unlock(&mutex) != 0) abort();
}

static void wait_for_change(void) {
  if (pthread_cond_wait(&changed, &mutex) != 0) abort();
}

static void signal_change(void) {
  if (pthread_cond_signal(&changed) != 0) abort();
}

/* Does not wait for more data, so that errors in a slow stream are found early. Returns 0 at the end. */
static size_t fill_slot(struct slot *slot) {
  slot->length = 0;
  do {
    size_t count = decode_some(&decoder, slot->bytes + slot->length, SLOT_BYTES - slot->length);
    if (count == 0) break;
    slot->length += count;
  } while (slot->length < SLOT_BYTES && decode_has_input(&decoder));
  return slot->length;
}

static void *produce(void *unused) {
  struct digest digest;
  (void)unused;
  digest_open(&digest);
  for (uint64_t number = 0;; number++) {
    lock();
    while (number - released >= SLOTS) wait_for_change();
    unlock();
    struct slot *slot = &slots[number % SLOTS];
    size_t length = fill_slot(slot);
    if (length > 0) {
      digest_add(&digest, slot->bytes, length);
    } else {
      digest_close(&digest, tar_digest);
      digest_close(&decoder.input_digest, input_digest);
    }
    lock();
    if (length > 0) filled = number + 1;
    is_done = length == 0;
    signal_change();
    unlock();
    if (length == 0) return NULL;
  }
}

void stream_open(int file, int hashes_input) {
  pthread_t thread;
  slots = malloc(SLOTS * sizeof *slots);
  if (slots == NULL) fail_to("allocate memory");
  decode_open(&decoder, file, hashes_input);
  errno = pthread_create(&thread, NULL, produce, NULL);
  if (errno != 0) fail_to("start a thread");
  pthread_detach(thread);
}

int stream_next(const unsigned char **bytes, size_t *length) {
  lock();
  if (has_slot) {
    released++;
    has_slot = 0;
    signal_change();
  }
  while (filled == released && !is_done) wait_for_change();
  has_slot = filled > released;
  unlock();
  if (has_slot) {
    const struct slot *slot = &slots[released % SLOTS];
    *bytes = slot->bytes;
    *length = slot->length;
    return 1;
  }
  if (decoder.fault == DECODE_BAD_INPUT) refuse("%s", decoder.reason);
  errno = decoder.read_errno;
  if (decoder.fault == DECODE_READ_FAILED) fail_to("read the layer");
  return 0;
}

uint64_t stream_input_bytes(void) { return __atomic_load_n(&decoder.input_bytes, __ATOMIC_RELAXED); }
uint64_t stream_tar_bytes(void) { return decoder.output_bytes; }
const unsigned char *stream_tar_digest(void) { return tar_digest; }
const unsigned char *stream_input_digest(void) { return input_digest; }
