import type { Task, TaskState } from '../../../lib/domain/objects.ts';
import type { StoreView, WaitingTasks } from '../store.ts';
import { isWaitingIn, tablesOf } from './indexes.ts';
import {
  type Bookmark,
  bookmark,
  type Changed,
  changedSince,
  createJournal,
  type Journal,
} from './journal.ts';
import { countUse, type NodeUse } from './node-use.ts';

type Groups = ReadonlyMap<string, readonly Task[]>;

const NO_TASKS: readonly Task[] = [];

interface CachedView {
  /** The position in the journal when the view was created. */
  readonly mark: Bookmark;
  /** A weak reference, because the view is only needed for a moment every few minutes. */
  readonly view: WeakRef<StoreView>;
}

/** The last plain view of each state, which several controllers use. */
const cachedViews = new WeakMap<Journal, CachedView>();

/**
 * Returns a view that does not use the indexes of tasks: it finds them among all tasks, once for each kind of query.
 * Audits (the periodic full passes of the controllers) use it, so that they also find tasks that a bug has left out of
 * an index. The view is valid until the next change.
 */
export function plainView(view: StoreView): StoreView {
  const { journal } = view;
  const cached = cachedViews.get(journal);
  const cachedView = hasNoChanges(changedSince(journal, cached?.mark)) ? cached?.view.deref() : undefined;
  if (cachedView !== undefined) return cachedView;
  const unindexed = createUnindexedView(view);
  cachedViews.set(journal, { mark: bookmark(journal), view: new WeakRef(unindexed) });
  return unindexed;
}

function hasNoChanges(changed: Changed | undefined): boolean {
  if (changed === undefined || changed.isClusterChanged || changed.isOtherChanged) return false;
  return changed.tasks.size + changed.services.size + changed.nodes.size === 0;
}

function createUnindexedView(view: StoreView): StoreView {
  const { tasks, servicesBy, deploysBy, revisionsOfService, servicesWithRevisions } = view;
  const grouped = (keysOf: (task: Task) => readonly string[]): (() => Groups) => {
    let groups: Groups | undefined;
    return () => {
      groups ??= groupTasks(tasks.values(), keysOf);
      return groups;
    };
  };
  const waitingIn = (state: TaskState): WaitingTasks => {
    const waiting = grouped((task) => (isWaitingIn(state, task) ? [task.serviceId] : []));
    return { services: () => waiting().keys(), of: (serviceId) => waiting().get(serviceId) ?? NO_TASKS };
  };
  const byService = grouped(({ serviceId }) => [serviceId]);
  const byNode = grouped(({ nodeId }) => (nodeId === '' ? [] : [nodeId]));
  const byNetwork = grouped((task) => task.attachments.map(({ networkId }) => networkId));
  const tasksOfNode = (nodeId: string): readonly Task[] => byNode().get(nodeId) ?? NO_TASKS;
  return {
    get index() {
      return view.index;
    },
    get cluster() {
      return view.cluster;
    },
    ...tablesOf(view),
    tasksOfService: (serviceId) => byService().get(serviceId) ?? NO_TASKS,
    tasksOfNode,
    tasksOfNetwork: (networkId) => byNetwork().get(networkId) ?? NO_TASKS,
    nodesWithTasks: () => byNode().keys(),
    servicesWithTasks: () => byService().keys(),
    newTasks: waitingIn('NEW'),
    pendingTasks: waitingIn('PENDING'),
    useOfNode: (nodeId) => {
      const uses = new Map<string, NodeUse>();
      for (const task of tasksOfNode(nodeId)) countUse(uses, task, 1);
      return uses.get(nodeId);
    },
    // The indexes of services and revisions are reused: this view only bypasses those of tasks.
    servicesBy,
    deploysBy,
    revisionsOfService,
    servicesWithRevisions,
    // With a new journal, no controller reuses earlier results, which are based on the indexes.
    journal: createJournal(),
  };
}

function groupTasks(tasks: Iterable<Task>, keysOf: (task: Task) => readonly string[]): Groups {
  const groups = new Map<string, Task[]>();
  for (const task of tasks) {
    for (const key of new Set(keysOf(task))) {
      const group = groups.get(key);
      if (group === undefined) groups.set(key, [task]);
      else group.push(task);
    }
  }
  return groups;
}
