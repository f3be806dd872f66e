#include "server/requests.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "child/netlink.h"
#include "container/captured_exec.h"
#include "container/cleanup.h"
#include "container/container.h"
#include "container/describe.h"
#include "container/execution.h"
#include "container/joining.h"
#include "container/stream_exec.h"
#include "protocol/wire.h"
#include "server/answers.h"
#include "server/instance.h"
#include "server/server.h"
#include "server/takeover.h"

/* The maximum number of netlink requests in one message. */
#define MAX_NETLINK_REQUESTS 8192
/* Differs from all results of netlink_exchange, which are -1, 0 or an errno. */
#define NETLINK_MALFORMED (-2)

bool shutdown_requested;

static void hello(struct reply_address reply) {
  struct writer writer = {0};
  begin_message(&writer, MESSAGE_OK, reply.request);
  write_number(&writer, FIELD_VERSION, KEEPER_VERSION);
  write_number(&writer, FIELD_PID, (uint64_t)getpid());
  write_string(&writer, FIELD_INSTANCE, keeper_instance());
  write_string(&writer, FIELD_STATE_FOLDER, state_folder());
  write_string(&writer, FIELD_BUILD, keeper_build());
  end_message(&writer);
  send_answer(reply, &writer);
}

static void list(struct reply_address reply) {
  struct writer writer = {0};
  begin_message(&writer, MESSAGE_OK, reply.request);
  for (struct container *container = container_first(); container != NULL; container = container->next)
    container_describe(container, &writer, FIELD_CONTAINER);
  end_message(&writer);
  send_answer(reply, &writer);
}

/* Handles requests with a container ID: signal, kill, remove, pause, unpause. */
static void act_on_container(uint16_t kind, struct reader reader, struct reply_address reply) {
  const char *id = NULL;
  uint64_t signal_number = kind == MESSAGE_KILL ? SIGKILL : 0;
  struct field field;
  enum read_result result;
  while ((result = read_field(&reader, &field)) == READ_FIELD) {
    bool good = field.tag == FIELD_ID ? field_string(&field, &id)
                                      : field.tag == FIELD_SIGNAL && field_number(&field, &signal_number);
    if (!good) break;
  }
  if (result != READ_END || id == NULL) return answer_error(reply, ERROR_MALFORMED, 0, "malformed request");
  struct container *container = container_find(id);
  if (container == NULL && kind == MESSAGE_REMOVE) return answer_ok(reply);
  if (container == NULL) return answer_error(reply, ERROR_NOT_FOUND, 0, "no container has this ID");
  if (kind == MESSAGE_REMOVE) return container_remove(container, reply);
  if (kind == MESSAGE_PAUSE) return container_pause(container, reply);
  if (kind == MESSAGE_UNPAUSE) return container_unpause(container, reply);
  if (signal_number == 0 || signal_number >= (uint64_t)NSIG)
    return answer_error(reply, ERROR_MALFORMED, EINVAL, "no such signal");
  container_signal(container, (int)signal_number, reply);
}

static void attach(struct reader reader, struct reply_address reply) {
  const char *id = NULL;
  uint64_t input = 0;
  uint64_t output = 0;
  struct field field;
  enum read_result result;
  while ((result = read_field(&reader, &field)) == READ_FIELD) {
    bool good = (field.tag == FIELD_ID && field_string(&field, &id)) ||
                (field.tag == FIELD_INPUT && field_number(&field, &input)) ||
                (field.tag == FIELD_WANT_OUTPUT && field_number(&field, &output));
    if (!good) break;
  }
  if (result != READ_END || id == NULL) return answer_error(reply, ERROR_MALFORMED, 0, "malformed attach request");
  struct container *container = container_find(id);
  if (container == NULL) return answer_error(reply, ERROR_NOT_FOUND, 0, "no container has this ID");
  container_attach(container, input != 0, output != 0, reply);
}

/*
 * Sends the netlink request in a field. `node_net` is a descriptor of the node's network while the keeper is in the
 * network of a container, otherwise -1. Returns the result of netlink_exchange, or NETLINK_MALFORMED.
 */
static int exchange_field(const struct field *field, int node_net, struct writer *writer, char *text, size_t size) {
  static uint8_t request[MAX_NETLINK_BYTES];
  bool is_plain = field->tag == FIELD_NETLINK && field->length > 4;
  if (is_plain && node_net < 0 && read_u32(field->bytes) == NETLINK_KEPT_NETFILTER)
    return netlink_exchange_kept(field->bytes + 4, field->length - 4, writer, text, size);
  if (is_plain)
    return netlink_exchange((int)read_u32(field->bytes), field->bytes + 4, field->length - 4, writer, text, size);
  if (field->tag != FIELD_NETLINK_TO_NODE || node_net < 0 || field->length <= 8) return NETLINK_MALFORMED;
  uint32_t length = field->length - 8;
  uint32_t offset = read_u32(field->bytes + 4);
  if (length < sizeof(int) || length > sizeof request || offset > length - sizeof(int)) return NETLINK_MALFORMED;
  memcpy(request, field->bytes + 8, length);
  memcpy(request + offset, &node_net, sizeof node_net);
  return netlink_exchange((int)read_u32(field->bytes), request, length, writer, text, size);
}

