import type { PortConfig } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { EVERY_ADDRESS } from '../../lib/network/port-access.ts';
import { parsePublish, splitHostAddress } from '../../lib/specification/service-port.ts';
import { quote } from '../../lib/text/requirements.ts';
import type { Position } from '../text/position.ts';
import { itemsOf, list, mapping, scalar, textOf, type Value, valueAt } from '../text/tree.ts';
import { integer, number, text, textOrNumber, word } from './scalars.ts';
import { fields, listOf, type ReadContext, type Schema } from './schema.ts';

const longSyntax = fields(
  {
    name: text,
    target: integer(1),
    published: textOrNumber,
    host_ip: text,
    protocol: word,
    app_protocol: text,
    mode: word,
    'x-allow': listOf((item, path, context) => text.read(item, path, context)),
  },
  { required: ['target'] },
);

function longForm(
  { publishMode, targetPort, publishedPort, protocol }: PortConfig,
  address: string,
  place: Position,
  lastPort?: number,
): Value {
  const published = lastPort === undefined ? publishedPort : `${publishedPort}-${lastPort}`;
  return mapping(
    [
      ...(address === '' ? [] : ([['host_ip', scalar(address, place)]] as const)),
      ['mode', scalar(publishMode, place)],
      ['target', scalar(targetPort, place)],
      ...(publishedPort === 0 ? [] : ([['published', scalar(published, place)]] as const)),
      ['protocol', scalar(protocol, place)],
    ],
    place,
  );
}

function readShort(written: string, place: Position, path: string, context: ReadContext): readonly Value[] {
  const { address, ports } = splitHostAddress(written);
  try {
    if (written.includes('=')) throw new SkepError('INVALID_ARGUMENT', `invalid port ${quote(written)}`);
    const found = parsePublish(ports);
    const plain = address.replace(/^\[(.*)\]$/, '$1');
    if (context.isOneNode !== true)
      return found.map((port) => longForm(port, EVERY_ADDRESS.includes(plain) ? '' : plain, place));
    // A container gets one port of a range, and a service all of them.
    const [first, second] = found;
    if (first !== undefined && first.targetPort === second?.targetPort)
      return [longForm(first, plain, place, found.at(-1)?.publishedPort)];
    return found.map((port) => longForm(port, plain, place));
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    context.findings.error(
      place,
      `${path}: ${thrown.message}`,
      'for example "8080:80", "53:53/udp" or "8000-8010:80"',
    );
    return [];
  }
}

/** Converts `published` to a number. Rejects a range for a service, which cannot pick one free port from it. */
function withPublished(port: Value, path: string, context: ReadContext): Value {
  const published = valueAt(port, 'published');
  if (port.kind !== 'mapping' || published === undefined) return port;
  const entries = new Map(port.entries);
  const isRange = /^\d+-\d+$/.test(textOf(published) ?? '');
  if (isRange && context.isOneNode === true) return port;
  const read = isRange ? undefined : number.read(published, `${path}.published`, context);
  if (read === undefined) {
    context.findings.error(
      published.place,
      `${path}.published must be a single port`,
      'write "8000-8010:80" for a range',
    );
  } else entries.set('published', { keyPlace: published.place, value: read });
  return { ...port, entries };
}

function keyOf(port: Value): string {
  const part = (key: string): string => textOf(valueAt(port, key)) ?? '';
  return `${part('host_ip')}:${part('published')}:${part('target')}/${part('protocol') || 'tcp'}`;
}

/** Reports whether variables leave the host address of a port empty, which would make it public. */
function lacksAddress(port: Value): boolean {
  const value = valueAt(port, 'host_ip') ?? port;
  if (value.kind !== 'scalar' || !/^\[?\$/.test(value.template ?? '')) return false;
  // An empty default says that the author means all addresses.
  if (/^\$\{\w+:?-\}/.test(value.template ?? '')) return false;
  return value === port ? /^(\[\])?:[^:]*:[^:]*$/.test(String(value.value)) : value.value === '';
}

/** Merges the ports of two files. A repeated port keeps its allowed clients, unless it has an own `x-allow`. */
function mergePorts(base: Value, over: Value): Value {
  const merged = new Map<string, Value>();
  for (const port of [...itemsOf(base), ...itemsOf(over)]) {
    const earlier = merged.get(keyOf(port));
    const allowed = earlier?.kind === 'mapping' ? earlier.entries.get('x-allow') : undefined;
    const inherits = allowed !== undefined && port.kind === 'mapping' && !port.entries.has('x-allow');
    merged.set(
      keyOf(port),
      inherits ? { ...port, entries: new Map(port.entries).set('x-allow', allowed) } : port,
    );
  }
  return { ...base, ...list([...merged.values()], base.place) };
}

const portList = listOf(
  (item, path, context) => {
    if (lacksAddress(item)) {
      const help = 'set its variable; 0.0.0.0 opens the port on all addresses';
      context.findings.error(item.place, `${path}: the host address is empty`, help);
      return undefined;
    }
    if (item.kind === 'scalar' && item.value !== null && typeof item.value !== 'boolean') {
      return readShort(item.written ?? String(item.value), item.place, path, context);
    }
    const port = longSyntax.read(item, path, context);
    if (port === undefined) return undefined;
    return withPublished(port, path, context);
  },
  { unique: true },
);

/** Published ports: `8080:80/tcp` with ranges, a number, or a mapping. */
export const ports: Schema = { ...portList, merge: mergePorts };
