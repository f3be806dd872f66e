#include "server/resume.h"

#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "container/container.h"
#include "container/describe.h"
#include "container/spawn.h"
#include "container/start_status.h"
#include "container/state.h"
#include "container/stream_exec.h"
#include "protocol/wire.h"
#include "scope.h"
#include "server/instance.h"
#include "server/log_file.h"
#include "server/server.h"
#include "server/standard_streams.h"

#define AT(member) offsetof(struct container, member)

static const struct state_member members[] = {
  {STATE_PHASE, STATE_INT, AT(phase)},
  {STATE_PID, STATE_INT, AT(pid)},
  {STATE_PIDFD, STATE_DESCRIPTOR, AT(pidfd)},
  {STATE_FIRST_STAGE, STATE_INT, AT(first_stage)},
  {STATE_OWN_PIDS, STATE_BOOL, AT(has_pid_namespace)},
  {STATE_STARTED_MS, STATE_LONG, AT(started_ms)},
  {STATE_FINISHED_MS, STATE_LONG, AT(finished_ms)},
  {STATE_EXIT_CODE, STATE_INT, AT(exit_code)},
  {STATE_EXIT_SIGNAL, STATE_INT, AT(exit_signal)},
  {STATE_OOM_KILLED, STATE_BOOL, AT(oom_killed)},
  {STATE_NODE_FULL, STATE_BOOL, AT(was_node_full)},
  {STATE_ENDED_UNSEEN, STATE_BOOL, AT(exit_pending)},
  {STATE_END_STATUS, STATE_INT, AT(end_status)},
  {STATE_PAUSED, STATE_BOOL, AT(paused)},
  {STATE_KILLED, STATE_BOOL, AT(killed)},
  {STATE_OPEN_INPUT, STATE_BOOL, AT(open_input)},
  {STATE_HOLD_OUTPUT, STATE_BOOL, AT(hold_output)},
};

/* The container must be running or have ended. */
static void container_write_state(const struct container *container, struct state_writer *state) {
  struct writer *fields = &state->fields;
  size_t start = begin_nested(fields, STATE_CONTAINER);
  write_string(fields, STATE_ID, container->id);
  state_write_members(state, STATE_MEMBERS(members), container);
  for (int index = 0; index < container->cgroup_count; index++)
    write_string(fields, STATE_CGROUP, container->cgroups[index]);
  if (container->oom_path != NULL) write_string(fields, STATE_OOM_PATH, container->oom_path);
  if (container->note_length > 0) write_field(fields, STATE_NOTE, container->note, container->note_length);
  streams_write_state(&container->streams, state);
  log_write_state(&container->log, state);
  end_nested(fields, start);
}

static bool read_id(struct container *container, const struct field *field) {
  const char *id;
  if (!field_string(field, &id) || !container_id_is_valid(id)) return false;
  (void)snprintf(container->id, sizeof container->id, "%s", id);
  return true;
}

static bool read_cgroup(struct container *container, const struct field *field) {
  if (container->cgroup_count >= MAX_CGROUPS) return false;
  return state_copy_string(field, &container->cgroups[container->cgroup_count++]);
}

static bool read_note(struct container *container, const struct field *field) {
  size_t length;
  if (!state_copy_bytes(field, &container->note, &length)) return false;
  container->note_length = (uint32_t)length;
  return true;
}

static bool read_member(struct container *container, const struct field *field) {
  switch (field->tag) {
    case STATE_ID: return read_id(container, field);
    case STATE_CGROUP: return read_cgroup(container, field);
    case STATE_OOM_PATH: return state_copy_string(field, &container->oom_path);
    case STATE_NOTE: return read_note(container, field);
    case STATE_STREAMS: return streams_read_state(&container->streams, field);
    case STATE_LOG: return log_read_state(&container->log, field);
    default: return state_read_member(field, STATE_MEMBERS(members), container);
  }
}

/* Checks that required fields were present, because missing fields are read as 0. */
static bool is_complete(const struct container *container) {
  if (container->id[0] == 0 || container->pid <= 0) return false;
  if (container->phase == CONTAINER_EXITED) return true;
  return container->phase == CONTAINER_RUNNING && container->pidfd >= 0 && container->streams.flow != FLOW_NOT_BEGUN &&
         (container->log.descriptor >= 0 || container->log.discards);
}

