/** Encodes transactions, tables, chains and rules of nftables, for changes without the nft program. */
import { joinBytes } from '../../../../lib/text/units.ts';
import {
  type Attribute,
  be32Attribute,
  bytesAttribute,
  encodeMessage,
  NETLINK_NETFILTER,
  NLM_F_ACK,
  NLM_F_APPEND,
  NLM_F_CREATE,
  NLM_F_EXCL,
  NLM_F_REQUEST,
  nestedAttribute,
  textAttribute,
} from '../../netlink/core/netlink-attributes.ts';

// Numbers from linux/netfilter/nfnetlink.h and nf_tables.h.
export const SUBSYSTEM_NFTABLES = 10;
const BATCH_BEGIN = 0x10;
const BATCH_END = 0x11;
const MESSAGE = { newTable: 0xa00, deleteTable: 0xa02, newChain: 0xa03, newRule: 0xa06 } as const;
const TABLE = { name: 1, flags: 2 } as const;
const CHAIN = { table: 1, name: 3, hook: 4, type: 7 } as const;
const HOOK = { number: 1, priority: 2 } as const;
const RULE = { table: 1, chain: 2, expressions: 4 } as const;
export const REGISTER = { verdict: 0, first: 1 } as const;
export const OPERATOR = { equal: 0, different: 1 } as const;

export interface Table {
  readonly family: number;
  readonly name: string;
}

export interface BaseChain {
  readonly name: string;
  readonly type: 'filter' | 'nat';
  readonly hook: number;
  readonly priority: number;
  /** The expressions of each rule. */
  readonly rules: readonly (readonly Attribute[])[];
}

export function request(
  type: number,
  flags: number,
  head: Uint8Array,
  attributes: readonly Attribute[],
): Uint8Array {
  return encodeMessage({
    protocol: NETLINK_NETFILTER,
    type,
    flags,
    head,
    attributes,
    tolerated: [],
    description: '',
  }).bytes;
}

export function transaction(messages: readonly Uint8Array[]): Uint8Array {
  return joinBytes([batchDelimiter(BATCH_BEGIN), ...messages, batchDelimiter(BATCH_END)]);
}

/** Returns the message that starts or ends a transaction: nfgenmsg with the subsystem in network order. */
function batchDelimiter(type: number): Uint8Array {
  const head = new Uint8Array([0, 0, SUBSYSTEM_NFTABLES >> 8, SUBSYSTEM_NFTABLES & 255]);
  return request(type, NLM_F_REQUEST, head, []);
}

/** The attributes of each expression have the numbers 1, 2, … in the order of `fields`. */
export function expression(name: string, ...fields: readonly (number | Attribute)[]): Attribute {
  const data = fields.map((field, index) =>
    typeof field === 'number' ? be32Attribute(index + 1, field) : nestedAttribute(index + 1, [field]),
  );
  return nestedAttribute(1, [textAttribute(1, name), nestedAttribute(2, data)]);
}

export const value = (bytes: Uint8Array) => bytesAttribute(1, bytes);
export const load = (source: 'ct' | 'meta', key: number) => expression(source, REGISTER.first, key);
export const compare = (operator: number, bytes: Uint8Array) =>
  expression('cmp', REGISTER.first, operator, value(bytes));

function change(
  { family }: Table,
  type: number,
  flags: number,
  attributes: readonly Attribute[],
): Uint8Array {
  return request(type, NLM_F_REQUEST | NLM_F_ACK | flags, new Uint8Array([family, 0, 0, 0]), attributes);
}

/** Returns the changes that create a table with one chain. They fail with EEXIST if the table exists. */
export function tableCreation(table: Table, flags: number, chain: BaseChain): readonly Uint8Array[] {
  const hook = [be32Attribute(HOOK.number, chain.hook), be32Attribute(HOOK.priority, chain.priority >>> 0)];
  return [
    change(table, MESSAGE.newTable, NLM_F_CREATE | NLM_F_EXCL, [
      textAttribute(TABLE.name, table.name),
      be32Attribute(TABLE.flags, flags),
    ]),
    change(table, MESSAGE.newChain, NLM_F_CREATE, [
      textAttribute(CHAIN.table, table.name),
      textAttribute(CHAIN.name, chain.name),
      nestedAttribute(CHAIN.hook, hook),
      textAttribute(CHAIN.type, chain.type),
    ]),
    ...chain.rules.map((expressions) =>
      change(table, MESSAGE.newRule, NLM_F_CREATE | NLM_F_APPEND, [
        textAttribute(RULE.table, table.name),
        textAttribute(RULE.chain, chain.name),
        nestedAttribute(RULE.expressions, expressions),
      ]),
    ),
  ];
}

export function tableRemoval(table: Table): Uint8Array {
  return change(table, MESSAGE.deleteTable, 0, [textAttribute(TABLE.name, table.name)]);
}
