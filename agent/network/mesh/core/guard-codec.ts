/*
 * `nft flush ruleset` removes the rules that keep strangers away from tasks, but leaves the routes to them. The guard
 * is a table that such a flush leaves, because the keeper owns it. It lets a new connection through to a task only if
 * the table of the mesh has seen it:
 *
 *     ct state established,related accept
 *     meta priority CHECKED_PRIORITY accept
 *     oifname { "skt*", "skep0", "skep-wg*" } drop
 *
 * Only the owner's socket can create the table, so it is encoded here and not by the nft program.
 */
import { ENOENT } from '../../../../lib/errno.ts';
import type { NetlinkMessage } from '../../../../lib/network/netlink-message.ts';
import { OVERLAY_LINK, TASK_LINK_PREFIX } from '../../core/names.ts';
import { ENCRYPTED_LINK_PREFIX } from '../../encryption/core/encryption-names.ts';
import {
  type Attribute,
  be32Attribute,
  NETLINK_KEPT_NETFILTER,
  nestedAttribute,
  u32Bytes,
} from '../../netlink/core/netlink-attributes.ts';
import { CHECKED_PRIORITY } from './mesh-ruleset.ts';
import {
  compare,
  expression,
  load,
  OPERATOR,
  REGISTER,
  tableCreation,
  tableRemoval,
  transaction,
  value,
} from './rule-codec.ts';

export const GUARD_TABLE = 'skep_guard';
const CHAIN_NAME = 'forward';
/** After the chain `forward` of the mesh. */
const CHAIN_PRIORITY = 1;

// Numbers from linux/netfilter.h and linux/netfilter/nf_tables.h.
export const FAMILY_INET = 1;
const TABLE = { family: FAMILY_INET, name: GUARD_TABLE };
const TABLE_OWNER = 2;
const HOOK_FORWARD = 2;
const KEY = { connectionState: 0, priority: 2, outputName: 7 } as const;
const STATE = { established: 2, related: 4 } as const;
const VERDICT = { drop: 0, accept: 1 } as const;

const decide = (verdict: number) =>
  expression('immediate', REGISTER.verdict, nestedAttribute(2, [be32Attribute(1, verdict)]));

function guardRules(): readonly (readonly Attribute[])[] {
  const zero = u32Bytes(0);
  const states = value(u32Bytes(STATE.established | STATE.related));
  // A name without the final NUL is a prefix.
  const links = [TASK_LINK_PREFIX, `${OVERLAY_LINK}\0`, ENCRYPTED_LINK_PREFIX];
  return [
    [
      load('ct', KEY.connectionState),
      expression('bitwise', REGISTER.first, REGISTER.first, zero.length, states, value(zero)),
      compare(OPERATOR.different, zero),
      decide(VERDICT.accept),
    ],
    [load('meta', KEY.priority), compare(OPERATOR.equal, u32Bytes(CHECKED_PRIORITY)), decide(VERDICT.accept)],
    ...links.map((link) => [
      load('meta', KEY.outputName),
      compare(OPERATOR.equal, new TextEncoder().encode(link)),
      decide(VERDICT.drop),
    ]),
  ];
}

function asOwner(
  changes: readonly Uint8Array[],
  tolerated: readonly number[],
  description: string,
): NetlinkMessage {
  return {
    protocol: NETLINK_KEPT_NETFILTER,
    bytes: transaction(changes),
    namespaceOffset: null,
    tolerated,
    description,
  };
}

export function createGuard(): NetlinkMessage {
  const changes = tableCreation(TABLE, TABLE_OWNER, {
    name: CHAIN_NAME,
    type: 'filter',
    hook: HOOK_FORWARD,
    priority: CHAIN_PRIORITY,
    rules: guardRules(),
  });
  return asOwner(changes, [], `create table ${GUARD_TABLE}`);
}

/** Succeeds when there is no guard. */
export function deleteGuard(): NetlinkMessage {
  return asOwner([tableRemoval(TABLE)], [ENOENT], `delete table ${GUARD_TABLE}`);
}
