/** The `flags` bits of each kind of step, as in the keeper's protocol/step_flags.h. Other bits are kernel flags. */

/** For `hostWrite` and `write`. */
export const WRITE_CREATE = 1n;
export const WRITE_OPTIONAL = 2n;
/** For `hostFolder`: owned by the user in the high half of `number` and the group in its low half. */
export const FOLDER_OWNED = 1n;
/** For `mount`, above the MOUNT_ATTR_ bits. */
export const MOUNT_MAKE_TARGET = 1n << 32n;
export const MOUNT_REFUSE_LINKS = 1n << 33n;
export const MOUNT_OPTIONAL = 1n << 34n;
export const MOUNT_KEEP_MODE = 1n << 35n;
/** For `treeOpen`: with the IDs mapped by the user namespace, if there is one. */
export const TREE_MAPPED = 1n << 40n;
/** For `treePlace`, above the MS_ propagation bits. */
export const TREE_READ_ONLY = 1n << 32n;
export const TREE_PROPAGATE_RECURSIVE = 1n << 33n;
/** `TOP` makes only the top mount read-only. `STRICT` fails when a nested mount cannot be read-only. */
export const TREE_READ_ONLY_TOP = 1n << 34n;
export const TREE_READ_ONLY_STRICT = 1n << 35n;
/** Replaces the mount at the target. */
export const TREE_REPLACE = 1n << 36n;
/** For `filterSyscalls` after `keepRights` and the change of user: keeps CAP_SYS_ADMIN to load the filter. */
export const FILTER_WITH_KEPT_RIGHTS = 1n;
/** For `joinNamespaces`: also join the user namespace. Its root is user `number` and group `mode` on the node. */
export const JOIN_USERS = 1n;
/** For `workdir`: do not create a missing folder. */
export const WORKDIR_MUST_EXIST = 1n;
/** For `exec`: runs the program under the keeper's init as PID 1. */
export const EXEC_INIT = 1n;
/** For `exec`: the program keeps running when the keeper exits. */
export const EXEC_OUTLIVES_KEEPER = 2n;
/** For `terminal`: also bound to /dev/console. */
export const TERMINAL_CONSOLE = 1n;
/** For `treeOpen`: omit nested mounts. */
export const TREE_OPEN_ALONE = 1n;
/** For `user`: use only the listed groups, not the groups that the image gives the user. */
export const USER_EXACT_GROUPS = 1n;
/** For `stdinNull`: replaces only the descriptors from 0 to 2 that are the node's null device. */
export const ONLY_NULL_STREAMS = 1n;
/** For `awaitStart`: waits at the start FIFO, instead of waiting for the caller's hooks. */
export const AWAIT_GATE = 1n;
/** For `attributes`: the MS_ propagation bits start here, above the MOUNT_ATTR_ bits. */
export const ATTRIBUTES_PROPAGATION = 32n;
/** For `borrowMounts`: return to the original namespace. */
export const RETURN_TO_MOUNTS = 1n;
/** For `label`: the path is below the root. */
export const LABEL_IN_ROOT = 1n;
/** For `label`: the label is for a copy of the reaper's program. */
export const LABEL_REAPER = 2n;
/** For `label`: skip a folder that has the label already. */
export const LABEL_ONCE = 4n;
/** For `console`: also bound to /dev/console. */
export const CONSOLE_PLACE = 1n;
