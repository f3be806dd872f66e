// Plays the loss of a node through on a copy of the state.

import { isCutOff } from '../../lib/cluster/cut-off.ts';
import { isAbsent, quorumOf, replaceAfterMs } from '../../lib/cluster/nodes.ts';
import { HEARTBEATS_BEFORE_SILENT } from '../../lib/defaults.ts';
import { isWanted, type Node, type Service, type Task, type Volume } from '../../lib/domain/objects.ts';
import { slotKeyOf } from '../../lib/identifiers.ts';
import { hasFilesInMirror } from '../../lib/services/replicated-volumes.ts';
import type { Controller } from '../control-loop.ts';
import { heartbeatPeriodMs, LEADER_START_GRACE_MS } from '../dispatcher/core/liveness.ts';
import { isRunning } from '../orchestrator/slots.ts';
import { isMirrored, isServed } from '../rules/mirrors/mirror-state.ts';
import { oneNodeVolumes } from '../rules/volumes/volume-places.ts';
import type { StoreView } from '../store/store.ts';
import { copySimulation, createRound, type Simulation } from './forecast.ts';
import { reportsOfSurvivors } from './surviving-copies.ts';

/** A new leader is elected within this time, and only then begins to miss the node. */
const ELECTION_MS = 2_000;
/** What has not come back this long after all the waits that users have set, stays away. */
const PATIENCE_MS = 60_000;
const MAX_ROUNDS = 2_000;

/** Something that users need, such as a service. Returns whether it works in this state. */
export type Works = (view: StoreView) => boolean;

export interface NodeLoss {
  readonly node: Node;
  readonly before: StoreView;
  readonly after: StoreView;
  readonly endedAtMs: number;
  readonly hasQuorum: boolean;
}

export function isPresent({ nodes }: StoreView, nodeId: string): boolean {
  const node = nodes.get(nodeId);
  return node !== undefined && !isAbsent(node);
}

export function isUsable(view: StoreView, volume: Volume): boolean {
  if (isMirrored(volume) && hasFilesInMirror(volume.mirror.plan)) return isServed(view, volume);
  return isPresent(view, volume.nodeId);
}

export function isWorking(view: StoreView, task: Task): boolean {
  if (!isRunning(task) || !isPresent(view, task.nodeId) || isCutOff(view.nodes, task)) return false;
  return oneNodeVolumes(view, task).every(
    (volume) => volume.nodeId !== task.nodeId || isUsable(view, volume),
  );
}

export function workingSlots(view: StoreView, { id }: Service): number {
  return new Set(
    view
      .tasksOfService(id)
      .filter((task) => isWorking(view, task))
      .map(slotKeyOf),
  ).size;
}

/** Counts the managers that exist, that would be left without the node, and that have to be. */
export function managersWithout({ nodes }: StoreView, lost: Node) {
  const managers = [...nodes.values()].filter(({ manager }) => manager !== undefined);
  const others = managers.filter(({ id }) => id !== lost.id);
  const away = others.filter(({ manager }) => manager?.reachability !== 'reachable');
  const isInEtcd = managers.every(({ manager }) => manager?.raftAddress === '');
  const needed = isInEtcd ? 1 : quorumOf(managers.length);
  return { total: managers.length, left: others.length - away.length, needed, away };
}

function longestWaitMs(view: StoreView, node: Node): number {
  const waitsMs = view
    .tasksOfNode(node.id)
    .filter(isWanted)
    .map(
      ({ serviceId, spec }) =>
        (view.services.get(serviceId)?.spec.onPartition?.waitMs ?? 0) + spec.restart.delayMs,
    );
  return Math.max(0, ...waitsMs);
}

/**
 * Lets the node fall silent and go down, as the dispatcher would, while the controllers react. Also returns for how
 * long each of `watched` has stopped working, if it has.
 */
export function* loseNode(
  settled: Simulation,
  node: Node,
  controllers: readonly Controller[],
  watched: readonly Works[],
): Generator<undefined, NodeLoss & { readonly gapsMs: ReadonlyMap<Works, number> }> {
  const before = settled.view;
  const simulation = yield* copySimulation(before, settled.context);
  const { view, context, apply } = simulation;
  const { left, needed } = managersWithout(before, node);
  const hasQuorum = node.manager === undefined || left >= needed;
  const round = createRound(simulation, hasQuorum ? controllers : []);
  round.skipPresentState();

  const missedAtMs = context.nowMs + (node.manager?.leader === true ? ELECTION_MS : 0);
  const silentAtMs = missedAtMs + HEARTBEATS_BEFORE_SILENT * heartbeatPeriodMs(view);
  const graceMs = node.manager?.leader === true ? LEADER_START_GRACE_MS : 0;
  const downAtMs = Math.max(silentAtMs + graceMs, missedAtMs + replaceAfterMs(view.cluster?.spec));
  const lastAtMs = downAtMs + longestWaitMs(view, node) + PATIENCE_MS;
  const setState = (state: 'disconnected' | 'down'): void => {
    const current = view.nodes.get(node.id) ?? node;
    if (current.status.state === state) return;
    apply([
      { kind: 'put', object: { ...current, status: { ...current.status, state, downSinceMs: silentAtMs } } },
    ]);
  };
  const gapsMs = new Map<Works, number>();
  const passTime = (untilMs: number): void => {
    for (const works of watched)
      if (!works(view)) gapsMs.set(works, (gapsMs.get(works) ?? 0) + untilMs - context.nowMs);
    context.nowMs = untilMs;
  };

  setState('disconnected');
  apply(reportsOfSurvivors(view, node.id));
  passTime(silentAtMs);
  for (let count = 0; count < MAX_ROUNDS; count++) {
    const isDown = context.nowMs >= downAtMs;
    if (isDown) setState('down');
    const hasChanged = round.run();
    const reports = reportsOfSurvivors(view, node.id);
    apply(reports);
    yield;
    if (hasChanged || reports.length > 0) continue;
    const nextAtMs = isDown ? round.dueAtMs() : Math.min(round.dueAtMs(), downAtMs);
    if (nextAtMs > lastAtMs) break;
    passTime(nextAtMs);
  }
  return { node, before, after: view, endedAtMs: context.nowMs, hasQuorum, gapsMs };
}
