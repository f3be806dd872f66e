import type { PortConfig, PortPolicy, PortProtocol, PublishMode } from '../domain/objects.ts';
import { UsageError } from '../errors.ts';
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
type PortOptions = Partial<Pick<PortConfig, 'protocol' | 'publishMode' | 'policy'>>;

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
      throw refusePort(text, `unknown field "${name}"; use published, target, protocol, mode or policy`);
  }
}

/** Pairs a published range with a target range; a single target is published on every port of the range. */
function pairRanges(
  text: string,
  published: PortRange | undefined,
  target: PortRange,
  { protocol = 'tcp', publishMode = 'ingress', policy }: PortOptions,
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
  }));
}

function parseShort(text: string): PortConfig[] {
  const refuse = (why: string) => refusePort(text, why);
  const { ports, protocol } = splitProtocol(text, refuse);
  const parts = ports.split(':');
  if (parts.length > 2)
    throw refuse('services publish on all addresses of a node and cannot be limited to one');
  const [first = '', second] = parts;
  if (second === undefined) return pairRanges(text, undefined, parsePortRange(first, refuse), { protocol });
  const published = first === '' ? undefined : parsePortRange(first, refuse);
  return pairRanges(text, published, parsePortRange(second, refuse), { protocol });
}

function parseLong(text: string): PortConfig[] {
  const refuse = (why: string) => refusePort(text, why);
  let target: PortRange | undefined;
  let published: PortRange | undefined;
  let options: PortOptions = {};
  for (const { name, value = '' } of parseFields('publish', text)) {
    if (name === 'target') target = parsePortRange(value, refuse);
    else if (name === 'published') published = value === '0' ? undefined : parsePortRange(value, refuse);
    else options = { ...options, ...parseOption(text, name, value) };
  }
  if (target === undefined) throw refuse('the field "target" is missing');
  if (options.publishMode === 'host' && options.policy !== undefined) {
    throw refuse('a port in host mode leads only to the task on its node and supports no policy');
  }
  return pairRanges(text, published, target, options);
}

/**
 * Parses a value of `--publish`: `[PUBLISHED:]TARGET[/PROTOCOL]` with ranges, or the fields
 * `published=,target=,protocol=,mode=,policy=`, where `proxy-protocol=off` is accepted too. For a published port of 0,
 * the cluster chooses one.
 */
export function parsePublish(text: string): PortConfig[] {
  return text.includes('=') ? parseLong(text) : parseShort(text);
}

/** Parses a value of `--publish-rm`, `[PUBLISHED:]TARGET[/PROTOCOL]`, as a test for ports. */
export function parsePublishRemoval(text: string): (port: PortConfig) => boolean {
  const removals = parsePublish(text);
  const anyProtocol = !text.includes('/') && !text.includes('protocol=');
  return (port) =>
    removals.some(
      (removal) =>
        removal.targetPort === port.targetPort &&
        (removal.publishedPort === 0 || removal.publishedPort === port.publishedPort) &&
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
}: PortConfig): string {
  if (publishMode === 'ingress' && policy === undefined) {
    const ports = publishedPort === 0 ? `${targetPort}` : `${publishedPort}:${targetPort}`;
    return protocol === 'tcp' ? ports : `${ports}/${protocol}`;
  }
  return [
    ...(publishedPort === 0 ? [] : [`published=${publishedPort}`]),
    `target=${targetPort}`,
    ...(protocol === 'tcp' ? [] : [`protocol=${protocol}`]),
    ...(publishMode === 'ingress' ? [] : [`mode=${publishMode}`]),
    ...(policy === undefined ? [] : [`policy=${policy}`]),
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
