import type { AllowStep, IngressUser } from '../domain/objects.ts';
import {
  blockContains6,
  parseAddress,
  parseAddress6,
  parseBlock,
  parseBlock6,
} from '../network/ip-address.ts';
import { invalid, quote } from '../text/requirements.ts';

/** Text that begins like a hash of a known kind: `$2y$05$…`, or `{SHA}…` of htpasswd. */
const HASH_LIKE =
  /^(?:\$(?:[13567]|2[abxy]?|g?y|apr1|md5|sha1|scrypt|argon2\w*|pbkdf2[\w-]*)\$|\{SHA\}.{28}$)/i;
/** The hash formats of crypt(5) in Debian 12. HAProxy uses crypt to check passwords. */
const HASHES = [
  /^\$1\$[^$]{0,8}\$[./\w]{22}$/,
  /^\$5\$(?:rounds=\d+\$)?[^$]{0,16}\$[./\w]{43}$/,
  /^\$6\$(?:rounds=\d+\$)?[^$]{0,16}\$[./\w]{86}$/,
  /^\$2[aby]\$\d\d\$[./\w]{53}$/,
  /^\$(?:y|gy|7)\$[./\w$]{40,200}$/,
];
/** The hash formats that only Apache's htpasswd has. */
const APACHE_HASHES = [/^\$apr1\$[./\w]{0,8}\$[./\w]{22}$/, /^\{SHA\}[+/\w]{27}=$/];

export function isPasswordHash(text: string): boolean {
  return isApacheHash(text) || HASHES.some((hash) => hash.test(text));
}

export function isApacheHash(text: string): boolean {
  return APACHE_HASHES.some((hash) => hash.test(text));
}

/** Reports whether the user meant a hash and not a password. */
export function looksHashed(text: string): boolean {
  return HASH_LIKE.test(text);
}

/** Splits `NAME:PASSWORD`. Throws INVALID_ARGUMENT. */
export function splitUser(text: string): readonly [name: string, password: string] {
  const [, name = '', password = ''] = /^([^:]*):(.*)$/s.exec(text.trim()) ?? [];
  if (name === '' || password === '')
    throw invalid('domain user', 'the name or the password is missing', 'use NAME:PASSWORD');
  return [name, password];
}

/** Parses `NAME:HASH` as htpasswd writes it. Throws INVALID_ARGUMENT for hashes that HAProxy cannot check. */
export function parseUser(text: string): IngressUser {
  const [name, passwordHash] = splitUser(text);
  requirePasswordHash(name, passwordHash);
  requireQuickHashes([{ name, passwordHash }]);
  return { name, passwordHash };
}

/** A check holds up other sites, and HAProxy ends itself if one takes about two seconds. */
const MAX_CHECK_MS = 600;
/** HAProxy tries the hash of each user at each reload. */
const MAX_LOAD_MS = 10_000;

/** Estimates how long a server needs to check a password. */
function checkMs(hash: string): number {
  const [, kind = '', cost = ''] = hash.split('$');
  if (kind.startsWith('2')) return 2 ** Number(cost) / 16;
  if (kind === '5' || kind === '6') return Number(/^rounds=(\d+)$/.exec(cost)?.[1] ?? 5_000) / 2_000;
  // Up to 128 MB, with the parameters that libxcrypt writes.
  if (kind === 'y' || kind === 'gy')
    return /^j[./\d][5T]$/.test(cost) ? 25 : /^j[A-C]T$/.test(cost) ? 200 : Infinity;
  if (kind === '7') return /^[./\dA-D][./\dA-U]\.{4}\/\.{4}/.test(cost) ? 400 : Infinity;
  return 0;
}

/** Throws INVALID_ARGUMENT if checking the passwords would harm the other sites of a node. */
export function requireQuickHashes(users: readonly IngressUser[]): void {
  const slow = users.find(({ passwordHash }) => checkMs(passwordHash) > MAX_CHECK_MS);
  const totalMs = users.reduce((sum, { passwordHash }) => sum + checkMs(passwordHash), 0);
  const advice = 'use a lower cost, as with htpasswd -nB -C 10';
  if (slow !== undefined)
    throw invalid(`domain user ${quote(slow.name)}`, `checking this hash would hold up all sites; ${advice}`);
  if (totalMs > MAX_LOAD_MS)
    throw invalid(
      'domain users',
      `loading their ${users.length} hashes would hold up the changes of all sites; ${advice}`,
    );
}

/** Throws INVALID_ARGUMENT unless HAProxy can check the hash. */
export function requirePasswordHash(name: string, hash: string): void {
  if (isPasswordHash(hash)) return;
  const subject = `domain user ${quote(name)}`;
  const help = 'create it with htpasswd -nB, or give the password itself to --domain-auth';
  throw invalid(subject, 'the password is not a hash of htpasswd or crypt(5)', help);
}

/** Parses a CIDR block of client addresses, or a single address. Throws INVALID_ARGUMENT. */
export function parseClients(text: string): string {
  const trimmed = text.trim();
  const isSingle = (parseAddress(trimmed) ?? parseAddress6(trimmed)) !== undefined;
  const block = isSingle ? `${trimmed}/${trimmed.includes(':') ? 128 : 32}` : trimmed;
  if ((parseBlock(block) ?? parseBlock6(block)) !== undefined) return block;
  throw invalid(
    'allowed clients',
    `${quote(text)} is not an IP address or CIDR block`,
    'for example 10.0.0.0/8',
  );
}

/** Parses the URL of a login service, and returns it in its normal form. Throws INVALID_ARGUMENT. */
export function parseLogin(text: string): string {
  const url = /^\s*https?:\/\/\S{1,2000}\s*$/i.test(text) && URL.canParse(text) ? new URL(text) : undefined;
  if (url !== undefined && url.username + url.password + url.hash === '') return url.href;
  throw invalid(
    'domain login',
    'expected a URL with the name and port of a service, without a password or "#"',
    'for example http://authelia:9091/api/verify',
  );
}

/** HAProxy compares an IPv4 client with IPv6 blocks as `::ffff:a.b.c.d`. */
export function hasAllOfIpv4(text: string): boolean {
  const block = parseBlock6(text);
  if (block === undefined) return text === '0.0.0.0/0';
  return block.prefixLength <= 96 && blockContains6(block, 0xffffn << 32n);
}

/** Reports whether an allow list keeps anybody out who comes by IPv4, as most clients can. */
export function limitsClients(allow: AllowStep | undefined): boolean {
  return allow !== undefined && !allow.blocks.some(hasAllOfIpv4);
}
