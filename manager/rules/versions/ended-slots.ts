import { newObject } from '../../../lib/domain/new-object.ts';
import { type Change, isWanted, type Service, type Task } from '../../../lib/domain/objects.ts';
import { scheduleOf } from '../../../lib/schedules/schedule.ts';
import { MAX_REMEMBERED_RESTARTS, mayRestart } from '../../../lib/services/restart-rule.ts';
import { isPerNode } from '../../../lib/services/service-mode.ts';
import type { EndedSlot, EndedSlots, ServiceResponse } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import type { Outcome, RuleContext } from '../rule.ts';

/*
 * An ended task of the current version is the only record that its slot has run, for the orchestrator as well as for
 * dependencies. A rollback that must not repeat a run therefore stores such a task with the earlier result. The caller
 * tells the results, because the tasks that had them may have left the history.
 */

function keyOf({ slot, nodeId }: Pick<Task, 'slot' | 'nodeId'>): number | string {
  return slot > 0 ? slot : nodeId;
}

function recordOf(context: RuleContext, service: Service, { slot, nodeId, error }: EndedSlot): Task {
  const { nowMs } = context;
  const { name, task: spec } = service.spec;
  const { maxAttempts: count, windowMs } = spec.restart;
  const recentAtMs = Array.from(
    { length: windowMs > 0 ? Math.min(count, MAX_REMEMBERED_RESTARTS) : 0 },
    () => nowMs,
  );
  const status = { timestampMs: nowMs, message: 'ended before the rollback, and was not run again' };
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

/** Adds to a rollback that these slots keep their results. Ignores those that the service lacks, or would restart. */
export function withEndedSlots(
  view: StoreView,
  context: RuleContext,
  rollback: Outcome<ServiceResponse>,
  ended: EndedSlots | undefined,
): Outcome<ServiceResponse> {
  const { service } = rollback.result;
  const { mode } = service.spec;
  const isSameRun = view.services.get(service.id)?.specVersion === service.specVersion;
  if (ended === undefined || isSameRun || scheduleOf(service.spec) !== undefined) return rollback;
  const exists = ({ slot, nodeId }: EndedSlot) =>
    isPerNode(mode) ? slot === 0 && view.nodes.has(nodeId) : slot > 0;
  const slots = new Map(ended.items.filter(exists).map((item) => [keyOf(item), item]));
  const replicas = 'replicas' in mode ? mode.replicas : undefined;
  const records = [...slots.values()]
    .slice(0, replicas)
    .map((item) => recordOf(context, service, item))
    .filter((task) => !mayRestart(task));
  if (records.length === 0) return rollback;
  const keys = new Set(records.map(keyOf));
  const stopped = view.tasksOfService(service.id).flatMap((task): readonly Task[] => {
    if (keys.has(keyOf(task))) return isWanted(task) ? [{ ...task, desiredState: 'SHUTDOWN' }] : [];
    // Scaling down might otherwise keep a slot that the later version has added, and run the earlier one there.
    const isSurplus = mode.kind === 'replicated' && records.length === replicas;
    return isSurplus && task.desiredState !== 'REMOVE' ? [{ ...task, desiredState: 'REMOVE' }] : [];
  });
  const changes = [...stopped, ...records].map((object): Change => ({ kind: 'put', object }));
  return { ...rollback, changes: [...rollback.changes, ...changes] };
}
