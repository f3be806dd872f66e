import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { dataDifferences, isSameData } from '../../../lib/same-data.ts';
import { withScheduledRestart } from '../../../lib/schedules/schedule.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { describeDifferences, titleInDiffs } from '../../../lib/settings/differences.ts';
import type { NetworkNames } from '../../../lib/settings/setting.ts';
import { STACK_LABEL } from '../../../lib/text/labels.ts';
import { formatCommand } from '../../../lib/text/shell-script.ts';
import { type Difference, lineDifference, valueText } from './plan-view.ts';
import type { Edit, FlagWithValue, ServiceField } from './service-field.ts';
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

const FIELDS = SECTIONS.flatMap(({ fields }) => fields);

/** Flags with an optional value, which therefore needs the form `--flag=value`. */
const OPTIONAL_VALUE = FIELDS.filter(({ setting }) => !setting.flag?.includes('<')).map(({ flag }) => flag);

function flagWords([flag, value]: FlagWithValue): readonly string[] {
  return OPTIONAL_VALUE.includes(flag) ? [`--${flag}=${value}`] : [`--${flag}`, value];
}

export function updateCommand(name: string, flags: readonly FlagWithValue[]): string {
  const words = flags.flatMap(flagWords);
  return commandLine('skep', 'service', 'update', ...words, name);
}

/** Returns the `skep service create` command. `flags` are the update flags from `editService`. */
export function createCommand(
  { name, task }: ServiceSpec,
  flags: readonly FlagWithValue[],
  labelWords: readonly string[] = [],
): string {
  const { image, args } = mainContainerOf(task);
  const words = flags.flatMap(([flag, value]) =>
    flag === 'args' ? [] : flagWords([flag.replace(/-add$/, ''), value]),
  );
  return commandLine('skep', 'service', 'create', '--name', name, ...labelWords, ...words, image, ...args);
}

/** The settings that have a field, that the page shows in another place, or that users do not set. */
const SHOWN_ELSEWHERE = [
  ...FIELDS.map(({ setting }) => setting.path),
  'name',
  'mode.kind',
  'task.forceUpdate',
];

/** Returns the differences in settings for which the page has no field. */
function furtherDifferences(before: ServiceSpec, after: ServiceSpec): readonly Difference[] {
  return describeDifferences(dataDifferences(before, after))
    .filter(({ setting }) => !SHOWN_ELSEWHERE.includes(setting?.path ?? ''))
    .map(({ title, removed, added }) => ({
      title,
      removed: removed.map(valueText),
      added: added.map(valueText),
    }));
}

/** Returns the non-default settings for which the page has no field. */
export function furtherSettings(spec: ServiceSpec): readonly (readonly [title: string, text: string])[] {
  const blank = blankServiceSpec(spec.name, { kind: 'global' }, '');
  // A stack gives each of its containers this label.
  const isOwn = (text: string) => !text.startsWith(`${STACK_LABEL}=`);
  return furtherDifferences(blank, spec).flatMap(({ title, added }) =>
    added.some(isOwn) ? [[title, added.filter(isOwn).join(', ')] as const] : [],
  );
}

/** Returns the differences between two specifications, by the titles of the fields. */
export function serviceDifferences(
  before: ServiceSpec,
  after: ServiceSpec,
  networks: NetworkNames,
): readonly Difference[] {
  const fieldDifferences = FIELDS.flatMap(
    ({ setting, lines }) =>
      lineDifference(titleInDiffs(setting), lines(before, networks), lines(after, networks)) ?? [],
  );
  return [...fieldDifferences, ...furtherDifferences(before, after)];
}

/** Returns a flag for each value that is not empty. */
export function givenFlags(values: Readonly<Record<string, string>>): readonly string[] {
  return Object.entries(values).flatMap(([flag, value]) => (value === '' ? [] : [`--${flag}`, value]));
}
