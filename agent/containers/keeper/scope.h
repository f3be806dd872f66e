/* Descriptors that are closed automatically at the end of a scope. */
#ifndef SKEP_SCOPE_H
#define SKEP_SCOPE_H

#include <errno.h>
#include <unistd.h>

static inline void scope_close(const int *descriptor) {
  int saved = errno;
  if (*descriptor >= 0) (void)close(*descriptor);
  errno = saved;
}

#define SCOPED_FD __attribute__((cleanup(scope_close))) int

/* Returns the descriptor, which is no longer closed automatically. */
static inline int take_descriptor(int *descriptor) {
  int taken = *descriptor;
  *descriptor = -1;
  return taken;
}

static inline void close_descriptor(int *descriptor) {
  if (*descriptor >= 0) (void)close(*descriptor);
  *descriptor = -1;
}

#endif
