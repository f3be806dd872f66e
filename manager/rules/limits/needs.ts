// What the specifications of a stack ask for. It tells early what the ledger would keep waiting.

import type { LimitedStack, Service, ServiceSpec, StackAmount } from '../../../lib/domain/objects.ts';
import { failedPrecondition, type SkepError } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { createPlacementCheck } from '../../../lib/placement/placement-check.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { jobOf } from '../../../lib/schedules/schedule.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { amountFrom, amountText, MEASURES, type Measure, sumOf } from '../../../lib/services/stack-limits.ts';
import type { StoreView } from '../../store/store.ts';
import { countedSize } from './defaults.ts';
import { settledSizes } from './ledger.ts';
import { limitedStackOf, membersOf } from './limited-stacks.ts';

function tasksAtOnce({ nodes }: StoreView, spec: ServiceSpec): number {
  const mode = jobOf(spec) ?? spec.mode;
  if (mode.kind === 'replicated-job') return Math.min(mode.replicas, mode.maxConcurrent ?? Infinity);
  // A service that sleeps has to be able to wake up.
  if (mode.kind === 'replicated') return Math.max(mode.replicas, spec.autoscale?.minReplicas === 0 ? 1 : 0);
  const violated = createPlacementCheck();
  return [...nodes.values()].filter((node) => !violated(spec.task.placement.constraints, node)).length;
}

export function needOf(view: StoreView, spec: ServiceSpec, stack: LimitedStack): StackAmount {
  const [size, count] = [countedSize(stack, spec), tasksAtOnce(view, spec)];
  return amountFrom((measure) => size[measure] * count);
}

type Need = StackAmount & Pick<ServiceSpec, 'name' | 'task'>;

function needsOf(view: StoreView, stack: LimitedStack): readonly Need[] {
  return membersOf(view, stack.name)
    .filter((service) => !isCommandJob(service) && service.prunedUntilMs === undefined)
    .map((service) => {
      const { name, task } = service.spec;
      const [size, count] = [countedSize(stack, service.spec), tasksAtOnce(view, service.spec)];
      const settled = sumOf(settledSizes(view, stack.limits, service).slice(0, count));
      return {
        name,
        task,
        ...amountFrom((measure) => settled[measure] + size[measure] * (count - settled.tasks)),
      };
    });
}

/** The ledger admits task by task, so more replicas or larger ones are growth even if the sum falls. */
function grows(before: Need | undefined, after: Need, measure: Measure): boolean {
  if (after.tasks > (before?.tasks ?? 0)) return true;
  if (before === undefined || after.tasks === 0 || isSameData(before.task, after.task)) return false;
  return after[measure] / after.tasks > before[measure] / before.tasks;
}

/** Returns the refusal of a change with which a service grows, and the stack ends beyond a limit. */
export function limitRefusal(
  before: StoreView,
  after: StoreView,
  stack: LimitedStack,
): SkepError | undefined {
  const { name, limits } = stack;
  const needs = needsOf(after, stack);
  const total = sumOf(needs);
  const earlier = new Map(needsOf(before, stack).map((need) => [need.name, need]));
  const measure = MEASURES.find(
    (one) =>
      total[one] > (limits[one] ?? Infinity) &&
      needs.some((need) => grows(earlier.get(need.name), need, one)),
  );
  if (measure === undefined) return undefined;
  const largest = needs
    .filter(({ tasks }) => tasks > 0)
    .sort((left, right) => right[measure] - left[measure])
    .map((one) => {
      const each = measure === 'tasks' ? '' : ` x ${amountText(measure, one[measure] / one.tasks)}`;
      return `${one.name} has ${one.tasks}${each}`;
    });
  const less =
    measure === 'tasks' ? 'run fewer tasks at once' : 'lower the replicas or the limits of services';
  return failedPrecondition(
    `stack ${name} would need ${amountText(measure, total[measure])}, but is limited to ${amountText(measure, limits[measure] ?? 0)}: ${shortList(largest)}`,
    { help: `${less}, or ask an operator to raise it with skep stack limit ${name}` },
  );
}

/** Returns what the services that a user has scaled to zero need to come back. */
function needsOfStopped(view: StoreView, stack: LimitedStack): readonly StackAmount[] {
  return membersOf(view, stack.name)
    .filter(({ spec }) => spec.mode.kind === 'replicated' && tasksAtOnce(view, spec) === 0)
    .map(({ spec, previousSpec = spec }) => {
      const replicas = Math.max(1, spec.autoscale?.minReplicas ?? tasksAtOnce(view, previousSpec));
      return needOf(view, { ...spec, mode: { kind: 'replicated', replicas } }, stack);
    });
}

/** Reports whether the limits, and not its own maximum, keep automatic scaling from adding a replica. */
export function isCapped(view: StoreView, service: Service): boolean {
  const count = tasksAtOnce(view, service.spec);
  return (
    count > 0 &&
    count < (service.spec.autoscale?.maxReplicas ?? 0) &&
    replicasWithinLimits(view, service) === count
  );
}

/** Returns how many replicas the service can have beside all else that its stack asks for, and at least those it has. */
export function replicasWithinLimits(view: StoreView, service: Service): number {
  const stack = limitedStackOf(view, service);
  if (stack === undefined) return Infinity;
  const { limits } = stack;
  const [total, size] = [
    sumOf([...needsOf(view, stack), ...needsOfStopped(view, stack)]),
    countedSize(stack, service.spec),
  ];
  const further = MEASURES.map((measure) => ((limits[measure] ?? Infinity) - total[measure]) / size[measure]);
  return tasksAtOnce(view, service.spec) + Math.max(0, Math.floor(Math.min(...further)));
}
