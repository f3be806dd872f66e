#include "child/syscall_filter.h"

#include <linux/capability.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "protocol/step_flags.h"

#define SYS_ADMIN_BIT (1u << CAP_SYS_ADMIN)

/* Keeps the capabilities across the change of user: without no_new_privs, loading the filter needs CAP_SYS_ADMIN. */
int keep_capabilities(void) { return prctl(PR_SET_KEEPCAPS, 1, 0, 0, 0); }

/*
 * Remembers the filter, which is loaded right before the exec. So a profile only has to allow the system calls of the
 * program, and not the system calls of these steps.
 */
int remember_filter(struct child *child) {
  child->filter = child->step;
  child->filter_index = child->index;
  if ((child->step->flags & FILTER_WITH_KEPT_RIGHTS) == 0) return 0;
  if (prctl(PR_SET_KEEPCAPS, 0, 0, 0, 0) < 0) return -1;
  if (geteuid() == 0) return 0;
  /* Drops the capabilities that the change of user would have dropped, except CAP_SYS_ADMIN for loading the filter. */
  struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3, .pid = 0};
  struct __user_cap_data_struct rest[2] = {{.permitted = SYS_ADMIN_BIT, .effective = SYS_ADMIN_BIT}, {0}};
  return (int)syscall(SYS_capset, &header, rest);
}

bool filter_needs_sys_admin(const struct child *child) {
  return child->filter != NULL && prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) == 0;
}

int load_filter(struct child *child) {
  const struct step *step = child->filter;
  if (step == NULL) return 0;
  struct sock_fprog program = {
      .len = (unsigned short)(step->byte_count / sizeof(struct sock_filter)),
      .filter = (void *)(uintptr_t)step->bytes,
  };
  if (syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, 0, &program) == 0) return 0;
  child->index = child->filter_index;
  return -1;
}