static bool container_read_state(const struct field *field) {
  struct container *container = calloc(1, sizeof *container);
  if (container == NULL) return false;
  container->status.descriptor = container->pidfd = container->log.descriptor = -1;
  container->terminal = (struct terminal){.master = -1, .slave = -1};
  streams_init(&container->streams, &container->log);
  container->phase = CONTAINER_STARTING;
  struct reader reader = {.at = field->bytes, .end = field->bytes + field->length};
  struct field member;
  enum read_result result;
  while ((result = read_field(&reader, &member)) == READ_FIELD)
    if (!read_member(container, &member)) return false;
  if (result != READ_END || !is_complete(container) || container_find(container->id) != NULL) return false;
  container_adopt(container);
  return streams_resume(&container->streams);
}

/* Writes the buffered fields to the file, so that memory for all containers is not needed at once. */
static bool flush_fields(int file, struct state_writer *state) {
  const struct writer *fields = &state->fields;
  if (fields->failed || state->failed) {
    errno = ENOMEM;
    return false;
  }
  for (size_t done = 0; done < fields->length;) {
    ssize_t written = write(file, fields->bytes + done, fields->length - done);
    if (written < 0 && errno == EINTR) continue;
    if (written <= 0) return false;
    done += (size_t)written;
  }
  state->fields.length = 0;
  return true;
}

int write_keeper_state(struct state_writer *state) {
  SCOPED_FD file = memfd_create("skep-state", MFD_CLOEXEC | MFD_ALLOW_SEALING);
  if (file < 0) return -1;
  write_number(&state->fields, STATE_FORMAT, STATE_FORMAT_NUMBER);
  write_string(&state->fields, STATE_INSTANCE, keeper_instance());
  state_write_descriptor(state, STATE_LISTENER, server_listener());
  spawn_write_state(state);
  if (!flush_fields(file, state)) return -1;
  for (const struct container *container = container_first(); container != NULL; container = container->next) {
    container_write_state(container, state);
    if (!flush_fields(file, state)) return -1;
  }
  for (const struct execution *next = stream_exec_next(NULL); next != NULL; next = stream_exec_next(next)) {
    stream_exec_write_state(next, state);
    if (!flush_fields(file, state)) return -1;
  }
  write_number(&state->fields, STATE_END, 1);
  if (!flush_fields(file, state)) return -1;
  if (fcntl(file, F_ADD_SEALS, F_SEAL_SEAL | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE) < 0) return -1;
  return take_descriptor(&file);
}

/* Tracks which of the required fields were read. */
struct found {
  bool format;
  bool instance;
  bool listener;
  bool end;
};

static bool read_part(const struct field *field, const char *socket, struct found *found) {
  const char *instance;
  uint64_t number;
  int listener;
  switch (field->tag) {
    case STATE_FORMAT: return found->format = field_number(field, &number) && number == STATE_FORMAT_NUMBER;
    case STATE_INSTANCE: return found->instance = field_string(field, &instance) && set_instance(instance);
    case STATE_LISTENER:
      return found->listener = state_read_descriptor(field, &listener) && server_adopt(socket, listener);
    case STATE_OPEN_FILES:
    case STATE_WRONG_PID_NAMESPACE: return spawn_read_state(field);
    case STATE_CONTAINER: return found->format && container_read_state(field);
    case STATE_PROGRAM: return found->format && stream_exec_read_state(field);
    case STATE_END: return found->end = true;
    default: return true;
  }
}

bool read_keeper_state(int descriptor, const char *socket) {
  struct stat status;
  if (fstat(descriptor, &status) < 0 || status.st_size == 0) {
    (void)fprintf(stderr, "skep-keeper: there is no state of an earlier keeper\n");
    return false;
  }
  size_t length = (size_t)status.st_size;
  uint8_t *bytes = mmap(NULL, length, PROT_READ, MAP_PRIVATE, descriptor, 0);
  if (bytes == MAP_FAILED) {
    perror("skep-keeper: cannot map the state");
    return false;
  }
  struct reader reader = {.at = bytes, .end = bytes + length};
  struct found found = {0};
  struct field field;
  enum read_result result;
  bool good = true;
  while (good && (result = read_field(&reader, &field)) == READ_FIELD) good = read_part(&field, socket, &found);
  if (!good) (void)fprintf(stderr, "skep-keeper: field %u of the state is invalid\n", field.tag);
  else if (result != READ_END || !found.end) (void)fprintf(stderr, "skep-keeper: the state is truncated\n");
  good = good && result == READ_END && found.format && found.instance && found.listener && found.end;
  (void)munmap(bytes, length);
  return good;
}
