import { isWanted, type Service, type Task } from '../../lib/domain/objects.ts';
import { type SlotKey, slotKeyOf } from '../../lib/identifiers.ts';
import { createPlacementCheck, type PlacementCheck } from '../../lib/placement/placement-check.ts';
import { activeJobVersions, openRuns } from '../../lib/schedules/runs.ts';
import { jobOf, scheduleOf } from '../../lib/schedules/schedule.ts';
import { isHeldBack } from '../../lib/services/deploy-commands.ts';
import type { Decide } from '../store/store.ts';
import { withDependents } from './dependents.ts';
import { awaitsReturn, isOnWrongPlatform, mayKeepGlobalTask, needsGlobalTask } from './global.ts';
import { createPass, existingServices, isFull, put, type ServicePass, toDecision, wakeAt } from './pass.ts';
import { firstDesiredState, stopDeadlineMs, stoppingTasks } from './promotion.ts';
import { freeNumbers } from './replicated.ts';
import { createTask, groupSlots, hasCompleted, type Slot, shutDown, slotPhase } from './slots.ts';
import { slotsToRemove } from './surplus.ts';

/** A run of a job. Tasks of earlier runs do not count. */
interface Run extends ServicePass {
  /** The `specVersion` of its tasks. */
  readonly version: number;
  readonly slots: ReadonlyMap<SlotKey, Slot>;
  /** Includes the tasks of earlier runs, which must stop before new ones start. */
  readonly allSlots: ReadonlyMap<SlotKey, Slot>;
  /** Slots that other runs use at the same time. */
  readonly otherSlots: Set<SlotKey>;
}

/**
 * Starts the tasks of jobs: each slot of a replicated job and each node of a global job runs to completion once. A new
 * specification stops the run and starts the next. With a schedule, only decideSchedules starts runs, and a run keeps
 * the specification with which it began. Failed tasks are left to decideRestart.
 */
export const decideJobs: Decide = (view, context, focus) => {
  const pass = createPass();
  const placement = createPlacementCheck();
  for (const service of existingServices(pass, view, withDependents(view, focus))) {
    const job = jobOf(service.spec);
    if (job === undefined) continue;
    const tasks = view.tasksOfService(service.id);
    const versions = activeJobVersions(service);
    for (const task of tasks) {
      if (isWanted(task) && !versions.includes(task.specVersion)) put(pass, shutDown(task));
    }
    const started = new Set<SlotKey>();
    for (const version of versions) {
      // A run without tasks would get the current specification.
      if (isHeldBack(service) && !tasks.some(({ specVersion }) => specVersion === version)) continue;
      const isOfOtherRun = ({ specVersion }: Task) =>
        specVersion !== version && versions.includes(specVersion);
      const run: Run = {
        pass,
        view,
        context,
        service,
        version,
        slots: groupSlots(tasks.filter(({ specVersion }) => specVersion === version)),
        allSlots: groupSlots(tasks.filter((task) => !isOfOtherRun(task))),
        otherSlots: new Set([...tasks.filter(isOfOtherRun).map(slotKeyOf), ...started]),
      };
      stopUnneededReplacements(run);
      const countBefore = pass.budget.changes.length;
      if (job.kind === 'replicated-job') fillSlots(run, replicasOfRun(run, job.replicas), job.maxConcurrent);
      else fillNodes(run, placement);
      for (const change of pass.budget.changes.slice(countBefore)) {
        if (change.kind === 'put' && change.object.kind === 'task') started.add(slotKeyOf(change.object));
      }
    }
  }
  return toDecision(pass);
};

/** Returns how many slots a run has to complete. Scaling a job with a schedule only affects its later runs. */
export function replicasOfRun(
  { service, version, slots }: Pick<Run, 'service' | 'version' | 'slots'>,
  current: number,
): number {
  const run = openRuns(service).find(({ specVersion }) => specVersion === version);
  if (run === undefined || scheduleOf(service.spec) === undefined) return current;
  // Without the stored number, at least the tasks that have begun continue.
  const isBegun = (slot: Slot): boolean => hasCompleted(slot) || slotPhase(slot) !== 'vacant';
  return run.replicas ?? Math.max(current, [...slots.values()].filter(isBegun).length);
}

/** Returns the service as a run sees it: after an update, with the specification of the run's first task. */
export function serviceOfRun({
  service,
  version,
  slots,
}: Pick<Run, 'service' | 'version' | 'slots'>): Service {
  const [first] = slots.values();
  const task = version === service.specVersion ? undefined : first?.all[0]?.spec;
  return task === undefined ? service : { ...service, spec: { ...service.spec, task } };
}

