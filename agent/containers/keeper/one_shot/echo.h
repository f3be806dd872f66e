/* skep-keeper --echo: ICMP for the daemon, because Node.js has no raw sockets. */
#ifndef SKEP_ECHO_H
#define SKEP_ECHO_H

/*
 * Sends an echo request to each IPv4 address on standard input, and writes the sender of each reply to standard
 * output, both as four bytes. Returns the exit code at the end of the input.
 */
int relay_echoes(void);

#endif
