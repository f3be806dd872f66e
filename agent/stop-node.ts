import type { Clock, Log } from '../lib/seams.ts';
import { mainContainerOf } from '../lib/services/sidecars.ts';
import { pause } from '../platform/system-clock.ts';
import type { Engine, SwarmLink } from './engine.ts';
import { type StoppedContainer, stopAll } from './launch/supervisor/stop-all.ts';
import type { HealthPath } from './network/ingress/health-path.ts';
import type { LocalContainers } from './standalone/local-containers.ts';
import { hasRunningProcess, stopSignalOf } from './standalone/local-context.ts';
import {
  beginStop,
  MAX_WITHDRAWAL_WAIT_MS,
  nextDrainStep,
  type StopProgress,
} from './swarm/worker/core/drain-step.ts';
import { readOpenSockets } from './swarm/worker/open-connections.ts';
import type { TaskContainer, Worker } from './swarm/worker/worker.ts';

const CHECK_PERIOD_MS = 50;

export interface StoppingNode {
  readonly engine: Pick<Engine, 'executor'> & {
    readonly ingress: {
      readonly health: Pick<HealthPath, 'announceStop' | 'setLeftOut'>;
      leave(): Promise<void>;
    };
  };
  readonly membership: SwarmLink;
  readonly containers: LocalContainers;
  readonly clock: Clock;
  readonly log: Log;
}

async function untilWithdrawn(clock: Clock, worker: Worker | undefined): Promise<void> {
  const deadlineMs = clock.nowMs() + MAX_WITHDRAWAL_WAIT_MS;
  while (worker?.isWithdrawn() === false && clock.nowMs() < deadlineMs) await pause(clock, CHECK_PERIOD_MS);
}

/** Waits for open connections of a task to end, as long as its service allows. */
async function drain(clock: Clock, { task, container }: TaskContainer): Promise<void> {
  let stop: StopProgress = beginStop(task.attachments.length > 0, clock.nowMs());
  for (;;) {
    const nowMs = clock.nowMs();
    const step = nextDrainStep({ spec: task.spec, stop, withdrawn: true, nowMs });
    if (step.kind === 'drained') return;
    if (step.kind === 'recordWithdrawal') stop = { ...stop, withdrawnAtMs: nowMs };
    else if (step.kind === 'wait') await pause(clock, Math.max(1, step.untilMs - nowMs));
    else stop = { ...stop, lastCheck: { atMs: nowMs, ...(await readOpenSockets(container.pid)) } };
  }
}

/**
 * Stops everything on this node, as for a shutdown: visitors turn to other nodes, tasks leave the routing mesh, then
 * each container gets its stop signal and grace period. The desired state is unchanged, so the next daemon starts the
 * containers again, unless the managers have moved their tasks to other nodes.
 */
async function stopNode(node: StoppingNode): Promise<void> {
  const { engine, membership, containers, clock, log } = node;
  const { context } = containers;
  log('info', 'Stopping everything on this node.', {});
  await Promise.all([membership.active()?.agent.addresses.handOver(), engine.ingress.health.announceStop()]);
  // From here on, nothing restarts ended containers.
  containers.close();
  const worker = membership.active()?.agent.worker;
  worker?.leaveTraffic();
  const tasks = (worker?.containers() ?? []).filter(({ container }) => container.exit === null);
  const withdrawn = untilWithdrawn(clock, worker);
  const taskContainers = tasks.map(
    (entry): StoppedContainer => ({
      id: entry.container.id,
      signal: entry.stopSignal,
      graceMs: mainContainerOf(entry.task.spec).stopGracePeriodMs,
      drained: withdrawn.then(() => drain(clock, entry)),
    }),
  );
  const standaloneContainers = [...context.records.values()].filter(hasRunningProcess).map(
    ({ stored }): StoppedContainer => ({
      id: stored.id,
      signal: stopSignalOf(context, stored),
      graceMs: stored.spec.container.stopGracePeriodMs,
      drained: Promise.resolve(),
    }),
  );
  await stopAll(engine.executor, clock, [...taskContainers, ...standaloneContainers]);
  await membership.active()?.agent.mirrors.leave();
  await engine.ingress.leave();
  log('info', 'Everything on this node has stopped.', {
    containers: taskContainers.length + standaloneContainers.length,
  });
}

/** Returns a function that stops the node and then calls `onStopped`. Repeated calls share the first call's result. */
export function createStop(node: StoppingNode, onStopped: () => void): () => Promise<void> {
  let stopping: Promise<void> | null = null;
  return () => {
    stopping ??= stopNode(node).finally(onStopped);
    return stopping;
  };
}
