import { close } from 'node:fs';
import { constants } from 'node:os';
import { tryOr } from '../../lib/errors.ts';
import { loadSystemCalls } from '../../platform/system-calls.ts';
import type { KernelLink } from './core/kernel-state.ts';
import { OVERLAY_LINK, TASK_LINK_PREFIX } from './core/names.ts';
import { NETLINK_NETFILTER } from './netlink/core/netlink-attributes.ts';

// Numbers from linux/rtnetlink.h and linux/netfilter/nfnetlink.h.
const NETLINK_ROUTE = 0;
const ROUTE_GROUPS = {
  links: 1,
  neighbours: 3,
  addresses: 5,
  routes: 7,
  rules: 8,
  addresses6: 9,
  routes6: 11,
  rules6: 19,
  settings: 24,
  settings6: 25,
};
const NFTABLES_GROUP = 7;
const NEIGHBOUR_TYPES = [28, 29];
const TYPE_OFFSET = 4;
const LINK_OFFSET = 20;
/** More than a socket holds, so only a steady flood reaches it. */
const MAX_NOTICES = 1_000;

/** Tells when the kernel's network has to be read again, at a cost that does not depend on its size. */
export interface KernelChanges {
  /** Returns a number that has grown if anything may have changed. Neighbours on foreign `links` do not count. */
  version(links: readonly Pick<KernelLink, 'index' | 'name'>[]): number;
  close(): void;
}

/** For a kernel whose notices this process does not get. */
export function assumeChanges(): KernelChanges {
  let version = 0;
  return { version: () => ++version, close: () => undefined };
}

const maskOf = (groups: readonly number[]) => groups.reduce((mask, group) => mask | (1 << (group - 1)), 0);

function isForeignNeighbour(notice: Buffer, links: Parameters<KernelChanges['version']>[0]): boolean {
  if (!NEIGHBOUR_TYPES.includes(notice.readUInt16LE(TYPE_OFFSET))) return false;
  const name = links.find(({ index }) => index === notice.readInt32LE(LINK_OFFSET))?.name;
  return name !== undefined && name !== OVERLAY_LINK && !name.startsWith(TASK_LINK_PREFIX);
}

/** Follows the network namespace of this process. Each error counts as a change, as notices may be lost. */
export function followKernelChanges(): KernelChanges {
  const calls = tryOr(loadSystemCalls, undefined);
  if (calls === undefined) return assumeChanges();
  const sockets = [
    calls.joinNetlink(NETLINK_ROUTE, maskOf(Object.values(ROUTE_GROUPS))),
    calls.joinNetlink(NETLINK_NETFILTER, maskOf([NFTABLES_GROUP])),
  ];
  const notice = Buffer.alloc(LINK_OFFSET + 4);
  let version = 0;
  return {
    version(links) {
      for (const socket of sockets) {
        for (let count = 0; count < MAX_NOTICES; count++) {
          const length = calls.receive(socket, notice);
          if (length === -constants.errno.EAGAIN) break;
          if (length < notice.length || !isForeignNeighbour(notice, links)) version++;
          if (length < 0 && length !== -constants.errno.ENOBUFS) break;
        }
      }
      return version;
    },
    close() {
      for (const socket of sockets.splice(0)) if (socket >= 0) close(socket, () => undefined);
    },
  };
}
