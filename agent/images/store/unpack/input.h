/* Reads the archive sequentially, and counts its bytes. */
#ifndef SKEP_UNPACK_INPUT_H
#define SKEP_UNPACK_INPUT_H

#include <stddef.h>
#include <stdint.h>

/* Returns the next bytes, which are valid until the next call; 0 at the end. */
typedef int input_source(const unsigned char **bytes, size_t *length);

/* Reads an uncompressed archive from stdin, or from `source`. */
void input_open(void);
void input_open_source(input_source *source);

/* From now on, passes all bytes except file content to `listener`. */
void input_listen(void (*listener)(const unsigned char *bytes, size_t length));

/* Reads exactly `length` bytes. Returns 0 if the input has already ended; refuses it if it ends partway. */
int input_exactly(void *target, size_t length);

/* Returns 1 to `limit` bytes of file content. Refuses an input that has ended. */
const unsigned char *input_content(size_t limit, size_t *length);

void input_skip(uint64_t length);

/* Discards the data after the end of the archive, so that the sender can finish. */
void input_drain(void);

int input_has_ended(void);

/* Reports whether the buffer is empty, so that the next read calls the source again. */
int input_is_drained(void);

uint64_t input_offset(void);

#endif
