// Sends the messages. The leader stores each alert before it sends it, so a new leader may repeat a message but loses
// none. Each channel has its own job, and so have the recipients that a mail server refuses, so they delay nobody else.

import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { AlertChannel, Problem } from '../../../lib/domain/objects.ts';
import { describeError } from '../../../lib/errors.ts';
import { newId, shortId } from '../../../lib/identifiers.ts';
import type { Seams } from '../../../lib/seams.ts';
import { HOUR_MS, MINUTE_MS } from '../../../lib/text/units.ts';
import { createDelayedRun, pauseAfterMs, runPeriodically } from '../../../lib/time/timing.ts';
import type { Store, StoreView } from '../../store/store.ts';
import { storeResult } from '../../store/store-result.ts';
import { type Job, startRunner } from '../runner.ts';
import {
  activeChannels,
  channelsOf,
  type Delivery,
  decideAlerts,
  MAX_ALERTS_AT_ONCE,
  NO_SIGHTINGS,
  onlyFor,
  pendingDeliveries,
  receiversOf,
  recordDelivery,
} from './core/alert-steps.ts';
import { alertingOf, passesFilter, recordResult } from './core/channel-rules.ts';
import type { Notice } from './core/messages.ts';
import { silencedUntilMs } from './core/silence-rules.ts';
import { problemForChannel } from './core/visible-problems.ts';
import type { SendMessage } from './send-message.ts';

/** After a change of the store, the list is made again in this time, however many changes follow. */
const LOOK_DELAY_MS = 5_000;
const RETRY_PAUSES = { firstMs: 5_000, longestMs: 5 * MINUTE_MS };
/** The shortest time between two messages to one channel, which is the limit of the public server of ntfy. */
const MESSAGE_PAUSE_MS = 5_000;
const HEARTBEAT_MS = MINUTE_MS;
const HEARTBEAT: Delivery = { receivers: [''], alerts: [] };
const LEADER_CHECK_MS = 10_000;
const NO_LEADER_MS = MINUTE_MS;
/** No election is about to end a fault of the manager itself. */
const OWN_FAULT_MS = 20_000;

export interface AlertDependencies extends Seams {
  readonly store: Store;
  readonly send: SendMessage;
}

/** Most swarms have the name `default`, which tells nobody anything. */
export function swarmNameOf({ cluster }: StoreView): string {
  if (cluster !== undefined && cluster.spec.name !== 'default') return cluster.spec.name;
  return cluster?.spec.ingress?.dashboardDomain ?? shortId(cluster?.id ?? '');
}

/** Keeps the stored alerts equal to the problems. Does nothing while nothing changes, or no channel exists. */
function followProblems({ store, clock, random, log }: AlertDependencies): () => void {
  let sightings = NO_SIGHTINGS;
  let isSoon = false;
  const next = createDelayedRun(clock, look);

  function lookSoon(): void {
    const { cluster, alerts } = store.view();
    if (isSoon || (cluster?.alerting === undefined && alerts.size === 0)) return;
    isSoon = true;
    next.in(LOOK_DELAY_MS);
  }

  async function look(): Promise<void> {
    isSoon = false;
    try {
      await store.update((view) => {
        const nowMs = clock.nowMs();
        const step = decideAlerts(view, sightings, nowMs, () => newId(random));
        sightings = step.sightings;
        if (!isSoon) next.in(Math.min(Math.max(step.nextAtMs - nowMs, LOOK_DELAY_MS), HOUR_MS));
        return step.changes;
      });
    } catch (thrown) {
      log('warn', 'The alerts could not be stored; retrying.', { error: describeError(thrown) });
      lookSoon();
    }
  }

  const unwatch = store.watch(lookSoon);
  lookSoon();
  return () => {
    unwatch();
    next.close();
  };
}

