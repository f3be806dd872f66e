/* The keeper's program in sealed memory. */
#ifndef SKEP_PROGRAM_H
#define SKEP_PROGRAM_H

#include <stdbool.h>

/*
 * Copies a program to sealed memory, which nobody can change. Returns a descriptor, or -1. The keeper runs from such a
 * copy, because a container can access the program that started it through /proc/self/exe (CVE-2019-5736).
 */
int open_sealed_program(int program);
bool is_sealed(int program);
#define BUILD_BYTES 17
/* Writes a hash that identifies the program's build to `build`. Returns false if the program cannot be read. */
bool hash_program(int program, char build[BUILD_BYTES]);

#endif
