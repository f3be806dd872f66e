import type { Change, Task } from '../../../lib/domain/objects.ts';
import { isSameData } from '../../../lib/same-data.ts';
import {
  type LoggedTransaction,
  loggedTransactionCodec,
  type Transaction,
  transactionCodec,
} from '../../../proto/messages.ts';
import { editedTask, editOf } from '../../../proto/task-edit.ts';
import type { StoreView } from '../store.ts';

/*
 * How changes are written to the log. A changed task is written as an edit (proto/task-edit.ts), which only contains
 * the differences from another task. Reading an entry therefore requires the state before the entry.
 */

/** The state before a log entry. */
export interface PreviousState {
  readonly tasks: Pick<StoreView['tasks'], 'get'>;
  readonly services: StoreView['services'];
}

type LoggedChange = LoggedTransaction['changes'][number];

/** Returns a lookup of the tasks before the entry, which also reflects each change that is passed to `note`. */
function createCurrentTasks(tasks: PreviousState['tasks']) {
  const written = new Map<string, Task | undefined>();
  return {
    get: (id: string) => (written.has(id) ? written.get(id) : tasks.get(id)),
    note(change: Change) {
      if (change.kind === 'remove') {
        if (change.objectKind === 'task') written.set(change.id, undefined);
      } else if (change.object.kind === 'task') written.set(change.object.id, change.object);
    },
  };
}

/**
 * Converts changes of tasks to edits. A changed task is compared with its previous version, and a new task with the
 * last new task of its service, because most changes of a cluster concern many similar tasks.
 */
export function withEdits(
  changes: readonly Change[],
  previousTasks: PreviousState['tasks'],
): readonly LoggedChange[] {
  const tasks = createCurrentTasks(previousTasks);
  const lastNewTasks = new Map<string, string>();
  return changes.map((change) => {
    if (change.kind === 'remove' || change.object.kind !== 'task') {
      tasks.note(change);
      return change;
    }
    const { object } = change;
    const previousVersion = tasks.get(object.id);
    const base = previousVersion ?? tasks.get(lastNewTasks.get(object.serviceId) ?? '');
    if (previousVersion === undefined) lastNewTasks.set(object.serviceId, object.id);
    tasks.note(change);
    return base === undefined ? change : editOf(object, base);
  });
}

/** Converts edits back to whole changes. Ignores an edit if its task was removed before the entry was applied. */
function withoutEdits(logged: readonly LoggedChange[], previous: PreviousState): readonly Change[] {
  const tasks = createCurrentTasks(previous.tasks);
  const changes: Change[] = [];
  for (const loggedChange of logged) {
    let change: Change;
    if (loggedChange.kind === 'edit') {
      const { like, task } = loggedChange;
      const base = tasks.get(like === '' ? task.id : like);
      if (base === undefined) continue;
      change = { kind: 'put', object: editedTask(base, loggedChange) };
    } else change = withSharedSpec(loggedChange, previous);
    tasks.note(change);
    changes.push(change);
  }
  return changes;
}

/**
 * If a task's specification equals that of its service, makes the task share the service's object. A copy in every task
 * would take up most of the memory of the store.
 */
function withSharedSpec(change: Change, { services }: PreviousState): Change {
  if (change.kind === 'remove' || change.object.kind !== 'task') return change;
  const { object } = change;
  const spec = services.get(object.serviceId)?.spec.task;
  if (spec === undefined || spec === object.spec || !isSameData(spec, object.spec)) return change;
  return { kind: 'put', object: { ...object, spec } };
}

/** Decodes a log entry. Throws for invalid bytes. */
export function readEntry(bytes: Uint8Array, previous: PreviousState): Transaction {
  const { changes, proposedAtMs } = loggedTransactionCodec.decode(bytes);
  return { changes: withoutEdits(changes, previous), proposedAtMs };
}

/** The approximate size of an edit in the log, without the texts in the status and without addresses. */
const EDIT_BYTES = 250;
const ADDRESS_BYTES = 100;

export interface LoggedUpdate {
  readonly changes: readonly Change[];
  /** The approximate size in the log. */
  readonly bytes: number;
}

/**
 * Encodes and decodes the changes, so that this manager stores exactly what the other managers read from the log. This
 * is not necessary for tasks that are written as edits.
 */
export function asReadFromLog(
  changes: readonly Change[],
  previous: PreviousState,
  mayEdit: boolean,
): LoggedUpdate {
  const servicesWithNewTasks = new Set<string>();
  let editBytes = 0;
  const wholeChanges: Change[] = [];
  const isEdit = changes.map((change) => {
    if (mayEdit && change.kind === 'put' && change.object.kind === 'task') {
      const { id, serviceId, status, attachments } = change.object;
      if (previous.tasks.get(id) !== undefined || servicesWithNewTasks.has(serviceId)) {
        editBytes += EDIT_BYTES + status.message.length + (status.error?.length ?? 0);
        editBytes += attachments.length * ADDRESS_BYTES;
        return true;
      }
      servicesWithNewTasks.add(serviceId);
    }
    wholeChanges.push(change);
    return false;
  });
  if (wholeChanges.length === 0) return { changes, bytes: editBytes };
  const encoded = transactionCodec.encode({ changes: wholeChanges, proposedAtMs: 0 });
  const decoded = transactionCodec.decode(encoded).changes.values();
  return {
    changes: changes.map((change, position) =>
      isEdit[position] === true ? change : withSharedSpec(decoded.next().value ?? change, previous),
    ),
    bytes: editBytes + encoded.byteLength,
  };
}
