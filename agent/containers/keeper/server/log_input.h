/* Writes the records of another program to a log: lines with a JSON object. All other lines are left out. */
#ifndef SKEP_LOG_INPUT_H
#define SKEP_LOG_INPUT_H

#define LOG_INPUT_OPTION "--write-log"
#define LOG_INPUT_WORDS 4

/*
 * Appends the lines of standard input to a log until the input ends. The words are PATH MAX_BYTES MAX_FILES SPARE_PATH.
 * Files are rotated like the logs of containers. While the log fails or hangs, the spare file exists and has the latest
 * records; after a hang, the log gets the first of them too. Returns the exit code: 2 for invalid numbers, 1 without a
 * thread.
 */
int run_log_input(char *const *words);

#endif
