/* The way from a query to its response. An exchange is one datagram, or a connection with one query at a time. */
#ifndef SKEP_DNS_EXCHANGE_H
#define SKEP_DNS_EXCHANGE_H

#include "channel.h"

void receive_datagrams(struct channel *udp);
void accept_connection(struct channel *tcp);
/* Call it once in each turn. Returns false if no exchange is left. */
bool advance_exchanges(int udp);

#endif
