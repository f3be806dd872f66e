/* The reaper that runs as PID 1 in containers with `--init`. */
#ifndef SKEP_INIT_H
#define SKEP_INIT_H

#include <stdnoreturn.h>

#define INIT_NAME "skep-init"

/* An environment variable that tells the reaper why the exec may fail, as `errno text`. The reaper removes it. */
#define INIT_FAULT "SKEP_INIT_FAULT="

/* `argv` is skep-init, the path of the program, and its arguments. Exits with the program's exit code or signal. */
noreturn void run_init(char **argv, char **env);

#endif
