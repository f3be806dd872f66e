/* Builds responses. The caller frees them. */
#ifndef SKEP_DNS_RESPONSE_H
#define SKEP_DNS_RESPONSE_H

#include "message.h"

/* The answer of the table for a name that does not exist. */
#define ABSENT "absent"

size_t response_limit(const struct query *query);
/* `answer` is a value of the table. Records that do not fit are left out, and the response says so. */
struct message build_answer(const struct query *query, const char *answer);
struct message build_empty(const struct query *query, unsigned flags);
/* For a query of which only the header is readable. */
struct message build_format_error(const struct query *query);

#endif
