import { nodeName } from '../../../../lib/cluster/nodes.ts';
import {
  type Change,
  hasReached,
  isTerminal,
  isWanted,
  type Task,
  type Volume,
} from '../../../../lib/domain/objects.ts';
import { isSwarmBackupRunning } from '../../../rules/swarm/recovery.ts';
import { handedOver } from '../../../rules/volumes/node-volumes.ts';
import { jobUsingVolume, runOfBackup } from '../../../rules/volumes/volume-holds.ts';
import { oneNodeVolumes, withFolder } from '../../../rules/volumes/volume-places.ts';
import { tasksMounting } from '../../../rules/volumes/volume-users.ts';
import { explainPlacement } from '../../../scheduler/explanation.ts';
import type { StoreView } from '../../../store/store.ts';

/** A move fails if the tasks have not moved to the new node after this time. */
const MAX_SWITCH_MS = 10 * 60_000;
/** The same, while the scheduler refuses them the new node. */
const MAX_REFUSED_MS = 30_000;
/** A move fails if a job still uses its volumes after this time. */
const MAX_JOB_WAIT_MS = 6 * 3_600_000;

export type MoveStep =
  /** Copy the volumes while their tasks run. */
  | { readonly kind: 'copy' }
  /** Wait for a backup or a job to end, or for the tasks to stop on the old node. */
  | { readonly kind: 'wait'; readonly untilMs: number }
  /** Nothing uses the volumes: copy the rest. */
  | { readonly kind: 'finish' }
  | { readonly kind: 'fail'; readonly problem: string };

export function volumesOfMove({ volumes }: Pick<StoreView, 'volumes'>, moveId: string): readonly Volume[] {
  return [...volumes.values()].filter(({ move }) => move?.id === moveId);
}

/** Returns why a node cannot continue with a move; undefined when it can. */
export function nodeProblem({ nodes }: StoreView, nodeId: string): string | undefined {
  const node = nodes.get(nodeId);
  if (node === undefined) return `node ${nodeId} left the cluster`;
  return node.status.state === 'down' ? `node ${nodeName(node)} is down` : undefined;
}

/** Returns the work on a volume that a move does not interrupt. Only the wait for a job needs a limit of its own. */
function delayOf(
  view: StoreView,
  volumes: readonly Volume[],
): { readonly text: string; readonly isJob: boolean } | undefined {
  for (const { id, hold } of volumes) {
    const job = jobUsingVolume(view, id);
    if (job !== undefined) return { text: `the job ${job}`, isJob: true };
    if (isSwarmBackupRunning(view)) {
      return { text: 'the backup of the swarm, which skep swarm backup cancel ends', isJob: false };
    }
    if (hold === undefined && runOfBackup(view, id) === undefined) continue;
    return { text: `the backup of ${id}, which skep volume backup cancel ${id} ends`, isJob: false };
  }
  return undefined;
}

/** Returns what the move of a volume waits for; undefined if it makes progress. */
export function moveDelayOf(view: StoreView, name: string): string | undefined {
  const move = view.volumes.get(name)?.move;
  return move?.phase === 'copying' ? delayOf(view, volumesOfMove(view, move.id))?.text : undefined;
}

function stepWhileCopying(
  view: StoreView,
  volumes: readonly Volume[],
  startedAtMs: number,
  nowMs: number,
): MoveStep {
  const delay = delayOf(view, volumes);
  if (delay === undefined) return { kind: 'copy' };
  const untilMs = (delay.isJob ? startedAtMs : nowMs) + MAX_JOB_WAIT_MS;
  if (nowMs < untilMs) return { kind: 'wait', untilMs };
  return { kind: 'fail', problem: `${delay.text} still uses it, and a move does not interrupt a job` };
}

/** A task can end by itself before its successor has got the new node. The data must not go where that cannot run. */
function lastStep(
  view: StoreView,
  move: NonNullable<Volume['move']>,
  tasks: readonly Task[],
  nowMs: number,
): MoveStep {
  const hasRun = tasks.some(
    (task) => task.runningSinceMs !== undefined && task.statusAppliedAtMs >= move.startedAtMs,
  );
  if (!hasRun || view.nodes.get(move.toNodeId)?.status.state !== 'ready') return { kind: 'finish' };
  for (const task of tasks.filter((one) => isWanted(one) && one.nodeId === '')) {
    const { fitting, reason } = explainPlacement(view, task, nowMs);
    if (fitting === 0)
      return { kind: 'fail', problem: `${task.serviceName} cannot start on the new node: ${reason}` };
  }
  return { kind: 'finish' };
}

