#ifndef SKEP_UNPACK_REFUSE_H
#define SKEP_UNPACK_REFUSE_H

/* Exit codes for an invalid archive, invalid arguments, and errors of the machine (disk full, no permission). */
#define EXIT_BAD_ARCHIVE 1
#define EXIT_USAGE 2
#define EXIT_MACHINE 3
/* Exit codes for access to containers: no such path, a path that is unsuitable for the action, no such container. */
#define EXIT_NO_PATH 4
#define EXIT_UNFIT 5
#define EXIT_GONE 6
/* The layer in the store was changed or damaged after it was unpacked. */
#define EXIT_DAMAGED 7

/* Sets the name of the entry for later messages; NULL = none. The text must stay valid. */
void set_current_entry(const char *name);

/* Ends the program with a line on stderr: the entry and the reason. */
_Noreturn void refuse(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Like refuse, with a different exit code. */
_Noreturn void exit_with(int exit_code, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Ends the program with a line on stderr: the failed action and the text of errno. */
_Noreturn void fail_to(const char *attempt);

#endif
