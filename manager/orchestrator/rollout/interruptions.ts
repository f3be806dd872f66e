// A version passes because the leader has seen it work. Time in which the leader could not hear of a failure proves nothing.

import { downSinceMs, isSilent, nodeName } from '../../../lib/cluster/nodes.ts';
import { DEFAULT_UPDATE_DEADLINE_MS } from '../../../lib/defaults.ts';
import type { Node, Service, Task } from '../../../lib/domain/objects.ts';
import { ingressOf } from '../../../lib/ingress/ingress.ts';
import { shortList } from '../../../lib/lists.ts';
import { createPlacementCheck } from '../../../lib/placement/placement-check.ts';
import { isFailing, type LoadWindow, type ProxyTotals } from '../../../lib/services/load-windows.ts';
import { endedByItself } from '../../../lib/services/restart-rule.ts';
import { predecessorsOf } from '../../rules/deploys/standing.ts';
import { createOutdatedCheck } from '../../rules/versions/outdated.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import { put, type ServicePass, waitsUntil, wakeAt } from '../pass.ts';
import { endedWithin } from '../slots.ts';

/** The time in which nodes report what has happened meanwhile, and visitors find another node. */
export const CATCH_UP_MS = 10_000;
export const CATCH_UP_REASON =
  'watching it for longer, because a node was lost or slow, or the leader has changed';
/** Nodes that keep coming and going hold a version up for no longer than this. */
const MAX_DELAY_MS = 60_000;
const REPORT_POLL_MS = 250;
/** Nodes report every second. */
const FRESH_REPORT_MS = 1_500;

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

/** Asks the nodes to confirm the routes and tasks of a site. The visitors of a slow one may not have seen them yet. */
function slowNodeAtMs({ view, context, service }: ServicePass): number | undefined {
  const tasks = view.tasksOfService(service.id);
  return context.applied?.at(tasks.reduce((last, { version }) => Math.max(last, version), service.version))
    .slowAtMs;
}

/** Reports whether a watch from `sinceMs` to `untilMs` has to go on, because it was interrupted a moment ago. */
export function isCatchingUp(scope: ServicePass, sinceMs: number, untilMs: number): boolean {
  const { view, context, service } = scope;
  const { nowMs, leadingSinceMs = 0 } = context;
  // The requests of a site may arrive at any node.
  const isSite = ingressOf(service.spec) !== undefined;
  const nodes = isSite
    ? [...view.nodes.values()]
    : view.tasksOfService(service.id).flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? []);
  // The clock goes on during a pass.
  const slowAtMs = Math.min(nowMs, (isSite ? slowNodeAtMs(scope) : undefined) ?? 0);
  const ofNodes = nodes.flatMap(({ status, reconnectedAtMs }) => status.downSinceMs ?? reconnectedAtMs ?? []);
  const isRecent = (atMs: number) => atMs > sinceMs && atMs <= nowMs && waitsUntil(scope, atMs + CATCH_UP_MS);
  const limitMs = Math.max(untilMs, leadingSinceMs) + MAX_DELAY_MS;
  return [leadingSinceMs, slowAtMs, ...ofNodes].some((atMs) => atMs < limitMs && isRecent(atMs));
}

/** Waits for a report until the deadline of updates has passed since `doneAtMs`. */
export function awaitReport(scope: ServicePass, doneAtMs: number, reason: string): MissingReport {
  const { deadlineMs = DEFAULT_UPDATE_DEADLINE_MS } = scope.service.spec.update;
  return { kind: deadlineMs === 0 || waitsUntil(scope, doneAtMs + deadlineMs) ? 'wait' : 'failure', reason };
}

function countsRequests(node: Node): boolean {
  return node.description?.webServer !== undefined && !isSilent(node);
}

/** Reports whether a time is in the current watch. A renamed site is watched without an update. */
function isInWatch({ updateStatus, createdAtMs }: Service, atMs = -Infinity): boolean {
  return atMs >= (updateStatus?.startedAtMs ?? createdAtMs);
}

/**
 * Returns the IDs of the nodes at which this leader knows of visitors, without those that were lost before the watch.
 * Until the switch, a renamed site has none of its own.
 */
