/* The output of a container in the format of Docker's json-file log, in one file or several rotated ones. */
#ifndef SKEP_LOG_FILE_H
#define SKEP_LOG_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "protocol/wire.h"

/* Longer lines are split after this many bytes, as in Docker. Only the last piece ends with a line feed. */
#define MAX_LOG_PIECE 16384u
/* The maximum length of one read from a stream, so that a container with much output does not block others. */
#define MAX_READ_PER_TURN 65536u
/* The maximum number of files of one log, including the current one. */
#define MAX_LOG_FILES 1000u
/* After a full disk, logging resumes only when this many bytes are free, so that it does not stop again at once. */
#define LOG_RESUME_BYTES 65536u

enum log_kind { LOG_JSON_FILE = 0, LOG_NONE = 1 };

/* The log settings in a start request. If all are zero, there is one file without a size limit. */
struct log_settings {
  uint64_t kind;
  /* 0 = no limit. */
  uint64_t max_bytes;
  /* 0 has the same meaning as 1. */
  uint64_t max_files;
};

struct log_file {
  int descriptor;
  /* True when there is no file, and output is discarded. */
  bool discards;
  /* The end of the last complete record. The file is truncated to it when a write fails on a full disk. */
  int64_t end;
  int64_t max_bytes;
  unsigned max_files;
  char *path;
  /* The records that were lost since the last successful write, and the reason. */
  uint64_t lost_records;
  uint64_t lost_bytes;
  int lost_error;
};

struct state_writer;

/* Reads a FIELD_LOG_ field of a start request. Returns false for an invalid field. */
bool log_read_setting(struct log_settings *settings, const struct field *field);
bool log_open(struct log_file *log, const char *path, const struct log_settings *settings);
void log_close(struct log_file *log);
/* Writes complete records, and rotates the files if the settings say so. Records that cannot be written are counted. */
void log_write(struct log_file *log, const char *records, size_t length);

/* For a takeover. */
void log_write_state(const struct log_file *log, struct state_writer *state);
bool log_read_state(struct log_file *log, const struct field *field);

#endif
