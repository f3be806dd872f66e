/* Responses of resolvers. Only clients with the same resolvers share them. */
#ifndef SKEP_DNS_CACHE_H
#define SKEP_DNS_CACHE_H

#include "message.h"

/* Returns a response for the caller to free, with TTLs that are reduced by its age. It has no bytes if there is none. */
struct message cache_find(const struct query *query, const char *resolvers);
/* The response must have passed `is_response_to`. */
void cache_keep(const struct query *query, const char *resolvers, struct message response);

#endif
