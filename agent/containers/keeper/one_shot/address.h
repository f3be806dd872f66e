/* skep-keeper --address: keeps an address of the swarm on an interface, also without the daemon. */
#ifndef SKEP_ADDRESS_H
#define SKEP_ADDRESS_H

enum { ADDRESS_ARGUMENTS = 6, EXIT_SUPERSEDED = 3 };

/*
 * The arguments are a name by which the process is found, the index of the interface, and four messages in hexadecimal
 * (agent/network/addresses/core/frames.ts): the requests that add and delete the address, its announcement, and its
 * claim. The last two are empty for an address that is not announced.
 *
 * Writes a line to standard output once it has the address. Deletes it and returns 0 on SIGTERM, and EXIT_SUPERSEDED
 * when another machine claims a later generation.
 */
int guard_address(char **arguments);

#endif
