#include "container/state.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "child/child.h"

static uint64_t load(const struct state_member *member, const void *object) {
  const char *at = (const char *)object + member->offset;
  if (member->kind == STATE_BOOL) return *(const bool *)at ? 1 : 0;
  if (member->kind == STATE_LONG) return *(const uint64_t *)at;
  return (uint64_t)(int64_t)*(const int *)at;
}

/* Returns false when the value does not fit into the member. */
static bool store(const struct state_member *member, uint64_t value, void *object) {
  char *at = (char *)object + member->offset;
  if (member->kind == STATE_BOOL) *(bool *)at = value != 0;
  else if (member->kind == STATE_LONG) *(uint64_t *)at = value;
  else *(int *)at = (int)(int64_t)value;
  return load(member, object) == value;
}

void state_write_members(struct state_writer *state, const struct state_member *members, size_t count,
                         const void *object) {
  for (size_t index = 0; index < count; index++) {
    uint64_t value = load(&members[index], object);
    if (members[index].kind == STATE_DESCRIPTOR) state_write_descriptor(state, members[index].tag, (int)value);
    else write_number(&state->fields, members[index].tag, value);
  }
}

bool state_read_member(const struct field *field, const struct state_member *members, size_t count, void *object) {
  for (size_t index = 0; index < count; index++) {
    const struct state_member *member = &members[index];
    if (member->tag != field->tag) continue;
    uint64_t value;
    if (member->kind == STATE_DESCRIPTOR)
      return state_read_descriptor(field, (int *)(void *)((char *)object + member->offset));
    return field_number(field, &value) && store(member, value, object);
  }
  return true;
}

void state_write_descriptor(struct state_writer *state, uint16_t tag, int descriptor) {
  if (descriptor < 0) return;
  if (state->count == state->capacity) {
    size_t capacity = state->capacity == 0 ? 64 : state->capacity * 2;
    int *descriptors = realloc(state->descriptors, capacity * sizeof *descriptors);
    if (descriptors == NULL) {
      state->failed = true;
      return;
    }
    state->descriptors = descriptors;
    state->capacity = capacity;
  }
  state->descriptors[state->count++] = descriptor;
  write_number(&state->fields, tag, (uint64_t)descriptor);
}

bool state_read_descriptor(const struct field *field, int *out) {
  uint64_t number;
  if (!field_number(field, &number) || number < FIRST_KEEPER_DESCRIPTOR || number > INT32_MAX) return false;
  *out = (int)number;
  return fcntl(*out, F_GETFD) >= 0;
}

bool state_copy_bytes(const struct field *field, uint8_t **bytes, size_t *length) {
  *length = field->length;
  if (field->length == 0) return true;
  free(*bytes);
  *bytes = malloc(field->length);
  if (*bytes != NULL) memcpy(*bytes, field->bytes, field->length);
  return *bytes != NULL;
}

bool state_copy_string(const struct field *field, char **out) {
  const char *text;
  if (!field_string(field, &text)) return false;
  free(*out);
  *out = strdup(text);
  return *out != NULL;
}

void free_state(struct state_writer *state) {
  free_writer(&state->fields);
  free(state->descriptors);
  *state = (struct state_writer){0};
}
