#include "container/execution.h"

#include <errno.h>
#include <stdlib.h>

#include "container/container.h"
#include "scope.h"

static struct execution *executions;
static int execution_count;
/* The number of executions with a deadline. When it is 0, the event loop need not search the list. */
static int deadline_count;

struct execution *execution_create(const struct execution_kind *kind, size_t size, struct reply_address reply) {
  struct execution *execution = calloc(1, size);
  if (execution == NULL) return NULL;
  execution->kind = kind;
  execution->watch.descriptor = execution->pidfd = -1;
  execution->deadline_ms = INT64_MAX;
  execution->reply = reply;
  execution->next = executions;
  executions = execution;
  execution_count++;
  return execution;
}

void execution_free(struct execution *execution) {
  for (struct execution **link = &executions; *link != NULL; link = &(*link)->next) {
    if (*link != execution) continue;
    *link = execution->next;
    execution_count--;
    break;
  }
  execution_set_deadline(execution, INT64_MAX);
  execution->kind->close(execution);
  loop_close(&execution->watch);
  close_descriptor(&execution->pidfd);
  free_steps(&execution->list);
  free(execution->request);
  free(execution);
}

struct execution *execution_next(const struct execution_kind *kind, const struct execution *execution) {
  struct execution *next = execution == NULL ? executions : execution->next;
  while (next != NULL && next->kind != kind) next = next->next;
  return next;
}

void execution_set_deadline(struct execution *execution, int64_t deadline_ms) {
  if (execution->deadline_ms != INT64_MAX) deadline_count--;
  if (deadline_ms != INT64_MAX) deadline_count++;
  execution->deadline_ms = deadline_ms;
}

int execution_count_pending(const struct execution_kind *kind) {
  int count = 0;
  for (const struct execution *execution = executions; execution != NULL; execution = execution->next)
    if (execution->kind == kind && execution->deadline_ms != INT64_MAX) count++;
  return count;
}

void execution_answer_failure(const struct execution *execution, const struct step_failure *failure) {
  answer_failed_step(execution->reply, failure, step_name(&execution->list, failure->step));
}

struct execution_request {
  const char *id;
  uint64_t option;
};

static bool read_request(const struct execution_kind *kind, struct reader reader, struct execution_request *out,
                         struct step_list *list) {
  struct field field;
  enum read_result result;
  while ((result = read_field(&reader, &field)) == READ_FIELD) {
    bool good = false;
    if (field.tag == FIELD_ID) good = field_string(&field, &out->id);
    if (field.tag == kind->option) good = field_number(&field, &out->option);
    if (field.tag == FIELD_STEP) good = read_step(list, &field);
    if (!good) return false;
  }
  return result == READ_END && out->id != NULL && (out->option > 0 || !kind->needs_option) && list->count > 0;
}

static void launch(struct execution *execution, const struct container *container, const struct reader *fields) {
  struct spawn_request request = {.list = &execution->list, .join = container->pidfd, .fields = fields};
  struct spawned spawned;
  execution->kind->prepare(execution, &request);
  if (spawn(&request, &spawned) < 0) {
    answer_error(execution->reply, ERROR_SYSTEM, errno, "cannot join the container");
    return execution_free(execution);
  }
  execution->pid = spawned.pid;
  execution->pidfd = spawned.pidfd;
  execution->kind->on_clone(execution, &spawned);
}

void execution_start(const struct execution_kind *kind, struct reader reader, uint8_t *request,
                     struct reply_address reply) {
  struct execution_request target = {0};
  struct step_list list = {0};
  bool good = read_request(kind, reader, &target, &list);
  const struct container *container = good ? container_find(target.id) : NULL;
  struct execution *execution = NULL;
  if (!good) answer_error(reply, ERROR_MALFORMED, 0, "malformed exec request");
  else if (container == NULL || !container_is_running(container))
    answer_error(reply, ERROR_NOT_FOUND, ESRCH, "no running container has this ID");
  else if (container->paused || container->freezer > 0)
    answer_error(reply, ERROR_PAUSED, 0, "the container is paused");
  else if (execution_count >= MAX_EXECUTIONS)
    answer_error(reply, ERROR_LIMIT, 0, "too many programs are running inside containers");
  else execution = kind->create(target.option, reply);
  if (execution == NULL) {
    free_steps(&list);
    free(request);
    return;
  }
  execution->request = request;
  execution->list = list;
  launch(execution, container, &reader);
}

bool execution_process_ended(pid_t pid, int status) {
  struct execution *execution = executions;
  while (execution != NULL && execution->pid != pid) execution = execution->next;
  if (execution != NULL) execution->kind->on_exit(execution, status);
  return execution != NULL;
}

int64_t execution_next_deadline(void) {
  int64_t nearest = INT64_MAX;
  if (deadline_count == 0) return nearest;
  for (const struct execution *execution = executions; execution != NULL; execution = execution->next)
    if (execution->deadline_ms < nearest) nearest = execution->deadline_ms;
  return nearest;
}

void execution_check_deadlines(int64_t now) {
  if (deadline_count == 0) return;
  struct execution *next;
  for (struct execution *execution = executions; execution != NULL; execution = next) {
    next = execution->next;
    if (execution->deadline_ms <= now) execution->kind->on_deadline(execution);
  }
}
