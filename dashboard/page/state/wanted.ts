import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { withScheduledRestart } from '../../../lib/schedules/schedule.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { isRecord } from '../../../lib/text/json-fields.ts';
import { formatCommand } from '../../../lib/text/shell-script.ts';
import { formatByteCount, formatDuration } from '../../../lib/text/units.ts';
import { type Difference, lineDifference, valueText } from './plan-view.ts';
import type { Edit, FlagWithValue, NetworkNames, ServiceField } from './service-field.ts';
import { SECTIONS } from './service-fields.ts';

export function replicasOf({ mode }: ServiceSpec): number | undefined {
  return 'replicas' in mode ? mode.replicas : undefined;
}

export function readReplicas(text: string): number | undefined {
  return /^\d{1,6}$/.test(text) ? Number(text) : undefined;
}

export function scaled(spec: ServiceSpec, replicas: number): ServiceSpec {
  return 'replicas' in spec.mode ? { ...spec, mode: { ...spec.mode, replicas } } : spec;
}

/** Returns the specification with a forced update, which replaces all tasks according to the update policy. */
export function restarted(spec: ServiceSpec): ServiceSpec {
  return { ...spec, task: { ...spec.task, forceUpdate: spec.task.forceUpdate + 1 } };
}

/** Returns a command line with quotes where a shell needs them. */
export function commandLine(...words: readonly string[]): string {
  return formatCommand(words);
}

export function linesOf(text: string): readonly string[] {
  return text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '');
}

/** Parses labels such as `disk=ssd`, or a key alone. */
export function labelsOf(lines: readonly string[]): Readonly<Record<string, string>> {
  return Object.fromEntries(
    lines.map((line) => {
      const equals = line.indexOf('=');
      return equals < 0 ? [line, ''] : [line.slice(0, equals), line.slice(equals + 1)];
    }),
  );
}

/** The text that the user typed into fields, by flag. Unchanged fields are absent. */
export type Typed = Readonly<Record<string, string>>;

export interface EditedService extends Edit {
  /** Error messages by flag. */
  readonly faults: Readonly<Record<string, string>>;
}

export function editService(
  before: ServiceSpec,
  fields: readonly ServiceField[],
  typed: Typed,
  networks: NetworkNames,
): EditedService {
  const faults: Record<string, string> = {};
  let spec = before;
  const flags: FlagWithValue[] = [];
  for (const field of fields) {
    const text = typed[field.flag];
    if (text === undefined) continue;
    const lines = linesOf(text);
    if (isSameData(lines, field.lines(before, networks))) continue;
    try {
      const edit = field.edit(spec, lines, networks);
      spec = edit.spec;
      flags.push(...edit.flags);
    } catch (thrown) {
      if (!(thrown instanceof SkepError)) throw thrown;
      faults[field.flag] = [thrown.message, thrown.help].filter(Boolean).join('; ');
    }
  }
  const setsRestartCondition = flags.some(([flag]) => flag === 'restart-condition');
  return { spec: setsRestartCondition ? spec : withScheduledRestart(before, spec), flags, faults };
}

/** Flags with an optional value, which therefore needs the form `--flag=value`. */
const OPTIONAL_VALUE = ['blue-green', 'domain-http', 'domain-sticky'];

function flagWords([flag, value]: FlagWithValue): readonly string[] {
  return OPTIONAL_VALUE.includes(flag) ? [`--${flag}=${value}`] : [`--${flag}`, value];
}

export function updateCommand(name: string, flags: readonly FlagWithValue[]): string {
  const words = flags.flatMap(flagWords);
  return commandLine('skep', 'service', 'update', ...words, name);
}

/** Returns the `skep service create` command. `flags` are the update flags from `editService`. */
export function createCommand({ name, task }: ServiceSpec, flags: readonly FlagWithValue[]): string {
  const { image, args } = mainContainerOf(task);
  const words = flags.flatMap(([flag, value]) =>
    flag === 'args' ? [] : flagWords([flag.replace(/-add$/, ''), value]),
  );
  return commandLine('skep', 'service', 'create', '--name', name, ...words, image, ...args);
}

