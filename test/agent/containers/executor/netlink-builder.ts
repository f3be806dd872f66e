import type { NetlinkMessage } from '../../../../lib/network/netlink-message.ts';

/** Creates simple rtnetlink(7) messages. */

export const EEXIST = 17;
const AF_INET = 2;
const TYPES = { newLink: 16, deleteLink: 17, getLink: 18, newAddress: 20, newRoute: 24 } as const;
const FLAGS = { request: 1, acknowledge: 4, dump: 0x300, create: 0x600 } as const;
const LINK = { name: 3, info: 18, namespace: 28 } as const;
const HEADER_BYTES = 16;

function attribute(type: number, value: Uint8Array): Buffer {
  const padded = Buffer.alloc(4 + Math.ceil(value.length / 4) * 4);
  padded.writeUInt16LE(4 + value.length, 0);
  padded.writeUInt16LE(type, 2);
  padded.set(value, 4);
  return padded;
}

function text(value: string): Buffer {
  return Buffer.from(`${value}\0`);
}

function message(type: number, flags: number, body: Uint8Array, description: string): NetlinkMessage {
  const bytes = Buffer.alloc(HEADER_BYTES + body.length);
  bytes.writeUInt32LE(bytes.length, 0);
  bytes.writeUInt16LE(type, 4);
  bytes.writeUInt16LE(FLAGS.request | flags, 6);
  bytes.set(body, HEADER_BYTES);
  return { protocol: 0, bytes, namespaceOffset: null, tolerated: [], description };
}

function linkHeader(index: number, flags = 0, change = 0): Buffer {
  const header = Buffer.alloc(16);
  header.writeInt32LE(index, 4);
  header.writeUInt32LE(flags, 8);
  header.writeUInt32LE(change, 12);
  return header;
}

/** Creates a veth pair, whose peer goes to the namespace whose descriptor the keeper adds. */
export function createVeth(name: string, peerName: string): NetlinkMessage {
  const namespace = attribute(LINK.namespace, Buffer.alloc(4));
  const peer = Buffer.concat([linkHeader(0), attribute(LINK.name, text(peerName)), namespace]);
  const info = Buffer.concat([attribute(1, text('veth')), attribute(2, attribute(1, peer))]);
  const body = Buffer.concat([linkHeader(0), attribute(LINK.name, text(name)), attribute(LINK.info, info)]);
  const built = message(TYPES.newLink, FLAGS.acknowledge | FLAGS.create, body, `create veth ${name}`);
  // The descriptor is the last attribute.
  return { ...built, namespaceOffset: built.bytes.length - 4 };
}

/** Brings a link up. */
export function linkUp(name: string): NetlinkMessage {
  const body = Buffer.concat([linkHeader(0, 1, 1), attribute(LINK.name, text(name))]);
  return message(TYPES.newLink, FLAGS.acknowledge, body, `bring ${name} up`);
}

export function deleteLink(name: string): NetlinkMessage {
  const body = Buffer.concat([linkHeader(0), attribute(LINK.name, text(name))]);
  return message(TYPES.deleteLink, FLAGS.acknowledge, body, `delete ${name}`);
}

/** Requests one link by name, or all. */
export function getLink(name: string | null): NetlinkMessage {
  if (name === null) return message(TYPES.getLink, FLAGS.dump, linkHeader(0), 'list links');
  const body = Buffer.concat([linkHeader(0), attribute(LINK.name, text(name))]);
  return message(TYPES.getLink, FLAGS.acknowledge, body, `get ${name}`);
}

export function addAddress(index: number, address: readonly number[], prefix: number): NetlinkMessage {
  const header = Buffer.from([AF_INET, prefix, 0, 0, 0, 0, 0, 0]);
  header.writeUInt32LE(index, 4);
  const value = Buffer.from(address);
  const body = Buffer.concat([header, attribute(2, value), attribute(1, value)]);
  return message(
    TYPES.newAddress,
    FLAGS.acknowledge | FLAGS.create,
    body,
    `add address ${address.join('.')}`,
  );
}

export function addRoute(index: number, address: readonly number[]): NetlinkMessage {
  const RT_TABLE_MAIN = 254;
  const RTPROT_STATIC = 4;
  const RT_SCOPE_LINK = 253;
  const RTN_UNICAST = 1;
  const header = Buffer.from([
    AF_INET,
    32,
    0,
    0,
    RT_TABLE_MAIN,
    RTPROT_STATIC,
    RT_SCOPE_LINK,
    RTN_UNICAST,
    0,
    0,
    0,
    0,
  ]);
  const device = Buffer.alloc(4);
  device.writeUInt32LE(index);
  const body = Buffer.concat([header, attribute(1, Buffer.from(address)), attribute(4, device)]);
  return message(TYPES.newRoute, FLAGS.acknowledge | FLAGS.create, body, `add route to ${address.join('.')}`);
}
