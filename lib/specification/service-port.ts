import type { PortAccess, PortConfig, PortPolicy, PortProtocol, PublishMode } from '../domain/objects.ts';
import { UsageError } from '../errors.ts';
import { canonicalRange, EVERY_ADDRESS, versionOfRange } from '../network/port-access.ts';
import { isSameData } from '../same-data.ts';
import { parseFields } from './field.ts';

const POLICIES: readonly PortPolicy[] = ['spread', 'source-hash', 'prefer-local', 'local-only'];
const MODES: readonly PublishMode[] = ['ingress', 'host'];

function refusePort(text: string, why: string): UsageError {
  return new UsageError(
    `invalid port "${text}": ${why}`,
    'for example 8080:80/tcp or published=8080,target=80,mode=host',
  );
}

/** The settings of a port other than its numbers. */
type PortOptions = Partial<Pick<PortConfig, 'protocol' | 'publishMode' | 'policy' | 'access'>>;

function oneOf<Word extends string>(text: string, name: string, words: readonly Word[], value: string): Word {
  const word = words.find((known) => known === value.toLowerCase());
  if (word === undefined) throw refusePort(text, `unknown ${name} "${value}"; use ${words.join(', ')}`);
  return word;
}

function parseOption(text: string, name: string, value: string): PortOptions {
  switch (name) {
    case 'protocol':
      return { protocol: parseProtocol(value, (why) => refusePort(text, why)) };
    case 'mode':
      return { publishMode: oneOf(text, name, MODES, value) };
    case 'policy':
      return { policy: oneOf(text, name, POLICIES, value) };
    case 'proxy-protocol':
      if (value.toLowerCase() === 'off') return {};
      throw refusePort(text, "proxy-protocol can only be off: tasks see the client's address without it");
    default:
      throw refusePort(
        text,
        `unknown field "${name}"; use published, target, protocol, mode, policy, host_ip or allow`,
      );
  }
}

function parseRange(name: string, written: string, refuse: Refuse): string {
  const plain = written.trim().replace(/^\[(.*)\](\/\d+)?$/, '$1$2');
  const range = canonicalRange(plain);
  if (range === undefined)
    throw refuse(`${name} "${written}" is not an IP address or a range such as 10.0.0.0/24`);
  // A packet never has such an address: the kernel receives it as IPv4.
  if (/^::ffff:[^:]+:[^:]+$/.test(range)) throw refuse(`write ${name} "${written}" as an IPv4 address`);
  const address = canonicalRange(plain.split('/')[0] ?? '');
  if (address !== range.split('/')[0])
    throw refuse(`${name} "${written}" can mean one address or its network; write ${address} or ${range}`);
  return range;
}

/** Returns the restriction for the host addresses and clients that a user wrote; no field if there is none. */
function accessOf(hosts: readonly string[], allowed: readonly string[], refuse: Refuse): PortOptions {
  const given = hosts.map((host) => parseRange('the host address', host, refuse));
  const addresses = given.some((address) => EVERY_ADDRESS.includes(address)) ? [] : [...new Set(given)];
  const clients = [...new Set(allowed.map((client) => parseRange('the allowed client', client, refuse)))];
  if (clients.some((client) => EVERY_ADDRESS.includes(client)))
    throw refuse('no client has the address 0.0.0.0 or ::; write 0.0.0.0/0 or ::/0 for all of them');
  return addresses.length + clients.length === 0 ? {} : { access: { addresses, clients } };
}

const HOST_FIELDS: readonly string[] = ['host_ip', 'host-ip'];

/** Parses the fields `host_ip=` and `allow=` alone; undefined if they restrict nothing. Throws UsageError. */
export function parseAccess(text: string): PortAccess | undefined {
  const refuse = (why: string) => new UsageError(why);
  if (text.trim() === '') throw refuse('it is empty');
  const hosts: string[] = [];
  const clients: string[] = [];
  for (const { name, value = '' } of parseFields('publish', text)) {
    if (HOST_FIELDS.includes(name)) hosts.push(value);
    else if (name === 'allow') clients.push(value);
    else throw refuse(`unknown field "${name}"; use host_ip or allow`);
  }
  return accessOf(hosts, clients, refuse).access;
}

