import { downSinceMs, isSilent, replaceAfterMs } from '../../lib/cluster/nodes.ts';
import { hasReached, isTerminal, type Node, type Service, type Task } from '../../lib/domain/objects.ts';
import { ingressOf } from '../../lib/ingress/ingress.ts';
import { jobOf } from '../../lib/schedules/schedule.ts';
import { isCommandJob } from '../../lib/services/deploy-commands.ts';
import { hasWritableMount } from '../../lib/services/hidden-volumes.ts';
import { isPerNode } from '../../lib/services/service-mode.ts';
import { oneNodeVolumes, volumeElsewhere } from '../rules/volumes/volume-places.ts';
import { managersHave } from '../store/core/manager-formats.ts';
import type { StoreView } from '../store/store.ts';
import { type ServicePass, wakeAt } from './pass.ts';

/*
 * The rules for tasks whose node is disconnected or down (docs/run/services.md, "Disconnected nodes"). The dispatcher
 * decides when one state becomes the other.
 */

/** Returns when a task on a silent node is replaced. On a drained node, that is at once. */
function replacementTimeMs(view: StoreView, { spec }: Service, node: Node, task: Task | undefined): number {
  const { onPartition, mode } = spec;
  const volumes = isPerNode(mode) || task === undefined ? [] : oneNodeVolumes(view, task);
  // The volume is on this node, so a replacement could not run anywhere else.
  if (volumes.some(({ nodeId }) => nodeId === node.id)) return Number.POSITIVE_INFINITY;
  // A user gave up on the node, and the volume is on another one now.
  if (volumes.some(({ nodeId }) => nodeId !== '')) return 0;
  if (onPartition === undefined || node.spec.availability === 'drain') return 0;
  if (onPartition.action === 'keep') return Number.POSITIVE_INFINITY;
  return onPartition.action === 'wait' ? downSinceMs(node) + (onPartition.waitMs ?? 0) : 0;
}

/** Reports whether the service still waits for a silent node. If so, requests a pass for the end of the wait. */
function waitsForNode(
  { pass, view, context: { nowMs }, service }: ServicePass,
  node: Node,
  task?: Task,
): boolean {
  const atMs = replacementTimeMs(view, service, node, task);
  if (nowMs < atMs && Number.isFinite(atMs)) wakeAt(pass, atMs);
  return nowMs < atMs;
}

/**
 * Reports whether the service no longer waits for its task on the node; a global service need not name the task.
 * `--on-partition wait` may end before the node is down.
 */
export function isGivenUp(scope: ServicePass, node: Node, task?: Task): boolean {
  const hasOwnLimit = scope.service.spec.onPartition?.action === 'wait';
  return (hasOwnLimit ? isSilent(node) : node.status.state === 'down') && !waitsForNode(scope, node, task);
}

/** Reports whether the task's container exists, as far as the managers know, and should continue. */
function isUnderway({ desiredState, status }: Task): boolean {
  return desiredState === 'RUNNING' && hasReached(status.state, 'STARTING') && !isTerminal(status.state);
}

/**
 * Reports whether the task continues although its node is given up, because nothing has taken its place. The task of a
 * global service can run nowhere else. Any other task is stopped when its stand-in starts.
 */
export function outlastsNode({ view, service }: ServicePass, task: Task, node: Node): boolean {
  if (!isUnderway(task) || node.spec.availability === 'drain') return false;
  return isPerNode(service.spec.mode) || mayHaveStandIn(view, service, task);
}

/** A command of a deploy is never repeated. Earlier managers would take a stand-in for a surplus task. */
export function mayHaveStandIn(view: StoreView, service: Service, task: Task): boolean {
  if (isCommandJob(service) || volumeElsewhere(view, service.spec.mode, task) !== undefined) return false;
  return managersHave(view, 'standIns');
}

/** Reports whether clients wait for the task, and a second one can do no harm while it may still run. */
export function isReplacedEarly(view: StoreView, { spec }: Service, task: Task, node: Node): boolean {
  if (spec.mode.kind !== 'replicated' || jobOf(spec) !== undefined) return false;
  if ((spec.onPartition?.action ?? 'replace') !== 'replace') return false;
  if (spec.endpoint.ports.length === 0 && ingressOf(spec) === undefined) return false;
  return !hasWritableMount(node, task.spec) && oneNodeVolumes(view, task).length === 0;
}

/** Reports whether a successor waits for the node to report that this task has stopped. */
export function isStopAwaited(view: StoreView, task: Task): boolean {
  const node = view.nodes.get(task.nodeId);
  if (node === undefined || node.status.state === 'down') return false;
  const service = view.services.get(task.serviceId);
  if (service === undefined || !isSilent(node)) return true;
  const { action, waitMs = 0 } = service.spec.onPartition ?? {};
  const isImpatient = action === 'wait' && waitMs < replaceAfterMs(view.cluster?.spec);
  return !isImpatient && !isReplacedEarly(view, service, task, node);
}

/** The time that a node needs after its return to report its tasks. */
const REPORT_MS = 3_000;

/**
 * Reports whether the task may have ended in time although the managers do not know it, because its node is
 * disconnected or has just returned. If so, requests another pass.
 */
export function mayReportLate({ pass, view, context: { nowMs } }: ServicePass, task: Task): boolean {
  const node = view.nodes.get(task.nodeId);
  if (node === undefined || node.status.state === 'down' || !isUnderway(task)) return false;
  const hasJustChanged = Math.abs(nowMs - node.updatedAtMs) < REPORT_MS;
  if (node.status.state === 'ready' && !hasJustChanged) return false;
  wakeAt(pass, nowMs + REPORT_MS);
  return true;
}
