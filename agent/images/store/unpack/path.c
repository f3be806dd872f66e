#include "path.h"

#include <string.h>

#include "refuse.h"

static int any_name;

void path_allow_any_name(void) { any_name = 1; }

/*
 * Reports whether a folder must not have this name. The prefix `.wh.` is reserved for whiteouts, which are files (OCI
 * image specification, layers). The exception is `.wh..wh.`, the prefix of the folders of AUFS.
 */
static int is_reserved(const char *component, size_t length) {
  return length >= 4 && memcmp(component, ".wh.", 4) == 0 && (length < 8 || memcmp(component + 4, ".wh.", 4) != 0);
}

static void add_component(struct path *path, size_t *used, const char *component, size_t length, int is_last) {
  if (length > MAX_COMPONENT_BYTES) refuse("a part of the name is longer than %d bytes", MAX_COMPONENT_BYTES);
  if (!any_name && !is_last && is_reserved(component, length)) refuse("a folder's name begins with .wh.");
  if (*used + 1 + length > MAX_PATH_BYTES) refuse("the name is longer than %d bytes", MAX_PATH_BYTES);
  if (*used > 0) path->text[(*used)++] = '/';
  memcpy(path->text + *used, component, length);
  *used += length;
  path->text[*used] = '\0';
}

static int is_last_component(const char *after) {
  while (*after == '/' || (*after == '.' && (after[1] == '/' || after[1] == '\0'))) after++;
  return *after == '\0';
}

static void leave_component(struct path *path, size_t *used) {
  if (*used == 0) refuse("\"..\" in the name would lead out of the layer");
  const char *slash = strrchr(path->text, '/');
  *used = slash == NULL ? 0 : (size_t)(slash - path->text);
  path->text[*used] = '\0';
}

/* Names are relative to the root of the layer, with or without leading slashes. */
static void normalize(const char *name, struct path *path) {
  size_t used = 0;
  int depth = 0;
  path->text[0] = '\0';
  for (const char *at = name; *at != '\0';) {
    size_t length = strcspn(at, "/");
    int is_dot = length == 1 && at[0] == '.';
    if (length == 2 && at[0] == '.' && at[1] == '.') {
      leave_component(path, &used);
      depth--;
    } else if (length > 0 && !is_dot) {
      if (++depth > MAX_DEPTH) refuse("the name has more than %d components", MAX_DEPTH);
      add_component(path, &used, at, length, is_last_component(at + length));
    }
    at += length;
    if (*at == '/') at++;
  }
}

void path_of_entry(const char *name, struct path *path) {
  if (name[0] == '\0') refuse("the entry has no name");
  normalize(name, path);
}

void path_of_link_target(const char *name, struct path *path) {
  if (name[0] == '\0') refuse("the hard link has no target");
  normalize(name, path);
}

void require_link_text(const char *target) {
  size_t length = strlen(target);
  if (length == 0) refuse("the symbolic link has no target");
  if (length > MAX_LINK_TEXT_BYTES) refuse("the symbolic link's target is too long");
}

const char *path_split(struct path *path, char leaf[MAX_COMPONENT_BYTES + 1]) {
  char *slash = strrchr(path->text, '/');
  const char *last = slash == NULL ? path->text : slash + 1;
  memmove(leaf, last, strlen(last) + 1);
  if (slash == NULL) path->text[0] = '\0';
  else *slash = '\0';
  return leaf;
}
