import type { StoreObject, Task } from '../../../lib/domain/objects.ts';
import { usesSameResources } from './node-use.ts';

/** The maximum number of recorded IDs in each list. A reader that falls further behind must check everything. */
const MAX_IDS = 20_000;

/** The IDs of changed objects, oldest change first. */
interface ChangedIds {
  ids: string[];
  /** The number of older IDs that were removed from `ids`. */
  removedCount: number;
  /** The last ID, if no reader has seen it yet. Another change of the same object then needs no new record. */
  lastUnread: string | undefined;
}

/**
 * The journal's lists of IDs: the changed tasks, services and nodes; the services and nodes of the changed tasks; and
 * the nodes whose resource usage changed (`uses`).
 */
const LISTS = ['tasks', 'services', 'servicesOfTasks', 'nodes', 'nodesOfTasks', 'uses'] as const;

type List = (typeof LISTS)[number];
type ForEachList<Value> = Readonly<Record<List, Value>>;

function forEachList<Value>(create: (list: List) => Value): ForEachList<Value> {
  // Each controller calls this in each pass, and a literal is much faster than `Object.fromEntries`.
  return {
    tasks: create('tasks'),
    services: create('services'),
    servicesOfTasks: create('servicesOfTasks'),
    nodes: create('nodes'),
    nodesOfTasks: create('nodesOfTasks'),
    uses: create('uses'),
  };
}

/**
 * The IDs of objects that changed recently, so that a reader only checks what changed since its last visit. With a new
 * journal, a reader must check everything.
 */
export interface Journal extends ForEachList<ChangedIds> {
  /** The number of changes that concern all objects, such as those of the cluster object. */
  clusters: number;
  /** The number of changes of objects whose IDs are not recorded. */
  others: number;
}

/** The position of a reader in a journal. */
export interface Bookmark extends ForEachList<number> {
  readonly journal: Journal;
  readonly clusters: number;
  readonly others: number;
}

/** The changes since a bookmark. */
export interface Changed extends ForEachList<ReadonlySet<string>> {
  readonly isClusterChanged: boolean;
  /** True when a network, attachment, secret, config, stack or volume changed. */
  readonly isOtherChanged: boolean;
}

export function createJournal(): Journal {
  return {
    ...forEachList((): ChangedIds => ({ ids: [], removedCount: 0, lastUnread: undefined })),
    clusters: 0,
    others: 0,
  };
}

function recordId(changed: ChangedIds, id: string): void {
  if (id === '' || id === changed.lastUnread) return;
  if (changed.ids.length >= MAX_IDS) {
    changed.removedCount += changed.ids.length / 2;
    changed.ids = changed.ids.slice(changed.ids.length / 2);
  }
  changed.ids.push(id);
  changed.lastUnread = id;
}

/** Records that an object replaced `previous` or was removed. */
export function recordChange(journal: Journal, object: StoreObject, previous: StoreObject | undefined): void {
  switch (object.kind) {
    case 'task':
      recordTask(journal, object, previous?.kind === 'task' ? previous : undefined);
      return;
    case 'service':
      recordId(journal.services, object.id);
      return;
    case 'node':
      recordId(journal.nodes, object.id);
      return;
    case 'cluster':
      journal.clusters += 1;
      return;
    case 'volume':
      journal.others += 1;
      // Controllers skip the services of a held volume, so they have to catch up with all that changed meanwhile.
      if (previous?.kind === 'volume' && previous.hold !== undefined && object.hold === undefined)
        journal.clusters += 1;
      return;
    case 'deploy':
      // The deploy of one service must not make the controllers look at all others.
      if (object.scope === 'service') recordId(journal.servicesOfTasks, object.parts[0]?.id ?? '');
      else journal.others += 1;
      return;
    case 'revision':
    case 'repository':
    case 'alert':
      // No decision depends on these objects.
      return;
    default:
      journal.others += 1;
  }
}

function recordTask(journal: Journal, task: Task, previous: Task | undefined): void {
  recordId(journal.tasks, task.id);
  if (previous !== undefined) recordOwners(journal, previous);
  recordOwners(journal, task);
  if (previous !== undefined && usesSameResources(previous, task)) return;
  recordId(journal.uses, task.nodeId);
  if (previous !== undefined) recordId(journal.uses, previous.nodeId);
}

function recordOwners(journal: Journal, { serviceId, nodeId }: Task): void {
  recordId(journal.servicesOfTasks, serviceId);
  recordId(journal.nodesOfTasks, nodeId);
}

function endOf(changed: ChangedIds): number {
  changed.lastUnread = undefined;
  return changed.removedCount + changed.ids.length;
}

/** Returns a bookmark at the end of the journal. */
export function bookmark(journal: Journal): Bookmark {
  const ends = forEachList((list) => endOf(journal[list]));
  return { journal, ...ends, clusters: journal.clusters, others: journal.others };
}

/** Returns the changes since the bookmark; undefined when they are no longer available. */
export function changedSince(journal: Journal, mark: Bookmark | undefined): Changed | undefined {
  if (mark === undefined || mark.journal !== journal) return undefined;
  if (LISTS.some((list) => mark[list] < journal[list].removedCount)) return undefined;
  const sets = forEachList((list) => idsSince(journal[list], mark[list]));
  return {
    get tasks() {
      return sets.tasks();
    },
    get services() {
      return sets.services();
    },
    get servicesOfTasks() {
      return sets.servicesOfTasks();
    },
    get nodes() {
      return sets.nodes();
    },
    get nodesOfTasks() {
      return sets.nodesOfTasks();
    },
    get uses() {
      return sets.uses();
    },
    isClusterChanged: mark.clusters !== journal.clusters,
    isOtherChanged: mark.others !== journal.others,
  };
}

/** Returns a function that returns the IDs from a position on. The set is created by the first call. */
function idsSince({ ids, removedCount }: ChangedIds, from: number): () => ReadonlySet<string> {
  const changedIds = ids.slice(from - removedCount);
  let set: ReadonlySet<string> | undefined;
  return () => {
    set ??= new Set(changedIds);
    return set;
  };
}
