import { ENOENT } from '../../../lib/errno.ts';
import type { NetlinkMessage } from '../../../lib/network/netlink-message.ts';
import {
  type Attribute,
  be32Attribute,
  encodeMessage,
  NETLINK_NETFILTER,
  NLM_F_ACK,
  NLM_F_CREATE,
  NLM_F_DUMP,
  NLM_F_REQUEST,
  nestedAttribute,
  parseAttributes,
  parseMessage,
  textAttribute,
} from '../netlink/core/netlink-attributes.ts';
import { text } from '../netlink/core/netlink-parser.ts';
import { FAMILY_NUMBERS, type MeshFamily } from './core/mesh-family.ts';
import { MESH_TABLE } from './core/mesh-ruleset.ts';

// Numbers from linux/netfilter/nfnetlink.h and nf_tables.h.
const SUBSYSTEM_NFTABLES = 10 << 8;
const NEW_OBJECT = SUBSYSTEM_NFTABLES | 18;
const GET_OBJECT = SUBSYSTEM_NFTABLES | 19;
const DELETE_OBJECT = SUBSYSTEM_NFTABLES | 20;
const OBJECT_TABLE = 1;
const OBJECT_NAME = 2;
const OBJECT_TYPE = 3;
const OBJECT_DATA = 4;
const COUNTER_TYPE = 1;
const COUNTER_PACKETS = 2;
const HEAD_BYTES = 4;

function counterMessage(
  [type, flags]: readonly [type: number, flags: number],
  family: MeshFamily,
  attributes: readonly Attribute[],
  tolerated: readonly number[] = [],
): NetlinkMessage {
  return encodeMessage({
    protocol: NETLINK_NETFILTER,
    type,
    flags: NLM_F_REQUEST | flags,
    head: new Uint8Array([FAMILY_NUMBERS[family], 0, 0, 0]),
    attributes: [
      textAttribute(OBJECT_TABLE, MESH_TABLE),
      be32Attribute(OBJECT_TYPE, COUNTER_TYPE),
      ...attributes,
    ],
    tolerated,
    description: `counters of the mesh (${family})`,
  });
}

/** Builds the part of a transaction that creates or removes a counter. */
export function counterChange(family: MeshFamily, verb: 'gone' | 'added', name: string): NetlinkMessage {
  const named = textAttribute(OBJECT_NAME, name);
  return verb === 'gone'
    ? counterMessage([DELETE_OBJECT, NLM_F_ACK], family, [named])
    : counterMessage([NEW_OBJECT, NLM_F_ACK | NLM_F_CREATE], family, [
        named,
        nestedAttribute(OBJECT_DATA, []),
      ]);
}

/** Builds a request for the counters of a table. The answer is empty when the table does not exist. */
export function dumpCounters(family: MeshFamily): NetlinkMessage {
  return counterMessage([GET_OBJECT, NLM_F_DUMP], family, []);
}

/** Builds a request for one counter, which may be missing. */
export function readCounter(family: MeshFamily, name: string): NetlinkMessage {
  return counterMessage([GET_OBJECT, NLM_F_ACK], family, [textAttribute(OBJECT_NAME, name)], [ENOENT]);
}

export function parseCounters(messages: readonly Uint8Array[]): ReadonlyMap<string, number> {
  const counted = new Map<string, number>();
  for (const message of messages) {
    const attributes = parseMessage(message, HEAD_BYTES)?.attributes;
    const name = attributes?.get(OBJECT_NAME);
    const data = parseAttributes(attributes?.get(OBJECT_DATA) ?? new Uint8Array(0));
    const packets = data.find(({ type }) => type === COUNTER_PACKETS)?.bytes;
    if (name === undefined || packets?.length !== 8) continue;
    const value = new DataView(packets.buffer, packets.byteOffset).getBigUint64(0, false);
    counted.set(text(name), Number(value));
  }
  return counted;
}
