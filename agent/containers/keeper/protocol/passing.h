/* Sends and receives packets with descriptors on a unix socket. */
#ifndef SKEP_PASSING_H
#define SKEP_PASSING_H

#include <stddef.h>
#include <sys/types.h>

/* The maximum number of descriptors in one packet. */
#define MAX_PASSED 3

/* Returns 0 when the whole packet was sent, otherwise -1 with errno. */
int send_with_descriptors(int socket, const void *bytes, size_t length, const int *descriptors, size_t count);
/* Returns the result of recv. Missing descriptors are set to -1. */
ssize_t receive_with_descriptors(int socket, void *bytes, size_t size, int flags, int *descriptors, size_t count);

#endif