/** Stops the replacement of a task that turned out to have completed. */
function stopUnneededReplacements({ pass, slots }: Run): void {
  for (const slot of slots.values()) {
    if (hasCompleted(slot)) for (const task of slot.wanted) put(pass, shutDown(task));
  }
}

/** Starts tasks in the slots that are still missing, or stops tasks when the job needs fewer slots. */
function fillSlots(run: Run, replicas: number, maxConcurrent: number | undefined): void {
  const { pass, slots, otherSlots } = run;
  const isFinished = (slot: Slot): boolean => hasCompleted(slot) || slotPhase(slot) === 'spent';
  const finished = [...slots.values()].filter(isFinished);
  const active = [...slots.values()].filter((slot) => !isFinished(slot) && slot.wanted.length > 0);
  const missing = replicas - finished.length - active.length;
  for (const slot of slotsToRemove(active, -missing)) {
    for (const task of slot.wanted) put(pass, shutDown(task));
  }
  const taken = new Set<SlotKey>([...otherSlots, ...[...finished, ...active].map(({ key }) => key)]);
  const free = (maxConcurrent ?? replicas) - active.length;
  const stopping = maxConcurrent === undefined ? [] : stoppingSlots(run, new Set(active));
  // A new task in a slot that is stopping waits for the old task, so reusing that slot does not raise the concurrency.
  // If more slots are stopping than may start, as after a lost node has returned, none of them is reused.
  const highest = replicas + finished.length + active.length;
  const reused = (stopping.length > free ? [] : stopping)
    .filter((number) => number <= highest && !taken.has(number))
    .slice(0, Math.max(0, missing));
  for (const number of reused) taken.add(number);
  const added = freeNumbers(taken, Math.min(missing - reused.length, free - stopping.length));
  for (const number of [...reused, ...added]) {
    if (isFull(pass)) return;
    startTask(run, number, '');
  }
}

/** Returns the slots outside `active` whose tasks are still stopping, up to a time limit. */
function stoppingSlots(
  { pass, view, context, allSlots, slots }: Run,
  active: ReadonlySet<Slot>,
): readonly number[] {
  const { nowMs } = context;
  const stopping: number[] = [];
  for (const { key, all } of allSlots.values()) {
    const current = slots.get(key);
    if (typeof key === 'string' || (current !== undefined && active.has(current))) continue;
    // This pass has stopped the tasks of earlier runs, but the view does not show that yet.
    const stopped = all.map((task) => (isWanted(task) ? { ...shutDown(task), updatedAtMs: nowMs } : task));
    const untilMs = Math.max(0, ...stoppingTasks(view, stopped).map(stopDeadlineMs));
    if (untilMs <= nowMs) continue;
    wakeAt(pass, untilMs);
    stopping.push(key);
  }
  return stopping;
}

function fillNodes(run: Run, placement: PlacementCheck): void {
  const { pass, view, slots } = run;
  const service = serviceOfRun(run);
  for (const slot of slots.values()) {
    const isAllowed = mayKeepGlobalTask(service, view.nodes.get(String(slot.key)), placement);
    if (awaitsReturn(run, slot) || (isAllowed && !isOnWrongPlatform(run, slot))) continue;
    for (const task of slot.wanted) put(pass, shutDown(task));
  }
  for (const node of view.nodes.values()) {
    if (isFull(pass)) return;
    const slot = slots.get(node.id);
    const isTaken = slot !== undefined && (hasCompleted(slot) || slotPhase(slot) !== 'vacant');
    if (!isTaken && needsGlobalTask(service, node, placement)) startTask(run, 0, node.id);
  }
}

function startTask(run: Run, slot: number, nodeId: string): void {
  const { pass, view, context, service, version, allSlots, slots } = run;
  const former = allSlots.get(slot === 0 ? nodeId : slot)?.all ?? [];
  // This pass has stopped the tasks of earlier runs, but the view does not show that yet.
  const stopping = former.map((task) => (isWanted(task) ? shutDown(task) : task));
  const desiredState = firstDesiredState(view, stopping);
  const [first] = slots.values();
  // After an update of the service, an earlier run continues with the specification of its first task.
  const firstTask = version === service.specVersion ? undefined : first?.all[0];
  const taskVersion = firstTask ?? { spec: service.spec.task, specVersion: version };
  put(pass, createTask({ service, slot, nodeId, desiredState, message: 'created', taskVersion }, context));
}
