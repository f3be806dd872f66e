// How the files of a volume enter and leave a mirror, and how its tasks change to the other copy.

import { takesNewTasks } from '../../../lib/cluster/nodes.ts';
import { hasReached, isWanted, type MirrorCopy, type Volume } from '../../../lib/domain/objects.ts';
import {
  copiesOf,
  hasFilesInMirror,
  hasPeer,
  lastReportOf,
} from '../../../lib/services/replicated-volumes.ts';
import {
  currentReport,
  faultOf,
  hostOf,
  isGone,
  isMirrored,
  isServed,
  type MirroredVolume,
  withDiscarded,
  withStage,
} from '../../rules/mirrors/mirror-state.ts';
import { isSwarmBackupRunning } from '../../rules/swarm/recovery.ts';
import { jobUsingVolume, runOfBackup } from '../../rules/volumes/volume-holds.ts';
import { identityOn, withFolder } from '../../rules/volumes/volume-places.ts';
import { hasLasted, type MirrorPass, mayTryAgain, refusalsOfNodes } from './mirror-pass.ts';
import { followersTo, swapped } from './phases.ts';

/** The longest time for which a stage keeps tasks stopped, and for which a move waits for a node that it cannot reach. */
const MAX_STOP_MS = 10 * 60_000;
const MAX_CONNECT_MS = 2 * 60_000;
/** The pause after a failed move. An attempt interrupts running tasks, but stopped ones only gain by it. */
const LEAVE_RETRY_MS = { running: 10 * 60_000, stopped: 5_000 };

/** Jobs, backups and restores are not interrupted. */
function isBusy({ view }: MirrorPass, { id, hold }: Volume): boolean {
  return (
    (hold ?? jobUsingVolume(view, id) ?? runOfBackup(view, id)) !== undefined || isSwarmBackupRunning(view)
  );
}

function failureOf({ view }: MirrorPass, { mirror }: MirroredVolume, copy: MirrorCopy): string | undefined {
  const hasFailed = isGone(view, copy) || currentReport(view, mirror, copy)?.problem !== undefined;
  return hasFailed ? faultOf(view, mirror, copy) : undefined;
}

function timeoutOf(
  scope: MirrorPass,
  { mirror: { plan, stageSinceMs } }: MirroredVolume,
): string | undefined {
  if (plan.phase === 'new' && hasLasted(scope, stageSinceMs, MAX_CONNECT_MS))
    return `${copiesOf(plan)
      .map((copy) => hostOf(scope.view, copy))
      .join(' and ')} do not reach each other on TCP port ${plan.port}`;
  const stops = ['entering', 'leaving', 'switching'].includes(plan.stage);
  return stops && hasLasted(scope, stageSinceMs, MAX_STOP_MS)
    ? `its tasks were stopped for ${MAX_STOP_MS / 60_000} minutes`
    : undefined;
}

function withoutMirror(volume: MirroredVolume): Volume {
  const { mirror: _mirror, mirrorFailure: _failure, ...rest } = withDiscarded(volume, []);
  return rest;
}

/** Until the last step the files are in their folder, so any failure only discards the mirror. */
function nextOnTheWayIn(scope: MirrorPass, volume: MirroredVolume): Volume | undefined {
  const { view, context } = scope;
  const { mirrorFailure: _, ...fresh } = volume;
  const { plan } = volume.mirror;
  if (volume.spec.replicas === undefined) return withoutMirror(volume);
  const failed = copiesOf(plan).find((copy) => failureOf(scope, volume, copy) !== undefined);
  const message = failed ? failureOf(scope, volume, failed) : (timeoutOf(scope, volume) ?? otherUser(volume));
  if (message !== undefined) {
    const { nodeId } = failed ?? plan.secondary ?? plan.primary;
    // Another node may do at once for one that is gone.
    const atMs = failed && isGone(view, failed) ? 0 : context.nowMs;
    return { ...withoutMirror(volume), mirrorFailure: { message, atMs, nodeId } };
  }
  // Both have to know the stage, because a node deletes an unknown copy of an early one.
  const [own, other] = copiesOf(plan).map((copy) => currentReport(view, volume.mirror, copy));
  if (own?.isStageDone !== true || other === undefined) return undefined;
  if (plan.stage === 'entering') return withStage(fresh, 'active', context);
  if (plan.stage === 'formatting') return withStage(volume, 'filling', context);
  return plan.phase === 'in-sync' && (volume.nodeId === '' || !isBusy(scope, volume))
    ? withStage(volume, 'entering', context)
    : undefined;
}

