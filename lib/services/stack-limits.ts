// What a task takes of the limits of its stack (docs/decisions/0064-stack-limits.md).

import type { ContainerSpec } from '../domain/container-spec.ts';
import type {
  DefaultLimits,
  Resources,
  StackAmount,
  StackLimits,
  Task,
  TaskSpec,
} from '../domain/objects.ts';
import { counted, formatMemory, NANO_PER_CPU } from '../text/units.ts';
import { mainContainerOf, mainReservations, sidecarsOf } from './sidecars.ts';

export const MEASURES = ['tasks', 'memoryBytes', 'nanoCpus'] as const;
export type Measure = (typeof MEASURES)[number];

export const NO_AMOUNT: StackAmount = { memoryBytes: 0, nanoCpus: 0, tasks: 0 };
const DEFAULT_CPU_PERIOD_US = 100_000;

export function amountFrom(amountIn: (measure: Measure) => number): StackAmount {
  return { memoryBytes: amountIn('memoryBytes'), nanoCpus: amountIn('nanoCpus'), tasks: amountIn('tasks') };
}

export function sumOf(amounts: readonly StackAmount[]): StackAmount {
  return amountFrom((measure) => amounts.reduce((sum, one) => sum + one[measure], 0));
}

export function largestOf(amounts: readonly StackAmount[]): StackAmount {
  return amountFrom((measure) => amounts.reduce((most, one) => Math.max(most, one[measure]), 0));
}

/** Returns a measure that grows and ends above its limit. An excess alone is none, because limits can be lowered. */
export function exceededMeasure(
  limits: StackLimits,
  before: StackAmount,
  after: StackAmount,
): Measure | undefined {
  return MEASURES.find((measure) => after[measure] > Math.max(before[measure], limits[measure] ?? Infinity));
}

export function amountText(measure: Measure, amount: number): string {
  if (measure === 'memoryBytes') return `${formatMemory(amount)} of memory`;
  return measure === 'tasks' ? counted(amount, 'task') : counted(amount / NANO_PER_CPU, 'CPU');
}

function quotaNanoCpus({ controlGroup }: ContainerSpec): number {
  const { cpuQuotaUs = 0, cpuPeriodUs } = controlGroup ?? {};
  return Math.ceil((Math.max(0, cpuQuotaUs) * NANO_PER_CPU) / (cpuPeriodUs || DEFAULT_CPU_PERIOD_US));
}

interface SizedContainer {
  readonly container: ContainerSpec;
  readonly limits: Resources;
  readonly reservations?: Resources;
}

function mainOf(spec: TaskSpec): SizedContainer {
  return { container: mainContainerOf(spec), limits: spec.limits, reservations: mainReservations(spec) };
}

/** A default never takes away what a container has reserved. */
function limitsWith(
  { defaultMemoryBytes, defaultNanoCpus }: DefaultLimits,
  { container, limits, reservations: { memoryBytes = 0, nanoCpus = 0 } = {} }: SizedContainer,
): Resources {
  const lacksMemory = defaultMemoryBytes !== undefined && !limits.memoryBytes;
  const lacksCpus = defaultNanoCpus !== undefined && !limits.nanoCpus && quotaNanoCpus(container) === 0;
  return {
    ...limits,
    ...(lacksMemory && { memoryBytes: Math.max(defaultMemoryBytes, memoryBytes) }),
    ...(lacksCpus && { nanoCpus: Math.max(defaultNanoCpus, nanoCpus) }),
  };
}

/** Reports whether one of the containers names no such limit. */
export function takesDefault(spec: TaskSpec, field: keyof DefaultLimits): boolean {
  const { memoryBytes, nanoCpus } = sizeOf(spec, { [field]: Infinity });
  return memoryBytes + nanoCpus === Infinity;
}

/** Continues the message about a task that was killed at a memory limit which its service does not name. */
export function killingDefaultText({ admission, spec, status: { container } }: Task): string {
  if (!admission || !container?.oomKilled || container.wasNodeFull || spec.limits.memoryBytes) return '';
  const { memoryBytes } = limitsWith(admission.defaults, mainOf(spec));
  return memoryBytes ? `; it names none, so its stack gave it ${formatMemory(memoryBytes)}` : '';
}

/** Returns the amount of one task with its sidecars. */
export function sizeOf(spec: TaskSpec, defaults: DefaultLimits): StackAmount {
  const sizes = [mainOf(spec), ...sidecarsOf({ spec })].map((one) => {
    const { memoryBytes = 0, nanoCpus } = limitsWith(defaults, one);
    const cpus = nanoCpus || Math.max(quotaNanoCpus(one.container), one.reservations?.nanoCpus ?? 0);
    return { memoryBytes, nanoCpus: cpus, tasks: 0 };
  });
  return { ...sumOf(sizes), tasks: 1 };
}

/** Assignments are compared by identity. */
const limitedTasks = new WeakMap<Task, Task>();

/** Returns the task as its node runs it. Nodes of all releases apply limits that are in the specification. */
export function withDefaultLimits(task: Task): Task {
  const { admission, spec } = task;
  if (admission === undefined) return task;
  const known = limitedTasks.get(task);
  if (known !== undefined) return known;
  const items = spec.sidecars?.items.map((one) => ({ ...one, limits: limitsWith(admission.defaults, one) }));
  const limits = limitsWith(admission.defaults, mainOf(spec));
  const limited = { ...task, spec: { ...spec, limits, ...(items && { sidecars: { items } }) } };
  limitedTasks.set(task, limited);
  return limited;
}
