/* The child process of a start or exec. It runs the steps, and then becomes the program. It allocates no memory. */
#ifndef SKEP_CHILD_H
#define SKEP_CHILD_H

#include <limits.h>
#include <stdbool.h>
#include <stdnoreturn.h>
#include <sys/resource.h>
#include <sys/types.h>

#include "protocol/steps.h"

/* The fixed numbers of the child's descriptors. All descriptors of the keeper have higher numbers. */
#define CHILD_STATUS 3
#define CHILD_PROGRAM 4
#define CHILD_NAMESPACES 5
#define CHILD_JOIN_PID 6
#define CHILD_JOIN_IPC 7
#define CHILD_JOIN_NET 8
#define CHILD_USERS 9
/* A one-shot start has no reaper, so its gate (see await_gate) uses the number of the reaper's program. */
#define CHILD_GATE CHILD_PROGRAM
#define FIRST_KEEPER_DESCRIPTOR 10

/* Sent on the status socket right before the exec. If the socket closes afterwards, the exec has succeeded. */
#define STATUS_ABOUT_TO_EXEC 'X'
/* Sent with two descriptors: the terminal's master and its slave. */
#define STATUS_TERMINAL 'T'
#define TERMINAL_DESCRIPTORS 2
/* Sent by the keeper when its own steps are done. */
#define STATUS_GO 'G'
/* Sent by the first stage (see users.h) with the PID of the process that becomes the program. */
struct stage_message {
  char kind[4];
  int32_t pid;
};
#define STATUS_STAGE "next"

/* Namespaces of other containers to join; -1 = none. */
struct namespace_joins {
  /* Pidfds of the containers whose PID, IPC and network namespaces are joined. */
  int pid;
  int ipc;
  int net;
  /* The user namespace of these containers; -1 = none. */
  int users;
  /* True when the namespaces are joined after the child has entered its user namespace, not at the start. */
  bool late;
};
/* Sent to the one-shot keeper: WAITING = the hooks can run now, AT_GATE = the program waits for `start`. */
#define STATUS_WAITING 'W'
#define STATUS_AT_GATE 'R'

struct child {
  const struct step_list *list;
  const struct step *step;
  uint32_t index;
  /* An O_PATH descriptor of the root: the overlay until the pivot, `/` after it. */
  int root;
  /* The mount point of the overlay. */
  const char *root_path;
  int trees[MAX_TREE_SLOTS];
  /* The descriptors after they were moved to CHILD_JOIN_PID and the following numbers. */
  struct namespace_joins joins;
  /* The user namespace of the program, or -1; and the IDs of its root user and group on the node. */
  int users;
  uid_t root_user;
  gid_t root_group;
  /* The folder for device nodes that are bound into the container; -1 = none. */
  int device_folder;
  /* A procfs without a mount point, for a child that can no longer mount a procfs; -1 = none. */
  int procfs;
  /* The mount namespace of the program while the child is in a temporary one; -1 = none. */
  int mounts;
  /* The program's system call filter, or NULL, and the index of its step. */
  const struct step *filter;
  uint32_t filter_index;
  /* The details of a failure; empty when errno is enough. */
  char text[sizeof(((struct step_failure *)0)->text)];
  char home_variable[PATH_MAX + 8];
  /* True when nobody reads the status socket any more, so that failures are written to standard error. */
  bool status_unread;
};

struct child_setup {
  const struct step_list *list;
  int standard_input;
  int standard_output;
  int standard_error;
  int status;
  /* The keeper's own program in sealed memory, for a reaper as PID 1. */
  int program;
  /* A pidfd of the container to join, or -1. */
  int namespaces;
  /* NULL = none. */
  const struct namespace_joins *joins;
  struct rlimit open_files;
};

noreturn void run_child(const struct child_setup *setup);

/* Waits for a byte. Returns -1 with ECANCELED when the other side is gone. */
int await_byte(int descriptor, char *byte);
/* Waits until the keeper has finished its steps. */
int await_keeper(void);
/* Stores the details of a failure. Keeps errno and returns -1. */
__attribute__((format(printf, 2, 3))) int explain(struct child *child, const char *format, ...);

#endif
