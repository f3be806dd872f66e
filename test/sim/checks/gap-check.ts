import assert from 'node:assert/strict';
import { isAbsent, replaceAfterMs } from '../../../lib/cluster/nodes.ts';
import {
  type Change,
  hasReached,
  isWanted,
  type Node,
  type Service,
  type Task,
} from '../../../lib/domain/objects.ts';
import { slotKeyOf } from '../../../lib/identifiers.ts';
import { createPlacementCheck } from '../../../lib/placement/placement-check.ts';
import { activeJobVersions } from '../../../lib/schedules/runs.ts';
import { jobOf } from '../../../lib/schedules/schedule.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { getsTraffic } from '../../../lib/services/release.ts';
import { createTrafficShares, isServing } from '../../../manager/dispatcher/core/traffic-shares.ts';
import { brokenConstraint } from '../../../manager/orchestrator/leaving.ts';
import { groupSlots, hasCompleted, isRunning, slotPhase } from '../../../manager/orchestrator/slots.ts';
import { createOutdatedCheck } from '../../../manager/rules/versions/outdated.ts';
import { oneNodeVolumes } from '../../../manager/rules/volumes/volume-places.ts';
import { commonFormat } from '../../../manager/store/core/manager-formats.ts';
import type { Store, StoreView } from '../../../manager/store/store.ts';
import { FOURTH_FORMAT } from '../../../proto/log-format.ts';

/** A gap of up to this length costs nothing. */
export const SHORT_GAP_MS = 10_000;
/** The part of `--replace-after` that may pass before a leader notices a gap. */
const NOTICE_MS = 5_000;
/** A leader that decides for this long, despite pauses, has removed the stand-ins that are no longer needed. */
const REMOVAL_MS = 10_000;

/** Checks the promises about gaps (docs/run/services.md, "Disconnected nodes") at each decision of a leader. */
export interface GapCheck {
  /** Returns the store for the leader on this node. */
  observed<Observed extends Store>(store: Observed, leaderId: string): Observed;
  /** Called when a heartbeat arrives. A gap has begun at the latest when the next one is missing. */
  noteHeartbeat(nodeId: string, periodMs: number): void;
  noteSession(): void;
  /** Called before a single short gap or broken link in a calm cluster. From then on, no node may be down. */
  expectNoLoss(): void;
  /** Called when that gap is long over, because features lose nodes on purpose. */
  allowLosses(): void;
  counts(): Readonly<Record<'stand-ins' | 'takeovers' | 'nodes down' | 'sessions', number>>;
}

interface Decided {
  /** The state before the decision. */
  readonly view: StoreView;
  readonly tasks: readonly Task[];
  /** Reports whether the node has been away for longer than a short gap. */
  readonly isAwayLong: (nodeId: string) => boolean;
}

/** `nowMs` is the time of the simulation, because the clocks of managers jump. */
export function createGapCheck(nowMs: () => number, fail: (error: Error) => void): GapCheck {
  const awaySinceMs = new Map<string, number>();
  const dueAtMs = new Map<string, number>();
  const counts = { 'stand-ins': 0, takeovers: 0, 'nodes down': 0, sessions: 0 };
  const removal = createRemovalCheck(nowMs);
  let mayLoseNodes = true;

  const isAwayLong = (view: StoreView, nodeId: string): boolean =>
    nowMs() - (awaySinceMs.get(nodeId) ?? Number.NEGATIVE_INFINITY) >
    Math.min(SHORT_GAP_MS, replaceAfterMs(view.cluster?.spec) - NOTICE_MS);

  const checkNode = (view: StoreView, { id, status }: Node, leaderId: string): void => {
    const before = view.nodes.get(id)?.status.state;
    if (status.state === before) return;
    if (status.state === 'ready') awaySinceMs.delete(id);
    else if (before === 'ready' && !awaySinceMs.has(id))
      awaySinceMs.set(id, Math.min(nowMs(), dueAtMs.get(id) ?? nowMs()));
    if (status.state !== 'down' && status.state !== 'disconnected') return;
    assert.ok(id !== leaderId, `gaps: the leader counts its own node ${id} as ${status.state}`);
    if (status.state !== 'down') return;
    counts['nodes down'] += 1;
    assert.ok(mayLoseNodes && isAwayLong(view, id), `gaps: node ${id} is down after a short gap`);
  };

  const check = (view: StoreView, changes: readonly Change[], leaderId: string): void => {
    const objects = changes.flatMap((change) => (change.kind === 'put' ? change.object : []));
    for (const object of objects) if (object.kind === 'node') checkNode(view, object, leaderId);
    const tasks = objects.filter((object) => object.kind === 'task');
    const decided: Decided = { view, tasks, isAwayLong: (nodeId) => isAwayLong(view, nodeId) };
    for (const task of tasks) {
      const before = view.tasks.get(task.id);
      if (before === undefined && task.standsInFor !== undefined) {
        counts['stand-ins'] += 1;
        removal.add(task.id);
      }
      if (before?.standsInFor !== undefined && task.standsInFor === undefined) counts.takeovers += 1;
      if (before !== undefined && isRunning(before) && task.desiredState === 'SHUTDOWN')
        checkStop(decided, task);
    }
    removal.check(view, leaderId);
    if (changes.length > 0) checkLastTasks(view);
  };

  return {
    observed: (store, leaderId) => ({
      ...store,
      update: (decide) =>
        store.update((view) => {
          const changes = decide(view);
          try {
            check(view, changes, leaderId);
          } catch (thrown) {
            fail(thrown as Error);
          }
          return changes;
        }),
    }),
    noteHeartbeat: (nodeId, periodMs) => void dueAtMs.set(nodeId, nowMs() + periodMs),
    noteSession: () => void counts.sessions++,
    expectNoLoss: () => {
      mayLoseNodes = false;
    },
    allowLosses: () => {
      mayLoseNodes = true;
    },
    counts: () => counts,
  };
}

