// A module for Node.js whose only export is malloc_trim(3), which JavaScript cannot call. See platform/idle-memory.ts.
#include <malloc.h>
#include <stddef.h>

// From the stable interface of Node.js (Node-API, version 1), so that the build does not need its headers.
typedef void *napi_env;
typedef void *napi_value;
typedef napi_value (*napi_callback)(napi_env env, void *call);
int napi_create_function(napi_env env, const char *name, size_t length, napi_callback callback, void *data,
                         napi_value *result);

static napi_value trim_heap(napi_env env, void *call) {
  (void)env;
  (void)call;
  malloc_trim(0);
  return NULL;
}

napi_value napi_register_module_v1(napi_env env, napi_value exports) {
  (void)exports;
  static const char name[] = "trimHeap";
  napi_value function = NULL;
  return napi_create_function(env, name, sizeof name - 1, trim_heap, NULL, &function) == 0 ? function : NULL;
}
