/* The reaper that runs as PID 1 in containers with `--init`. */
#ifndef SKEP_INIT_H
#define SKEP_INIT_H

#include <stdnoreturn.h>

#define INIT_NAME "skep-init"

/* The variable with the expected problem of the program: `errno text`. It is not passed to the program. */
#define INIT_FAULT "SKEP_INIT_FAULT="

/* `argv` is skep-init, the path of the program, and its arguments. Exits with the program's exit code or signal. */
noreturn void run_init(char **argv, char **env);

#endif
