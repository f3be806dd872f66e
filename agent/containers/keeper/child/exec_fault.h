/* Explains why the kernel refuses to run a program. errno alone does not tell which file is the cause. */
#ifndef SKEP_EXEC_FAULT_H
#define SKEP_EXEC_FAULT_H

#include <stddef.h>

/* The likely problem of a program if the kernel refuses it with `error`; 0 = none was found. */
struct exec_fault {
  int error;
  char text[256];
};

/*
 * Looks for reasons why execve(2) may fail, while all files can still be read. The result is only a hint, because the
 * kernel may have another way to run the file (binfmt_misc).
 */
void predict_exec_fault(const char *path, struct exec_fault *fault);
/* Returns 0 when the file can be executed; otherwise -1, with an explanation in `fault` if errno is not enough. */
int check_program(const char *path, struct exec_fault *fault);
/* Formats the error as `exec: "program": reason`, with the text of the fault if it belongs to `error`. */
void format_exec_failure(char *out, size_t size, const char *program, int error, const struct exec_fault *fault);

#endif
