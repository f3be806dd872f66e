/* Sends complete netlink requests from the agent, and returns the kernel's answers. */
#ifndef SKEP_NETLINK_H
#define SKEP_NETLINK_H

#include <stddef.h>
#include <stdint.h>

#include "protocol/steps.h"
#include "protocol/wire.h"

#define MAX_NETLINK_BYTES 262144u
#define NO_NAMESPACE UINT64_MAX
/* Stands for NETLINK_NETFILTER on the socket of netlink_exchange_kept. */
#define NETLINK_KEPT_NETFILTER 0x1000cu

/*
 * Sends a request and reads all answers. Returns 0 or the first errno in an answer, or -1 with errno when the socket
 * failed. The messages of a dump are added to `messages` if it is not NULL, and the kernel's error text is written to
 * `text`.
 */
int netlink_exchange(int protocol, const uint8_t *bytes, uint32_t length, struct writer *messages, char *text,
                     size_t text_size);

/*
 * Like netlink_exchange for netfilter, on a socket that stays open until the program ends. A table of nftables with
 * the flag `owner` lives as long as the socket that created it.
 */
int netlink_exchange_kept(const uint8_t *bytes, uint32_t length, struct writer *messages, char *text,
                          size_t text_size);

/*
 * Runs a netlink step. STEP_NUMBER is the protocol, and STEP_MODE the offset where the descriptor `container_net` is
 * inserted (NO_NAMESPACE = none). Returns 0, or -1 with errno. Tolerated errors count as success.
 */
int send_netlink_step(const struct step *step, int container_net, char *text, size_t text_size);

#endif
