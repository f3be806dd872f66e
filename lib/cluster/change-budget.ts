import type { Change, StoreObject, Task } from '../domain/objects.ts';

/** The most changes that a controller makes in one pass. Its next pass makes the remaining changes. */
export const MAX_CHANGES_PER_PASS = 500;
/** A pass ends once its changes reach this size. Its last change may exceed it and still fit in the log entry. */
export const MAX_BYTES_PER_PASS = 640 * 1_024;

/** The changes of one pass and their total size. */
export interface ChangeBudget {
  readonly changes: Change[];
  bytes: number;
}

/** Returns an upper bound of the value's size in the log: its JSON in UTF-8, which is longer than the wire format. */
export function encodedSizeBound(value: unknown): number {
  const text = JSON.stringify(value) ?? '';
  // A UTF-16 unit beyond ASCII takes at most three bytes.
  return text.length + 2 * (text.match(/[\u0080-\uffff]/g)?.length ?? 0);
}

/** Caches the sizes of objects that many tasks share. These objects are immutable. */
const sizes = new WeakMap<object, number>();

function sizeOfPart(part: object | undefined): number {
  if (part === undefined || (Array.isArray(part) && part.length === 0)) return 0;
  const cached = sizes.get(part);
  if (cached !== undefined) return cached;
  const size = encodedSizeBound(part);
  sizes.set(part, size);
  return size;
}

/** The size of the numbers, constants and IDs in a task, with their separators. */
const FIXED_TASK_BYTES = 400;

/** Like {@link encodedSizeBound} for a task, but faster, because a pass may contain many tasks. */
function taskSizeBound(task: Task): number {
  const { spec, ports, attachments, status, assignedGeneric, serviceLabels, restarts } = task;
  return (
    FIXED_TASK_BYTES +
    3 * (task.serviceName.length + status.message.length + (status.error?.length ?? 0)) +
    sizeOfPart(spec) +
    sizeOfPart(ports) +
    (attachments.length === 0 ? 0 : encodedSizeBound(attachments)) +
    (status.container === undefined ? 0 : encodedSizeBound(status.container)) +
    sizeOfPart(assignedGeneric) +
    sizeOfPart(serviceLabels) +
    sizeOfPart(restarts)
  );
}

export function emptyBudget(): ChangeBudget {
  return { changes: [], bytes: 0 };
}

export function isBudgetSpent(budget: ChangeBudget): boolean {
  return budget.changes.length >= MAX_CHANGES_PER_PASS || budget.bytes >= MAX_BYTES_PER_PASS;
}

export function putWithin(budget: ChangeBudget, object: StoreObject): void {
  budget.changes.push({ kind: 'put', object });
  budget.bytes += object.kind === 'task' ? taskSizeBound(object) : encodedSizeBound(object);
}
