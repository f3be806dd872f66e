import { ENOENT } from '../../../lib/errno.ts';
import { type SendNetlink, sendAll } from '../kernel-port.ts';
import {
  encodeMessage,
  NETLINK_NETFILTER,
  NLM_F_ACK,
  NLM_F_REQUEST,
  textAttribute,
} from '../netlink/core/netlink-attributes.ts';
import { FAMILY_NUMBERS } from './core/mesh-family.ts';
import { MESH_TABLE } from './core/mesh-ruleset.ts';

// Numbers from linux/netfilter/nfnetlink.h and nf_tables.h.
const GET_TABLE = (10 << 8) | 1;
const TABLE_NAME = 1;

/** Reports whether the table for IPv4 exists. Without it, published ports are closed and networks are not isolated. */
export async function hasMeshTable(send: SendNetlink): Promise<boolean> {
  const request = encodeMessage({
    protocol: NETLINK_NETFILTER,
    type: GET_TABLE,
    flags: NLM_F_REQUEST | NLM_F_ACK,
    head: new Uint8Array([FAMILY_NUMBERS.ip, 0, 0, 0]),
    attributes: [textAttribute(TABLE_NAME, MESH_TABLE)],
    tolerated: [ENOENT],
    description: 'find the table of the mesh',
  });
  const [answer] = await sendAll(send, [request]);
  return answer?.errno !== ENOENT;
}
