import { invalidArgument } from '../errors.ts';
import {
  formatAddress,
  formatAddress6,
  parseAddress,
  parseAddress6,
  parseSubnet,
  subnetsOverlap,
} from './ip-address.ts';

const NOT_OF_SERVERS = [
  '0.0.0.0/8',
  '127.0.0.0/8',
  '169.254.0.0/16',
  '224.0.0.0/3',
  '::/8',
  'fe80::/10',
  'ff00::/8',
];
const MAX_NAME_LENGTH = 253;
const DNS_NAME = /^(\*\.)?([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z][a-z0-9-]{0,62}$/;

/** Returns undefined if the text is no IP address. */
export function canonicalIp(text: string): string | undefined {
  const [v4, v6] = [parseAddress(text), parseAddress6(text)];
  if (v4 !== undefined) return formatAddress(v4);
  return v6 === undefined ? undefined : formatAddress6(v6);
}

export function isInSubnet(address: string, cidr: string): boolean {
  const [one, subnet] = [parseSubnet(`${address}/${address.includes(':') ? 128 : 32}`), parseSubnet(cidr)];
  return one !== undefined && subnet !== undefined && subnetsOverlap(one, subnet);
}

/** Returns the spelling under which the swarm stores an IP address or a name. */
export function addressName(text: string): string {
  return canonicalIp(text) ?? text.toLowerCase().replace(/\.$/, '');
}

/** Throws INVALID_ARGUMENT unless visitors could use this result of `addressName`. */
export function checkAddressName(name: string): void {
  const reserved = NOT_OF_SERVERS.find((block) => isInSubnet(name, block));
  if (reserved !== undefined)
    throw invalidArgument(
      `${name} cannot be an address of the swarm: it is in the reserved block ${reserved}`,
    );
  if (canonicalIp(name) !== undefined || (name.length <= MAX_NAME_LENGTH && DNS_NAME.test(name))) return;
  throw invalidArgument(`"${name.slice(0, MAX_NAME_LENGTH)}" is neither an IP address nor a domain`, {
    help: 'for example 192.168.1.50, 2001:db8::50 or www.example.com, without a prefix length or port',
  });
}
