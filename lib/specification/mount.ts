import type { BindRecursion, Mount, MountPropagation } from '../domain/container-spec.ts';
import { UsageError } from '../errors.ts';
import { formatByteCount, parseByteCount } from '../text/units.ts';
import {
  faultOfTmpfsOption,
  isTmpfsOptionWithoutEffect,
  PROPAGATIONS,
  plainTmpfsOptions,
  RECURSIONS,
} from '../validation/mount.ts';
import { LOCAL_DRIVER, volumeDriver } from '../validation/volume-driver.ts';
import { parseFields, readBooleanField } from './field.ts';

/** Docker's options for shared folders of virtual machines. They have no effect on Linux. */
const CONSISTENCIES = ['default', 'consistent', 'cached', 'delegated'];

/** Reports whether the source is `.`, `..`, or a path such as `./data` or `../data`. */
function isRelativePath(source: string): boolean {
  return /^\.{1,2}(?:\/|$)/.test(source);
}

function refuseMount(text: string, why: string): UsageError {
  return new UsageError(
    `invalid mount "${text}": ${why}`,
    'for example type=volume,source=data,target=/b or type=bind,source=/a,target=/b,readonly',
  );
}

interface MountFields {
  kind?: string;
  source?: string;
  target?: string;
  readOnly: boolean;
  propagation?: MountPropagation;
  recursive?: BindRecursion;
  /** The options of a tmpfs as in mount(8). */
  readonly options: string[];
  noCopy?: boolean;
  subpath?: string;
  /** Absent = `local`. */
  driverName?: string;
  readonly driverOptions: Record<string, string>;
}

function parsePropagation(text: string, value: string): MountPropagation {
  const propagation = PROPAGATIONS.find((known) => known === value);
  if (propagation === undefined)
    throw refuseMount(text, `bind-propagation must be one of ${PROPAGATIONS.join(', ')}, not "${value}"`);
  return propagation;
}

function parseRecursion(text: string, value: string): BindRecursion {
  const recursion = RECURSIONS.find((known) => known === value);
  if (recursion === undefined)
    throw refuseMount(text, `bind-recursive must be one of ${RECURSIONS.join(', ')}, not "${value}"`);
  return recursion;
}

/** Stores a boolean field, which is true without a value. Returns false for other fields. */
function storeBooleanField(fields: MountFields, name: string, value: string | undefined): boolean {
  if (name === 'readonly' || name === 'ro') fields.readOnly = readBooleanField('mount', name, value);
  else if (name === 'volume-nocopy') fields.noCopy = readBooleanField('mount', name, value);
  else if (name === 'bind-nonrecursive') {
    // `bind-nonrecursive` is Docker's older form of `bind-recursive=disabled`.
    fields.recursive = readBooleanField('mount', name, value) ? 'disabled' : 'enabled';
  } else return false;
  return true;
}

/** Returns the tmpfs option for a field; undefined for other fields. */
function tmpfsOption(text: string, name: string, value: string): string | undefined {
  if (name === 'tmpfs-opt') return value;
  if (name === 'tmpfs-size') {
    if (parseByteCount(value) === undefined && !value.endsWith('%'))
      throw refuseMount(text, `tmpfs-size must be a number of bytes, not "${value}"`);
    return `size=${value}`;
  }
  return name === 'tmpfs-mode' ? `mode=${value}` : undefined;
}

/** Stores a field whose value is free text. Returns false for other fields. */
function storeTextField(fields: MountFields, name: string, value: string): boolean {
  if (name === 'type') fields.kind = value.toLowerCase();
  else if (name === 'source' || name === 'src') fields.source = value;
  else if (name === 'target' || name === 'dst' || name === 'destination') fields.target = value;
  else if (name === 'volume-subpath') fields.subpath = value;
  else if (name === 'volume-opt') {
    const [option = '', ...rest] = value.split('=');
    fields.driverOptions[option] = rest.join('=');
  } else return false;
  return true;
}

function readFields(text: string): MountFields {
  const fields: MountFields = { readOnly: false, options: [], driverOptions: {} };
  for (const { name, value } of parseFields('mount', text)) {
    if (storeBooleanField(fields, name, value)) continue;
    if (value === undefined) throw refuseMount(text, `the field "${name}" needs a value`);
    if (storeTextField(fields, name, value)) continue;
    const option = tmpfsOption(text, name, value);
    if (option !== undefined) fields.options.push(option);
    else if (name === 'bind-propagation') fields.propagation = parsePropagation(text, value);
    else if (name === 'bind-recursive') fields.recursive = parseRecursion(text, value);
    else if (name === 'consistency' && CONSISTENCIES.includes(value)) continue;
    else if (name === 'volume-driver') {
      // Setting `noCopy` marks the mount as having volume fields, so that bind and tmpfs mounts reject the driver.
      fields.noCopy ??= false;
      if (value !== LOCAL_DRIVER) fields.driverName = value;
    } else throw refuseMount(text, `unknown field "${name}"`);
  }
  return fields;
}

