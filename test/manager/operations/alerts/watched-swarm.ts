import {
  hasReached,
  isTerminal,
  isWanted,
  type Node,
  type StoreObject,
  type Task,
  type TaskStatus,
} from '../../../../lib/domain/objects.ts';
import { CONTROLLERS, startControlLoop } from '../../../../manager/control-loop.ts';
import { startAlertLoop } from '../../../../manager/operations/alerts/alert-loop.ts';
import { addChannel } from '../../../../manager/operations/alerts/core/channel-rules.ts';
import type { Message } from '../../../../manager/operations/alerts/core/messages.ts';
import { findProblems } from '../../../../manager/operations/alerts/core/problems.ts';
import type { SendMessage } from '../../../../manager/operations/alerts/send-message.ts';
import { createStore, type ReplicatedStore } from '../../../../manager/store/memory-store.ts';
import type { Store } from '../../../../manager/store/store.ts';
import { systemRandom } from '../../../../platform/system-clock.ts';
import { steppedClock } from '../../../harness/stepped-clock.ts';
import { UPGRADED_CLUSTER } from '../../api/api-store.ts';
import { counter, NOW_MS } from '../../api/cluster-samples.ts';

const nextTurn = () => new Promise((resolve) => setImmediate(resolve));

/** Describes a message as `+service/web crash-loop`, with a minus for what has ended. */
export function brief({ notices }: Message): string {
  return notices
    .map(
      ({ problem, endedAtMs }) => `${endedAtMs === undefined ? '+' : '-'}${problem.object} ${problem.kind}`,
    )
    .sort()
    .join(', ');
}

/** Returns the real controllers and alerts of a leader in simulated time, with a model of the agents. */
export async function openWatchedSwarm(...objects: readonly StoreObject[]) {
  const { clock, advance, timers } = steppedClock(NOW_MS);
  const log = () => undefined;
  let index = 0;
  const proposer = {
    propose: async (entry: Uint8Array) => {
      store.apply(entry, ++index);
      return index;
    },
    version: () => index,
    isLeader: () => true,
  };
  const store: ReplicatedStore = createStore({ proposer, nowMs: clock.nowMs, log });
  const put = (...changed: readonly StoreObject[]) =>
    store.update(() => changed.map((object) => ({ kind: 'put', object })));
  await put(...UPGRADED_CLUSTER, ...objects);
  const newId = counter('id');
  const swarm = {
    ...{ store, clock, timers, put },
    /** What the channel `ops` has accepted. */
    messages: [] as Message[],
    /** Replaces the answer of receivers. */
    answer: (async () => undefined) as SendMessage,
    /** The status with which tasks end after they have run for this long; undefined = they keep running. */
    crash: undefined as { readonly afterMs: number; readonly status?: Partial<TaskStatus> } | undefined,
    views: 0,
    /** What the store answers to the writes of the alerts. */
    refusal: undefined as Error | undefined,
    addChannel: (name: string, kind: 'webhook' | 'heartbeat' = 'webhook') =>
      store.update((view) =>
        addChannel(
          view,
          { name, kind, address: 'http://receiver.test/', recipients: [], sender: '' },
          newId(),
          clock.nowMs(),
        ),
      ),
    problems: () => findProblems(store.view(), clock.nowMs()).problems,
    setNode: (id: string, state: Node['status']['state']) => {
      const node = store.view().nodes.get(id) as Node;
      return put({
        ...node,
        status: {
          address: '',
          message: '',
          state,
          ...(state === 'down' ? { downSinceMs: clock.nowMs() } : {}),
        },
      });
    },
    /** Ends the leader without another write, and starts the next one. */
    killLeader(): void {
      stopAlerts();
      stopAlerts = lead();
    },
    async pass(seconds: number): Promise<void> {
      for (let second = 0; second < seconds; second++) {
        await store.update((view) =>
          [...view.tasks.values()].flatMap(agentStep).map((object) => ({ kind: 'put', object })),
        );
        advance(1_000);
        await nextTurn();
        await nextTurn();
      }
    },
  };

  function agentStep(task: Task): readonly Task[] {
    const nowMs = clock.nowMs();
    const { state } = task.status;
    const report = (status: Partial<TaskStatus>, more = {}) => [
      { ...task, ...more, status: { ...task.status, ...status }, statusAppliedAtMs: nowMs },
    ];
    if (
      store.view().nodes.get(task.nodeId)?.status.state !== 'ready' ||
      !hasReached(state, 'ASSIGNED') ||
      isTerminal(state)
    )
      return [];
    if (!isWanted(task)) return report({ state: 'SHUTDOWN' });
    if (state !== 'RUNNING' && task.desiredState === 'RUNNING')
      return report({ state: 'RUNNING' }, { runningSinceMs: nowMs });
    if (state === 'ASSIGNED') return report({ state: 'READY' });
    const { crash } = swarm;
    if (crash === undefined || state !== 'RUNNING' || nowMs < (task.runningSinceMs ?? 0) + crash.afterMs)
      return [];
    return report({ state: 'FAILED', error: 'task: non-zero exit (3)', ...crash.status });
  }

  function lead(): () => void {
    let isAlive = true;
    const ofLeader: Store = {
      view: store.view,
      watch: store.watch,
      update: async (decide) => {
        swarm.views++;
        if (swarm.refusal !== undefined) throw swarm.refusal;
        return isAlive ? store.update(decide) : new Promise(() => undefined);
      },
    };
    const send: SendMessage = async (channel, message, signal) => {
      const refusal = await swarm.answer(channel, message, signal);
      if (refusal === undefined && channel.name === 'ops') swarm.messages.push(message);
      return refusal;
    };
    const stop = startAlertLoop({ store: ofLeader, clock, random: systemRandom, log, send });
    return () => {
      isAlive = false;
      stop();
    };
  }

  startControlLoop({ store, controllers: CONTROLLERS, clock, newId, log });
  let stopAlerts = lead();
  await swarm.addChannel('ops');
  await swarm.pass(15);
  return swarm;
}
