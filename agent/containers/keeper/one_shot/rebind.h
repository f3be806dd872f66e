/* Replaces the bind mount of a deleted file in a running container. It needs no keeper, and runs nothing inside. */
#ifndef SKEP_REBIND_H
#define SKEP_REBIND_H

#define REBIND_OPTION "--rebind"
#define REBIND_WORDS 4

/*
 * `words` are a process of the container, the ID of the old mount, its path in the container, and the new file on the
 * node. A read-only mount stays read-only. Returns the exit code, and prints the reason for a failure.
 */
int run_rebind(char **words);

#endif
