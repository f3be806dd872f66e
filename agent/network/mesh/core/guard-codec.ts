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
import { OVERLAY_LINK, TASK_LINK_PREFIX } from '../../core/names.ts';
import { ENCRYPTED_LINK_PREFIX } from '../../encryption/core/encryption-names.ts';
import {
  type Attribute,
  be32Attribute,
  bytesAttribute,
  NETLINK_KEPT_NETFILTER,
  NLM_F_ACK,
  NLM_F_APPEND,
  NLM_F_CREATE,
  NLM_F_EXCL,
  NLM_F_REQUEST,
  nestedAttribute,
  textAttribute,
  u32Bytes,
} from '../../netlink/core/netlink-attributes.ts';
import type { NetlinkMessage } from '../../netlink/netlink-message.ts';
import { CHECKED_PRIORITY } from './mesh-ruleset.ts';
import { request, transaction } from './nft-codec.ts';

export const GUARD_TABLE = 'skep_guard';
const CHAIN_NAME = 'forward';
/** After the chain `forward` of the mesh. */
const CHAIN_PRIORITY = 1;

// Numbers from linux/netfilter.h and linux/netfilter/nf_tables.h.
export const FAMILY_INET = 1;
const MESSAGE = { newTable: 0xa00, deleteTable: 0xa02, newChain: 0xa03, newRule: 0xa06 } as const;
const TABLE = { name: 1, flags: 2 } as const;
const TABLE_OWNER = 2;
const CHAIN = { table: 1, name: 3, hook: 4, type: 7 } as const;
const HOOK = { number: 1, priority: 2 } as const;
const HOOK_FORWARD = 2;
const RULE = { table: 1, chain: 2, expressions: 4 } as const;
const REGISTER = { verdict: 0, first: 1 } as const;
const KEY = { connectionState: 0, priority: 2, outputName: 7 } as const;
const STATE = { established: 2, related: 4 } as const;
const OPERATOR = { equal: 0, different: 1 } as const;
const VERDICT = { drop: 0, accept: 1 } as const;

/** The attributes of each expression have the numbers 1, 2, … in the order of `fields`. */
function expression(name: string, ...fields: readonly (number | Attribute)[]): Attribute {
  const data = fields.map((field, index) =>
    typeof field === 'number' ? be32Attribute(index + 1, field) : nestedAttribute(index + 1, [field]),
  );
  return nestedAttribute(1, [textAttribute(1, name), nestedAttribute(2, data)]);
}

const value = (bytes: Uint8Array) => bytesAttribute(1, bytes);
const load = (source: 'ct' | 'meta', key: number) => expression(source, REGISTER.first, key);
const compare = (operator: number, bytes: Uint8Array) =>
  expression('cmp', REGISTER.first, operator, value(bytes));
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

function change(type: number, flags: number, attributes: readonly Attribute[]): Uint8Array {
  return request(type, NLM_F_REQUEST | NLM_F_ACK | flags, new Uint8Array([FAMILY_INET, 0, 0, 0]), attributes);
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
  const hook = [be32Attribute(HOOK.number, HOOK_FORWARD), be32Attribute(HOOK.priority, CHAIN_PRIORITY)];
  const changes = [
    change(MESSAGE.newTable, NLM_F_CREATE | NLM_F_EXCL, [
      textAttribute(TABLE.name, GUARD_TABLE),
      be32Attribute(TABLE.flags, TABLE_OWNER),
    ]),
    change(MESSAGE.newChain, NLM_F_CREATE, [
      textAttribute(CHAIN.table, GUARD_TABLE),
      textAttribute(CHAIN.name, CHAIN_NAME),
      nestedAttribute(CHAIN.hook, hook),
      textAttribute(CHAIN.type, 'filter'),
    ]),
    ...guardRules().map((expressions) =>
      change(MESSAGE.newRule, NLM_F_CREATE | NLM_F_APPEND, [
        textAttribute(RULE.table, GUARD_TABLE),
        textAttribute(RULE.chain, CHAIN_NAME),
        nestedAttribute(RULE.expressions, expressions),
      ]),
    ),
  ];
  return asOwner(changes, [], `create table ${GUARD_TABLE}`);
}

/** Succeeds when there is no guard. */
export function deleteGuard(): NetlinkMessage {
  const removal = change(MESSAGE.deleteTable, 0, [textAttribute(TABLE.name, GUARD_TABLE)]);
  return asOwner([removal], [ENOENT], `delete table ${GUARD_TABLE}`);
}
