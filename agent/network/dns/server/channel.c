#include "channel.h"
#include <sys/socket.h>

/* More than the limits of connections and forwarded queries allow. */
enum { MAX_CHANNELS = 8192, MAX_WAIT_MS = 1000, PREFIX_BYTES = 2 };

static struct pollfd polls[MAX_CHANNELS];
static struct channel *channels[MAX_CHANNELS];
static size_t count;
static int64_t wake_at_ms = INT64_MAX;

void wake_for(struct channel *channel, short events) {
  if (channel->descriptor < 0) return;
  require(count < MAX_CHANNELS, "wait for so many sockets");
  channels[count] = channel;
  polls[count++] = (struct pollfd){.fd = channel->descriptor, .events = events};
}

void wake_at(int64_t time_ms) {
  if (time_ms < wake_at_ms) wake_at_ms = time_ms;
}

void await_events(void) {
  int64_t now = now_ms();
  wake_at(now + MAX_WAIT_MS);
  require(poll(polls, count, wake_at_ms < now ? 0 : (int)(wake_at_ms - now)) >= 0 || errno == EINTR, "wait");
  for (size_t index = 0; index < count; index++) channels[index]->is_ready = polls[index].revents != 0;
  count = 0;
  wake_at_ms = INT64_MAX;
}

static enum progress after_error(void) { return errno == EAGAIN || errno == EINTR ? WAITING : BROKEN; }

enum progress read_frame(struct channel *channel, struct message *message) {
  struct message *partial = &channel->partial;
  while (channel->done_bytes < PREFIX_BYTES + partial->length) {
    size_t done = channel->done_bytes;
    uint8_t *target = done < PREFIX_BYTES ? channel->prefix + done : partial->bytes + (done - PREFIX_BYTES);
    ssize_t length = read(channel->descriptor, target, PREFIX_BYTES + partial->length - done);
    if (length <= 0) return length == 0 ? BROKEN : after_error();
    channel->done_bytes += (size_t)length;
    if (channel->done_bytes != PREFIX_BYTES) continue;
    partial->length = get16((struct message){channel->prefix, PREFIX_BYTES}, 0);
    partial->bytes = allocate(partial->length);
  }
  *message = *partial;
  *partial = (struct message){0};
  channel->done_bytes = 0;
  return COMPLETE;
}

enum progress read_datagram(struct channel *channel, struct message *message, struct sockaddr_in *sender) {
  static uint8_t bytes[MAX_MESSAGE_BYTES];
  socklen_t size = sizeof *sender;
  ssize_t length = recvfrom(channel->descriptor, bytes, sizeof bytes, 0, sender, sender == NULL ? NULL : &size);
  if (length < 0) return after_error();
  *message = copy_message((struct message){bytes, (size_t)length});
  return COMPLETE;
}

enum progress write_frame(struct channel *channel, struct message message) {
  struct message frame = {allocate(PREFIX_BYTES + message.length), PREFIX_BYTES + message.length};
  set16(frame, 0, (unsigned)message.length);
  memcpy(frame.bytes + PREFIX_BYTES, message.bytes, message.length);
  size_t left = frame.length - channel->done_bytes;
  ssize_t length = write(channel->descriptor, frame.bytes + channel->done_bytes, left);
  enum progress progress = length < 0 ? after_error() : (size_t)length == left ? COMPLETE : WAITING;
  if (length > 0) channel->done_bytes = progress == COMPLETE ? 0 : channel->done_bytes + (size_t)length;
  free_message(&frame);
  return progress;
}

void close_channel(struct channel *channel) {
  close_descriptor(&channel->descriptor);
  free_message(&channel->partial);
  *channel = (struct channel){.descriptor = -1};
}
