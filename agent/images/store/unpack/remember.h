/* Remembers hard links and folder times until the program ends. MAX_REMEMBERED_BYTES limits the total memory. */
#ifndef SKEP_UNPACK_REMEMBER_H
#define SKEP_UNPACK_REMEMBER_H

#include <sys/stat.h>

/* Returns the first name of a file with several hard links; NULL for a new file, whose `name` is stored. */
char *first_link_name(const struct stat *status, const char *name);

/* Stores the time of a folder, which is set at the end, because each new file in the folder changes it. */
void remember_time(const char *folder, struct timespec modified);

/* Sets the stored times; the last one for a folder wins. Skips folders that `open_folder` does not find. */
void set_remembered_times(int (*open_folder)(const char *path));

#endif
