import { dataDifferences } from '../../../lib/same-data.ts';
import type { TaskMove } from '../../../proto/generated/skep.js';
import type { ServiceRow } from '../../protocol.ts';

export interface MoveText {
  readonly task: string;
  /** The second part of a sentence that starts with the task: `moves from n1 to n2`. */
  readonly outcome: string;
}

export function moveInWords(move: TaskMove, nodeName: (id: string) => string): MoveText {
  const { serviceName, slot, fromNodeId, toNodeId, reason } = move;
  const [from, to] = [nodeName(fromNodeId), nodeName(toNodeId)];
  const task = `${serviceName}.${slot > 0 ? slot : to || from}`;
  if (reason !== '') return { task, outcome: `waits: ${reason}` };
  if (fromNodeId === '') return { task, outcome: `starts on ${to}` };
  if (toNodeId === '') return { task, outcome: `stops on ${from}` };
  return { task, outcome: fromNodeId === toNodeId ? `is replaced on ${to}` : `moves from ${from} to ${to}` };
}

/** Returns a warning to append if a task moves away from the data in its volumes; otherwise an empty string. */
export function volumeWarning(
  { serviceName, fromNodeId, toNodeId }: TaskMove,
  services: Iterable<Pick<ServiceRow, 'name' | 'volumes'>>,
): string {
  if (fromNodeId === '' || toNodeId === '' || fromNodeId === toNodeId) return '';
  const volumes = [...services].find(({ name }) => name === serviceName)?.volumes ?? [];
  if (volumes.length === 0) return '';
  return `, without the data of volume ${volumes.join(' and ')}`;
}

/** Matches a digest. The first group is the short form that is shown. */
const DIGEST = /(sha256:[0-9a-f]{12})[0-9a-f]{52}/g;

/** Formats a value of a specification; empty for a missing one. */
export function valueText(value: unknown): string {
  if (value === undefined || value === null) return '';
  const text =
    typeof value === 'string' ? value : JSON.stringify(value, undefined, 1).replace(/\s*\n\s*/g, ' ');
  return text.replace(DIGEST, '$1…');
}

/** A field that differs, with its removed and added lines. */
export interface Difference {
  readonly title: string;
  readonly removed: readonly string[];
  readonly added: readonly string[];
}

export function lineDifference(
  title: string,
  before: readonly string[],
  after: readonly string[],
): Difference | undefined {
  const removed = before.filter((line) => !after.includes(line));
  const added = after.filter((line) => !before.includes(line));
  return removed.length + added.length === 0 ? undefined : { title, removed, added };
}

const linesOfValue = (value: unknown): readonly string[] =>
  (Array.isArray(value) ? value : [value]).map(valueText).filter((line) => line !== '');

/** Returns the differences between two objects, with the path of each field as its title. */
export function plainDifferences(before: unknown, after: unknown): readonly Difference[] {
  return dataDifferences(before, after).flatMap(
    (field) => lineDifference(field.path, linesOfValue(field.before), linesOfValue(field.after)) ?? [],
  );
}
