// The Ethernet frames that the guard of an address sends (agent/containers/keeper/one_shot/address.h).

import { addressBytes, familyOf, macBytes } from '../../core/address.ts';

const BROADCAST = 'ff:ff:ff:ff:ff:ff';
const ALL_NODES = { mac: '33:33:00:00:00:01', address: 'ff02::1' };
/** IEEE 802 leaves the type of claims to local use. */
const TYPES = { ipv4: 0x0800, arp: 0x0806, ipv6: 0x86dd, claim: 0x88b5 };
const MIN_FRAME_BYTES = 60;
const ICMP6 = 58;
const NEIGHBOUR_ADVERTISEMENT = 136;
const OVERRIDE_FLAG = 0x20;

const be16 = (value: number) => [value >>> 8, value & 0xff];

function frame(destination: string, source: string, type: number, payload: readonly number[]): Uint8Array {
  const content = [...macBytes(destination), ...macBytes(source), ...be16(type), ...payload];
  return Uint8Array.from(
    { length: Math.max(MIN_FRAME_BYTES, content.length) },
    (_, index) => content[index] ?? 0,
  );
}

/** RFC 5227, section 2.3. */
function arpAnnouncement(address: Uint8Array, mac: string): Uint8Array {
  const request = [...be16(1), ...be16(TYPES.ipv4), 6, 4, ...be16(1)];
  return frame(BROADCAST, mac, TYPES.arp, [
    ...request,
    ...macBytes(mac),
    ...address,
    ...new Uint8Array(6),
    ...address,
  ]);
}

/** RFC 4861, sections 4.4 and 7.2.6. */
function neighbourAdvertisement(address: Uint8Array, mac: string): Uint8Array {
  const ends = [...address, ...addressBytes(ALL_NODES.address)];
  const body = [OVERRIDE_FLAG, 0, 0, 0, ...address, 2, 1, ...macBytes(mac)];
  const length = be16(4 + body.length);
  const summed = [...ends, ...length, ...be16(ICMP6), NEIGHBOUR_ADVERTISEMENT, 0, ...body];
  const sum = summed.reduce((total, byte, index) => total + (index % 2 === 0 ? byte << 8 : byte), 0);
  const checksum = be16(0xffff - (sum % 0xffff || 0xffff));
  const header = [0x60, 0, 0, 0, ...length, ICMP6, 255, ...ends];
  return frame(ALL_NODES.mac, mac, TYPES.ipv6, [...header, NEIGHBOUR_ADVERTISEMENT, 0, ...checksum, ...body]);
}

export function announcementFrame(address: string, mac: string): Uint8Array {
  return (familyOf(address) === 4 ? arpAnnouncement : neighbourAdvertisement)(addressBytes(address), mac);
}

/** A mark, the address in 16 bytes, the generation in 8, and a byte that the guard sets while it has the address. */
export function claimFrame(address: string, mac: string, generation: number): Uint8Array {
  const payload = new Uint8Array(29);
  payload.set(new TextEncoder().encode(`skp${familyOf(address)}`));
  payload.set(addressBytes(address), 4);
  new DataView(payload.buffer).setBigUint64(20, BigInt(generation));
  return frame(BROADCAST, mac, TYPES.claim, [...payload]);
}
