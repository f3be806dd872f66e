/* The sockets of the server. A new server gets those of the running one, with the queries that wait in them. */
#ifndef SKEP_DNS_LISTENERS_H
#define SKEP_DNS_LISTENERS_H

#include "channel.h"

struct listeners {
  struct channel udp, tcp, control;
  ino_t control_inode;
};

struct listeners open_listeners(struct sockaddr_in address);
/* Answers a connection to the control socket. For the daemon, that is a sign of life. */
void offer_listeners(const struct listeners *listeners);
bool has_successor(const struct listeners *listeners);

#endif
