// A version passes because the leader has seen it work. Time in which the leader could not hear of a failure proves nothing.

import type { Task } from '../../../lib/domain/objects.ts';
import { ingressOf } from '../../../lib/ingress/ingress.ts';
import { endedByItself } from '../../../lib/services/restart-rule.ts';
import { type ServicePass, waitsUntil } from '../pass.ts';
import { endedWithin } from '../slots.ts';

/** The time in which nodes report what has happened meanwhile, and visitors find another node. */
const CATCH_UP_MS = 10_000;
/** Nodes that keep coming and going hold a version up for no longer than this. */
const MAX_DELAY_MS = 60_000;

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