/** Starts the leader's part, and returns a function that stops it. */
export function startAlertLoop(dependencies: AlertDependencies): () => void {
  const { store, clock, log, send } = dependencies;
  const turns = new Map<string, { readonly dueAtMs: number; readonly failures: number }>();

  async function deliver(id: string, channel: AlertChannel, delivery: Delivery, signal: AbortSignal) {
    const { name, kind } = channel;
    const { receivers } = delivery;
    // The end of a problem must not arrive after its return.
    const alerts = delivery.alerts
      .toSorted((one, other) => one.createdAtMs - other.createdAtMs)
      .slice(0, MAX_ALERTS_AT_ONCE);
    const notices = alerts.map((one) => ({
      ...one,
      problem: problemForChannel(store.view(), channel, one.problem),
    }));
    const message = { swarm: swarmNameOf(store.view()), notices };
    const refusal = await send(onlyFor(channel, receivers), message, signal);
    if (signal.aborted) return;
    const failures = refusal === undefined ? 0 : (turns.get(id)?.failures ?? 0) + 1;
    const usualMs = kind === 'heartbeat' ? HEARTBEAT_MS : MESSAGE_PAUSE_MS;
    const backOffMs = Math.min(
      pauseAfterMs(RETRY_PAUSES, Math.max(1, failures)),
      kind === 'heartbeat' ? usualMs : HOUR_MS,
    );
    const pauseMs =
      refusal === undefined ? usualMs : Math.min(Math.max(backOffMs, refusal.retryAfterMs), HOUR_MS);
    turns.set(id, { dueAtMs: clock.nowMs() + pauseMs, failures });
    if (failures === 1)
      log('warn', 'A channel did not accept a message; retrying.', { name, error: refusal?.problem });
    const accepted =
      refusal === undefined || refusal.acceptedNotices !== undefined
        ? { receivers, alerts: alerts.slice(0, refusal?.acceptedNotices) }
        : { receivers: refusal.reached ?? [], alerts };
    const othersWait = (view: StoreView) =>
      pendingDeliveries(view, channel).some((other) =>
        other.receivers.some((one) => !receivers.includes(one)),
      );
    const record = (view: StoreView) => [
      ...recordDelivery(view, channel, accepted),
      ...(refusal === undefined && othersWait(view)
        ? []
        : recordResult(view, channel.id, refusal?.problem, clock.nowMs())),
    ];
    // Heartbeats, and messages that nobody has got, must not wait for the store.
    if (accepted.receivers.length === 0 || accepted.alerts.length === 0) await store.update(record);
    else await storeResult({ ...dependencies, signal }, record);
  }

  function pending(view: StoreView, nowMs: number): readonly Job[] {
    const channels = activeChannels(view);
    for (const id of turns.keys())
      if (!channels.some((channel) => id.startsWith(`${channel.id}/`))) turns.delete(id);
    return channels.flatMap((channel) =>
      (channel.kind === 'heartbeat' ? [HEARTBEAT] : pendingDeliveries(view, channel)).map((delivery): Job => {
        const id = `${channel.id}/${delivery.receivers}`;
        const dueAtMs = turns.get(id)?.dueAtMs ?? nowMs;
        return {
          id,
          // A time further away than the longest pause comes from a clock that was set back.
          dueAtMs: dueAtMs > nowMs + HOUR_MS ? nowMs : dueAtMs,
          fields: { name: channel.name },
          run: (signal) => deliver(id, channel, delivery, signal),
        };
      }),
    );
  }

  const failure = 'The delivery of a message could not be stored.';
  const runner = startRunner(dependencies, {
    failure,
    kinds: ['alert', 'cluster'],
    retryMs: RETRY_PAUSES.firstMs,
    pending,
  });
  const stopFollowing = followProblems(dependencies);
  return () => {
    stopFollowing();
    runner.close();
  };
}

/** The manager of this node, which may have stopped. */
export interface WatchedManager {
  readonly nodeId: string;
  readonly store: Pick<Store, 'view'>;
  /** Why it cannot work; absent if it can. */
  readonly fault?: string | undefined;
  /** Reports whether there is a leader that can store and send alerts. */
  hasLeader(): Promise<boolean>;
}

function noLeaderProblem({ store, nodeId, fault }: WatchedManager, sinceMs: number): Problem {
  const node = store.view().nodes.get(nodeId);
  const name = node === undefined ? nodeId : nodeName(node);
  return {
    ...{
      key: `no-leader/${nodeId}`,
      kind: 'no-leader',
      severity: 'critical',
      object: 'swarm',
      stack: '',
      sinceMs,
    },
    summary: `manager ${name} ${fault === undefined ? 'has no leader' : 'cannot work'}, so nothing can be changed or repaired from it`,
    cause: `${fault ?? 'too few managers answer'}; running tasks continue`,
    help: `on ${name}: skep info`,
  };
}

/** Lets any manager report that it has no leader, and when it has one again. Returns a function that stops this. */
export function reportMissingLeader(
  { clock, send }: Pick<AlertDependencies, 'clock' | 'send'>,
  current: () => WatchedManager | undefined,
): () => void {
  const abort = new AbortController();
  let missingSinceMs: number | undefined;
  /** The problems that have been accepted, by `CHANNEL/RECEIVER`. */
  const told = new Map<string, Problem>();

  async function tell(
    view: StoreView,
    channel: AlertChannel,
    receivers: readonly string[],
    notice: Notice,
  ): Promise<void> {
    const message = { swarm: swarmNameOf(view), notices: [notice] };
    const refusal = await send(onlyFor(channel, receivers), message, abort.signal);
    for (const receiver of refusal === undefined ? receivers : (refusal.reached ?? [])) {
      if (notice.endedAtMs === undefined) told.set(`${channel.id}/${receiver}`, notice.problem);
      else told.delete(`${channel.id}/${receiver}`);
    }
  }

  const stop = runPeriodically(clock, LEADER_CHECK_MS, async () => {
    const manager = current();
    if (manager === undefined || channelsOf(manager.store.view()).length === 0) {
      missingSinceMs = undefined;
      return;
    }
    const askedAtMs = clock.nowMs();
    const hasLeader = await manager.hasLeader();
    missingSinceMs = hasLeader ? undefined : (missingSinceMs ?? askedAtMs);
    const [view, nowMs] = [manager.store.view(), clock.nowMs()];
    const problem = noLeaderProblem(manager, missingSinceMs ?? nowMs);
    const isDue =
      nowMs >= problem.sinceMs + (manager.fault === undefined ? NO_LEADER_MS : OWN_FAULT_MS) &&
      silencedUntilMs(alertingOf(view).silences, problem, nowMs) === undefined;
    const channels = channelsOf(view).filter((channel) => passesFilter(channel, problem));
    const sendings = channels.flatMap((channel) =>
      [...Map.groupBy(receiversOf(channel), (one) => told.get(`${channel.id}/${one}`))].flatMap(
        ([known, receivers]) => {
          if (known === undefined) return isDue ? tell(view, channel, receivers, { problem }) : [];
          return hasLeader ? tell(view, channel, receivers, { problem: known, endedAtMs: nowMs }) : [];
        },
      ),
    );
    await Promise.all(sendings);
  });
  return () => {
    stop();
    abort.abort();
  };
}