function nextOnTheWayOut(scope: MirrorPass, volume: MirroredVolume): Volume | undefined {
  const { view, context } = scope;
  const { stage, stageId, primary } = volume.mirror.plan;
  if (volume.spec.replicas !== undefined) return withStage(volume, 'active', context);
  const message = failureOf(scope, volume, primary) ?? timeoutOf(scope, volume) ?? otherUser(volume);
  if (message !== undefined) return failedStage(scope, volume, message);
  const node = view.nodes.get(primary.nodeId);
  if (node === undefined || currentReport(view, volume.mirror, primary)?.isStageDone !== true)
    return undefined;
  if (stage === 'emptying') return isBusy(scope, volume) ? undefined : withStage(volume, 'leaving', context);
  return identityOn(node, volume.id) === stageId
    ? withFolder(withoutMirror(volume), node.id, stageId)
    : undefined;
}

function failedStage({ context }: MirrorPass, volume: MirroredVolume, message: string): MirroredVolume {
  return {
    ...withStage(volume, 'active', context),
    mirrorFailure: { message, atMs: context.nowMs, nodeId: '' },
  };
}

export function nextStage(scope: MirrorPass, volume: MirroredVolume): Volume | undefined {
  const { view, context } = scope;
  const { plan } = volume.mirror;
  if (!hasFilesInMirror(plan)) return nextOnTheWayIn(scope, volume);
  if (plan.stage === 'emptying' || plan.stage === 'leaving') return nextOnTheWayOut(scope, volume);
  if (plan.stage === 'removing') {
    const { problem, fileBytes = 0 } = currentReport(view, volume.mirror, plan.primary) ?? {};
    return problem !== undefined && fileBytes > 0 ? failedStage(scope, volume, problem) : undefined;
  }
  const isUnwanted =
    plan.stage === 'active' && volume.spec.replicas === undefined && volume.move === undefined;
  return isUnwanted && isServed(view, volume) && mayTryAgain(scope, volume)
    ? withStage(volume, 'emptying', context)
    : undefined;
}

function withMoveEnded(
  { context }: MirrorPass,
  { move, ...volume }: MirroredVolume,
  problem?: string,
): Volume {
  const lastMove = { toNodeId: move?.toNodeId ?? '', endedAtMs: context.nowMs, ...(problem && { problem }) };
  return {
    ...(volume.mirror.plan.stage === 'switching' ? withStage(volume, 'active', context) : volume),
    lastMove,
  };
}

/** Returns why stopping the tasks would not free the volume. */
function otherUser({ mirror }: MirroredVolume): string | undefined {
  const { container } = lastReportOf(mirror, mirror.plan.primary) ?? {};
  return container && `the container ${container} has volume ${mirror.plan.volume}; remove it first`;
}

function moveProblem(scope: MirrorPass, volume: MirroredVolume, toNodeId: string): string | undefined {
  const { view } = scope;
  const { mirror, move } = volume;
  const { primary, secondary } = mirror.plan;
  const target = secondary?.nodeId === toNodeId ? secondary : { id: '', nodeId: toNodeId };
  const failure =
    failureOf(scope, volume, target) ?? failureOf(scope, volume, primary) ?? timeoutOf(scope, volume);
  if (failure !== undefined) return failure;
  const isLate =
    mirror.plan.phase !== 'in-sync' &&
    !hasPeer(lastReportOf(mirror, primary)?.device) &&
    hasLasted(scope, move?.startedAtMs ?? 0, MAX_STOP_MS);
  return isLate ? `the copy on ${hostOf(view, target)} has not caught up` : undefined;
}

/** Returns why a switch ends whose target cannot take over now; undefined if it waits for that node to be ready or down. */
function whyInterrupted({ view }: MirrorPass, { nodeId, mirror }: MirroredVolume): string | undefined {
  const { phase, primary, secondary = primary } = mirror.plan;
  const node = view.nodes.get(nodeId);
  const canGoBack = node !== undefined && takesNewTasks(node);
  const isSilent = view.nodes.get(secondary.nodeId)?.status.state !== 'ready';
  if (isSilent && phase === 'in-sync' && !canGoBack) return undefined;
  return faultOf(view, mirror, secondary) ?? 'its copies lost each other during the switch';
}

