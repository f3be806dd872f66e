#define _GNU_SOURCE
#include "path_index.h"

#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "limits.h"
#include "refuse.h"

#define FIRST_BUCKETS 4096U

/* A path of the layer, identified by a 128-bit hash. */
struct known_path {
  uint64_t hash, check;
  uint64_t last_step;
};

/*
 * A path that was replaced at `step` of the layer's record. `kept` is the number of the file that has its old content.
 * The list of replacements is sorted by path and step after path_index_close.
 */
struct replacement {
  struct known_path key;
  uint64_t step, kept;
};

static struct known_path *known_paths;
static size_t path_capacity, path_count;
static struct replacement *replacements;
static size_t replacement_capacity, replacement_count;
/* Seeds the hash randomly, so that the author of an archive cannot create collisions. */
static uint64_t seed[2];

/* Combines FNV-1a with a second, different hash. */
static struct known_path key_of(const char *path) {
  struct known_path key = {.hash = 0xcbf29ce484222325ULL ^ seed[0], .check = 0x9e3779b97f4a7c15ULL ^ seed[1]};
  for (const unsigned char *at = (const unsigned char *)path; *at != '\0'; at++) {
    key.hash = (key.hash ^ *at) * 0x100000001b3ULL;
    key.hash ^= key.hash >> 31;
    key.check = (key.check + *at) * 0xff51afd7ed558ccdULL;
    key.check ^= key.check >> 29;
  }
  return key;
}

void path_index_open(void) {
  if (getrandom(seed, sizeof seed, 0) != (ssize_t)sizeof seed) fail_to("get random bytes");
}

static struct known_path *find(struct known_path *table, size_t capacity, const struct known_path *key) {
  size_t at = (size_t)key->hash & (capacity - 1);
  while (table[at].last_step != 0 && (table[at].hash != key->hash || table[at].check != key->check)) {
    at = (at + 1) & (capacity - 1);
  }
  return &table[at];
}

static void grow(void) {
  size_t capacity = path_capacity == 0 ? FIRST_BUCKETS : path_capacity * 2;
  struct known_path *table = calloc(capacity, sizeof *table);
  if (table == NULL) fail_to("allocate memory");
  for (size_t i = 0; i < path_capacity; i++) {
    if (known_paths[i].last_step != 0) *find(table, capacity, &known_paths[i]) = known_paths[i];
  }
  free(known_paths);
  known_paths = table;
  path_capacity = capacity;
}

void path_index_put(const char *path, uint64_t step) {
  struct known_path key = key_of(path);
  if (path_count * 2 >= path_capacity) grow();
  struct known_path *known = find(known_paths, path_capacity, &key);
  if (known->last_step == 0 && ++path_count > MAX_ENTRIES) exit_with(EXIT_DAMAGED, "its record has too many entries");
  *known = key;
  known->last_step = step;
}

void path_index_replace(const char *path, uint64_t step, uint64_t kept) {
  if (kept == 0) return;
  if (replacement_count == MAX_KEPT) exit_with(EXIT_DAMAGED, "its record replaces too many files");
  if (replacement_count == replacement_capacity) {
    replacement_capacity = replacement_capacity == 0 ? 64 : replacement_capacity * 2;
    replacements = reallocarray(replacements, replacement_capacity, sizeof *replacements);
    if (replacements == NULL) fail_to("allocate memory");
  }
  replacements[replacement_count++] = (struct replacement){.key = key_of(path), .step = step, .kept = kept};
}

static int by_path_and_step(const void *first, const void *second) {
  const struct replacement *a = first, *b = second;
  if (a->key.hash != b->key.hash) return a->key.hash < b->key.hash ? -1 : 1;
  if (a->key.check != b->key.check) return a->key.check < b->key.check ? -1 : 1;
  return a->step < b->step ? -1 : a->step > b->step;
}

void path_index_close(void) {
  if (path_capacity == 0) grow();
  if (replacement_count > 0) qsort(replacements, replacement_count, sizeof *replacements, by_path_and_step);
}

uint64_t path_index_kept(const char *path, uint64_t step) {
  if (replacement_count == 0) return 0;
  /* Searches for the first replacement of this path after the step. */
  struct replacement wanted = {.key = key_of(path), .step = step + 1};
  size_t first = 0, end = replacement_count;
  while (first < end) {
    size_t middle = first + (end - first) / 2;
    if (by_path_and_step(&replacements[middle], &wanted) < 0) first = middle + 1;
    else end = middle;
  }
  if (first == replacement_count) return 0;
  const struct replacement *found = &replacements[first];
  return found->key.hash == wanted.key.hash && found->key.check == wanted.key.check ? found->kept : 0;
}

int path_index_is_final(const char *path, uint64_t step) {
  struct known_path key = key_of(path);
  return find(known_paths, path_capacity, &key)->last_step == step;
}

int path_index_has(const char *path) {
  struct known_path key = key_of(path);
  return find(known_paths, path_capacity, &key)->last_step != 0;
}
