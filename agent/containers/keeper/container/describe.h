/* Descriptions of containers for clients. */
#ifndef SKEP_DESCRIBE_H
#define SKEP_DESCRIBE_H

#include <stdbool.h>
#include <stdint.h>

struct container;
struct writer;

bool container_id_is_valid(const char *id);
void container_describe(const struct container *container, struct writer *writer, uint16_t tag);
/* Tells all subscribers that a container has exited. */
void push_exit_event(const struct container *container);

#endif
