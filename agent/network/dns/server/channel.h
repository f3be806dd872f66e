/* Sockets that never block, and the wait for them. Each turn of the loop says again what it waits for. */
#ifndef SKEP_DNS_CHANNEL_H
#define SKEP_DNS_CHANNEL_H

#include "message.h"
#include <netinet/in.h>
#include <poll.h>

struct channel {
  int descriptor;
  /* Set by `await_events`. */
  bool is_ready;
  /* Over TCP, a message follows its length, and is either being read or being written. */
  uint8_t prefix[2];
  size_t done_bytes;
  struct message partial;
};

enum progress { WAITING, COMPLETE, BROKEN };

/* The channel has to exist until `await_events` has returned. */
void wake_for(struct channel *channel, short events);
void wake_at(int64_t time_ms);
void await_events(void);

/* The caller frees a complete message. */
enum progress read_frame(struct channel *channel, struct message *message);
/* `sender` may be NULL. */
enum progress read_datagram(struct channel *channel, struct message *message, struct sockaddr_in *sender);
/* Call it with the same message until that is complete. */
enum progress write_frame(struct channel *channel, struct message message);
void close_channel(struct channel *channel);

#endif
