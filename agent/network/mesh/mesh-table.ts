import type { NetworkState } from '../../../lib/domain/assignment.ts';
import { ENOENT } from '../../../lib/errno.ts';
import { describeError } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import type { LocalPort } from '../core/address.ts';
import { encryptionStage } from '../core/underlay.ts';
import { type SendNetlink, sendAll } from '../kernel-port.ts';
import {
  encodeMessage,
  NETLINK_NETFILTER,
  NLM_F_ACK,
  NLM_F_REQUEST,
  textAttribute,
} from '../netlink/core/netlink-attributes.ts';
import { createGuard, deleteGuard, FAMILY_INET, GUARD_TABLE } from './core/guard-codec.ts';
import { FAMILY_NUMBERS, type MeshFamily } from './core/mesh-family.ts';
import { MESH_TABLE, QUERY_CHAIN } from './core/mesh-ruleset.ts';

// Numbers from linux/netfilter/nfnetlink.h and nf_tables.h.
const GET_TABLE = (10 << 8) | 1;
const GET_CHAIN = (10 << 8) | 4;
const GET_GENERATION = (10 << 8) | 16;
const TABLE_NAME = 1;
const CHAIN_NAME = 3;

/** Asks for a number that grows with each change of any table. */
export const READ_GENERATION = encodeMessage({
  protocol: NETLINK_NETFILTER,
  type: GET_GENERATION,
  flags: NLM_F_REQUEST | NLM_F_ACK,
  head: new Uint8Array(4),
  attributes: [],
  tolerated: [],
  description: 'read the generation of the ruleset',
});

/** With `chain`, reports whether the table has this chain. */
async function hasTable(send: SendNetlink, family: number, name: string, chain?: string): Promise<boolean> {
  const request = encodeMessage({
    protocol: NETLINK_NETFILTER,
    type: chain === undefined ? GET_TABLE : GET_CHAIN,
    flags: NLM_F_REQUEST | NLM_F_ACK,
    head: new Uint8Array([family, 0, 0, 0]),
    attributes: [
      textAttribute(TABLE_NAME, name),
      ...(chain === undefined ? [] : [textAttribute(CHAIN_NAME, chain)]),
    ],
    tolerated: [ENOENT],
    description: `find table ${name}`,
  });
  const [answer] = await sendAll(send, [request]);
  return answer?.errno !== ENOENT;
}

/** Reports whether the table exists. Without it, published ports are closed and networks are not isolated. */
export function hasMeshTable(send: SendNetlink, family: MeshFamily = 'ip'): Promise<boolean> {
  return hasTable(send, FAMILY_NUMBERS[family], MESH_TABLE);
}

/** Reports whether the kernel moves DNS queries to another port. The tables of earlier versions do not. */
export function movesQueries(send: SendNetlink): Promise<boolean> {
  return hasTable(send, FAMILY_NUMBERS.ip, MESH_TABLE, QUERY_CHAIN);
}

/**
 * Reports whether the user has asked to keep strangers out. Other nodes have no guard, because it cannot be saved and
 * loaded again with the other tables.
 */
export function needsGuard(
  networkState: NetworkState,
  nodeId: string,
  localPorts: readonly LocalPort[],
): boolean {
  return (
    encryptionStage(networkState, nodeId) !== 'off' ||
    networkState.balancers.some(({ privatePorts = [] }) => privatePorts.length > 0) ||
    localPorts.some(({ hostAddress }) => !['', '0.0.0.0', '::'].includes(hostAddress))
  );
}

export type Guard = ReturnType<typeof followGuard>;

/** Keeps the table of guard-codec.ts in the kernel while it is needed. */
export function followGuard(send: SendNetlink, log: Log) {
  /** Undefined before the first call. */
  let wasNeeded: boolean | undefined;
  let hasWarned = false;
  let running = Promise.resolve();
  async function repair(isNeeded: boolean): Promise<void> {
    try {
      if (isNeeded !== (await hasTable(send, FAMILY_INET, GUARD_TABLE)))
        await sendAll(send, [isNeeded ? createGuard() : deleteGuard()]);
      hasWarned = false;
    } catch (thrown) {
      // An earlier keeper cannot own a table until it is taken over. The network itself works.
      if (!hasWarned)
        log('warn', 'The table that protects tasks after a flush of nftables cannot be changed; retrying.', {
          error: describeError(thrown),
        });
      hasWarned = true;
    }
  }
  const compare = (): Promise<void> => {
    running = running.then(() => (wasNeeded === undefined ? undefined : repair(wasNeeded)));
    return running;
  };
  return {
    /** Must be called after the table of the mesh is in the kernel. Never rejects. */
    async set(isNeeded: boolean): Promise<void> {
      if (isNeeded === wasNeeded) return;
      wasNeeded = isNeeded;
      await compare();
    },
    /** Creates the table again if the keeper has lost it, and repeats a failed change. Never rejects. */
    check: (): Promise<void> => (wasNeeded === true || hasWarned ? compare() : running),
  };
}
