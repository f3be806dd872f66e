/* Asks the resolvers of a client, as docs/run/dns.md describes it. */
#ifndef SKEP_DNS_FORWARD_H
#define SKEP_DNS_FORWARD_H

#include "message.h"

struct race;

/* `resolvers` is a value of the table. The query has to exist as long as the race. */
struct race *start_race(const struct query *query, const char *resolvers);
/* Call it once in each turn. When it returns a response with bytes, the race has been freed. */
struct message advance_race(struct race *race);

#endif
