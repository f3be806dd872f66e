#ifndef SKEP_REQUESTS_H
#define SKEP_REQUESTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Set by a shutdown request. */
extern bool shutdown_requested;

/* Handles a complete message. Returns false for an invalid message, after which the client is disconnected. */
bool handle_message(uint64_t client, const uint8_t *bytes, size_t length);

#endif
