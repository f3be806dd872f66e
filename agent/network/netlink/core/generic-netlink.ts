import { ENOENT } from '../../../../lib/errno.ts';
import type { NetlinkMessage } from '../../../../lib/network/netlink-message.ts';
import {
  type Attribute,
  encodeMessage,
  NLM_F_ACK,
  NLM_F_REQUEST,
  parseMessage,
  readU16,
  textAttribute,
} from './netlink-attributes.ts';

/** Constants of linux/genetlink.h. */
const NETLINK_GENERIC = 16;
const CONTROL_FAMILY = 16;
const CONTROL_GET_FAMILY = 3;
const CONTROL_FAMILY_ID = 1;
const CONTROL_FAMILY_NAME = 2;
const FAMILY_VERSION = 1;
export const GENERIC_HEAD_BYTES = 4;

export function genericMessage(
  { family, command, flags }: { readonly family: number; readonly command: number; readonly flags: number },
  attributes: readonly Attribute[],
  tolerated: readonly number[],
  description: string,
): NetlinkMessage {
  return encodeMessage({
    protocol: NETLINK_GENERIC,
    type: family,
    flags,
    // struct genlmsghdr.
    head: new Uint8Array([command, FAMILY_VERSION, 0, 0]),
    attributes,
    tolerated,
    description,
  });
}

/** Asks for the ID of a family of generic netlink. */
export function getFamily(name: 'wireguard' | 'ethtool'): NetlinkMessage {
  return genericMessage(
    { family: CONTROL_FAMILY, command: CONTROL_GET_FAMILY, flags: NLM_F_REQUEST | NLM_F_ACK },
    [textAttribute(CONTROL_FAMILY_NAME, name)],
    [ENOENT],
    `look for ${name}`,
  );
}

/** Parses the answer to `getFamily`; null when the kernel lacks the family. */
export function parseFamily(messages: readonly Uint8Array[]): number | null {
  for (const message of messages) {
    const id = parseMessage(message, GENERIC_HEAD_BYTES)?.attributes.get(CONTROL_FAMILY_ID);
    if (id !== undefined && id.length >= 2) return readU16(id, 0);
  }
  return null;
}
