import type { ClusterSpec, Service } from '../../lib/domain/objects.ts';
import { isSameData } from '../../lib/same-data.ts';
import { isRecord } from '../../lib/text/json-fields.ts';
import type { Fields } from '../json/fields.ts';
import { countOf } from './field-values.ts';
import type { Json } from './object-json.ts';

/**
 * Records how a client wrote a specification. Docker returns a specification as it was written: without defaults, and
 * with fields that have no effect in Skep.
 */
interface WrittenForm {
  /** The default values of the fields that the client omitted, by path: `TaskTemplate.RestartPolicy`. */
  readonly leftOut: Json;
  /** Fields that Skep does not have, by path. */
  readonly unused: Json;
  /** True if `Networks` was at the top level instead of in `TaskTemplate`, as before API 1.25. */
  readonly hasNetworksBeside?: true;
  /** The entries of `Env` without a value, which the specification does not have, with their positions. */
  readonly bareVariables?: readonly (readonly [position: number, name: string])[];
  readonly previous?: WrittenForm;
}

/** Fields that the specification lacks, but that are returned to clients. `*` means every item of a list. */
const UNUSED = [
  'TaskTemplate.Placement.Platforms',
  'TaskTemplate.Placement.Preferences',
  'TaskTemplate.Networks.*.DriverOpts',
  'Networks.*.DriverOpts',
  'EndpointSpec.Ports.*.Name',
  'TaskTemplate.ContainerSpec.Mounts.*.VolumeOptions.Labels',
  'TaskTemplate.ContainerSpec.Mounts.*.VolumeOptions.DriverConfig',
];
/** Fields that are returned even if the client omitted them, as in Docker. Traefik needs `EndpointSpec`. */
const ALWAYS_SHOWN: readonly string[] = [
  ...['Name', 'Labels', 'Mode', 'TaskTemplate.ForceUpdate', 'EndpointSpec'],
  ...['UpdateConfig', 'RollbackConfig'].flatMap((policy) =>
    ['FailureAction', 'MaxFailureRatio', 'Order'].map((name) => `${policy}.${name}`),
  ),
];
/** Fields whose keys are chosen by the user. */
const MAPS: readonly string[] = ['Labels', 'Sysctls', 'Options'];

/** Returns a field of an object or an item of a list. Field names are case-insensitive, as in Go. */
function entryOf(value: unknown, name: string): unknown {
  if (Array.isArray(value)) return value[Number(name)];
  if (!isRecord(value)) return undefined;
  const key = Object.keys(value).findLast((candidate) => candidate.toLowerCase() === name.toLowerCase());
  return key === undefined ? undefined : (value[key] ?? undefined);
}

/** Returns the fields of the complete specification that the client did not write, by path. */
function omittedFields(shown: Json, written: unknown, prefix = ''): readonly (readonly [string, unknown])[] {
  return Object.entries(shown).flatMap(([name, value]) => {
    const path = `${prefix}${name}`;
    if (ALWAYS_SHOWN.includes(path) || value === undefined) return [];
    const entry = entryOf(written, name);
    if (entry === undefined) return [[path, value] as const];
    return isRecord(value) && !MAPS.includes(name) ? omittedFields(value, entry, `${path}.`) : [];
  });
}

/** Returns `[path, value]` for each match of a path pattern. In the returned paths, an index replaces `*`. */
function valuesAt(
  value: unknown,
  [name, ...rest]: readonly string[],
): readonly (readonly [string, unknown])[] {
  if (name === undefined) return value === undefined ? [] : [['', value]];
  const keys = name === '*' && Array.isArray(value) ? Object.keys(value) : [name];
  return keys.flatMap((key) =>
    valuesAt(entryOf(value, key), rest).map(
      ([path, found]) => [path === '' ? key : `${key}.${path}`, found] as const,
    ),
  );
}

function isFilledList(value: unknown): boolean {
  return Array.isArray(value) && value.length > 0;
}

const ENV_PATH = ['TaskTemplate', 'ContainerSpec', 'Env'];

function environmentIn(spec: unknown): readonly string[] {
  const [[, lines] = []] = valuesAt(spec, ENV_PATH);
  return Array.isArray(lines) ? lines.filter((line) => typeof line === 'string') : [];
}

/** Restores the variables without a value, except those that have got one since. */
function withBareVariables(spec: unknown, { bareVariables = [] }: WrittenForm): unknown {
  if (bareVariables.length === 0) return spec;
  const lines = [...environmentIn(spec)];
  const names = new Set(lines.map((line) => line.split('=', 1)[0]));
  for (const [position, name] of bareVariables) if (!names.has(name)) lines.splice(position, 0, name);
  return withValueAt(spec, ENV_PATH, lines);
}

/** Returns the serialized `WrittenForm` of a request. `shown` is the complete specification. */
export function writtenForm(written: unknown, shown: Json): string {
  const taskNetworks = entryOf(entryOf(written, 'TaskTemplate'), 'Networks');
  const serviceNetworks = entryOf(written, 'Networks');
  const hasNetworksBeside = isFilledList(serviceNetworks) && !isFilledList(taskNetworks);
  const paths = UNUSED.filter((path) => hasNetworksBeside || !path.startsWith('Networks'));
  const unused = paths
    .flatMap((path) => valuesAt(written, path.split('.')))
    .filter(([path]) => valuesAt(shown, path.split('.')).length === 0);
  const bareVariables = [...environmentIn(written).entries()].filter(([, line]) => !line.includes('='));
  const form: WrittenForm = {
    leftOut: Object.fromEntries(
      omittedFields(hasNetworksBeside ? withTopLevelNetworks(shown) : shown, written),
    ),
    unused: Object.fromEntries(unused),
    ...(hasNetworksBeside ? { hasNetworksBeside } : {}),
    ...(bareVariables.length === 0 ? {} : { bareVariables }),
  };
  return JSON.stringify(form);
}

