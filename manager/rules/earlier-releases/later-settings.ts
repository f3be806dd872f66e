import { CONTAINER_PATH, type Setting } from '../../../lib/settings/setting.ts';
import { SETTINGS } from '../../../lib/settings/table.ts';
import { FIFTH_FORMAT, FOURTH_FORMAT, SECOND_FORMAT, THIRD_FORMAT } from '../../../proto/log-format.ts';

/*
 * Clients read a specification, change it and send all of it back, without the fields that they do not know. These
 * tables tell such a field from one that the user removed. They list the fields that came after the first release.
 */

/** The paths of fields, by the format that added them. A path through a list applies to each item. */
export type LaterSettings = ReadonlyMap<number, readonly string[]>;

/** A sidecar has the settings of a container too. */
function pathsOf({ path }: Setting): readonly string[] {
  return path.startsWith(CONTAINER_PATH) ? [path, path.replace('task.', 'task.sidecars.items.')] : [path];
}

const SERVICE_FORMATS = [...new Set(SETTINGS.flatMap(({ since }) => since ?? []))].sort(
  (left, right) => left - right,
);

export const LATER_SERVICE_SETTINGS: LaterSettings = new Map(
  SERVICE_FORMATS.map((format) => [
    format,
    [
      ...SETTINGS.filter(({ since }) => since === format).flatMap(pathsOf),
      ...(format === FOURTH_FORMAT ? ['endpoint.ports.access'] : []),
    ],
  ]),
);

export const LATER_NODE_SETTINGS: LaterSettings = new Map([
  [SECOND_FORMAT, ['drainDeadlineMs']],
  [THIRD_FORMAT, ['name']],
  // Release 7c07d153 has this field, but its `node update` leaves it out.
  [FOURTH_FORMAT, ['name']],
]);

export const LATER_CLUSTER_SETTINGS: LaterSettings = new Map([
  [THIRD_FORMAT, ['keptSettings', 'acme']],
  // Release 7c07d153 has `keptSettings`, but its `swarm update` leaves it out.
  [FOURTH_FORMAT, ['keptSettings', 'replaceAfterMs', 'ingress', 'encrypt']],
  [FIFTH_FORMAT, ['ingress.traefikLabels']],
]);

export const LATER_BACKUP_SETTINGS: LaterSettings = new Map([
  [FOURTH_FORMAT, ['beforeService', 'beforeTimeoutMs']],
]);

/** The fields that identify an item of a list. An item that differs in one of them replaces the stored one. */
const IDENTITY = [
  'name',
  'kind',
  'source',
  'target',
  'host',
  'path',
  'service',
  'protocol',
  'targetPort',
  'publishedPort',
];

type Fields = Readonly<Record<string, unknown>>;

function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null;
}

export function hasField(value: unknown, [name, ...path]: readonly string[]): boolean {
  if (name === undefined) return value !== undefined;
  if (Array.isArray(value)) return value.some((item) => hasField(item, [name, ...path]));
  return isFields(value) && hasField(value[name], path);
}

/** Returns the newest format of which the specification has a field. Whoever wrote it knows at least that format. */
export function formatInUse(settings: LaterSettings, spec: unknown): number {
  const used = [...settings].filter(([, paths]) => paths.some((path) => hasField(spec, path.split('.'))));
  return Math.max(0, ...used.map(([format]) => format));
}

/** Copies a missing field from `stored`, unless its parent was removed. Returns `requested` itself without a change. */
function withField(stored: unknown, requested: unknown, [name, ...path]: readonly string[]): unknown {
  if (name === undefined) return requested ?? stored;
  if (!isFields(stored) || !isFields(requested)) return requested;
  if (Array.isArray(stored) && Array.isArray(requested)) {
    const items = requested.map((item: Fields) => {
      const before = stored.find((other: Fields) => IDENTITY.every((key) => other[key] === item[key]));
      return withField(before, item, [name, ...path]);
    });
    return items.every((item, index) => item === requested[index]) ? requested : items;
  }
  const inner = withField(stored[name], requested[name], path);
  return inner === requested[name] ? requested : { ...requested, [name]: inner };
}

/** Adds the stored fields of formats after `format` to a requested specification, and returns their paths. */
export function withLaterSettings<Spec>(
  settings: LaterSettings,
  format: number,
  stored: Spec,
  requested: Spec,
): { readonly spec: Spec; readonly kept: readonly string[] } {
  const kept: string[] = [];
  let spec = requested;
  for (const path of [...settings].flatMap(([since, paths]) => (since > format ? paths : []))) {
    const next = withField(stored, spec, path.split('.')) as Spec;
    if (next !== spec) kept.push(path);
    spec = next;
  }
  return { spec, kept };
}
