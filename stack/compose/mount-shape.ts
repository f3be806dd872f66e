import type { Mount } from '../../lib/domain/container-spec.ts';
import { SkepError } from '../../lib/errors.ts';
import { parseVolume, RELABELS } from '../../lib/specification/mount.ts';
import { quote } from '../../lib/validation/rule.ts';
import type { Place } from '../text/place.ts';
import { type Mapping, mapping, scalar, textOf, type Value, valueAt } from '../text/tree.ts';
import { boolean, byteCount, fileMode, keyValues, text, word } from './scalars.ts';
import { fields, listOf, type Reading, type Shape } from './shape.ts';

const long = fields(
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

function flag(name: string, isSet: boolean | undefined, place: Place): readonly (readonly [string, Value])[] {
  return isSet === true ? [[name, scalar(true, place)]] : [];
}

function longForm(mount: Mount, place: Place): Value {
  const own: (readonly [string, Value])[] = [['type', scalar(mount.kind, place)]];
  if (mount.kind !== 'tmpfs' && mount.source !== '') own.push(['source', scalar(mount.source, place)]);
  own.push(['target', scalar(mount.target, place)], ...flag('read_only', mount.readOnly, place));
  if (mount.kind === 'volume' && mount.noCopy === true) {
    own.push(['volume', mapping(flag('nocopy', true, place), place)]);
  }
  if (mount.kind === 'bind') {
    const { propagation, recursive, relabel } = mount;
    const [word] = [...RELABELS].find(([, meant]) => meant === relabel) ?? [];
    const options = [
      ...(propagation === undefined ? [] : [['propagation', scalar(propagation, place)] as const]),
      ...(recursive === undefined ? [] : [['recursive', scalar(recursive, place)] as const]),
      ...(word === undefined ? [] : [['selinux', scalar(word, place)] as const]),
    ];
    if (options.length > 0) own.push(['bind', mapping(options, place)]);
  }
  return mapping(own, place);
}

function isKnownOption(word: string): boolean {
  try {
    return parseVolume(`/a:/b:${word}`, (path) => path) !== undefined;
  } catch {
    // Only for named volumes.
    return word === 'nocopy';
  }
}

/** Docker and Compose ignore unknown options. */
function withoutUnknownOptions(written: string, place: Place, path: string, reading: Reading): string {
  const [source, target, words, ...rest] = written.split(':');
  if (words === undefined || rest.length > 0) return written;
  const known = words.split(',').filter((word) => {
    const isKnown = isKnownOption(word);
    if (!isKnown) reading.findings.warn(place, `${path}: unknown volume option ${quote(word)}`);
    return isKnown;
  });
  return [source, target, ...(known.length === 0 ? [] : [known.join(',')])].join(':');
}

function readShort(written: string, place: Place, path: string, reading: Reading): Value | undefined {
  try {
    const isHome = written === '~' || written.startsWith('~/');
    const colon = written.indexOf(':');
    const plain =
      isHome && colon > 0 ? reading.resolvePath(written.slice(0, colon)) + written.slice(colon) : written;
    return longForm(
      parseVolume(withoutUnknownOptions(plain, place, path, reading), reading.resolvePath),
      place,
    );
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    reading.findings.refuse(place, `${path}: ${thrown.message}`, thrown.help);
    return undefined;
  }
}

/** Makes the source of a bind mount absolute, relative to the file. */
function withWholePath(mount: Mapping, reading: Reading): Mapping {
  const source = valueAt(mount, 'source');
  const written = textOf(source);
  if (textOf(valueAt(mount, 'type')) !== 'bind' || source === undefined || written === undefined)
    return mount;
  const entries = new Map(mount.entries);
  entries.set('source', {
    keyPlace: source.place,
    value: scalar(reading.resolvePath(written), source.place),
  });
  return { ...mount, entries };
}

/** The mounts of a container: `SOURCE:TARGET[:OPTIONS]` or a mapping. */
export const mounts: Shape = listOf(
  (item, path, reading) => {
    if (item.kind === 'scalar' && typeof item.value === 'string') {
      return readShort(item.value, item.place, path, reading);
    }
    const mount = long.read(item, path, reading);
    return mount?.kind === 'mapping' ? withWholePath(mount, reading) : undefined;
  },
  { unique: true, keyOf: (mount) => textOf(valueAt(mount, 'target')) ?? '' },
);
