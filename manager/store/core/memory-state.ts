import type { Change, StoreObject, Task } from '../../../lib/domain/objects.ts';
import { assert } from '../../../lib/errors.ts';
import type { Transaction } from '../../../proto/messages.ts';
import type { StoreView } from '../store.ts';
import {
  createDeployIndex,
  createServiceIndex,
  createTaskIndex,
  createTaskTable,
  type DeployIndex,
  emptyTables,
  findObject,
  isWaitingIn,
  type ObjectTables,
  objectsOf,
  type RevisionIndex,
  readIndex,
  type ServiceIndex,
  type TaskEntry,
  type TaskIndex,
  type TaskTable,
  tablesOf,
  tableToChange,
  updateRevisionIndex,
  updateTaskIndex,
} from './indexes.ts';
import { createJournal, type Journal, recordChange } from './journal.ts';
import { countUse, type NodeUse, usesSameResources } from './node-use.ts';

/** The replicated objects after one log entry, with indexes. Only the functions of this file change them. */
export interface MemoryState extends ObjectTables {
  index: number;
  cluster: ObjectTables['cluster'];
  readonly tasks: TaskTable;
  readonly servicesBy: ServiceIndex;
  readonly tasksByService: TaskIndex;
  readonly tasksByNode: TaskIndex;
  readonly tasksByNetwork: TaskIndex;
  /** The tasks that should run and are still in the state NEW or PENDING, by service. */
  readonly newTasks: TaskIndex;
  readonly pendingTasks: TaskIndex;
  /** By node ID; absent for a node that never had a task. */
  readonly uses: Map<string, NodeUse>;
  readonly revisionsByService: RevisionIndex;
  readonly deploysBy: DeployIndex;
  readonly journal: Journal;
}

export function createState(): MemoryState {
  const tables = emptyTables();
  return {
    index: 0,
    cluster: undefined,
    ...tables,
    servicesBy: createServiceIndex(tables.services),
    tasks: createTaskTable(),
    tasksByService: createTaskIndex((task) => task.serviceId),
    tasksByNode: createTaskIndex((task) => task.nodeId),
    tasksByNetwork: createTaskIndex(({ attachments }) =>
      attachments.length === 0 ? '' : attachments.map(({ networkId }) => networkId),
    ),
    newTasks: createTaskIndex((task) => (isWaitingIn('NEW', task) ? task.serviceId : '')),
    pendingTasks: createTaskIndex((task) => (isWaitingIn('PENDING', task) ? task.serviceId : '')),
    uses: new Map(),
    revisionsByService: new Map(),
    deploysBy: createDeployIndex(),
    journal: createJournal(),
  };
}

/** Returns an independent copy with a new, empty journal. */
export function copyState(state: MemoryState): MemoryState {
  return stateFromObjects(objectsOf(state), state.index);
}

/** The view always shows the current content of `state`. */
export function viewOfState(state: MemoryState): StoreView {
  return {
    get index() {
      return state.index;
    },
    get cluster() {
      return state.cluster;
    },
    ...tablesOf(state),
    servicesBy: state.servicesBy,
    tasksOfService: (serviceId) => readIndex(state.tasksByService, serviceId),
    tasksOfNode: (nodeId) => readIndex(state.tasksByNode, nodeId),
    tasksOfNetwork: (networkId) => readIndex(state.tasksByNetwork, networkId),
    nodesWithTasks: () => state.tasksByNode.buckets.keys(),
    servicesWithTasks: () => state.tasksByService.buckets.keys(),
    newTasks: {
      services: () => state.newTasks.buckets.keys(),
      of: (serviceId) => readIndex(state.newTasks, serviceId),
    },
    pendingTasks: {
      services: () => state.pendingTasks.buckets.keys(),
      of: (serviceId) => readIndex(state.pendingTasks, serviceId),
    },
    useOfNode: (nodeId) => state.uses.get(nodeId),
    revisionsOfService: (serviceId) => state.revisionsByService.get(serviceId) ?? [],
    servicesWithRevisions: () => state.revisionsByService.keys(),
    deploysBy: state.deploysBy,
    journal: state.journal,
  };
}

/**
 * Applies a committed transaction, whose index must be above the state's. Each written object gets `version` = `index`
 * and the proposer's time as `updatedAtMs`, and as `createdAtMs` when new. Returns the changes as stored, without
 * removals of missing objects.
 */
export function applyTransaction(
  state: MemoryState,
  transaction: Transaction,
  index: number,
): readonly Change[] {
  assert(index > state.index, `entry ${index} was applied after entry ${state.index}`);
  return applyChanges(state, transaction, index);
}

