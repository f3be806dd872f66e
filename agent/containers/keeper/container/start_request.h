#ifndef SKEP_START_REQUEST_H
#define SKEP_START_REQUEST_H

#include <stdbool.h>
#include <stdint.h>

#include "child/child.h"
#include "container/joining.h"
#include "protocol/steps.h"
#include "protocol/wire.h"
#include "server/log_file.h"

/* The size limit of the note: opaque data that the keeper stores with a container for the agent. */
#define MAX_NOTE_BYTES 262144u

struct start_request {
  const char *id;
  const char *log_path;
  const char *oom_path;
  const char *cgroup;
  uint64_t input;
  uint64_t input_once;
  uint64_t hold_output;
  uint64_t namespaces;
  struct field note;
  struct log_settings log;
  struct join_request wanted;
  /* The namespaces of the containers in `wanted`; see open_joins. */
  struct namespace_joins joins;
};

/* Reads all fields except `joins`. Returns false for a malformed request. The texts point into the request. */
bool read_start_request(struct reader reader, struct start_request *start, struct step_list *list);

#endif
