/* The clients on the unix socket. */
#ifndef SKEP_SERVER_H
#define SKEP_SERVER_H

#include <stdbool.h>
#include <stdint.h>

#include "protocol/wire.h"

#define MAX_CLIENTS 64
/* The maximum number of streams, in addition to other connections. */
#define MAX_STREAMS 512
/* The keeper stops reading a program's output while a client has more unread output than this. */
#define MAX_STREAM_BACKLOG_BYTES (1024u * 1024u)
/* A client that reads no output for this long is disconnected if other clients wait or the program has ended. */
#ifndef STREAM_TIMEOUT_MS
#define STREAM_TIMEOUT_MS 60000
#endif
#define MAX_STREAM_FRAME_BYTES (65536u + MESSAGE_HEADER_BYTES)
/* The pause before new clients are accepted after descriptors or memory were exhausted. */
#define ACCEPT_PAUSE_MS 100
/* A client with more unread data is disconnected. It can reconnect and list the containers. */
#define MAX_BACKLOG_BYTES (32u * 1024u * 1024u)

/* Listens on `path`. Returns false after a message on standard error, also when another keeper uses the socket. */
bool server_open(const char *path);
void server_close(void);
/* For a takeover: the listening socket, which the next program continues to use. */
int server_listener(void);
const char *server_path(void);
bool server_adopt(const char *path, int listener);
int server_streams(void);
/* Reports whether all answers were read, and no request is waiting. */
bool server_is_idle(void);
/* Queues data for one client, which may be gone, or for all subscribers (client 0). */
void server_send(uint64_t client, const uint8_t *bytes, size_t length);
void server_subscribe(uint64_t client);

/* Turns the connection into a stream, whose frames are handled by attach.c. Returns false when that is not possible. */
bool server_make_stream(uint64_t client);
/* Returns the number of queued bytes for this client; 0 when it is gone. */
size_t server_backlog(uint64_t client);
/* Handles the frames that stream_accepts_frames delayed. */
void server_resume(uint64_t client);
/* Stops reading from the client, and closes the connection when it has received the queued data. */
void server_finish(uint64_t client);

int64_t server_next_deadline(void);
void server_check_deadlines(int64_t now);

#endif
