#include "container/start_request.h"

#include <sched.h>

#include "container/describe.h"

bool read_start_request(struct reader reader, struct start_request *start, struct step_list *list) {
  struct field field;
  enum read_result result;
  while ((result = read_field(&reader, &field)) == READ_FIELD) {
    bool good = false;
    switch (field.tag) {
      case FIELD_ID: good = field_string(&field, &start->id) && container_id_is_valid(start->id); break;
      case FIELD_LOG_PATH: good = field_string(&field, &start->log_path); break;
      case FIELD_OOM_PATH: good = field_string(&field, &start->oom_path); break;
      case FIELD_CGROUP: good = field_string(&field, &start->cgroup); break;
      case FIELD_NAMESPACES: good = field_number(&field, &start->namespaces); break;
      case FIELD_STEP: good = read_step(list, &field); break;
      case FIELD_INPUT: good = field_number(&field, &start->input); break;
      case FIELD_INPUT_ONCE: good = field_number(&field, &start->input_once); break;
      case FIELD_HOLD_OUTPUT: good = field_number(&field, &start->hold_output); break;
      case FIELD_LOG_KIND:
      case FIELD_LOG_MAX_BYTES:
      case FIELD_LOG_MAX_FILES: good = log_read_setting(&start->log, &field); break;
      case FIELD_NOTE:
        start->note = field;
        good = field.length <= MAX_NOTE_BYTES;
        break;
      default: good = read_join(&start->wanted, &field); break;
    }
    if (!good) return false;
  }
  return result == READ_END && start->id != NULL && start->log_path != NULL && list->count > 0 &&
         (start->namespaces & ~(uint64_t)ALLOWED_NAMESPACES) == 0 && (start->namespaces & CLONE_NEWNS) != 0;
}
