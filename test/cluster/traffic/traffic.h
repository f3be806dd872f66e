/* Shared functions of the load program. It is a single static program, because images may have no libraries. */
#pragma once
#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>

/* Milliseconds since 1970. All processes of a trial use the clock of the same machine. */
int64_t now_ms(void);
void sleep_ms(int64_t duration_ms);

/* Opens a socket with a timeout for all calls. Returns -1 with errno after an error. */
int open_socket(int type, int64_t timeout_ms);
/* Resolves a name with the first server of /etc/resolv.conf, or parses an address. Returns 0, or -1 with `reason`. */
int resolve(const char *name, struct in_addr *address, const char **reason);

int serve(int port);
int ask(const char *host, int port);
int load(int argc, char **argv);
int probe(int argc, char **argv);
int forge(int argc, char **argv);
