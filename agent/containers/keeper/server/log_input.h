/* Writes the records of another program to a log: lines with a JSON object. All other lines are left out. */
#ifndef SKEP_LOG_INPUT_H
#define SKEP_LOG_INPUT_H

#define LOG_INPUT_OPTION "--write-log"

/*
 * Appends the lines of standard input to `path` until the input ends. Files are rotated like the logs of containers.
 * Returns the exit code: 2 for invalid numbers, 1 when the file cannot be opened.
 */
int run_log_input(const char *path, const char *max_bytes, const char *max_files);

#endif
