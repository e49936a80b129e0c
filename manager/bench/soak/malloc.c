// A Node addon whose function `used` returns the bytes that glibc's malloc has handed out. Unlike resident memory, this
// figure shows a small leak at once. The declarations of Node-API stand here, so that it compiles without Node's headers.
#include <malloc.h>

typedef void *handle;
int napi_create_double(handle env, double value, handle *result);
int napi_create_function(handle env, const char *name, size_t length, handle (*call)(handle, handle), void *data, handle *result);
int napi_set_named_property(handle env, handle object, const char *name, handle value);

static handle used(handle env, handle call) {
  const struct mallinfo2 info = mallinfo2();
  handle bytes;
  napi_create_double(env, info.uordblks + info.hblkhd, &bytes);
  return bytes;
}

handle napi_register_module_v1(handle env, handle exports) {
  handle function;
  napi_create_function(env, "used", 4, used, 0, &function);
  napi_set_named_property(env, exports, "used", function);
  return exports;
}
