#include "server/instance.h"

#include <stdio.h>
#include <string.h>
#include <sys/random.h>

static char instance[33];

const char *keeper_instance(void) { return instance; }

bool make_instance(void) {
  unsigned char bytes[16];
  if (getrandom(bytes, sizeof bytes, 0) != (ssize_t)sizeof bytes) return false;
  for (size_t index = 0; index < sizeof bytes; index++)
    (void)snprintf(instance + 2 * index, 3, "%02x", bytes[index]);
  return true;
}

bool set_instance(const char *taken_over) {
  if (strlen(taken_over) != sizeof instance - 1) return false;
  memcpy(instance, taken_over, sizeof instance);
  return true;
}
