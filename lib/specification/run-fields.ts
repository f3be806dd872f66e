import type { ContainerSpec, Mount } from '../domain/container-spec.ts';
import type { LocalContainerSpec, RestartRule } from '../domain/local-container.ts';
import type { Resources } from '../domain/objects.ts';
import { UsageError } from '../errors.ts';
import { containerFields, hostAddress } from './container-fields.ts';
import { valueLines } from './environment.ts';
import {
  type AppendableField,
  type Field,
  inside,
  labelsField,
  lensesOf,
  type ReadValue,
  readBoolean,
  readBytes,
  readCount,
  readCpus,
  readInteger,
  readLabel,
  readText,
  valueField,
  wordsField,
} from './field.ts';
import { parseMount, parseTmpfs, parseVolume } from './mount.ts';

const lens = lensesOf<LocalContainerSpec>();
const ofContainer = lensesOf<ContainerSpec>();
const ofResources = lensesOf<Resources>();

/** The lens of the container specification, whose fields are shared with services. */
export const CONTAINER_OF_RUN = lens('container');

const readRestart: ReadValue<RestartRule> = (text, refuse) => {
  if (text === '') return { name: 'no', maxRetries: 0 };
  if (text === 'no' || text === 'always' || text === 'unless-stopped') return { name: text, maxRetries: 0 };
  const onFailure = /^on-failure(?::(\d{1,9}))?$/.exec(text);
  if (onFailure === null)
    throw refuse('', 'use no, always, unless-stopped, on-failure or on-failure:MAX_RETRIES');
  return { name: 'on-failure', maxRetries: Number(onFailure[1] ?? 0) };
};

/** Parses a number of processes; 0 and -1 mean unlimited. */
const readProcessLimit: ReadValue<number> = (text, refuse) => {
  const count = readInteger(text, refuse);
  if (count < -1) throw refuse('expected a number of processes, or -1 for no limit');
  return Math.max(count, 0);
};

/** Parses `name:address` or `name=address`, and removes the brackets of an IPv6 address. */
const readHost: ReadValue<readonly string[]> = (text) => {
  const match = /^([^:=]+)[:=]\[?([^\]]+)\]?$/.exec(text);
  if (match === null) throw new UsageError(`invalid host "${text}"`, 'use NAME:ADDRESS');
  return [`${hostAddress(match[2] ?? '')} ${match[1]}`];
};

/** Returns a field that appends mounts. Validation rejects duplicate targets later, when all mounts are known. */
function mounts(read: (text: string, resolvePath: (path: string) => string) => Mount) {
  const field: AppendableField<ContainerSpec, Mount> = {
    read: (text, _refuse, { resolvePath = (path) => path }) => [read(text, resolvePath)],
    add: (spec, added) => ofContainer('mounts').put(spec, [...spec.mounts, ...added]),
  };
  return field;
}

/** The field for `--label-file`. Labels set by `--label` take precedence. */
const labelFiles: AppendableField<ContainerSpec, readonly [name: string, value: string]> = {
  read: (name, refuse, { files }) =>
    valueLines(files[name] ?? '').map(({ text }) =>
      readLabel(text, (why) => refuse(`${why}, not "${text}"`)),
    ),
  add: (spec, labels) => ofContainer('labels').put(spec, { ...Object.fromEntries(labels), ...spec.labels }),
};

/** Accepts only `local`, which scripts may pass. Other drivers are chosen per mount, with `volume-driver`. */
const volumeDriver: Field<ContainerSpec, string> = {
  read: (text, refuse) => {
    if (text === '' || text === 'local') return text;
    throw refuse(
      'only "local" is supported here; give the volume its driver with --mount volume-driver=NAME',
    );
  },
  set: (spec) => spec,
};

/** Parses `--cgroupns`. Returns an empty string for `private`, which is the default. */
const readCgroupns: ReadValue<string> = (text, refuse) => {
  if (text === 'host') return text;
  if (text === 'private' || text === '') return '';
  throw refuse('expected host or private');
};

/** Parses `NAME`, `NAME:ALIAS`, or `/NAME:/OWN/ALIAS` as Docker shows links, and returns `NAME:ALIAS`. */
const readLink: ReadValue<readonly string[]> = (text, refuse) => {
  const [target = '', alias, ...more] = text.split(':').map((part) => part.replace(/^\//, ''));
  if (target === '' || alias === '' || more.length > 0) throw refuse('expected NAME or NAME:ALIAS');
  return [`${target}:${alias?.replace(/^.*\//, '') ?? target}`];
};

const readUmask: ReadValue<number> = (text, refuse) => {
  if (!/^[0-7]{1,4}$/.test(text)) throw refuse('expected octal digits such as 0027');
  return Number.parseInt(text, 8);
};

/** The fields that only standalone containers have, or whose format differs from that of services. */
export const runFields = {
  name: valueField(lens('name'), readText),
  autoRemove: valueField(lens('autoRemove'), readBoolean),
  publishAll: valueField(lens('publishAll'), readBoolean),
  restart: valueField(lens('restart'), readRestart),
  memory: valueField(inside(lens('limits'), ofResources('memoryBytes')), readBytes, 0),
  cpus: valueField(inside(lens('limits'), ofResources('nanoCpus')), readCpus, 0),
  processes: valueField(inside(lens('limits'), ofResources('pids')), readProcessLimit, 0),
  memoryReservation: valueField(inside(lens('reservations'), ofResources('memoryBytes')), readBytes, 0),
  labelFiles,
  hosts: { ...containerFields.hosts, read: readHost },
  stopTimeout: valueField(
    ofContainer('stopGracePeriodMs'),
    (text, refuse) => readCount(text, refuse) * 1_000,
  ),
  volumeDriver,
  cgroupParent: valueField(lens('cgroupParent'), readText, ''),
  cgroupns: valueField(lens('cgroupnsMode'), readCgroupns, ''),
  domainname: valueField(lens('domainname'), readText, ''),
  macAddress: valueField(lens('macAddress'), readText, ''),
  annotations: labelsField(lens('annotations'), readLabel),
  umask: valueField(lens('umask'), readUmask),
  volumesFrom: wordsField(lens('volumesFrom')),
  links: { ...wordsField(lens('links')), read: readLink },
  stdinOnce: valueField(lens('stdinOnce'), readBoolean, false),
  mounts: mounts(parseMount),
  volumes: mounts(parseVolume),
  tmpfs: mounts(parseTmpfs),
};
