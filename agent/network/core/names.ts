/**
 * Names and numbers of network objects in the kernel, the same on every node. Several nodes on one machine have
 * separate network namespaces.
 */
import { OVERLAY_LINK, TASK_LINK_PREFIX } from '../../../lib/network/link-names.ts';

export { OVERLAY_LINK, TASK_LINK_PREFIX };

/** Fixed, so that messages can refer to the device in the same batch that creates it. */
export const OVERLAY_LINK_INDEX = 0x53_4b_45_50;
/** The next hop of every task. The node answers ARP and DNS there. */
export const GATEWAY_ADDRESS = '169.254.1.1';
/** The address of Docker's name server. Inside containers, it leads to `GATEWAY_ADDRESS`. */
export const DOCKER_RESOLVER_ADDRESS = '127.0.0.11';
export const DNS_PORT = 53;
/**
 * The port on which the name server really listens, so that other programs of the node can bind `DNS_PORT` on all
 * addresses. Only root can bind it, and it is below the ports that NFS clients choose.
 */
export const NAME_SERVER_PORT = 293;
export const LOOPBACK_INDEX = 1;
/** The IPv6 next hop of every task: the node's end of its link. */
export const LINK_GATEWAY6 = 'fe80::1';
/**
 * The pool of the nodes' IPv6 addresses on the overlay. The last 32 bits of an address are the node's IPv4 address. The
 * pool consists of unique local addresses (RFC 4193), and users cannot choose it as a subnet.
 */
export const ROUTER_POOL6 = 'fd53:4b45:5000::/96';
/** The source address of packets from a node to its own tasks: `GATEWAY_ADDRESS` in the pool above. */
export const GATEWAY_ADDRESS6 = 'fd53:4b45:5000::a9fe:101';
/** The MAC address of the node's end of every task link. A link has only two ends, so all links can share it. */
export const GATEWAY_MAC = '02:53:00:00:00:01';
/** Addresses for tasks without a network. They are valid only on their node, which masquerades outgoing traffic. */
export const LOCAL_POOL = '169.254.16.0/20';
/** The device inside a container. Its index is high, because a new namespace may already contain tunnel devices. */
export const CONTAINER_LINK = 'eth0';
export const CONTAINER_LINK_INDEX = 10_001;
export const OVERLAY_ID = 0x53_4b;
/** 1500 minus the 50 bytes of VXLAN over IPv4 (RFC 7348). See underlay.ts for other underlying networks. */
export const OVERLAY_MTU = 1450;
/** The RTPROT number of all routes and rules that Skep creates, by which it recognizes them. */
export const ROUTE_PROTOCOL = 83;
export const MAIN_TABLE = 254;
export const LOCAL_TABLE = 255;
/** The lowest priority, so that a subnet that the node itself is in stays reachable. */
export const PROHIBIT_METRIC = 0x7fff_ffff;
/** The kernel's default metric for IPv6 routes. */
export const ROUTE_METRIC6 = 1_024;
/**
 * Priorities of the policy rules. Packets without a mark jump from SKIP to END, and those from the overlay from INBOUND.
 * Marked packets find the rule of their peer at PEER. All come before Tailscale's rules (5210 to 5270), which would
 * send the reply to a client in a tailnet past the node that it has called.
 */
export const RULE_PRIORITY_SKIP = 5_190;
export const RULE_PRIORITY_INBOUND = 5_191;
export const RULE_PRIORITY_PEER = 5_192;
export const RULE_PRIORITY_END = 5_193;

const FNV_OFFSET = 0xcbf29ce484222325n;
const FNV_PRIME = 0x100000001b3n;
const SIXTY_FOUR_BITS = 0xffffffffffffffffn;
const NAME_DIGITS = 12;
const ALPHABET = 36n;
/** The first interface index of task links. The indexes are above the kernel's own, and below the sign bit. */
const FIRST_TASK_INDEX = 0x1000_0000;
const TASK_INDEX_SPAN = 0x3000_0000;

/** Returns the 64-bit FNV-1a hash of a text, to derive names and numbers from IDs. It is not cryptographic. */
export function fingerprint(text: string): bigint {
  let hash = FNV_OFFSET;
  for (let position = 0; position < text.length; position++) {
    hash = ((hash ^ BigInt(text.charCodeAt(position))) * FNV_PRIME) & SIXTY_FOUR_BITS;
  }
  return hash;
}

/** Names the node's end of a task's link. The name is stable across restarts, and fits IFNAMSIZ (15 characters). */
export function taskLinkName(taskId: string): string {
  let rest = fingerprint(taskId);
  let digits = '';
  for (let position = 0; position < NAME_DIGITS; position++) {
    digits += (rest % ALPHABET).toString(36);
    rest /= ALPHABET;
  }
  return TASK_LINK_PREFIX + digits;
}

/** The MAC address is derived from the link's name, because the task's IP addresses may change. */
export function taskMac(linkName: string): string {
  const digits = (fingerprint(`mac ${linkName}`) & 0xff_ffff_ffffn).toString(16).padStart(10, '0');
  return `02:${digits.match(/../g)?.join(':')}`;
}

/** Returns the preferred interface index for a task's link. */
export function taskLinkIndex(taskId: string): number {
  return FIRST_TASK_INDEX + Number(fingerprint(`index ${taskId}`) % BigInt(TASK_INDEX_SPAN));
}

export function freeTaskLinkIndex(taskId: string, used: ReadonlySet<number>): number {
  let index = taskLinkIndex(taskId);
  while (used.has(index)) index = FIRST_TASK_INDEX + ((index + 1 - FIRST_TASK_INDEX) % TASK_INDEX_SPAN);
  return index;
}
