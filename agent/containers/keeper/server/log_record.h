/* Converts the output of a program to log records, line by line. */
#ifndef SKEP_LOG_RECORD_H
#define SKEP_LOG_RECORD_H

#include <stddef.h>

struct log_file;

struct log_stream {
  const char *name;
  /* The start of an unfinished line; usually NULL. */
  char *partial;
  size_t partial_length;
};

/* Writes the records of output that was already read, at most MAX_READ_PER_TURN bytes. */
void log_append(struct log_file *log, struct log_stream *stream, const void *bytes, size_t length);
/* Writes an unfinished last line. */
void log_flush(struct log_file *log, struct log_stream *stream);
/* Formats a record with a message of the keeper. Returns its length. */
size_t log_format_note(char *record, size_t capacity, const char *text);

#endif
