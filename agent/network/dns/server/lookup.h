/* Finds what the table says about a question of a client. */
#ifndef SKEP_DNS_LOOKUP_H
#define SKEP_DNS_LOOKUP_H

#include "message.h"
#include <netinet/in.h>

/* Exactly one of both is set. */
struct finding {
  const char *answer, *resolvers;
};

struct finding look_up(struct in_addr client, const struct query *query);

#endif
