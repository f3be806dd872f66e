import { newObject } from '../../../lib/domain/new-object.ts';
import {
  type Change,
  type EndedSlot,
  isWanted,
  type Service,
  type Task,
} from '../../../lib/domain/objects.ts';
import { slotKeyOf } from '../../../lib/identifiers.ts';
import { scheduleOf } from '../../../lib/schedules/schedule.ts';
import { MAX_REMEMBERED_RESTARTS, mayRestart } from '../../../lib/services/restart-rule.ts';
import { isPerNode } from '../../../lib/services/service-mode.ts';
import type { EndedSlots, ServiceResponse } from '../../../proto/messages.ts';
import type { DecisionContext, StoreView } from '../../store/store.ts';
import type { Outcome, RuleContext } from '../rule.ts';

/*
 * Docker's clients and those of earlier releases learn only from a task of the current version that its slot has run,
 * and would wait for one for ever. So the result that a rollback keeps is shown as such tasks.
 */

function recordOf(context: DecisionContext, service: Service, { slot, nodeId, error }: EndedSlot): Task {
  const { nowMs } = context;
  const { name, task: spec } = service.spec;
  const { maxAttempts: count, windowMs } = spec.restart;
  const recentAtMs = Array.from(
    { length: windowMs > 0 ? Math.min(count, MAX_REMEMBERED_RESTARTS) : 0 },
    () => nowMs,
  );
  const status = {
    timestampMs: nowMs,
    message: 'ended before the rollback or restore, and was not run again',
  };
  return {
    kind: 'task',
    ...newObject(context),
    serviceId: service.id,
    serviceName: name,
    slot,
    nodeId: slot > 0 ? '' : nodeId,
    spec,
    specVersion: service.specVersion,
    desiredState: 'SHUTDOWN',
    statusAppliedAtMs: nowMs,
    attachments: [],
    ports: [],
    ...(error === undefined
      ? { status: { ...status, state: 'COMPLETE' } }
      : { status: { ...status, state: 'FAILED', error }, restarts: { count, quickFailures: 0, recentAtMs } }),
  };
}

/**
 * Returns the new and changed tasks with which these slots show their results. Ignores slots that do so already, that
 * the service lacks, or that it would restart.
 */
export function tasksForEndedSlots(
  view: StoreView,
  context: DecisionContext,
  service: Service,
  ended: readonly EndedSlot[],
): readonly Task[] {
  const { mode } = service.spec;
  const exists = ({ slot, nodeId }: EndedSlot) =>
    isPerNode(mode) ? slot === 0 && view.nodes.has(nodeId) : slot > 0;
  const slots = new Map(ended.filter(exists).map((item) => [slotKeyOf(item), item]));
  const replicas = 'replicas' in mode ? mode.replicas : undefined;
  const records = [...slots.values()]
    .slice(0, replicas)
    .map((item) => recordOf(context, service, item))
    .filter((task) => !mayRestart(task));
  if (records.length === 0) return [];
  const tasks = view.tasksOfService(service.id);
  const keys = new Set(records.map(slotKeyOf));
  const stopped = tasks.flatMap((task): readonly Task[] => {
    if (keys.has(slotKeyOf(task))) return isWanted(task) ? [{ ...task, desiredState: 'SHUTDOWN' }] : [];
    // Scaling down might otherwise keep a slot that the later version has added, and run the earlier one there.
    const isSurplus = records.length === replicas;
    return isSurplus && task.desiredState !== 'REMOVE' ? [{ ...task, desiredState: 'REMOVE' }] : [];
  });
  const shown = new Set(
    tasks.filter((task) => task.specVersion === service.specVersion && !mayRestart(task)).map(slotKeyOf),
  );
  return [...stopped, ...records.filter((task) => !shown.has(slotKeyOf(task)))];
}

/** Adds to a rollback the results that its client has sent, as clients do that undo a push by themselves. */
export function withEndedSlots(
  view: StoreView,
  context: RuleContext,
  rollback: Outcome<ServiceResponse>,
  ended: EndedSlots | undefined,
): Outcome<ServiceResponse> {
  const { service } = rollback.result;
  const isSameRun = view.services.get(service.id)?.specVersion === service.specVersion;
  if (ended === undefined || isSameRun || scheduleOf(service.spec) !== undefined) return rollback;
  const tasks = tasksForEndedSlots(view, context, service, ended.items);
  const changes = tasks.map((object): Change => ({ kind: 'put', object }));
  return { ...rollback, changes: [...rollback.changes, ...changes] };
}
