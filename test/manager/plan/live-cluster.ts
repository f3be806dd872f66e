import {
  hasReached,
  isTerminal,
  type StoreObject,
  type Task,
  type TaskState,
} from '../../../lib/domain/objects.ts';
import { CONTROLLERS, startControlLoop } from '../../../manager/control-loop.ts';
import { applyReports } from '../../../manager/dispatcher/core/task-status.ts';
import type { ReplicatedStore } from '../../../manager/store/memory-store.ts';
import { steppedClock } from '../../harness/stepped-clock.ts';
import { createTestStore, nextId, put, settle } from '../dispatcher/cluster-fixture.ts';

/** The control loop of a leader with its store, simulated agents, and a clock that skips waiting times. */
export interface LiveCluster {
  readonly store: ReplicatedStore;
  /** Runs everything that happens in the next hour without further requests. */
  rest(): Promise<void>;
  close(): void;
}

/** Later events are ignored, such as the end of tasks on nodes that are down. */
const MAX_WAIT_MS = 3_600_000;

export async function liveCluster(objects: readonly StoreObject[], startMs: number): Promise<LiveCluster> {
  const { clock, timers, advance } = steppedClock(startMs);
  const store = createTestStore(clock.nowMs);
  await put(store, ...objects);
  const log = () => undefined;
  const loop = startControlLoop({
    ...{ store, controllers: CONTROLLERS, clock, newId: nextId, log },
    auditPeriodMs: 100 * MAX_WAIT_MS,
  });
  return {
    store,
    async rest() {
      const untilMs = clock.nowMs() + MAX_WAIT_MS;
      while (clock.nowMs() < untilMs) {
        await settle();
        await store.update((view) =>
          applyReports(view, reports(view.tasks.values(), clock.nowMs()), clock.nowMs()),
        );
        const nextMs = Math.min(...[...timers].map(({ atMs }) => atMs));
        if (nextMs > untilMs) return;
        advance(Math.max(0, nextMs - clock.nowMs()));
      }
    },
    close: () => loop.close(),
  };
}

function reports(tasks: Iterable<Task>, timestampMs: number) {
  return [...tasks].flatMap((task) => {
    const state = nextState(task);
    const status = { state, timestampMs, message: '' };
    return state === task.status.state ? [] : [{ nodeId: task.nodeId, taskId: task.id, status }];
  });
}

function nextState({ desiredState, status }: Task): TaskState {
  if (!hasReached(status.state, 'ASSIGNED') || isTerminal(status.state)) return status.state;
  if (hasReached(desiredState, 'COMPLETE')) return 'SHUTDOWN';
  return hasReached(status.state, desiredState) ? status.state : desiredState;
}