/* Sends all netlink requests, even if some fail, and writes their answers. Returns false for a malformed message. */
static bool exchange_all(struct reader reader, int node_net, struct writer *writer) {
  struct field field;
  enum read_result result;
  int count = 0;
  while ((result = read_field(&reader, &field)) == READ_FIELD) {
    if (count++ >= MAX_NETLINK_REQUESTS) return false;
    size_t start = begin_nested(writer, FIELD_NETLINK_ANSWER);
    char text[200] = "";
    int error = exchange_field(&field, node_net, writer, text, sizeof text);
    if (error == NETLINK_MALFORMED) return false;
    if (error < 0) error = errno;
    write_number(writer, FIELD_ERRNO, (uint64_t)error);
    if (text[0] != 0) write_string(writer, FIELD_ERROR_TEXT, text);
    end_nested(writer, start);
  }
  return result == READ_END;
}

/* Uses the network of a container if the first field of the message is its ID, otherwise the network of the node. */
static void netlink(struct reader reader, struct reply_address reply) {
  struct reader rest = reader;
  struct field field;
  const char *id = NULL;
  int node_net = -1;
  if (read_field(&rest, &field) == READ_FIELD && field.tag == FIELD_ID && field_string(&field, &id)) {
    struct container *container = container_find(id);
    if (container == NULL || !container_is_running(container))
      return answer_error(reply, ERROR_NOT_FOUND, 0, "no running container has this ID");
    node_net = enter_network(container);
    if (node_net < 0) return answer_error(reply, ERROR_SYSTEM, errno, "the container has no network of its own");
    reader = rest;
  }
  struct writer writer = {0};
  begin_message(&writer, MESSAGE_OK, reply.request);
  bool good = exchange_all(reader, node_net, &writer);
  if (node_net >= 0) leave_network(node_net);
  if (!good) {
    free_writer(&writer);
    return answer_error(reply, ERROR_MALFORMED, 0, "malformed netlink request");
  }
  end_message(&writer);
  send_answer(reply, &writer);
}

/* Starts a container or program. Copies the message, because the steps point into it until the program runs. */
static void start(uint16_t kind, const uint8_t *bytes, size_t length, struct reply_address reply) {
  uint8_t *copy = malloc(length + 1);
  if (copy == NULL) return answer_error(reply, ERROR_SYSTEM, ENOMEM, "out of memory");
  memcpy(copy, bytes, length);
  struct reader reader = {.at = copy, .end = copy + length};
  if (kind == MESSAGE_START) container_start(reader, copy, reply);
  else if (kind == MESSAGE_EXEC_STREAM) execution_start(&stream_exec, reader, copy, reply);
  else execution_start(&captured_exec, reader, copy, reply);
}

bool handle_message(uint64_t client, const uint8_t *bytes, size_t length) {
  uint16_t kind = read_u16(bytes);
  struct reply_address reply = {.client = client, .request = read_u32(bytes + 2)};
  bytes += MESSAGE_HEADER_BYTES;
  length -= MESSAGE_HEADER_BYTES;
  struct reader reader = {.at = bytes, .end = bytes + length};
  switch (kind) {
    case MESSAGE_HELLO: hello(reply); return true;
    case MESSAGE_LIST: list(reply); return true;
    case MESSAGE_START:
    case MESSAGE_EXEC:
    case MESSAGE_EXEC_STREAM: start(kind, bytes, length, reply); return true;
    case MESSAGE_SIGNAL:
    case MESSAGE_KILL:
    case MESSAGE_PAUSE:
    case MESSAGE_UNPAUSE:
    case MESSAGE_REMOVE: act_on_container(kind, reader, reply); return true;
    case MESSAGE_ATTACH: attach(reader, reply); return true;
    case MESSAGE_TAKE_OVER: takeover_request(reader, reply); return true;
    case MESSAGE_NETLINK: netlink(reader, reply); return true;
    case MESSAGE_SUBSCRIBE:
      server_subscribe(client);
      answer_ok(reply);
      return true;
    case MESSAGE_SHUTDOWN:
      shutdown_requested = true;
      answer_ok(reply);
      return true;
    default: answer_error(reply, ERROR_MALFORMED, 0, "unknown kind of message"); return false;
  }
}
