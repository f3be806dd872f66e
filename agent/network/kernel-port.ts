import { SkepError } from '../../lib/errors.ts';
import type { NetlinkMessage } from '../../lib/network/netlink-message.ts';
import { pathExists } from '../../platform/files.ts';
import type { NetlinkAnswer } from '../containers/executor/executor.ts';
import {
  type ConnectionFilter,
  deleteConnection,
  dumpConnections,
  parseConnections,
  type TrackedConnection,
} from './connections/core/conntrack-codec.ts';
import type { KernelState } from './core/kernel-state.ts';
import { dumpMessage } from './netlink/core/netlink-codec.ts';
import {
  parseAddresses,
  parseForwarding,
  parseLinks,
  parseNeighbours,
  parseRoutes,
  parseRules,
} from './netlink/core/netlink-parser.ts';

/**
 * Sends netlink messages in order, in the network namespace of the node or of a running container, and returns one
 * answer for each. Rejects with NOT_FOUND when the container is not running.
 */
export type SendNetlink = (
  messages: readonly NetlinkMessage[],
  containerId?: string,
) => Promise<readonly NetlinkAnswer[]>;

/** The number of messages per frame to the keeper, so that a frame stays well below the limit of 1 MiB. */
const BATCH_MESSAGES = 1_000;
/** The number of refused changes that an error message describes. */
const MAX_NAMED_FAILURES = 3;
const HEADER_BYTES = 16;

/** A kernel can load its module for IPv6 later, but never unloads it. */
let hadIpv6 = false;

/** Reports whether the kernel supports IPv6, which may be missing or disabled by `ipv6.disable=1`. */
export async function kernelHasIpv6(): Promise<boolean> {
  hadIpv6 ||= await pathExists('/proc/net/if_inet6');
  return hadIpv6;
}

/** Sends messages in batches. If the kernel refuses a message, rejects with INTERNAL and sends no further batch. */
export async function sendAll(
  send: SendNetlink,
  messages: readonly NetlinkMessage[],
): Promise<readonly NetlinkAnswer[]> {
  const answers: NetlinkAnswer[] = [];
  for (let start = 0; start < messages.length; start += BATCH_MESSAGES) {
    const batch = messages.slice(start, start + BATCH_MESSAGES);
    const batchAnswers = await send(batch);
    const failures = batch.flatMap((message, index) => {
      const errno = batchAnswers[index]?.errno ?? 0;
      return errno === 0 || message.tolerated.includes(errno)
        ? []
        : [`${message.description}: errno ${errno}`];
    });
    if (failures.length > 0) {
      const named = failures.slice(0, MAX_NAMED_FAILURES).join('; ');
      throw new SkepError('INTERNAL', `the kernel refused ${failures.length} network changes: ${named}`);
    }
    answers.push(...batchAnswers);
  }
  return answers;
}

/** Returns the answers without their headers, which have the number of the request. */
export function contentOf(answers: readonly NetlinkAnswer[]): Buffer {
  return Buffer.concat(answers.flatMap(({ messages }) => messages.map((one) => one.subarray(HEADER_BYTES))));
}

/** Reads the part of the kernel's network state that plans are compared with. */
export async function readKernelState(send: SendNetlink): Promise<KernelState> {
  const kinds = ['links', 'addresses', 'routes', 'neighbours', 'forwarding', 'rules'] as const;
  const answers = await sendAll(send, kinds.map(dumpMessage));
  const messages = (index: number) => answers[index]?.messages ?? [];
  return {
    links: parseLinks(messages(0)),
    addresses: parseAddresses(messages(1)),
    routes: parseRoutes(messages(2)),
    neighbours: parseNeighbours(messages(3)),
    forwarding: parseForwarding(messages(4)),
    rules: parseRules(messages(5)),
  };
}

/** Returns the tracked connections that match the filters. Rejects if they exceed one netlink dump. */
export async function readConnections(
  send: SendNetlink,
  filters: readonly ConnectionFilter[],
): Promise<readonly TrackedConnection[]> {
  const answers = await sendAll(send, filters.map(dumpConnections));
  return answers.flatMap((answer) => parseConnections(answer.messages));
}

/** Connections that are already gone count as deleted. */
export async function deleteConnections(
  send: SendNetlink,
  connections: readonly TrackedConnection[],
): Promise<void> {
  await sendAll(send, connections.map(deleteConnection));
}