function continueMove(
  scope: MirrorPass,
  group: readonly Volume[],
  moving: readonly MirroredVolume[],
): readonly Volume[] {
  const { view, context } = scope;
  const toNodeId = moving[0]?.move?.toNodeId ?? '';
  const fail = (problem: string) => moving.map((volume) => withMoveEnded(scope, volume, problem));
  const arrived = moving.filter(({ nodeId, move }) => nodeId === move?.toNodeId);
  if (arrived.length > 0) return arrived.map((volume) => withMoveEnded(scope, volume));
  const problem = moving.map((volume) => moveProblem(scope, volume, toNodeId)).find(Boolean);
  if (problem !== undefined) return fail(problem);
  const staying = group.find(
    ({ nodeId, move }) => nodeId !== '' && nodeId !== toNodeId && move?.toNodeId !== toNodeId,
  );
  if (staying !== undefined)
    return fail(`its tasks also use volume ${staying.id}, which is not part of this move`);
  const unstopped = moving.filter(({ mirror }) => mirror.plan.stage !== 'switching');
  if (followersTo(view, group, toNodeId) === undefined) {
    if (unstopped.length === moving.length) return [];
    const cause = moving.map((volume) => whyInterrupted(scope, volume)).find(Boolean);
    return cause ? fail(cause) : [];
  }
  if (unstopped.length > 0) {
    if (moving.some((volume) => isBusy(scope, volume))) return [];
    const refusal = refusalsOfNodes(scope, group).get(toNodeId) ?? moving.map(otherUser).find(Boolean);
    return refusal ? fail(refusal) : unstopped.map((volume) => withStage(volume, 'switching', context));
  }
  const hasLetGo = ({ mirror }: MirroredVolume): boolean => {
    const { role, peerDisk } = currentReport(view, mirror, mirror.plan.primary)?.device ?? {};
    return role === 'secondary' && peerDisk === 'up-to-date';
  };
  return moving.every(hasLetGo) ? moving.map((volume) => swapped(scope, volume, 'in-sync')) : [];
}

function hasToLeave(scope: MirrorPass, { id, nodeId }: Volume, group: readonly Volume[]): boolean {
  if (scope.view.nodes.get(nodeId)?.spec.availability === 'drain') return true;
  const isWaiting = scope
    .tasksOf(id)
    .some((task) => isWanted(task) && task.nodeId === '' && task.status.error !== undefined);
  return isWaiting && refusalsOfNodes(scope, group).has(nodeId);
}

function mayLeaveAgain(scope: MirrorPass, { lastMove }: Volume, group: readonly Volume[]): boolean {
  if (lastMove?.problem === undefined) return true;
  const tasks = group.flatMap(({ id }) => scope.tasksOf(id)).filter(isWanted);
  const areStopped = tasks.length > 0 && tasks.every(({ status }) => !hasReached(status.state, 'ASSIGNED'));
  return hasLasted(scope, lastMove.endedAtMs, LEAVE_RETRY_MS[areStopped ? 'stopped' : 'running']);
}

/** Moves the volumes of the same tasks together, for a user or because their node cannot have the tasks. */
export function decideMove(scope: MirrorPass, group: readonly Volume[]): readonly Volume[] {
  const { view, context } = scope;
  const mirrored = group.filter(isMirrored);
  const moving = mirrored.filter(({ move }) => move !== undefined);
  if (moving.length > 0) return continueMove(scope, group, moving);
  // A plan that a node has given back after a restore lacks its move.
  const stray = mirrored.filter(({ mirror }) => mirror.plan.stage === 'switching');
  if (stray.length > 0) return stray.map((volume) => withStage(volume, 'active', context));
  const leaving = mirrored.find((volume) => hasToLeave(scope, volume, group));
  const toNodeId = leaving?.mirror.plan.secondary?.nodeId;
  if (leaving === undefined || toNodeId === undefined || !isServed(view, leaving)) return [];
  if (!mayLeaveAgain(scope, leaving, group)) return [];
  const followers = followersTo(view, group, toNodeId) ?? [];
  if (
    followers.some(({ mirror }) => mirror.plan.stage !== 'active') ||
    refusalsOfNodes(scope, group).has(toNodeId)
  )
    return [];
  const { nowMs } = context;
  const id = followers.length > 0 ? context.newId() : '';
  return followers.map((volume) => ({
    ...volume,
    move: { id, toNodeId, phase: 'copying', startedAtMs: nowMs, phaseAtMs: nowMs },
  }));
}
