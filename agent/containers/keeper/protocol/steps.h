/* The list of steps that creates a container. It is read and checked completely before the clone. */
#ifndef SKEP_STEPS_H
#define SKEP_STEPS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "protocol/wire.h"

/* The limit for steps in a request, more than any container needs. */
#define MAX_STEPS 1024
#define MAX_STRINGS 65536
/* A slot holds a detached mount tree between the step that opens it and the step that attaches it. */
#define MAX_TREE_SLOTS 192

#define ALLOWED_NAMESPACES \
  (CLONE_NEWNS | CLONE_NEWPID | CLONE_NEWUTS | CLONE_NEWIPC | CLONE_NEWNET | CLONE_NEWCGROUP)

enum step_kind {
  /* Run by the keeper before the clone. */
  DO_HOST_FOLDER = 1,
  DO_HOST_WRITE = 2,
  DO_CGROUP = 3,
  DO_FILTER_DEVICES = 5,
  DO_LIMIT = 56,
  DO_CPUSET = 57,
  /* Run by the keeper after the clone, in its own network namespace. */
  DO_NETLINK_HOST = 4,
  /* Run by the child, in the order of the list. */
  DO_WRITE = 20,
  DO_UNSHARE = 21,
  DO_PROPAGATION = 22,
  DO_OVERLAY = 23,
  DO_MOUNT = 24,
  DO_TREE_OPEN = 25,
  DO_TREE_PLACE = 26,
  DO_FOLDER = 27,
  DO_DEVICE = 28,
  DO_SYMLINK = 29,
  DO_MASK = 30,
  DO_READ_ONLY = 31,
  DO_ROOT_READ_ONLY = 32,
  DO_PIVOT = 33,
  DO_HOSTNAME = 34,
  DO_AWAIT_KEEPER = 35,
  DO_NETLINK = 36,
  DO_RLIMIT = 37,
  DO_NO_NEW_PRIVILEGES = 38,
  DO_BOUNDING = 39,
  DO_CAPABILITIES = 40,
  DO_USER = 41,
  DO_WORKDIR = 42,
  DO_UMASK = 43,
  DO_JOIN_NAMESPACES = 44,
  DO_STDIN_NULL = 45,
  DO_EXEC = 46,
  DO_FILTER_SYSCALLS = 47,
  DO_KEEP_RIGHTS = 48,
  DO_SYSCTL = 49,
  DO_TERMINAL = 50,
  DO_DEVICES = 55,
  DO_TREE_OPEN_BELOW = 58,
  DO_SHM_OPEN = 60,
  DO_USER_NAMESPACE = 61,
  DO_MAPPED_LAYERS = 62,
  DO_DEVICE_TREE = 63,
  DO_ENTER_USERS = 64,
  /* For OCI bundles. */
  DO_BIND_ROOT = 65,
  DO_JOIN_PATH = 66,
  DO_AWAIT_START = 67,
  DO_ATTRIBUTES = 68,
  DO_CONSOLE = 69,
  DO_BORROW_MOUNTS = 70,
  DO_LEAVE = 71,
  DO_LABEL = 80,
};

/* The format of STEP_BYTES for each path of DO_DEVICES: u32 mode, user, group and padding, then u64 device number. */
#define DEVICE_RECORD_BYTES 24u
/* The size limit of a filter: the kernel's maximum number of instructions, with 8 bytes each. */
#define MAX_FILTER_INSTRUCTIONS 4096u

struct step {
  uint16_t kind;
  const char *name;
  const char *path;
  const char *other;
  const char *text;
  const uint8_t *bytes;
  uint32_t byte_count;
  uint64_t flags;
  uint64_t mode;
  uint64_t number;
  char **argv;
  /* Two slots are reserved at the end, for HOME and INIT_FAULT. */
  char **env;
  const uint8_t *tolerated;
  uint32_t tolerated_count;
};

struct step_list {
  struct step *steps;
  uint32_t count;
};

/* The report about a failed step: one packet on the status socket. */
struct step_failure {
  uint32_t step;
  int32_t error;
  char text[400];
};

/* Adds a STEP field to the list. Returns false when it is malformed or the list is full. */
bool read_step(struct step_list *list, const struct field *field);
void free_steps(struct step_list *list);
bool has_step(const struct step_list *list, enum step_kind kind);
/* Returns the name of a step; empty for an invalid index. */
const char *step_name(const struct step_list *list, uint32_t index);
bool step_tolerates(const struct step *step, int error);

#endif