function volumeMount(text: string, target: string, fields: MountFields): Mount {
  const { source, readOnly, propagation, options, noCopy, subpath } = fields;
  const driver = volumeDriver(fields.driverName, fields.driverOptions);
  if (propagation !== undefined) throw refuseMount(text, 'a volume does not support bind-propagation');
  if (options.length > 0) throw refuseMount(text, 'a volume does not support tmpfs fields');
  return {
    kind: 'volume',
    source: source ?? '',
    target,
    readOnly,
    ...(noCopy === true ? { noCopy } : {}),
    ...(subpath === undefined ? {} : { subpath }),
    ...(driver === undefined ? {} : { driver }),
  };
}

function bindMount(
  text: string,
  target: string,
  fields: MountFields,
  resolvePath: (path: string) => string,
): Mount {
  const { source, readOnly, propagation, recursive, options } = fields;
  if (source === undefined || source === '') throw refuseMount(text, 'the field "source" is missing');
  if (options.length > 0) throw refuseMount(text, 'a bind mount does not support tmpfs fields');
  return {
    kind: 'bind',
    source: isRelativePath(source) ? resolvePath(source) : source,
    target,
    readOnly,
    ...(propagation === undefined ? {} : { propagation }),
    ...(recursive === undefined ? {} : { recursive }),
  };
}

function tmpfsMount(text: string, target: string, fields: MountFields): Mount {
  const { source, readOnly, propagation, options } = fields;
  if (source !== undefined) throw refuseMount(text, 'a tmpfs mount does not support source');
  if (propagation !== undefined) throw refuseMount(text, 'a tmpfs mount does not support bind-propagation');
  const settings = readTmpfsOptions(options, (why) => refuseMount(text, why));
  return { kind: 'tmpfs', target, ...settings, readOnly: readOnly || settings.readOnly };
}

/**
 * Parses a value of `--mount` of the type volume (the default), bind or tmpfs. `resolvePath` makes the source of a bind
 * absolute when it starts with a dot. Throws UsageError.
 */
export function parseMount(text: string, resolvePath: (path: string) => string = (path) => path): Mount {
  const fields = readFields(text);
  const { target, noCopy, kind = 'volume' } = fields;
  if (target === undefined || target === '') throw refuseMount(text, 'the field "target" is missing');
  if (kind !== 'bind' && fields.recursive !== undefined)
    throw refuseMount(text, `a ${kind} mount does not support bind-recursive`);
  if (kind === 'volume') return volumeMount(text, target, fields);
  const hasDriver = Object.keys(fields.driverOptions).length > 0;
  if (noCopy !== undefined || fields.subpath !== undefined || hasDriver)
    throw refuseMount(text, `a ${kind} mount does not support volume fields`);
  if (kind === 'bind') return bindMount(text, target, fields, resolvePath);
  if (kind === 'tmpfs') return tmpfsMount(text, target, fields);
  throw refuseMount(text, `the type must be volume, bind or tmpfs, not "${kind}"`);
}

function tmpfsWords({ sizeBytes, mode, options }: Extract<Mount, { kind: 'tmpfs' }>): readonly string[] {
  return [
    ...(sizeBytes === undefined ? [] : [`tmpfs-size=${formatByteCount(sizeBytes)}`]),
    ...(mode === undefined ? [] : [`tmpfs-mode=${mode.toString(8)}`]),
    ...(options === undefined ? [] : options.split(',').map((option) => `tmpfs-opt=${option}`)),
  ];
}

