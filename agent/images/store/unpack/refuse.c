#include "refuse.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SHOWN_NAME_BYTES 200

static const char *current_entry;

void set_current_entry(const char *name) { current_entry = name; }

/* Replaces control characters, because the name comes from the archive, and the message is shown in a terminal. */
static void show_entry(void) {
  if (current_entry == NULL) return;
  fputs("entry \"", stderr);
  for (size_t i = 0; current_entry[i] != '\0'; i++) {
    unsigned char byte = (unsigned char)current_entry[i];
    if (i >= SHOWN_NAME_BYTES) {
      fputs("...", stderr);
      break;
    }
    if (byte < 0x20 || byte == 0x7f || byte == '"' || byte == '\\') {
      fprintf(stderr, "\\x%02x", byte);
    } else {
      fputc(byte, stderr);
    }
  }
  fputs("\": ", stderr);
}

static _Noreturn void end(int exit_code, const char *format, va_list arguments) {
  show_entry();
  vfprintf(stderr, format, arguments);
  fputc('\n', stderr);
  exit(exit_code);
}

_Noreturn void refuse(const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  end(EXIT_BAD_ARCHIVE, format, arguments);
}

_Noreturn void exit_with(int exit_code, const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  end(exit_code, format, arguments);
}

_Noreturn void fail_to(const char *attempt) {
  int number = errno;
  show_entry();
  fprintf(stderr, "cannot %s: %s\n", attempt, strerror(number));
  exit(EXIT_MACHINE);
}
