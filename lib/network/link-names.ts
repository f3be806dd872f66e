/** The overlay's VXLAN interface. */
export const OVERLAY_LINK = 'skep0';
/** The prefix of the host sides of task interfaces; nftables matches it as `skt*`. */
export const TASK_LINK_PREFIX = 'skt';
/** The label of the swarm's IPv4 addresses. Programs list them under this name, and not under their interface. */
export const ADDRESS_LABEL = 'skep-address';
