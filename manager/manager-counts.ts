import { type Change, isTerminal, type Task } from '../lib/domain/objects.ts';
import { MS_PER_SECOND } from '../lib/text/units.ts';
import { createHistogram } from '../lib/time/histogram.ts';
import type { Replica } from './store/replica.ts';

/** Histogram buckets, wide enough for a task that starts at once and for a task that waits for resources. */
const BUCKET_SECONDS = [0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 1_800];

/** Counters of a manager that are not stored elsewhere. */
export type ManagerCounts = ReturnType<typeof countAtManager>;

export function countAtManager(replica: Pick<Replica, 'store' | 'leadership' | 'onLeadership'>) {
  const { store, leadership, onLeadership } = replica;
  const schedulingSeconds = createHistogram(BUCKET_SECONDS);
  const startSeconds = createHistogram(BUCKET_SECONDS);
  /** Assigned tasks that are not running yet. The set ensures that each task is counted once. */
  const starting = new Set<string>();
  let leaderChanges = 0;
  let { term, isLeader } = leadership();

  const observeTask = (task: Task): void => {
    const { state } = task.status;
    if (state === 'ASSIGNED') {
      if (starting.has(task.id)) return;
      starting.add(task.id);
      schedulingSeconds.observe((task.updatedAtMs - task.createdAtMs) / MS_PER_SECOND);
    } else if (state === 'RUNNING') {
      if (starting.delete(task.id))
        startSeconds.observe((task.updatedAtMs - task.createdAtMs) / MS_PER_SECOND);
    } else if (isTerminal(state)) starting.delete(task.id);
  };
  const observeChange = (change: Change): void => {
    if (change.kind === 'remove') starting.delete(change.id);
    else if (change.object.kind === 'task') observeTask(change.object);
  };
  const unwatch = [
    store.watch((changes) => {
      if (isLeader) changes.forEach(observeChange);
    }),
    onLeadership((now) => {
      ({ isLeader } = now);
      if (!isLeader) starting.clear();
      if (now.leaderId === null || now.term === term) return;
      term = now.term;
      leaderChanges++;
    }),
  ];
  return {
    leaderChanges: () => leaderChanges,
    /** Returns how long tasks took from creation to ASSIGNED while this manager was the leader. */
    schedulingSeconds: schedulingSeconds.read,
    /** Like `schedulingSeconds`, from creation to RUNNING. */
    startSeconds: startSeconds.read,
    close() {
      for (const stop of unwatch) stop();
    },
  };
}
