/* Options of the sanitizer build. They are compiled in, because the keeper starts without an environment. */
const char *__asan_default_options(void);
const char *__ubsan_default_options(void);

/* Leak detection traces the process, which the keeper does not allow. */
const char *__asan_default_options(void) { return "detect_leaks=0:abort_on_error=1:detect_stack_use_after_return=1"; }

const char *__ubsan_default_options(void) { return "print_stacktrace=1:abort_on_error=1"; }
