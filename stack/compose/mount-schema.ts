import type { Mount } from '../../lib/domain/container-spec.ts';
import { SkepError } from '../../lib/errors.ts';
import { parseVolume, RELABELS } from '../../lib/specification/mount.ts';
import { quote } from '../../lib/text/requirements.ts';
import type { Position } from '../text/position.ts';
import { type Mapping, mapping, scalar, textOf, type Value, valueAt } from '../text/tree.ts';
import { boolean, byteCount, fileMode, keyValues, text, word } from './scalars.ts';
import { fields, listOf, type ReadContext, type Schema } from './schema.ts';

const longSyntax = fields(
  {
    type: word,
    source: text,
    target: text,
    read_only: boolean,
    consistency: text,
    bind: fields({ propagation: word, create_host_path: boolean, recursive: word, selinux: text }),
    volume: fields({ nocopy: boolean, subpath: text, labels: keyValues() }),
    tmpfs: fields({ size: byteCount, mode: fileMode }),
    image: fields({ subpath: text }),
    cluster: fields({}),
  },
  { required: ['type'] },
);

function flag(
  name: string,
  isSet: boolean | undefined,
  place: Position,
): readonly (readonly [string, Value])[] {
  return isSet === true ? [[name, scalar(true, place)]] : [];
}

function longForm(mount: Mount, place: Position): Value {
  const pairs: (readonly [string, Value])[] = [['type', scalar(mount.kind, place)]];
  if (mount.kind !== 'tmpfs' && mount.source !== '') pairs.push(['source', scalar(mount.source, place)]);
  pairs.push(['target', scalar(mount.target, place)], ...flag('read_only', mount.readOnly, place));
  if (mount.kind === 'volume' && mount.noCopy === true) {
    pairs.push(['volume', mapping(flag('nocopy', true, place), place)]);
  }
  if (mount.kind === 'bind') {
    const { propagation, recursive, relabel } = mount;
    const [word] = [...RELABELS].find(([, value]) => value === relabel) ?? [];
    const options = [
      ...(propagation === undefined ? [] : [['propagation', scalar(propagation, place)] as const]),
      ...(recursive === undefined ? [] : [['recursive', scalar(recursive, place)] as const]),
      ...(word === undefined ? [] : [['selinux', scalar(word, place)] as const]),
    ];
    if (options.length > 0) pairs.push(['bind', mapping(options, place)]);
  }
  return mapping(pairs, place);
}

function isKnownOption(word: string): boolean {
  try {
    return parseVolume(`/a:/b:${word}`, (path) => path) !== undefined;
  } catch {
    // `nocopy` is valid only for named volumes, so the bind mount above rejects it.
    return word === 'nocopy';
  }
}

/** Drops unknown options with a warning, because Docker and Compose ignore them. */
function withoutUnknownOptions(written: string, place: Position, path: string, context: ReadContext): string {
  const [source, target, words, ...rest] = written.split(':');
  if (words === undefined || rest.length > 0) return written;
  const known = words.split(',').filter((word) => {
    const isKnown = isKnownOption(word);
    if (!isKnown) context.findings.warn(place, `${path}: unknown volume option ${quote(word)}`);
    return isKnown;
  });
  return [source, target, ...(known.length === 0 ? [] : [known.join(',')])].join(':');
}

function hostPath(source: string, place: Position, { isPasted, findings, resolvePath }: ReadContext): string {
  if (isPasted && !source.startsWith('/'))
    findings.error(
      place,
      `${quote(source)} is relative, but a pasted file has no folder`,
      'use a volume, a config with content, or an absolute path on the nodes',
    );
  return resolvePath(source);
}

function readShort(written: string, place: Position, path: string, context: ReadContext): Value | undefined {
  const resolve = (source: string) => hostPath(source, place, context);
  try {
    const isHome = written === '~' || written.startsWith('~/');
    const colon = written.indexOf(':');
    const plain = isHome && colon > 0 ? resolve(written.slice(0, colon)) + written.slice(colon) : written;
    return longForm(parseVolume(withoutUnknownOptions(plain, place, path, context), resolve), place);
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    context.findings.error(place, `${path}: ${thrown.message}`, thrown.help);
    return undefined;
  }
}

/** Makes the source of a bind mount absolute, relative to the file. */
function withAbsoluteSource(mount: Mapping, context: ReadContext): Mapping {
  const source = valueAt(mount, 'source');
  const written = textOf(source);
  if (textOf(valueAt(mount, 'type')) !== 'bind' || source === undefined || written === undefined)
    return mount;
  const entries = new Map(mount.entries);
  entries.set('source', {
    keyPlace: source.place,
    value: scalar(hostPath(written, source.place, context), source.place),
  });
  return { ...mount, entries };
}

/** The mounts of a container: `SOURCE:TARGET[:OPTIONS]` or a mapping. */
export const mounts: Schema = listOf(
  (item, path, context) => {
    if (item.kind === 'scalar' && typeof item.value === 'string') {
      return readShort(item.value, item.place, path, context);
    }
    const mount = longSyntax.read(item, path, context);
    return mount?.kind === 'mapping' ? withAbsoluteSource(mount, context) : undefined;
  },
  { unique: true, keyOf: (mount) => textOf(valueAt(mount, 'target')) ?? '' },
);
