import { ENODEV } from '../../lib/errno.ts';
import { describeError, SkepError } from '../../lib/errors.ts';
import type { NetlinkMessage } from '../../lib/network/netlink-message.ts';
import type { Log } from '../../lib/seams.ts';
import { OVERLAY_LINK } from './core/names.ts';
import { type SendNetlink, sendAll } from './kernel-port.ts';
import {
  GENERIC_HEAD_BYTES,
  genericMessage,
  getFamily,
  parseFamily,
} from './netlink/core/generic-netlink.ts';
import {
  bytesAttribute,
  NLM_F_ACK,
  NLM_F_REQUEST,
  nestedAttribute,
  parseAttributes,
  parseMessage,
  textAttribute,
} from './netlink/core/netlink-attributes.ts';

/** Constants of linux/ethtool_netlink.h. */
const FEATURES_SET = 12;
const FEATURES = { header: 1, wanted: 3, active: 4 } as const;
const HEADER_NAME = 2;
const BITSET_BITS = 3;
const BITS_BIT = 1;
const BIT = { name: 2, isSet: 3 } as const;

function setOffload(family: number, isOn: boolean): NetlinkMessage {
  const bit = nestedAttribute(BITS_BIT, [
    textAttribute(BIT.name, 'tx-checksum-ip-generic'),
    ...(isOn ? [bytesAttribute(BIT.isSet, new Uint8Array(0))] : []),
  ]);
  return genericMessage(
    { family, command: FEATURES_SET, flags: NLM_F_REQUEST | NLM_F_ACK },
    [
      nestedAttribute(FEATURES.header, [textAttribute(HEADER_NAME, OVERLAY_LINK)]),
      nestedAttribute(FEATURES.wanted, [nestedAttribute(BITSET_BITS, [bit])]),
    ],
    [ENODEV],
    `turn checksum offload of ${OVERLAY_LINK} ${isOn ? 'on' : 'off'}`,
  );
}

/** The answer to `setOffload` lists the features that have changed. */
function hasChanged(message: Uint8Array): boolean {
  const active = parseMessage(message, GENERIC_HEAD_BYTES)?.attributes.get(FEATURES.active);
  if (active === undefined) return false;
  return parseAttributes(active).some(({ type, bytes }) => type === BITSET_BITS && bytes.length > 0);
}

/**
 * Returns a function that turns the checksum offload of the overlay's device off while that is needed. NAT only corrupts
 * the outer checksum of a packet whose inner one is left to the hardware. Offload that an admin or an earlier daemon
 * turned off stays off.
 */
export function createOffloadSwitch({ send, log }: { readonly send: SendNetlink; readonly log: Log }) {
  let isTurnedOff = false;
  return async (needsOff: boolean): Promise<void> => {
    if (!needsOff && !isTurnedOff) return;
    try {
      const [answer] = await sendAll(send, [getFamily('ethtool')]);
      const family = parseFamily(answer?.messages ?? []);
      if (family === null) throw new SkepError('UNAVAILABLE', 'the kernel lacks CONFIG_ETHTOOL_NETLINK');
      const [change] = await sendAll(send, [setOffload(family, !needsOff)]);
      isTurnedOff = needsOff && (isTurnedOff || (change?.messages ?? []).some(hasChanged));
    } catch (thrown) {
      const effect = needsOff ? 'other nodes may not reach the tasks of this one' : 'it is slower';
      log('warn', `The checksum offload of the overlay could not be changed, so ${effect} until a reboot.`, {
        error: describeError(thrown),
      });
    }
  };
}
