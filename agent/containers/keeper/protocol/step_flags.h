/* The values of STEP_FLAGS for each kind of step. agent/containers/executor/core/step-flags.ts contains the same names. */
#ifndef SKEP_STEP_FLAGS_H
#define SKEP_STEP_FLAGS_H

/* For DO_HOST_WRITE and DO_WRITE. */
#define WRITE_CREATE 1u
#define WRITE_OPTIONAL 2u
/* For DO_HOST_FOLDER: the owner is the user in the high half of STEP_NUMBER, and the group in the low half. */
#define FOLDER_OWNED 1u
/* For DO_MOUNT, above the MOUNT_ATTR_ bits. */
#define MOUNT_MAKE_TARGET (1ull << 32)
#define MOUNT_REFUSE_LINKS (1ull << 33)
#define MOUNT_OPTIONAL (1ull << 34)
#define MOUNT_KEEP_MODE (1ull << 35)
/* For DO_TREE_OPEN: maps the owners of files with the container's user namespace, if it has one. */
#define TREE_MAPPED (1ull << 40)
/* For DO_TREE_PLACE, above the MS_ propagation bits. */
#define TREE_READ_ONLY (1ull << 32)
#define TREE_PROPAGATE_RECURSIVE (1ull << 33)
/* With TREE_READ_ONLY: TOP leaves nested mounts writable, and STRICT fails if a nested mount cannot be read-only. */
#define TREE_READ_ONLY_TOP (1ull << 34)
#define TREE_READ_ONLY_STRICT (1ull << 35)
/* Replaces the mount at the target. */
#define TREE_REPLACE (1ull << 36)
/* For DO_FILTER_SYSCALLS: an earlier DO_KEEP_RIGHTS kept the capabilities across the change of user. */
#define FILTER_WITH_KEPT_RIGHTS 1u
/* For DO_JOIN_NAMESPACES: also joins the user namespace. STEP_NUMBER and STEP_MODE are its root's IDs on the node. */
#define JOIN_USERS 1u
/* For DO_WORKDIR. */
#define WORKDIR_MUST_EXIST 1u
/* For DO_EXEC. */
#define EXEC_INIT 1u
#define EXEC_OUTLIVES_KEEPER 2u
/* For DO_TERMINAL: also binds the terminal to /dev/console. */
#define TERMINAL_CONSOLE 1u
/* For DO_TREE_OPEN: omits nested mounts. */
#define TREE_OPEN_ALONE 1u
/* For DO_USER: sets only the given groups, and ignores the groups of the user in the image. */
#define USER_EXACT_GROUPS 1u
/* For DO_STDIN_NULL: instead of standard input, replaces each standard stream that is the node's null device. */
#define ONLY_NULL_STREAMS 1u
/* For DO_AWAIT_START: waits on the start FIFO instead of waiting for the caller's hooks. */
#define AWAIT_GATE 1u
/* For DO_ATTRIBUTES: the MS_ propagation bits start here, above the MOUNT_ATTR_ bits. */
#define ATTRIBUTES_PROPAGATION 32u
/* For DO_BORROW_MOUNTS: returns to the original namespace. */
#define RETURN_TO_MOUNTS 1u
/* For DO_LABEL: the path is inside the root. */
#define LABEL_IN_ROOT 1u
/* For DO_LABEL: the label is for a copy of the reaper's program. */
#define LABEL_REAPER 2u
/* For DO_LABEL: skips a folder that already has the label. */
#define LABEL_ONCE 4u
/* For DO_CONSOLE: also binds the terminal to /dev/console. */
#define CONSOLE_PLACE 1u

#endif