/** Flattens an object to `[path, value]` pairs. Lists are not flattened. */
function leavesOf(value: unknown, path = ''): readonly (readonly [path: string, value: unknown])[] {
  if (!isRecord(value)) return [[path, value]];
  return Object.entries(value).flatMap(([name, inner]) =>
    leavesOf(inner, path === '' ? name : `${path}.${name}`),
  );
}

/** Fields that the page shows in another place, or that users do not set. */
const HIDDEN = ['name', 'mode.kind', 'task.forceUpdate'];

/** Turns a path such as `task.container.shmSizeBytes` into a title (`Shm size`), and formats the value. */
function settingText(path: string, value: unknown): readonly [title: string, text: string] {
  const name = path
    .replace(/^(?:task\.)?(?:container\.)?/, '')
    .replace(/(?:Ms|Bytes)$/, '')
    .replaceAll(/([A-Z])|\./g, (_, letter: string | undefined) => ` ${letter?.toLowerCase() ?? ''}`)
    .replaceAll('  ', ' ');
  const title = name.charAt(0).toUpperCase() + name.slice(1);
  if (typeof value === 'number' && path.endsWith('Ms')) return [title, formatDuration(value)];
  if (typeof value === 'number' && path.endsWith('Bytes')) return [title, formatByteCount(value)];
  return [title, valueText(value)];
}

/** Returns the non-default settings for which the page has no field. */
export function furtherSettings(spec: ServiceSpec): readonly (readonly [title: string, text: string])[] {
  const covered = [...HIDDEN, ...SECTIONS.flatMap(({ fields }) => fields.map(({ path }) => path))];
  const defaults = new Map(leavesOf(blankServiceSpec(spec.name, spec.mode, '')));
  const isCustom = (path: string, value: unknown) =>
    value !== undefined && !isSameData(value, defaults.get(path));
  const { sidecars, ...task } = spec.task;
  const serviceSettings = leavesOf({ ...spec, task })
    .filter(([path]) => !covered.some((known) => path === known || path.startsWith(`${known}.`)))
    .filter(([path, value]) => isCustom(path, value))
    .map(([path, value]) => settingText(path, value));
  const sidecarSettings = (sidecars?.items ?? []).flatMap(({ name, ...sidecar }) =>
    leavesOf(sidecar)
      .filter(([path, value]) => isCustom(`task.${path}`, value))
      .map(([path, value]) => {
        const [title, text] = settingText(path, value);
        return [`Sidecar ${name}: ${title.toLowerCase()}`, text] as const;
      }),
  );
  return [...serviceSettings, ...sidecarSettings];
}

/** Returns the differences between two specifications, by the titles of the fields. */
export function serviceDifferences(
  before: ServiceSpec,
  after: ServiceSpec,
  networks: NetworkNames,
): readonly Difference[] {
  const fieldDifferences = SECTIONS.flatMap(({ title: section, fields }) =>
    fields.flatMap(({ title, flag, lines }) => {
      // These sections have fields with the same titles, so the section's name is added.
      const isPolicy = /^(?:update|rollback|canary|blue-green)\b/.test(flag);
      const name = isPolicy ? `${section}: ${title.toLowerCase()}` : title;
      return lineDifference(name, lines(before, networks), lines(after, networks)) ?? [];
    }),
  );
  const [old, current] = [before, after].map((spec) => new Map(furtherSettings(spec)));
  const titles = new Set([...(old?.keys() ?? []), ...(current?.keys() ?? [])]);
  const others = [...titles].flatMap((title) => {
    const [left, right] = [old?.get(title), current?.get(title)];
    return lineDifference(title, left === undefined ? [] : [left], right === undefined ? [] : [right]) ?? [];
  });
  return [...fieldDifferences, ...others];
}
