// A version passes because the leader has seen it work. Time in which the leader could not hear of a failure proves nothing.

import { isSilent, nodeName } from '../../../lib/cluster/nodes.ts';
import { DEFAULT_UPDATE_DEADLINE_MS } from '../../../lib/defaults.ts';
import type { Node, Task } from '../../../lib/domain/objects.ts';
import { ingressOf } from '../../../lib/ingress/ingress.ts';
import { shortList } from '../../../lib/lists.ts';
import { LATE_REPORT_MS } from '../../../lib/services/load-windows.ts';
import { endedByItself } from '../../../lib/services/restart-rule.ts';
import { type ServicePass, waitsUntil, wakeAt } from '../pass.ts';
import { endedWithin } from '../slots.ts';

/** The time in which nodes report what has happened meanwhile, and visitors find another node. */
export const CATCH_UP_MS = 10_000;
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
  const unheard = [...view.nodes.values()].filter(
    (node) => countsRequests(node) && (window?.nodes.get(node.id)?.receivedAtMs ?? -Infinity) < dueAtMs,
  );
  if (unheard.length === 0) return undefined;
  wakeAt(pass, nowMs + REPORT_POLL_MS);
  const reason = `the requests at node ${shortList(unheard.map(nodeName))} are not known`;
  // A node that has just joined or returned gets the whole time.
  const sampledAtMs = window?.samples.at(-1)?.atMs ?? 0;
  const missedAtMs = Math.min(...unheard.map(({ id }) => window?.missingSinceMs.get(id) ?? sampledAtMs));
  return awaitReport(scope, Math.max(doneAtMs, leadingSinceMs, missedAtMs), reason);
}
