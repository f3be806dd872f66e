import type { DataDifference } from '../../lib/same-data.ts';
import { type StartedCommand, startedCommandText } from '../../lib/services/deploy-commands.ts';
import { describeDifferences } from '../../lib/settings/differences.ts';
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

/** Formats the differences between two specifications of a service. */
export function formatDifferences(
  differences: readonly DataDifference[],
  sides: readonly [string, string] = ['BEFORE', 'AFTER'],
): string {
  const rows = describeDifferences(differences).map(({ title, removed, added }) => [
    title,
    removed.join(', '),
    added.join(', '),
  ]);
  return formatTable(['FIELD', ...sides], rows);
}

function formatNodeDifferences(differences: readonly DataDifference[]): string {
  const textOf = (value: unknown = '') => (typeof value === 'string' ? value : JSON.stringify(value));
  const rows = differences.map(({ path, before, after }) => [path, textOf(before), textOf(after)]);
  return formatTable(['FIELD', 'BEFORE', 'AFTER'], rows);
}

interface RevisionDifference {
  readonly before: number;
  readonly after: number;
  readonly differences: readonly DataDifference[];
}

export function formatRevisionDifference(found: RevisionDifference, format: string | undefined): string {
  if (format !== undefined) return formatInspection([found], format);
  const { before, after, differences } = found;
  if (differences.length === 0)
    return `There are no differences between the revisions ${before} and ${after}.\n`;
  return formatDifferences(differences, [`REVISION ${before}`, `REVISION ${after}`]);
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

export function formatPlan(
  plan: Plan,
  format: string | undefined,
  subject: 'service' | 'node' = 'service',
): string {
  if (format !== undefined) return formatInspection([plan], format);
  const { differences, tasks, commands } = plan;
  if (differences.length + tasks.length + commands.length === 0) return 'No changes.\n';
  const rows = tasks.map(({ task, action, from, to, reason }) => [task, action, from, to, reason]);
  return [
    ...(differences.length === 0
      ? []
      : [(subject === 'node' ? formatNodeDifferences : formatDifferences)(differences)]),
    ...(rows.length === 0 ? [] : [formatTable(['TASK', 'ACTION', 'FROM', 'TO', 'REASON'], rows)]),
    [...commands.map(startedCommandText), summary(tasks), ''].join('\n'),
  ].join('\n');
}