/** Decides how a move continues. `volumes` must belong to the same move. */
export function nextMoveStep(view: StoreView, volumes: readonly Volume[], nowMs: number): MoveStep {
  const [first] = volumes;
  const move = first?.move;
  if (first === undefined || move === undefined) return { kind: 'fail', problem: 'the volume was removed' };
  const problem = nodeProblem(view, move.toNodeId) ?? nodeProblem(view, first.nodeId);
  if (problem !== undefined) return { kind: 'fail', problem };
  if (move.phase === 'copying') return stepWhileCopying(view, volumes, move.startedAtMs, nowMs);
  const tasks = volumes.flatMap((volume) => tasksMounting(view, volume.spec.name));
  const failed = tasks.find(
    ({ nodeId, createdAtMs, status }) =>
      nodeId === move.toNodeId &&
      createdAtMs >= move.phaseAtMs &&
      ['FAILED', 'REJECTED'].includes(status.state),
  );
  if (failed !== undefined) {
    const reason = failed.status.error ?? failed.status.message;
    return { kind: 'fail', problem: `${failed.serviceName} cannot start on the new node: ${reason}` };
  }
  const staying = tasks.find(
    ({ nodeId, status }) =>
      nodeId === first.nodeId && hasReached(status.state, 'ASSIGNED') && !isTerminal(status.state),
  );
  if (staying === undefined) return lastStep(view, move, tasks, nowMs);
  // The service got this volume after the move had begun.
  const anchor = oneNodeVolumes(view, staying).find(
    (one) => one.move === undefined && one.nodeId === first.nodeId,
  );
  if (anchor !== undefined && staying.slot !== 0 && isWanted(staying)) {
    return {
      kind: 'fail',
      problem: `${staying.serviceName} also uses volume ${anchor.id}, which is not part of this move`,
    };
  }
  const isUnplaced = (task: Task) =>
    task.desiredState === 'READY' && task.nodeId === '' && task.status.error !== undefined;
  const isRefused =
    isWanted(staying) && view.nodes.get(move.toNodeId)?.status.state === 'ready' && tasks.some(isUnplaced);
  const untilMs = move.phaseAtMs + (isRefused ? MAX_REFUSED_MS : MAX_SWITCH_MS);
  if (nowMs < untilMs) return { kind: 'wait', untilMs };
  const waiting = tasks.findLast(({ createdAtMs }) => createdAtMs >= move.phaseAtMs);
  const reason = waiting?.status.error ?? waiting?.status.message ?? 'no new task was created';
  return { kind: 'fail', problem: `${staying.serviceName} did not change nodes in time: ${reason}` };
}

/** Returns the changes that start moving the tasks, once the volumes have been copied while in use. */
export function beginSwitch(view: StoreView, moveId: string, nowMs: number): readonly Change[] {
  const volumes = volumesOfMove(view, moveId);
  if (delayOf(view, volumes) !== undefined) return [];
  return volumes.flatMap((volume) =>
    volume.move === undefined
      ? []
      : [
          {
            kind: 'put',
            object: { ...volume, move: { ...volume.move, phase: 'switching', phaseAtMs: nowMs } },
          },
        ],
  );
}

/** How a move ended: with the identities of the copies by the name of the volume, or with a problem. */
export type MoveOutcome =
  { readonly identities: ReadonlyMap<string, string | undefined> } | { readonly problem: string };

/** Returns the changes that end a move. After a problem, the volumes stay on their old node. */
export function endMove(
  view: StoreView,
  moveId: string,
  nowMs: number,
  outcome: MoveOutcome,
): readonly Change[] {
  return volumesOfMove(view, moveId).flatMap(({ move, ...volume }): readonly Change[] => {
    if (move === undefined) return [];
    const lastMove = { toNodeId: move.toNodeId, endedAtMs: nowMs };
    const object =
      'problem' in outcome
        ? { ...volume, lastMove: { ...lastMove, problem: outcome.problem } }
        : withFolder({ ...volume, lastMove }, move.toNodeId, outcome.identities.get(volume.spec.name));
    if (volume.isOfNode !== true || 'problem' in outcome) return [{ kind: 'put', object }];
    return handedOver(view, object);
  });
}