/** Like {@link applyTransaction}, but several transactions may have the same index. */
export function applyChanges(state: MemoryState, transaction: Transaction, index: number): readonly Change[] {
  const storedChanges: Change[] = [];
  for (const change of transaction.changes) {
    if (change.kind === 'put') {
      const previous = findObject(state, change.object.kind, change.object.id);
      const object = withVersionAndTimes(change.object, previous, index, transaction.proposedAtMs);
      putObject(state, object, previous);
      recordChange(state.journal, object, previous);
      storedChanges.push({ kind: 'put', object });
    } else {
      const previous = findObject(state, change.objectKind, change.id);
      if (previous === undefined) continue;
      removeObject(state, previous);
      recordChange(state.journal, previous, undefined);
      storedChanges.push(change);
    }
  }
  state.index = index;
  return storedChanges;
}

/** Applies the changes of entry `index` that `applyChanges` has returned for another copy of the state. */
export function copyChanges(state: MemoryState, storedChanges: readonly Change[], index: number): void {
  assert(index > state.index, `entry ${index} was applied after entry ${state.index}`);
  for (const change of storedChanges) {
    const [kind, id] =
      change.kind === 'put' ? [change.object.kind, change.object.id] : [change.objectKind, change.id];
    const previous = findObject(state, kind, id);
    if (change.kind === 'put') {
      putObject(state, change.object, previous);
      recordChange(state.journal, change.object, previous);
    } else if (previous !== undefined) {
      removeObject(state, previous);
      recordChange(state.journal, previous, undefined);
    }
  }
  state.index = index;
}

/** Creates a state from `objects`, keeping versions and times. */
export function stateFromObjects(objects: Iterable<StoreObject>, index: number): MemoryState {
  const state = createState();
  restoreObjects(state, objects);
  state.index = index;
  return state;
}

/** Adds the objects of a snapshot, keeping versions and times. */
export function restoreObjects(state: MemoryState, objects: Iterable<StoreObject>): void {
  for (const object of objects) putObject(state, object, findObject(state, object.kind, object.id));
}

/** Returns the object with the version and times that it gets from log entry `index`. */
export function withVersionAndTimes<T extends StoreObject>(
  object: T,
  previous: StoreObject | undefined,
  index: number,
  proposedAtMs: number,
): T {
  const createdAtMs = previous === undefined ? proposedAtMs : previous.createdAtMs;
  return { ...object, version: index, createdAtMs, updatedAtMs: proposedAtMs };
}

/** Stores `object` as it is, in place of `previous`. Does not record the change in the journal. */
export function putObject(state: MemoryState, object: StoreObject, previous: StoreObject | undefined): void {
  if (object.kind === 'cluster') state.cluster = object;
  else if (object.kind === 'task') putTask(state, object, previous?.kind === 'task' ? previous : undefined);
  else tableToChange(state, object.kind).set(object.id, object);
  if (object.kind === 'service') {
    state.servicesBy.update(previous?.kind === 'service' ? previous : undefined, object);
  }
  if (object.kind === 'deploy')
    state.deploysBy.update(previous?.kind === 'deploy' ? previous : undefined, object);
  if (object.kind === 'revision') {
    updateRevisionIndex(
      state.revisionsByService,
      previous?.kind === 'revision' ? previous : undefined,
      object,
    );
  }
}

function putTask(state: MemoryState, task: Task, previous: Task | undefined): void {
  updateIndexes(state, state.tasks.put(task), previous, task);
}

function updateIndexes(
  state: MemoryState,
  entry: TaskEntry,
  before: Task | undefined,
  after: Task | undefined,
): void {
  updateTaskIndex(state.tasksByService, entry, before, after);
  updateTaskIndex(state.tasksByNode, entry, before, after);
  updateTaskIndex(state.tasksByNetwork, entry, before, after);
  updateTaskIndex(state.newTasks, entry, before, after);
  updateTaskIndex(state.pendingTasks, entry, before, after);
  if (before !== undefined && after !== undefined && usesSameResources(before, after)) return;
  if (before !== undefined) countUse(state.uses, before, -1);
  if (after !== undefined) countUse(state.uses, after, 1);
}

function removeObject(state: MemoryState, object: StoreObject): void {
  const { kind, id } = object;
  if (kind === 'cluster') state.cluster = undefined;
  else if (kind === 'task') removeTask(state, id);
  else tableToChange(state, kind).delete(id);
  if (kind === 'service') state.servicesBy.update(object, undefined);
  if (kind === 'deploy') state.deploysBy.update(object, undefined);
  if (kind === 'revision') updateRevisionIndex(state.revisionsByService, object, undefined);
}

function removeTask(state: MemoryState, taskId: string): void {
  const entry = state.tasks.remove(taskId);
  if (entry !== undefined) updateIndexes(state, entry, entry.task, undefined);
}
