// A module for Node.js with the calls that JavaScript cannot make. See platform/system-calls.ts.
#include <errno.h>
#include <linux/netlink.h>
#include <malloc.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <unistd.h>

// From the stable interface of Node.js (Node-API, version 1), so that the build does not need its headers.
typedef void *napi_env;
typedef void *napi_value;
typedef napi_value (*napi_callback)(napi_env env, void *call);
int napi_create_function(napi_env env, const char *name, size_t length, napi_callback callback, void *data,
                         napi_value *result);
int napi_set_named_property(napi_env env, napi_value object, const char *name, napi_value value);
int napi_get_cb_info(napi_env env, void *call, size_t *count, napi_value *arguments, napi_value *self, void **data);
int napi_get_value_int32(napi_env env, napi_value value, int32_t *result);
int napi_get_boolean(napi_env env, bool value, napi_value *result);
int napi_create_int32(napi_env env, int32_t value, napi_value *result);
int napi_get_buffer_info(napi_env env, napi_value value, void **data, size_t *length);
#define NAPI_AUTO_LENGTH SIZE_MAX

static napi_value trim_heap(napi_env env, void *call) {
  (void)env;
  (void)call;
  malloc_trim(0);
  return NULL;
}

static napi_value set_user_timeout(napi_env env, void *call) {
  napi_value arguments[2];
  size_t count = 2;
  int32_t descriptor = -1;
  int32_t timeout_ms = 0;
  bool is_set = napi_get_cb_info(env, call, &count, arguments, NULL, NULL) == 0 &&
                napi_get_value_int32(env, arguments[0], &descriptor) == 0 &&
                napi_get_value_int32(env, arguments[1], &timeout_ms) == 0 &&
                setsockopt(descriptor, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof timeout_ms) == 0;
  napi_value result = NULL;
  return napi_get_boolean(env, is_set, &result) == 0 ? result : NULL;
}

static napi_value number(napi_env env, int32_t value) {
  napi_value result = NULL;
  return napi_create_int32(env, value, &result) == 0 ? result : NULL;
}

static napi_value join_netlink(napi_env env, void *call) {
  napi_value arguments[2];
  size_t count = 2;
  int32_t protocol = 0;
  int32_t groups = 0;
  if (napi_get_cb_info(env, call, &count, arguments, NULL, NULL) != 0 ||
      napi_get_value_int32(env, arguments[0], &protocol) != 0 || napi_get_value_int32(env, arguments[1], &groups) != 0)
    return number(env, -EINVAL);
  int descriptor = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, protocol);
  if (descriptor < 0) return number(env, -errno);
  struct sockaddr_nl address = {.nl_family = AF_NETLINK, .nl_groups = (uint32_t)groups};
  if (bind(descriptor, (struct sockaddr *)&address, sizeof address) == 0) return number(env, descriptor);
  int error = errno;
  return number(env, close(descriptor) == 0 ? -error : -errno);
}

static napi_value receive(napi_env env, void *call) {
  napi_value arguments[2];
  size_t count = 2;
  int32_t descriptor = -1;
  void *data = NULL;
  size_t size = 0;
  if (napi_get_cb_info(env, call, &count, arguments, NULL, NULL) != 0 ||
      napi_get_value_int32(env, arguments[0], &descriptor) != 0 ||
      napi_get_buffer_info(env, arguments[1], &data, &size) != 0)
    return number(env, -EINVAL);
  ssize_t length = recv(descriptor, data, size, MSG_DONTWAIT);
  return number(env, length < 0 ? -errno : (int32_t)length);
}

static bool add_function(napi_env env, napi_value exports, const char *name, napi_callback callback) {
  napi_value function = NULL;
  return napi_create_function(env, name, NAPI_AUTO_LENGTH, callback, NULL, &function) == 0 &&
         napi_set_named_property(env, exports, name, function) == 0;
}

napi_value napi_register_module_v1(napi_env env, napi_value exports) {
  bool is_whole = add_function(env, exports, "trimHeap", trim_heap) &&
                  add_function(env, exports, "setUserTimeout", set_user_timeout) &&
                  add_function(env, exports, "joinNetlink", join_netlink) &&
                  add_function(env, exports, "receive", receive);
  return is_whole ? exports : NULL;
}
