/* Memory, time and descriptors. */
#ifndef SKEP_DNS_SYSTEM_H
#define SKEP_DNS_SYSTEM_H

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

/* Ends the server if the action has failed. Its parent starts another one. */
static inline void require(bool has_succeeded, const char *action) {
  if (has_succeeded) return;
  (void)fprintf(stderr, "cannot %s: %s\n", action, strerror(errno));
  _exit(1);
}

static inline void *allocate(size_t size) {
  void *memory = calloc(1, size == 0 ? 1 : size);
  require(memory != NULL, "allocate memory");
  return memory;
}

static inline void *duplicate(const void *bytes, size_t size) { return memcpy(allocate(size), bytes, size); }

static inline int64_t now_ms(void) {
  struct timespec now;
  require(clock_gettime(CLOCK_MONOTONIC, &now) == 0, "read the clock");
  return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static inline void close_descriptor(int *descriptor) {
  if (*descriptor >= 0) (void)close(*descriptor);
  *descriptor = -1;
}

/* FNV-1a. */
static inline uint32_t hash_text(const char *text) {
  uint32_t hash = 2166136261u;
  for (; *text != '\0'; text++) hash = (hash ^ (uint8_t)*text) * 16777619u;
  return hash;
}

#endif
