/* Copies of the keeper's program in memory. */
#ifndef SKEP_PROGRAM_COPY_H
#define SKEP_PROGRAM_COPY_H

/* Copies the content of `original` to the empty file `copy`. */
int copy_program(int original, int copy);
/*
 * Creates a copy of a program that any user may run and nobody can change. Returns a descriptor of at least
 * `lowest`, or -1 with errno. `label` is the SELinux label; NULL = the default for files in memory.
 */
int open_immutable_program(int original, int lowest, const char *label);

#endif
