/* Unpacks an archive from stdin into a folder of a container. */
#ifndef SKEP_UNPACK_DELIVER_H
#define SKEP_UNPACK_DELIVER_H

#include <sys/types.h>

/* Unpacks into the folder `path` of the container. With `keeps_owner`, files get the owners from the archive. */
void deliver_into(const char *path, int keeps_owner);

/* Sets the owner of the files if `keeps_owner` is false; the default is root. Must be called before deliver_into. */
void deliver_set_owner(uid_t user, gid_t group);

/* Sets the mode of all files except links. Must be called before deliver_into. */
void deliver_set_mode(mode_t mode);

/* Allows compressed archives (decode.h). Must be called before deliver_into. */
void deliver_allow_compressed(void);

#endif