export function withPreviousForm(form: string, previous: string | undefined): string {
  if (!previous) return form;
  const { previous: _older, ...last }: WrittenForm = JSON.parse(previous);
  return JSON.stringify({ ...JSON.parse(form), previous: last });
}

export function previousForm(form: string | undefined): string | undefined {
  if (!form) return undefined;
  const { previous }: WrittenForm = JSON.parse(form);
  return previous === undefined ? undefined : JSON.stringify(previous);
}

function withTopLevelNetworks(shown: Json): Json {
  const { Networks, ...task } = shown.TaskTemplate as Json;
  return { ...shown, TaskTemplate: task, Networks };
}

/** Sets or removes the value at a path. A list gets no new items. */
function withValueAt(value: unknown, [name = '', ...rest]: readonly string[], next: unknown): unknown {
  if (Array.isArray(value)) {
    return value.map((item, index) => (String(index) === name ? withValueAt(item, rest, next) : item));
  }
  const fields = isRecord(value) ? value : {};
  const { [name]: current, ...others } = fields;
  const changed = rest.length === 0 ? next : withValueAt(current, rest, next);
  return changed === undefined ? others : { ...fields, [name]: changed };
}

/** Adds the labels of a stack file to the mounts of their volumes, where Docker's client would have put them. */
export function withVolumeLabels(shown: Json, volumeLabels: Service['volumeLabels']): Json {
  if (volumeLabels === undefined) return shown;
  let result: unknown = shown;
  for (const [path, source] of valuesAt(shown, ['TaskTemplate', 'ContainerSpec', 'Mounts', '*', 'Source'])) {
    const labels = volumeLabels.items.find(({ volume }) => volume === source)?.labels;
    const mount = path.split('.').slice(0, -1);
    if (labels !== undefined) result = withValueAt(result, [...mount, 'VolumeOptions', 'Labels'], labels);
  }
  return result as Json;
}

/** Returns the current specification as the client wrote it. `includeDefaults` adds the omitted fields. */
export function asWritten(shown: Json, form: string | undefined, includeDefaults: boolean): Json {
  if (form === undefined || form === '') return shown;
  const written: WrittenForm = JSON.parse(form);
  const { leftOut, unused, hasNetworksBeside } = written;
  let result: unknown = hasNetworksBeside ? withTopLevelNetworks(shown) : shown;
  for (const [path, value] of includeDefaults ? [] : Object.entries(leftOut)) {
    const names = path.split('.');
    const [[, current] = []] = valuesAt(result, names);
    if (isSameData(current, value)) result = withValueAt(result, names, undefined);
  }
  for (const [path, value] of Object.entries(unused)) {
    const names = path.split('.');
    const item = names.findLastIndex((name) => /^\d+$/.test(name));
    // A field of a list item is restored only if the item still exists.
    const hasItem = item < 0 || valuesAt(result, names.slice(0, item + 1)).length > 0;
    if (hasItem) result = withValueAt(result, names, value);
  }
  return withBareVariables(result, written) as Json;
}

/** The managers' fixed raft settings in Docker's format. */
const RAFT = {
  SnapshotInterval: 10_000,
  KeepOldSnapshots: 0,
  LogEntriesForSlowFollowers: 500,
  ElectionTick: 10,
  HeartbeatTick: 1,
};

/** Swarm settings that the managers do not use, but store so that Docker clients can read them back. */
interface StoredSettings {
  readonly labels: Readonly<Record<string, string>>;
  readonly raft: Readonly<Record<string, number>>;
  /** Clients increment this counter to rotate the root CA. */
  readonly forceRotate: number;
}

const DEFAULT_SETTINGS: StoredSettings = { labels: {}, raft: {}, forceRotate: 0 };

export function keptSettings({ keptSettings: text }: Pick<ClusterSpec, 'keptSettings'>): StoredSettings {
  return text === undefined ? DEFAULT_SETTINGS : { ...DEFAULT_SETTINGS, ...JSON.parse(text) };
}

/** Returns the settings to store. Omitted settings keep their current values. Throws INVALID_ARGUMENT. */
export function settingsToStore(spec: Fields, current: ClusterSpec): Pick<ClusterSpec, 'keptSettings'> {
  const before = keptSettings(current);
  const raft = spec.fields('Raft');
  const numbers = Object.keys(RAFT).flatMap((name) => {
    const number = countOf(raft, name);
    return number === undefined ? [] : [[name, number] as const];
  });
  const settings: StoredSettings = {
    labels: spec.has('Labels') ? spec.textMap('Labels') : before.labels,
    raft: { ...before.raft, ...Object.fromEntries(numbers) },
    forceRotate: countOf(spec.fields('CAConfig'), 'ForceRotate') ?? before.forceRotate,
  };
  return { keptSettings: JSON.stringify(settings) };
}

export function storedDockerSettings(spec: ClusterSpec): {
  readonly labels: Json;
  readonly raft: Json;
  readonly authority: Json;
} {
  const { labels, raft, forceRotate } = keptSettings(spec);
  return {
    labels,
    raft: { ...RAFT, ...raft },
    authority: forceRotate === 0 ? {} : { ForceRotate: forceRotate },
  };
}
