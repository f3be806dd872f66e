#include "table.h"
#include <fcntl.h>
#include <stdarg.h>
#include <sys/stat.h>

#define BUCKETS 16384
#define MAX_KEY_BYTES 512

struct entry {
  struct entry *next;
  /* The key and the value, each with a zero after it. */
  char text[];
};

static struct entry *buckets[BUCKETS];
/* Stays open, so that no other file gets its inode. */
static int file = -1;
static ino_t inode;
static off_t applied_bytes, seen_bytes;

static struct entry **place_of(const char *key) {
  struct entry **place = &buckets[hash_text(key) % BUCKETS];
  while (*place != NULL && strcmp((*place)->text, key) != 0) place = &(*place)->next;
  return place;
}

static void remove_entry(struct entry **place) {
  struct entry *entry = *place;
  *place = entry->next;
  free(entry);
}

static void apply_line(char *line) {
  size_t size = strlen(line) + 1;
  char *tab = strchr(line, '\t');
  if (tab != NULL) *tab = '\0';
  struct entry **place = place_of(line);
  if (*place != NULL) remove_entry(place);
  if (tab == NULL) return;
  struct entry *entry = allocate(sizeof *entry + size);
  memcpy(entry->text, line, size);
  entry->next = *place;
  *place = entry;
}

static void apply_changes(size_t size) {
  char *text = allocate(size + 1);
  ssize_t length = pread(file, text, size, applied_bytes);
  require(length >= 0, "read the table");
  seen_bytes = applied_bytes + length;
  char *change = text;
  for (char *end; (end = strstr(change, "\n\n")) != NULL; change = end + 2) {
    *end = '\0';
    while (change != NULL) apply_line(strsep(&change, "\n"));
  }
  applied_bytes += change - text;
  free(text);
}

bool table_refresh(void) {
  struct stat status;
  if (stat(TABLE_FILE, &status) < 0) return errno != ENOENT;
  if (file < 0 || status.st_ino != inode) {
    int next = open(TABLE_FILE, O_RDONLY);
    if (next < 0) return errno != ENOENT;
    close_descriptor(&file);
    file = next;
    require(fstat(file, &status) == 0, "examine the table");
    inode = status.st_ino;
    applied_bytes = seen_bytes = 0;
    for (size_t index = 0; index < BUCKETS; index++)
      while (buckets[index] != NULL) remove_entry(&buckets[index]);
  }
  if (status.st_size > seen_bytes) apply_changes((size_t)(status.st_size - applied_bytes));
  return true;
}

const char *table_find(const char *format, ...) {
  char key[MAX_KEY_BYTES];
  va_list arguments;
  va_start(arguments, format);
  int length = vsnprintf(key, sizeof key, format, arguments);
  va_end(arguments);
  if (length < 0 || (size_t)length >= sizeof key) return NULL;
  const struct entry *entry = *place_of(key);
  return entry == NULL ? NULL : entry->text + length + 1;
}

bool next_word(const char **value, char *word, size_t size) {
  if (*value == NULL) return false;
  const char *start = *value + strspn(*value, " ");
  size_t length = strcspn(start, " ");
  if (length == 0 || length >= size) return false;
  memcpy(word, start, length);
  word[length] = '\0';
  *value = start + length;
  return true;
}
