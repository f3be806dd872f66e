import { type DataDifference, dataDifferences } from '../../lib/same-data.ts';
import { type StartedCommand, startedCommandText } from '../../lib/services/deploy-commands.ts';
import { filesText } from '../../lib/specification/files-text.ts';
import type { TaskMove } from '../../proto/messages.ts';
import { formatInspection } from './list.ts';
import { formatTable } from './table.ts';

/** The effects of a change, with node names. */
export interface Plan {
  readonly differences: readonly DataDifference[];
  readonly tasks: readonly PlannedTask[];
  /** Commands before and after the deploy. */
  readonly commands: readonly StartedCommand[];
}

export interface PlannedTask {
  readonly task: string;
  readonly action: 'start' | 'stop' | 'replace' | 'move' | 'wait';
  /** Node names; empty for none. */
  readonly from: string;
  readonly to: string;
  /** The reason why the task would stay pending; empty when it can be scheduled. */
  readonly reason: string;
}

function actionOf({ fromNodeId, toNodeId, reason }: TaskMove): PlannedTask['action'] {
  if (reason !== '') return 'wait';
  if (fromNodeId === '') return 'start';
  if (toNodeId === '') return 'stop';
  return fromNodeId === toNodeId ? 'replace' : 'move';
}

export function plannedTask(move: TaskMove, nameOf: (nodeId: string) => string): PlannedTask {
  const { serviceName, slot, fromNodeId, toNodeId, reason } = move;
  const suffix = slot === 0 ? nameOf(toNodeId || fromNodeId) : String(slot);
  return {
    task: `${serviceName}.${suffix}`,
    action: actionOf(move),
    from: nameOf(fromNodeId),
    to: nameOf(toNodeId),
    reason,
  };
}

/** Matches the paths of secrets and configs, which are shown as text instead of JSON. */
const FILES = /^task\.container\.(secret|config)s(?:\.items)?$/;

function itemsOf(value: unknown): unknown {
  return typeof value === 'object' && value !== null && 'items' in value ? value.items : value;
}

function formatValue(path: string, value: unknown): string {
  if (value === undefined) return '';
  const kind = FILES.exec(path)?.[1];
  const files = kind === undefined ? undefined : itemsOf(value);
  if (Array.isArray(files)) return filesText(kind === 'secret' ? 'secret' : 'config', files);
  return typeof value === 'string' ? value : JSON.stringify(value);
}

const SIDECARS = 'task.sidecars';

/** Splits a difference between two lists of sidecars into the changed fields of each sidecar. */
function sidecarDifferences(difference: DataDifference): readonly DataDifference[] {
  if (difference.path !== SIDECARS && difference.path !== `${SIDECARS}.items`) return [difference];
  const byName = (value: unknown) => {
    const items = itemsOf(value);
    const sidecars: readonly { readonly name: string }[] = Array.isArray(items) ? items : [];
    return Object.fromEntries(sidecars.map(({ name, ...sidecar }) => [name, sidecar]));
  };
  return dataDifferences(byName(difference.before), byName(difference.after), SIDECARS);
}

export function formatDifferences(
  differences: readonly DataDifference[],
  sides: readonly [string, string] = ['BEFORE', 'AFTER'],
): string {
  const rows = differences
    .flatMap(sidecarDifferences)
    .map(({ path, before, after }) => [path, formatValue(path, before), formatValue(path, after)]);
  return formatTable(['FIELD', ...sides], rows);
}

const SENTENCES: Readonly<Record<PlannedTask['action'], readonly [one: string, many: string]>> = {
  start: ['starts', 'start'],
  replace: ['is replaced on the same node', 'are replaced on the same node'],
  move: ['moves to another node', 'move to another node'],
  stop: ['stops', 'stop'],
  wait: ['waits', 'wait'],
};

function summary(tasks: readonly PlannedTask[]): string {
  const parts = Object.entries(SENTENCES).flatMap(([action, [one, many]]) => {
    const count = tasks.filter((task) => task.action === action).length;
    return count === 0 ? [] : [`${count} ${count === 1 ? one : many}`];
  });
  return parts.length === 0 ? 'No task starts or stops.' : `Tasks: ${parts.join(', ')}.`;
}

export function formatPlan(plan: Plan, format: string | undefined): string {
  if (format !== undefined) return formatInspection([plan], format);
  const { differences, tasks, commands } = plan;
  if (differences.length + tasks.length + commands.length === 0) return 'No changes.\n';
  const rows = tasks.map(({ task, action, from, to, reason }) => [task, action, from, to, reason]);
  return [
    ...(differences.length === 0 ? [] : [formatDifferences(differences)]),
    ...(rows.length === 0 ? [] : [formatTable(['TASK', 'ACTION', 'FROM', 'TO', 'REASON'], rows)]),
    [...commands.map(startedCommandText), summary(tasks), ''].join('\n'),
  ].join('\n');
}