function visitedNodes({ view, context, service }: ServicePass): ReadonlySet<string> {
  const reports = [...(context.loads?.get(service.id)?.nodes ?? [])];
  const ids = [
    ...[service, ...predecessorsOf(view, service)].flatMap(({ id }) => context.visitedNodes?.(id) ?? []),
    ...reports.flatMap(([id, { visitedAtMs }]) => (isInWatch(service, visitedAtMs) ? id : [])),
  ];
  const nodes = ids.flatMap((id) => view.nodes.get(id) ?? []);
  return new Set(
    nodes.flatMap((node) => (!isSilent(node) || isInWatch(service, downSinceMs(node)) ? node.id : [])),
  );
}

function hasWorked(scope: ServicePass, { lastAnswers, nodes, questions }: LoadWindow): boolean {
  const { view, service } = scope;
  if (isInWatch(service, service.workedAtMs) || (questions && hasWorked(scope, questions))) return true;
  const isOutdated = createOutdatedCheck(view, service, createPlacementCheck());
  const ids = new Set(view.tasksOfService(service.id).flatMap((task) => (isOutdated(task) ? [] : task.id)));
  const answers = [...(lastAnswers?.values() ?? [])].flat().filter(({ taskId }) => ids.has(taskId));
  if (answers.some(({ requests }) => requests > 0)) return !answers.every(isFailing);
  // A WebSocket or a stream has no record until it ends.
  const isStreaming = ([taskId, { answered, ended }]: [string, ProxyTotals]) =>
    ids.has(taskId) && answered > ended;
  return nodes.values().some(({ totals }) => totals.entries().some(isStreaming));
}

/**
 * Must be called throughout the watch of a site. Lets the leader find slow nodes, and stores what it knows of the visitors,
 * because it may be lost together with them. Returns true if it has changed the service.
 */
export function followWatch(scope: ServicePass): boolean {
  const { pass, view, context, service } = scope;
  if (context.loads === undefined || !isInWatch(service, context.nowMs)) return false;
  slowNodeAtMs(scope);
  if (isInWatch(service, service.workedAtMs) || !managersHave(view, 'visitors')) return false;
  if (visitedNodes(scope).size === 0) return false;
  const window = context.loads.get(service.id);
  if (window !== undefined && hasWorked(scope, window)) put(pass, { ...service, workedAtMs: context.nowMs });
  else if (!isInWatch(service, service.visitedAtMs)) put(pass, { ...service, visitedAtMs: context.nowMs });
  else return false;
  return true;
}

/** Returns the nodes that were lost during the watch and may still serve its visitors, until the version has worked. */
function lostWithVisitors(scope: ServicePass, window: LoadWindow): readonly Node[] {
  const { view, context, service } = scope;
  const visited = visitedNodes(scope);
  const wasVisitedEarlier = [context.leadingSinceMs, service.visitedAtMs].every((atMs) =>
    isInWatch(service, atMs),
  );
  const lost = [...view.nodes.values()].filter(
    (node) =>
      node.description?.webServer !== undefined &&
      isSilent(node) &&
      isInWatch(service, downSinceMs(node)) &&
      (visited.has(node.id) || (wasVisitedEarlier && !window.nodes.has(node.id))),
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
  const dueAtMs = Math.min(doneAtMs, nowMs - FRESH_REPORT_MS);
  const sampledAtMs = window?.samples.at(-1)?.atMs ?? 0;
  // A node that has just joined or returned, or whose record is just late, gets the whole time.
  const missingSinceMsOf = ({ id }: Node): number | undefined => {
    const { readAtMs = -Infinity, unloggedSinceMs } = window?.nodes.get(id) ?? {};
    if (readAtMs < dueAtMs) return window?.missingSinceMs.get(id) ?? sampledAtMs;
    return unloggedSinceMs ?? window?.questions?.nodes.get(id)?.unloggedSinceMs;
  };
  const unheard = [
    ...[...view.nodes.values()].filter(countsRequests).flatMap((node) => {
      const sinceMs = missingSinceMsOf(node);
      return sinceMs === undefined ? [] : { node, sinceMs };
    }),
    ...(window === undefined ? [] : lostWithVisitors(scope, window)).map((node) => ({
      node,
      sinceMs: downSinceMs(node),
    })),
  ];
  if (unheard.length === 0) return undefined;
  wakeAt(pass, nowMs + REPORT_POLL_MS);
  const reason = `the requests at node ${shortList(unheard.map(({ node }) => nodeName(node)))} are not known`;
  const missedAtMs = Math.min(...unheard.map(({ sinceMs }) => sinceMs));
  return awaitReport(scope, Math.max(doneAtMs, leadingSinceMs, missedAtMs), reason);
}
