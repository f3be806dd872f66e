/* Starts one container or program for a caller that manages its containers itself. */
#ifndef SKEP_ONE_SHOT_H
#define SKEP_ONE_SHOT_H

#define ONE_SHOT_OPTION "--one-shot"
/* The stream socket for one request and its answers. */
#define ONE_SHOT_CHANNEL 3

/* Returns the exit code: 0 = the program runs or waits at its gate, 1 = a failure was reported, 2 = invalid request. */
int run_one_shot(void);

#endif