export function formatMount(mount: Mount): string {
  const { kind, target, readOnly } = mount;
  const words = [`type=${kind}`];
  if (kind !== 'tmpfs' && mount.source !== '') words.push(`source=${mount.source}`);
  words.push(`target=${target}`);
  if (readOnly) words.push('readonly');
  if (kind === 'tmpfs') words.push(...tmpfsWords(mount));
  if (kind === 'volume') {
    if (mount.noCopy === true) words.push('volume-nocopy');
    if (mount.subpath !== undefined) words.push(`volume-subpath=${mount.subpath}`);
    if (mount.driver?.name !== undefined) words.push(`volume-driver=${mount.driver.name}`);
    for (const [name, value] of Object.entries(mount.driver?.options ?? {})) {
      const word = `volume-opt=${name}=${value}`;
      words.push(/[",]/.test(word) ? `"${word.replaceAll('"', '""')}"` : word);
    }
  }
  if (kind === 'bind') {
    if (mount.propagation !== undefined) words.push(`bind-propagation=${mount.propagation}`);
    if (mount.recursive !== undefined) words.push(`bind-recursive=${mount.recursive}`);
  }
  return words.join(',');
}

/** Settings from the options of a tmpfs. Each setting has the value of its last option. */
type TmpfsSettings = Pick<Extract<Mount, { kind: 'tmpfs' }>, 'readOnly' | 'sizeBytes' | 'mode' | 'options'>;

/** Parses options as in mount(8): `exec,size=64m,mode=1777,uid=1000`. Throws the error of `refuse`. */
export function readTmpfsOptions(
  words: readonly string[],
  refuse: (why: string) => UsageError,
): TmpfsSettings {
  let others: string[] = [];
  let readOnly = false;
  let sizeBytes: number | undefined;
  let mode: number | undefined;
  for (const word of words) {
    const [name = '', value = ''] = word.split('=', 2);
    const bytes = name === 'size' ? parseByteCount(value) : undefined;
    if (word === 'ro' || word === 'rw') {
      readOnly = word === 'ro';
    } else if (name === 'mode') {
      if (!/^[0-7]{1,5}$/.test(value)) throw refuse(`the mode "${value}" is not octal, such as 1777`);
      mode = Number.parseInt(value, 8);
    } else if (bytes !== undefined) {
      sizeBytes = bytes;
      others = others.filter((other) => !other.startsWith('size='));
    } else if (!isTmpfsOptionWithoutEffect(word)) {
      const fault = faultOfTmpfsOption(word);
      if (fault !== undefined) throw refuse(fault);
      // A size in percent is kept as an option, and replaces an earlier size in bytes.
      if (name === 'size') sizeBytes = undefined;
      others.push(word);
    }
  }
  const options = plainTmpfsOptions(others);
  return {
    readOnly,
    ...(sizeBytes === undefined ? {} : { sizeBytes }),
    ...(mode === undefined ? {} : { mode }),
    ...(options === undefined ? {} : { options }),
  };
}

/** Parses a value of `--tmpfs`: `TARGET[:OPTIONS]`. Throws UsageError. */
export function parseTmpfs(text: string): Mount {
  const [target = ''] = text.split(':', 1);
  const refuse = (why: string) =>
    new UsageError(`invalid tmpfs "${text}": ${why}`, 'use TARGET[:size=64m,mode=1777,uid=1000,exec,ro]');
  if (!target.startsWith('/')) throw refuse(`"${target}" is not an absolute path in the container`);
  const words = text.slice(target.length + 1).split(',');
  return { kind: 'tmpfs', target, ...readTmpfsOptions(words.filter(Boolean), refuse) };
}

/** Docker's options for SELinux labels. Volumes are always labelled for all containers. */
export const RELABELS: ReadonlyMap<string, 'private' | 'shared'> = new Map([
  ['z', 'shared'],
  ['Z', 'private'],
]);

function refuseVolume(text: string, why: string): UsageError {
  return new UsageError(
    `invalid volume "${text}": ${why}`,
    'use [SOURCE:]TARGET[:ro], with an absolute TARGET',
  );
}

interface VolumeOptions {
  readOnly: boolean;
  noCopy?: boolean;
  propagation?: MountPropagation;
  recursive?: BindRecursion;
  relabel?: 'private' | 'shared';
}

function parseOptions(text: string, words: string): VolumeOptions {
  const options: VolumeOptions = { readOnly: false };
  for (const word of words.split(',')) {
    const propagation = PROPAGATIONS.find((known) => known === word);
    const relabel = RELABELS.get(word);
    if (word === 'ro' || word === 'rw') options.readOnly = word === 'ro';
    else if (word === 'nocopy') options.noCopy = true;
    else if (word === 'bind-nonrecursive') options.recursive = 'disabled';
    else if (propagation !== undefined) options.propagation = propagation;
    else if (relabel !== undefined) options.relabel = relabel;
    else if (!CONSISTENCIES.includes(word)) throw refuseVolume(text, `unknown option "${word}"`);
  }
  return options;
}

/** Reports whether the source is a path, and not the name of a volume. */
function isPath(source: string): boolean {
  return source.startsWith('/') || isRelativePath(source);
}

/**
 * Parses a value of `--volume`: `TARGET` for an anonymous volume, `NAME:TARGET[:OPTIONS]` for a volume, and
 * `/PATH:TARGET[:OPTIONS]` for a file or directory of the node; `resolvePath` makes relative paths absolute. Throws
 * UsageError.
 */
export function parseVolume(text: string, resolvePath: (path: string) => string): Mount {
  const parts = text.split(':');
  if (parts.length > 3) throw refuseVolume(text, 'too many colons');
  const [first = '', second, words] = parts;
  const target = second ?? first;
  if (!target.startsWith('/'))
    throw refuseVolume(text, `"${target}" is not an absolute path in the container`);
  if (target === '/') throw refuseVolume(text, 'the target cannot be the root directory of the container');
  const { readOnly, noCopy, propagation, recursive, relabel } = parseOptions(text, words ?? 'rw');
  if (second === undefined) return { kind: 'volume', source: '', target, readOnly };
  if (first === '') throw refuseVolume(text, 'the source is empty');
  if (!isPath(first)) {
    if (propagation !== undefined || recursive !== undefined)
      throw refuseVolume(text, 'a named volume does not support propagation');
    return { kind: 'volume', source: first, target, readOnly, ...(noCopy === true ? { noCopy } : {}) };
  }
  if (noCopy === true) throw refuseVolume(text, 'nocopy works only with named volumes');
  return {
    kind: 'bind',
    source: resolvePath(first),
    target,
    readOnly,
    ...(propagation === undefined ? {} : { propagation }),
    ...(recursive === undefined ? {} : { recursive }),
    ...(relabel === undefined ? {} : { relabel }),
    // As in Docker, `--volume` creates a missing source, and `--mount` does not.
    createMountpoint: true,
  };
}