/** Pairs a published range with a target range; a single target is published on every port of the range. */
function pairRanges(
  text: string,
  published: PortRange | undefined,
  target: PortRange,
  { protocol = 'tcp', publishMode = 'ingress', policy, access }: PortOptions,
): PortConfig[] {
  const targets = countPorts(target);
  const ports = published === undefined ? targets : countPorts(published);
  if (targets !== 1 && targets !== ports)
    throw refusePort(text, `the published range has ${ports} ports, but the target range has ${targets}`);
  return Array.from({ length: ports }, (_, offset) => ({
    protocol,
    targetPort: targets === 1 ? target.first : target.first + offset,
    publishedPort: published === undefined ? 0 : published.first + offset,
    publishMode,
    ...(policy === undefined ? {} : { policy }),
    ...(access === undefined ? {} : { access }),
  }));
}

/** Splits `127.0.0.1:80:80`, `[::1]:80:80` or `::1:80:80` into the host address, which may be empty, and the ports. */
export function splitHostAddress(text: string): { readonly address: string; readonly ports: string } {
  const parts = text.split(':');
  return { address: parts.slice(0, -2).join(':'), ports: parts.slice(-2).join(':') };
}

function parseShort(text: string): PortConfig[] {
  const refuse = (why: string) => refusePort(text, why);
  if (/^(\[.*\]|[\d.]+\.\d+):[^:]*$/.test(text))
    throw refuse('a host address needs both ports, as in 127.0.0.1:8080:80, or 127.0.0.1::80 for a free one');
  const { address, ports: numbers } = splitHostAddress(text);
  // An unset variable of the shell must not make the port public.
  if (address === '' && numbers !== text)
    throw refuse('the host address is empty; leave out its colon for a port that is open to everybody');
  const { ports, protocol } = splitProtocol(numbers, refuse);
  const options = { protocol, ...accessOf(address === '' ? [] : [address], [], refuse) };
  const [first = '', second] = ports.split(':');
  if (second === undefined) return pairRanges(text, undefined, parsePortRange(first, refuse), options);
  const published = first === '' ? undefined : parsePortRange(first, refuse);
  return pairRanges(text, published, parsePortRange(second, refuse), options);
}

function parseLong(text: string): PortConfig[] {
  const refuse = (why: string) => refusePort(text, why);
  let target: PortRange | undefined;
  let published: PortRange | undefined;
  let options: PortOptions = {};
  const hosts: string[] = [];
  const clients: string[] = [];
  for (const { name, value = '' } of parseFields('publish', text)) {
    if (name === 'target') target = parsePortRange(value, refuse);
    else if (name === 'published') published = value === '0' ? undefined : parsePortRange(value, refuse);
    else if (HOST_FIELDS.includes(name)) hosts.push(value);
    else if (name === 'allow') clients.push(value);
    else options = { ...options, ...parseOption(text, name, value) };
  }
  if (target === undefined) throw refuse('the field "target" is missing');
  if (options.publishMode === 'host' && options.policy !== undefined) {
    throw refuse('a port in host mode leads only to the task on its node and supports no policy');
  }
  return pairRanges(text, published, target, { ...options, ...accessOf(hosts, clients, refuse) });
}

/**
 * Parses a value of `--publish`: `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]` with ranges, or the fields
 * `published=,target=,protocol=,mode=,policy=,host_ip=,allow=`, where `proxy-protocol=off` is accepted too. For a
 * published port of 0, the cluster chooses one.
 */
export function parsePublish(text: string): PortConfig[] {
  return text.includes('=') ? parseLong(text) : parseShort(text);
}

/** Makes one port of those that differ only in their host addresses, which Compose users write on separate lines. */
export function joinHostAddresses(ports: readonly PortConfig[]): readonly PortConfig[] {
  const joined: PortConfig[] = [];
  const rest = ({ access, ...port }: PortConfig) => ({ ...port, clients: access?.clients });
  for (const port of ports) {
    const index = port.access?.addresses.length
      ? joined.findIndex(
          (other) =>
            other.targetPort === port.targetPort &&
            other.access?.addresses.length &&
            isSameData(rest(other), rest(port)),
        )
      : -1;
    const earlier = joined[index]?.access;
    if (earlier === undefined) joined.push(port);
    else {
      const addresses = [...new Set([...earlier.addresses, ...(port.access?.addresses ?? [])])];
      joined[index] = { ...port, access: { ...earlier, addresses } };
    }
  }
  return joined;
}

