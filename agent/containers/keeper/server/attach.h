/* Clients whose connection is a stream, and their frames in both directions. */
#ifndef SKEP_ATTACH_H
#define SKEP_ATTACH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "server/standard_streams.h"

struct attach_request {
  uint64_t client;
  bool input;
  bool output;
};

/* Returns false when memory is exhausted or MAX_STREAMS is reached. */
bool attach_client(struct standard_streams *streams, const struct attach_request *request);

/* For standard_streams.c: functions for all clients of the same streams. */
size_t attached_backlog(const struct standard_streams *streams);
void attached_deliver(const struct standard_streams *streams, const uint8_t *frame, size_t length);
void attached_resume_input(const struct standard_streams *streams);
void attached_input_closed(const struct standard_streams *streams);
void attached_end(struct standard_streams *streams, int exit_code);
/* Disconnects the clients when they have received the remaining output. */
void attached_finish(struct standard_streams *streams);
/* Disconnects the clients with a reason instead of an exit code. */
void detach_clients(struct standard_streams *streams, const char *reason);
/* Disconnects the clients of all streams, as if they had closed the connection. */
void detach_all_clients(const char *reason);

/* For server.c. stream_message handles a frame from the client of a stream, and returns false for an invalid frame. */
bool stream_message(uint64_t client, const uint8_t *bytes, size_t length);
bool stream_accepts_frames(uint64_t client);
void stream_client_gone(uint64_t client);
void stream_client_drained(uint64_t client);
/* Called when a client has received nothing for too long while others wait for it. */
void stream_client_stalled(uint64_t client);

#endif
