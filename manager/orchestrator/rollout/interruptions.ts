// A version passes because the leader has seen it work. Time in which the leader could not hear of a failure proves nothing.

import { downSinceMs, isSilent, nodeName } from '../../../lib/cluster/nodes.ts';
import { DEFAULT_UPDATE_DEADLINE_MS } from '../../../lib/defaults.ts';
import type { Node, Service, Task } from '../../../lib/domain/objects.ts';
import { ingressOf } from '../../../lib/ingress/ingress.ts';
import { shortList } from '../../../lib/lists.ts';
import {
  isFailing,
  LATE_REPORT_MS,
  type LoadWindow,
  type NodeWindow,
  type ProxyTotals,
} from '../../../lib/services/load-windows.ts';
import { isReleasing } from '../../../lib/services/release.ts';
import { endedByItself } from '../../../lib/services/restart-rule.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import { put, type ServicePass, waitsUntil, wakeAt } from '../pass.ts';
import { endedWithin, isRunning } from '../slots.ts';

/** The time in which nodes report what has happened meanwhile, and visitors find another node. */
export const CATCH_UP_MS = 10_000;
export const CATCH_UP_REASON = 'watching it for longer, because a node was lost or the leader has changed';
/** Nodes that keep coming and going hold a version up for no longer than this. */
const MAX_DELAY_MS = 60_000;
const REPORT_POLL_MS = 250;

/** Why a watch whose time is over has no result. */
export interface MissingReport {
  readonly kind: 'wait' | 'failure';
  readonly reason: string;
}

/** Returns when the reports about the task could last resume: with this leader, or with the return of its node. */
function resumedAtMsOf({ view, context }: ServicePass, { nodeId }: Task): number {
  return Math.max(context.leadingSinceMs ?? 0, view.nodes.get(nodeId)?.reconnectedAtMs ?? 0);
}

/** Reports whether the task ended by itself within the monitor time, or at an unknown time during an interruption. */
export function endedWhileMonitored(scope: ServicePass, task: Task, monitorTimeMs: number): boolean {
  if (endedWithin(task, monitorTimeMs)) return true;
  const { runningSinceMs = 0, statusAppliedAtMs } = task;
  const resumedAtMs = resumedAtMsOf(scope, task);
  const isInterrupted = runningSinceMs < resumedAtMs && resumedAtMs <= statusAppliedAtMs;
  return endedByItself(task) && isInterrupted && statusAppliedAtMs < resumedAtMs + CATCH_UP_MS;
}

/** Reports whether a watch from `sinceMs` to `untilMs` has to go on, because it was interrupted a moment ago. */
export function isCatchingUp(scope: ServicePass, sinceMs: number, untilMs: number): boolean {
  const { view, context, service } = scope;
  const { nowMs, leadingSinceMs = 0 } = context;
  // The requests of a site may arrive at any node.
  const nodes =
    ingressOf(service.spec) === undefined
      ? view.tasksOfService(service.id).flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? [])
      : [...view.nodes.values()];
  const ofNodes = nodes.flatMap(({ status, reconnectedAtMs }) => status.downSinceMs ?? reconnectedAtMs ?? []);
  const isRecent = (atMs: number) => atMs > sinceMs && atMs <= nowMs && waitsUntil(scope, atMs + CATCH_UP_MS);
  const limitMs = Math.max(untilMs, leadingSinceMs) + MAX_DELAY_MS;
  return [leadingSinceMs, ...ofNodes].some((atMs) => atMs < limitMs && isRecent(atMs));
}

/** Waits for a report until the deadline of updates has passed since `doneAtMs`. */
export function awaitReport(scope: ServicePass, doneAtMs: number, reason: string): MissingReport {
  const { deadlineMs = DEFAULT_UPDATE_DEADLINE_MS } = scope.service.spec.update;
  return { kind: deadlineMs === 0 || waitsUntil(scope, doneAtMs + deadlineMs) ? 'wait' : 'failure', reason };
}

function countsRequests(node: Node): boolean {
  return node.description?.webServer !== undefined && !isSilent(node);
}

