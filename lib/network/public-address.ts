import { parseSubnet, type Subnet, subnetsOverlap } from './ip-address.ts';

/** The blocks that the internet does not route. Those for documentation are left out, so examples act like servers. */
const NOT_PUBLIC: readonly Subnet[] = [
  '0.0.0.0/8',
  '10.0.0.0/8',
  // Carrier-grade NAT (RFC 6598), and VPNs such as Tailscale.
  '100.64.0.0/10',
  '127.0.0.0/8',
  '169.254.0.0/16',
  '172.16.0.0/12',
  '192.168.0.0/16',
  // Multicast and reserved addresses.
  '224.0.0.0/3',
].flatMap((block) => parseSubnet(block) ?? []);

const GLOBAL_UNICAST_6 = parseSubnet('2000::/3') as Subnet;

/** Reports whether the text is an IPv4 or IPv6 address that the internet can reach. A host name is none. */
export function isPublicAddress(text: string): boolean {
  const plain = text.replace(/^::ffff:(?=\d+\.)/i, '');
  const address = parseSubnet(`${plain}/${plain.includes(':') ? 128 : 32}`);
  if (address === undefined) return false;
  if ('v6' in address) return subnetsOverlap(GLOBAL_UNICAST_6, address);
  return !NOT_PUBLIC.some((block) => subnetsOverlap(block, address));
}
