import assert from 'node:assert/strict';
import { isWanted, type Service, type Task } from '../../../lib/domain/objects.ts';
import { slotKeyOf } from '../../../lib/identifiers.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { isHeldBack } from '../../../lib/services/deploy-commands.ts';
import { isJob } from '../../../lib/services/service-mode.ts';
import { stoppingTasks } from '../../../manager/orchestrator/promotion.ts';
import { groupSlots } from '../../../manager/orchestrator/slots.ts';
import type { StoreView } from '../../../manager/store/store.ts';

/** Checks a service after an entry that created tasks for it, and throws if a guarantee is broken. */
type ServiceRule = (view: StoreView, service: Service, made: readonly Task[]) => void;

/** Add a rule here for each guarantee about the tasks of a service. */
export const SERVICE_RULES: readonly ServiceRule[] = [checkDoneOnce, checkConcurrency, checkDeployCommand];

/** No task gets a new specification before the deploy command for it has succeeded. */
function checkDeployCommand(view: StoreView, service: Service, made: readonly Task[]): void {
  const isNew = ({ specVersion, spec }: Task): boolean =>
    specVersion === service.specVersion &&
    !view
      .tasksOfService(service.id)
      .some((other) => other.specVersion !== specVersion && isSameData(other.spec, spec));
  const early = isHeldBack(service) ? made.find(isNew) : undefined;
  assert.ok(
    early === undefined,
    `${service.spec.name} creates task ${early?.id} before its command has succeeded`,
  );
}

/** A run of a job does not repeat completed tasks. */
function checkDoneOnce(view: StoreView, { id, spec }: Service, made: readonly Task[]): void {
  if (!isJob(spec.mode)) return;
  // A task that is stopped in the entry that creates it never runs.
  for (const task of made.filter(isWanted)) {
    const done = view
      .tasksOfService(id)
      .find(
        (other) =>
          other.status.state === 'COMPLETE' &&
          other.specVersion === task.specVersion &&
          slotKeyOf(other) === slotKeyOf(task),
      );
    assert.ok(done === undefined, `job ${spec.name} repeats the completed task ${done?.id}`);
  }
}

/** A job starts no further slot while its maximum number is busy, including slots of the previous run. */
function checkConcurrency(view: StoreView, { id, spec }: Service, made: readonly Task[]): void {
  const { mode } = spec;
  if (mode.kind !== 'replicated-job' || mode.maxConcurrent === undefined) return;
  const tasks = view.tasksOfService(id);
  const isFirst = (task: Task): boolean =>
    tasks.every(
      (other) => other === task || other.slot !== task.slot || other.specVersion !== task.specVersion,
    );
  if (!made.some(isFirst)) return;
  const busy = [...groupSlots(tasks).values()].filter(
    ({ all }) => all.some(isWanted) || stoppingTasks(view, all).length > 0,
  ).length;
  assert.ok(
    busy <= mode.maxConcurrent,
    `job ${spec.name} has ${busy} busy slots, but only ${mode.maxConcurrent} are allowed`,
  );
}
