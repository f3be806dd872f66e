#include "container/program.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "child/program_copy.h"
#include "scope.h"

#define SEALS (F_SEAL_SEAL | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE)

int open_sealed_program(int program) {
  SCOPED_FD sealed = memfd_create("skep-keeper", MFD_CLOEXEC | MFD_ALLOW_SEALING);
  if (sealed < 0 || copy_program(program, sealed) < 0) return -1;
  /* Any user may run the copy as the reaper of a container, but not read it, because readers could trace the reaper. */
  if (fchmod(sealed, 0511) < 0 || fcntl(sealed, F_ADD_SEALS, SEALS) < 0) return -1;
  return take_descriptor(&sealed);
}

bool is_sealed(int program) {
  int seals = fcntl(program, F_GET_SEALS);
  return seals >= 0 && (seals & SEALS) == SEALS;
}

/* Uses the 64-bit FNV-1a hash, which distinguishes builds but is not cryptographic. */
bool hash_program(int program, char build[BUILD_BYTES]) {
  static uint8_t chunk[65536];
  uint64_t hash = 0xcbf29ce484222325u;
  off_t at = 0;
  for (;;) {
    ssize_t received = pread(program, chunk, sizeof chunk, at);
    if (received < 0) return false;
    if (received == 0) break;
    for (ssize_t index = 0; index < received; index++) hash = (hash ^ chunk[index]) * 0x100000001b3u;
    at += received;
  }
  (void)snprintf(build, BUILD_BYTES, "%016" PRIx64, hash);
  return true;
}
