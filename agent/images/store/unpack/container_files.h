/*
 * Access to the files of containers. The first arguments select a container, and WORK is the action:
 *
 *     --running PID CGROUP WORK
 *     --folder FOLDER WORK
 *     --stopped OPTIONS LAYERS MOUNTPOINT rw|ro COUNT (SOURCE BELOW TARGET rw|ro)×COUNT WORK
 *
 * WORK is one of these actions, or an action in build.h:
 *
 *     stat PATH                              writes {"size":…,"mode":…,"seconds":…,"nanoseconds":…,"link":"<hex>"}
 *     pack PATH keep|follow NAME             writes an archive to stdout
 *     place PATH keep|USER:GROUP [open-end]  unpacks an archive from stdin
 *     nothing                                only creates the mount points of volumes, with --stopped and rw
 *
 * These forms take no WORK. PID is a process in the user namespace of the container, or 0:
 *
 *     --layer UPPER PID LEFT_OUT…                    writes the folder as a layer to stdout; see pack.h
 *     --layer-until SECONDS UPPER LEFT_OUT…          the same, with SECONDS (since 1970) as the latest time
 *     --changes UPPER OPTIONS LAYERS MOUNTPOINT PID  see list_changes; with empty OPTIONS, LAYERS is the only layer
 */
#ifndef SKEP_UNPACK_CONTAINER_FILES_H
#define SKEP_UNPACK_CONTAINER_FILES_H

/* Runs one of these actions. Returns 0 when the arguments are none of them. */
int run_container_action(int argument_count, char **arguments);

#endif