/** Checks that the absence of a node takes no service down: if its task gets no traffic, another one does. */
function checkLastTasks(view: StoreView): void {
  const shareOf = createTrafficShares(view);
  for (const node of [...view.nodes.values()].filter(isAbsent)) {
    for (const task of view.tasksOfNode(node.id).filter(isServing)) {
      const service = view.services.get(task.serviceId);
      if (service === undefined || !getsTraffic(service, task)) continue;
      assert.ok(
        view.tasksOfService(service.id).some((one) => shareOf(one).ready),
        `gaps: no task of ${service.spec.name} gets traffic, because ${node.id} is silent`,
      );
    }
  }
}

/** Checks the stop of a running task. */
function checkStop({ view, tasks, isAwayLong }: Decided, task: Task): void {
  const service = view.services.get(task.serviceId);
  const node = view.nodes.get(task.nodeId);
  if (service === undefined || node === undefined) return;
  const subject = `gaps: task ${task.id} of ${service.spec.name} on ${node.id}`;
  if (task.madeRoomFor !== undefined) {
    const other = view.tasks.get(task.madeRoomFor.split('.').at(-1) ?? '');
    const original = view.tasks.get(other?.standsInFor ?? '');
    const isJustified = original === undefined || isAwayLong(original.nodeId);
    assert.ok(isJustified, `${subject} makes room for a stand-in in a short gap`);
    return;
  }
  const successor = tasks.find(
    ({ id, standsInFor }) => standsInFor === undefined && view.tasks.get(id)?.standsInFor === task.id,
  );
  const isAway = node.status.state === 'disconnected' || node.status.state === 'down';
  assert.ok(
    isAway || successor === undefined,
    `${subject} gives way to its stand-in, although its node is back`,
  );
  if (!isAway || hasOtherReason(view, service, task, node)) return;
  const isAsked = service.spec.onPartition?.action === 'wait';
  assert.ok(isAsked || isAwayLong(node.id), `${subject} is stopped because of a short gap`);
  const hasStarted = successor !== undefined && hasReached(successor.status.state, 'STARTING');
  assert.ok(
    hasStarted || commonFormat(view) < FOURTH_FORMAT,
    `${subject} is stopped, although nothing runs in its place`,
  );
}

/** Reports whether the task would also be stopped on a node that is ready. */
function hasOtherReason(view: StoreView, service: Service, task: Task, node: Node): boolean {
  const placement = createPlacementCheck();
  if (task.standsInFor !== undefined || task.status.message.startsWith('stopped by the managers'))
    return true;
  if (node.spec.availability === 'drain' || brokenConstraint(service, task, node, placement) !== undefined)
    return true;
  if (createOutdatedCheck(view, service, placement)(task) || isCommandJob(service)) return true;
  if (isSurplusOfJob(view, service, task)) return true;
  if (service.rebalancing?.taskIds.includes(task.id) === true) return true;
  const isTaken = oneNodeVolumes(view, task).some(
    ({ nodeId, move, hold }) => nodeId !== node.id || move !== undefined || hold !== undefined,
  );
  // Of two running tasks in a slot, one is surplus.
  const isTwin = (other: Task): boolean =>
    other.id !== task.id && other.standsInFor === undefined && other.slot === task.slot && isRunning(other);
  return isTaken || (task.slot > 0 && view.tasksOfService(service.id).some(isTwin));
}

/** Reports whether a job no longer needs the task: its run is over, its slot is done, or the job was made smaller. */
function isSurplusOfJob(view: StoreView, service: Service, task: Task): boolean {
  const job = jobOf(service.spec);
  if (job === undefined) return false;
  if (!activeJobVersions(service).includes(task.specVersion)) return true;
  const run = view.tasksOfService(service.id).filter(({ specVersion }) => specVersion === task.specVersion);
  const slots = groupSlots(run);
  const own = slots.get(slotKeyOf(task));
  if (own !== undefined && hasCompleted(own)) return true;
  const counted = [...slots.values()].filter(
    (slot) => slot.wanted.length > 0 || hasCompleted(slot) || slotPhase(slot) === 'spent',
  );
  return job.kind === 'replicated-job' && counted.length > job.replicas;
}

/** Checks that a stand-in goes away once the task that it stands in for serves again. */
function createRemovalCheck(nowMs: () => number) {
  /** Since when a leader has seen each stand-in without a purpose. */
  const standIns = new Map<string, { readonly leaderId: string; readonly sinceMs: number } | undefined>();
  let checkedAtMs = 0;
  return {
    add: (taskId: string) => void standIns.set(taskId, undefined),
    check(view: StoreView, leaderId: string): void {
      const hadNoLeader = nowMs() - checkedAtMs > REMOVAL_MS / 2;
      checkedAtMs = nowMs();
      for (const [id, seen] of standIns) {
        const task = view.tasks.get(id);
        if (task === undefined) continue;
        const original = view.tasks.get(task.standsInFor ?? '');
        const isBack =
          original !== undefined &&
          isRunning(original) &&
          view.nodes.get(original.nodeId)?.status.state === 'ready';
        if (!isBack || !isWanted(task)) standIns.set(id, undefined);
        else if (seen?.leaderId !== leaderId || hadNoLeader) standIns.set(id, { leaderId, sinceMs: nowMs() });
        else
          assert.ok(
            nowMs() - seen.sinceMs < REMOVAL_MS,
            `gaps: the stand-in ${id} stays after the return of the node`,
          );
      }
    },
  };
}