/** A renamed site is watched without an update. */
function watchedSinceMs({ updateStatus, createdAtMs }: Service): number {
  return updateStatus?.startedAtMs ?? createdAtMs;
}

function isVisited(service: Service, { visitedAtMs = -Infinity }: Pick<NodeWindow, 'visitedAtMs'>): boolean {
  return visitedAtMs >= watchedSinceMs(service);
}

/** Stores that the watched site has visitors, because the leader may be lost together with them. Returns true if it did. */
export function storeVisit({ pass, view, context, service }: ServicePass): boolean {
  if (isVisited(service, service)) return false;
  const reports = context.loads?.get(service.id)?.nodes.values();
  const visitedAtMs = reports?.find((report) => isVisited(service, report))?.visitedAtMs;
  if (visitedAtMs === undefined || !managersHave(view, 'visitors')) return false;
  put(pass, { ...service, visitedAtMs });
  return true;
}

function hasWorked({ view, service }: ServicePass, { lastAnswers, nodes }: LoadWindow): boolean {
  const isNew = (task: Task) =>
    task.specVersion === service.specVersion || (isRunning(task) && !isReleasing(service));
  const ids = new Set(view.tasksOfService(service.id).flatMap((task) => (isNew(task) ? task.id : [])));
  const answers = [...(lastAnswers?.values() ?? [])].flat().filter(({ taskId }) => ids.has(taskId));
  if (answers.some(({ requests }) => requests > 0)) return !answers.every(isFailing);
  // A WebSocket or a stream has no record until it ends.
  const isStreaming = ([taskId, { answered, ended }]: [string, ProxyTotals]) =>
    ids.has(taskId) && answered > ended;
  return nodes.values().some(({ totals }) => totals.entries().some(isStreaming));
}

/** Returns the nodes that were lost during the watch and may still serve its visitors, until the version has worked. */
function lostWithVisitors(scope: ServicePass, window: LoadWindow): readonly Node[] {
  const { view, service } = scope;
  const lost = [...view.nodes.values()].filter(
    (node) =>
      node.description?.webServer !== undefined &&
      isSilent(node) &&
      downSinceMs(node) >= watchedSinceMs(service) &&
      isVisited(service, window.nodes.get(node.id) ?? service),
  );
  return lost.length === 0 || hasWorked(scope, window) ? [] : lost;
}

/**
 * Returns why the requests of a site cannot be judged yet, in a watch whose time ended at `doneAtMs`. Returns undefined
 * once every node that counts requests has reported them, because a single node may have all the visitors.
 */
export function unknownRequests(scope: ServicePass, doneAtMs: number): MissingReport | undefined {
  const { pass, view, context, service } = scope;
  const { loads, nowMs, leadingSinceMs = 0 } = context;
  if (loads === undefined) return undefined;
  const window = loads.get(service.id);
  const dueAtMs = Math.min(doneAtMs, nowMs - LATE_REPORT_MS);
  const counting = [...view.nodes.values()].filter(countsRequests);
  const late = counting.filter(({ id }) => (window?.nodes.get(id)?.receivedAtMs ?? -Infinity) < dueAtMs);
  const blind = [
    ...counting.filter(({ id }) => window?.nodes.get(id)?.lacksRecords),
    ...(window === undefined ? [] : lostWithVisitors(scope, window)),
  ];
  const unheard = blind.length > 0 ? blind : late;
  if (unheard.length === 0) return undefined;
  wakeAt(pass, nowMs + REPORT_POLL_MS);
  const reason = `the requests at node ${shortList(unheard.map(nodeName))} are not known`;
  // A node that has just joined or returned gets the whole time.
  const sampledAtMs = window?.samples.at(-1)?.atMs ?? 0;
  const missedAtMs = Math.min(...late.map(({ id }) => window?.missingSinceMs.get(id) ?? sampledAtMs));
  return awaitReport(scope, Math.max(doneAtMs, leadingSinceMs, unheard === late ? missedAtMs : 0), reason);
}
