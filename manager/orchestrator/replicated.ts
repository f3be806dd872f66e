import { isCutOff } from '../../lib/cluster/cut-off.ts';
import type { Service, Task } from '../../lib/domain/objects.ts';
import type { SlotKey } from '../../lib/identifiers.ts';
import { createPlacementCheck, type PlacementCheck } from '../../lib/placement/placement-check.ts';
import { jobOf } from '../../lib/schedules/schedule.ts';
import { awaitsRun } from '../../lib/services/dependencies.ts';
import { stopBudget } from '../../lib/services/disruption-budget.ts';
import { mainContainerOf } from '../../lib/services/sidecars.ts';
import { namingOf, slotMounts } from '../../lib/services/task-volumes.ts';
import { createOutdatedCheck } from '../rules/versions/outdated.ts';
import { slotsWithVolumes } from '../rules/volumes/volume-users.ts';
import type { Decide } from '../store/store.ts';
import { withDependents } from './dependents.ts';
import { departuresOf } from './leaving.ts';
import { createPass, isFull, type Pass, put, type ServicePass, servicesToCheck, toDecision } from './pass.ts';
import { firstDesiredState } from './promotion.ts';
import { lanesOf } from './rollout/lanes.ts';
import { isPaused } from './rollout/update-progress.ts';
import { roomForVersion, versionToStart } from './rollout/version-to-start.ts';
import {
  createTask,
  groupSlots,
  markForRemoval,
  mustListen,
  type Slot,
  slotPhase,
  withListening,
} from './slots.ts';
import { slotsToRemove, stopSurplus } from './surplus.ts';

/** Keeps one task in as many slots as the service has replicas, and marks tasks of removed services for removal. */
export const decideReplicated: Decide = (view, context, focus) => {
  const pass = createPass();
  const placement = createPlacementCheck();
  for (const serviceId of servicesToCheck(pass, view, withDependents(view, focus))) {
    const service = view.services.get(serviceId);
    if (service === undefined) removeTasks(pass, view.tasksOfService(serviceId));
    else if (jobOf(service.spec) === undefined) {
      if (service.spec.mode.kind === 'replicated' && service.spec.mode.replicas === 0) {
        const recorded = withListening(service, view.tasksOfService(serviceId));
        if (recorded !== service) put(pass, recorded);
      }
      for (const lane of lanesOf(view, service)) {
        const { mode } = lane.service.spec;
        if (mode.kind !== 'replicated') continue;
        const isNewVersion = lane.service.specVersion === service.specVersion;
        fillSlots({ pass, context, ...lane }, mode.replicas, placement, isNewVersion && mustListen(service));
      }
    }
  }
  return toDecision(pass);
};

/** Members that are known by their number leave from the highest, so that those with the numbers 1 to N stay. */
function hasNumberedMembers({ spec: { task } }: Service): boolean {
  return slotMounts(task).length > 0 || namingOf(mainContainerOf(task).hostname ?? '') === 'slot';
}

function fillSlots(
  scope: ServicePass,
  replicas: number,
  placement: PlacementCheck,
  awaitsPorts: boolean,
): void {
  const { pass, view, context, service } = scope;
  const tasks = view.tasksOfService(service.id);
  const slots = groupSlots(tasks);
  const filled: Slot[] = [];
  const vacant: Slot[] = [];
  for (const slot of slots.values()) {
    if (slotPhase(slot) !== 'vacant') filled.push(slot);
    else if (slot.tasks.length > 0) vacant.push(slot);
  }
  const surplus = hasNumberedMembers(service)
    ? filled.toSorted((left, right) => Number(left.key) - Number(right.key)).slice(replicas)
    : slotsToRemove(filled, filled.length - replicas, (task) => isCutOff(view.nodes, task));
  const slotsToDrop = new Set(surplus);
  const missing = Math.max(0, replicas - filled.length);
  // Reuse the numbers of empty slots before adding new ones.
  vacant.sort((left, right) => Number(left.key) - Number(right.key));
  const refilled = vacant.slice(0, missing);
  for (const slot of vacant.slice(missing)) slotsToDrop.add(slot);

  const departureOf = departuresOf(view, service, placement);
  const rules = {
    isOutdated: createOutdatedCheck(view, service, placement),
    isLeaving: (task: Task) => departureOf(task) !== undefined,
    mayStartNewVersion: !isPaused(service),
    awaitsRun: awaitsRun(view, service),
  };
  const keptSlots = filled.filter((slot) => !slotsToDrop.has(slot));
  stopSurplus({ pass, view, service, budget: stopBudget(service, tasks, view.nodes) }, keptSlots, rules);
  for (const slot of slotsToDrop) {
    if (isFull(pass)) return;
    for (const task of slot.tasks) put(pass, markForRemoval(task));
  }
  const taken = new Set<SlotKey>([...filled, ...vacant].map((slot) => slot.key));
  const withData = (
    missing > refilled.length
      ? slotsWithVolumes(view, service, ({ keptFor }) => keptFor === service.spec.name)
      : []
  )
    .flatMap(({ slot }) => (taken.has(slot) ? [] : slot))
    .slice(0, missing - refilled.length);
  for (const number of withData) taken.add(number);
  const numbers = [
    ...refilled.map((slot) => Number(slot.key)),
    ...withData,
    ...freeNumbers(taken, missing - refilled.length - withData.length),
  ];
  const taskVersion = versionToStart(view, service);
  if (taskVersion === undefined || numbers.length === 0) return;
  for (const number of numbers.slice(0, roomForVersion(view, service, taskVersion, keptSlots))) {
    if (isFull(pass)) return;
    const desiredState = firstDesiredState(view, slots.get(number)?.all ?? []);
    const request = { service, slot: number, nodeId: '', desiredState, mustListen: awaitsPorts, taskVersion };
    put(pass, createTask({ ...request, message: 'created' }, context));
  }
}

/** Returns the lowest slot numbers that are not taken. */
export function freeNumbers(taken: ReadonlySet<SlotKey>, count: number): readonly number[] {
  const free: number[] = [];
  for (let number = 1; free.length < count; number++) {
    if (!taken.has(number)) free.push(number);
  }
  return free;
}

function removeTasks(pass: Pass, tasks: readonly Task[]): void {
  for (const task of tasks) {
    if (task.desiredState === 'REMOVE') continue;
    if (isFull(pass)) return;
    put(pass, markForRemoval(task));
  }
}