/** Parses a value of `--publish-rm` as a test for ports. A port with one of the given host addresses goes as a whole. */
export function parsePublishRemoval(text: string): (port: PortConfig) => boolean {
  const removals = parsePublish(text);
  const anyProtocol = !/\/[a-z]/i.test(text) && !text.includes('protocol=');
  return (port) =>
    removals.some(
      (removal) =>
        removal.targetPort === port.targetPort &&
        (removal.publishedPort === 0 || removal.publishedPort === port.publishedPort) &&
        (removal.access?.addresses ?? []).every((address) => port.access?.addresses.includes(address)) &&
        (anyProtocol || removal.protocol === port.protocol),
    );
}

/** Formats a port for {@link parsePublish}, in the short form if possible. */
export function formatPublish({
  protocol,
  targetPort,
  publishedPort,
  publishMode,
  policy,
  access: { addresses, clients } = { addresses: [], clients: [] },
}: PortConfig): string {
  if (publishMode === 'ingress' && policy === undefined && addresses.length <= 1 && clients.length === 0) {
    const host = addresses.map((address) => (versionOfRange(address) === 6 ? `[${address}]` : address));
    const published = publishedPort === 0 ? host.map(() => '') : [publishedPort];
    const ports = [...host, ...published, targetPort].join(':');
    return protocol === 'tcp' ? ports : `${ports}/${protocol}`;
  }
  return [
    ...(publishedPort === 0 ? [] : [`published=${publishedPort}`]),
    `target=${targetPort}`,
    ...(protocol === 'tcp' ? [] : [`protocol=${protocol}`]),
    ...(publishMode === 'ingress' ? [] : [`mode=${publishMode}`]),
    ...(policy === undefined ? [] : [`policy=${policy}`]),
    ...addresses.map((address) => `host_ip=${address}`),
    ...clients.map((client) => `allow=${client}`),
  ].join(',');
}

const PROTOCOLS: readonly PortProtocol[] = ['tcp', 'udp', 'sctp'];
/** The maximum size of a range, and of all ports of a service (lib/validation/service-spec.ts). */
const MAX_RANGE = 1_000;

/** One port or several consecutive ones. */
interface PortRange {
  readonly first: number;
  readonly last: number;
}

type Refuse = (why: string) => UsageError;

function parsePort(text: string, refuse: Refuse, minimum: number): number {
  const port = /^\d{1,5}$/.test(text) ? Number(text) : Number.NaN;
  if (!(port >= minimum && port <= 65_535)) throw refuse(`"${text}" is not a port number from 1 to 65535`);
  return port;
}

/** Parses `PORT` or `PORT-PORT`; `minimum` is 0 when 0 means "any port". Throws the error of `refuse`. */
export function parsePortRange(text: string, refuse: Refuse, minimum = 1): PortRange {
  const [from = '', to, ...rest] = text.split('-');
  if (rest.length > 0) throw refuse(`invalid port range "${text}", expected FIRST-LAST`);
  const first = parsePort(from, refuse, minimum);
  const last = to === undefined ? first : parsePort(to, refuse, minimum);
  if (last < first) throw refuse(`the range ${text} ends before it starts`);
  if (last - first >= MAX_RANGE) throw refuse(`the range ${text} has more than ${MAX_RANGE} ports`);
  return { first, last };
}

export function countPorts({ first, last }: PortRange): number {
  return last - first + 1;
}

/** Parses a protocol name, ignoring case. Throws the error of `refuse`. */
function parseProtocol(word: string, refuse: Refuse): PortProtocol {
  const protocol = PROTOCOLS.find((known) => known === word.toLowerCase());
  if (protocol === undefined) throw refuse(`unknown protocol "${word}"; use ${PROTOCOLS.join(', ')}`);
  return protocol;
}

/** Splits `PORTS/PROTOCOL`; the default is tcp. Throws the error of `refuse`. */
export function splitProtocol(
  text: string,
  refuse: Refuse,
): { readonly ports: string; readonly protocol: PortProtocol } {
  const [ports = '', word, ...rest] = text.split('/');
  if (rest.length > 0) throw refuse('it contains more than one "/"');
  return { ports, protocol: word === undefined ? 'tcp' : parseProtocol(word, refuse) };
}
