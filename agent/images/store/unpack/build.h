/*
 * Access to the root of a build stage, or to the folder that a build copies from. These are further values for WORK in
 * container_files.h:
 *
 *     list PATH keep|follow        lists PATH and everything below it, without following links below it: for each file
 *                                  `<type> <mode> <user> <group> <size>`, the path from the root, and the target of a
 *                                  link, each with a zero byte; the type is f, d, l, or o for all others
 *     gather times|timeless        writes an archive of the entries on stdin; see pack_listed
 *     put PATH OWNER MODE PARENTS  like `place`, but creates missing parent folders. OWNER is `keep` or `user:group` in
 *                                  numbers, MODE is octal or `-`, PARENTS is the `user:group` of created folders
 *     add ...                      like `put`, for an archive that may be compressed (decode.h)
 *     peek                         writes the first decompressed block of stdin
 *     read PATH                    writes a file of at most 1 MiB; nothing when it is missing
 *
 * In the PATH of list, put and add, `%XX` stands for a byte. This allows file names that are not valid text.
 */
#ifndef SKEP_UNPACK_BUILD_H
#define SKEP_UNPACK_BUILD_H

#include <sys/types.h>

/* Runs one of these actions. Returns 0 when `words` is none of them. */
int run_build_action(int count, char **words);

/* Parses `user:group` in numbers. Returns 0 for any other text. */
int read_owner(const char *text, uid_t *user, gid_t *group);

#endif
