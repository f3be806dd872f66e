import type { StackLimits } from '../../../lib/domain/objects.ts';
import { exceededMeasure, type Measure, NO_AMOUNT } from '../../../lib/services/stack-limits.ts';
import { readBytes, readCount, readCpus } from '../../../lib/specification/field.ts';
import { formatMemory, NANO_PER_CPU } from '../../../lib/text/units.ts';
import type { StackUsage } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, type Flags, refuseValue, textFlag } from '../../flag-values.ts';
import { type Column, formatList } from '../../format/list.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';

/** A larger number does not fit into the request. */
const MAX_TASKS = 2 ** 32 - 1;

const FLAGS = [
  ['memory', 'memoryBytes', readBytes],
  ['cpus', 'nanoCpus', readCpus],
  ['tasks', 'tasks', readCount],
  ['defaultMemory', 'defaultMemoryBytes', readBytes],
  ['defaultCpus', 'defaultNanoCpus', readCpus],
] as const;

function figure(measure: Measure, amount: number | undefined): string {
  if (amount === undefined) return '-';
  if (measure === 'memoryBytes') return formatMemory(amount);
  return String(measure === 'tasks' ? amount : amount / NANO_PER_CPU);
}

function usageColumn(title: string, field: string, measure: Measure): Column<StackUsage> {
  return {
    title,
    field,
    cell: ({ used, limits }) => `${figure(measure, used[measure])} / ${figure(measure, limits[measure])}`,
    value: ({ used, limits }) => ({ Used: used[measure], Limit: limits[measure] ?? 0 }),
  };
}

const COLUMNS: readonly Column<StackUsage>[] = [
  { title: 'NAME', field: 'Name', cell: ({ stack }) => stack },
  usageColumn('MEMORY', 'MemoryBytes', 'memoryBytes'),
  usageColumn('CPUS', 'NanoCPUs', 'nanoCpus'),
  usageColumn('TASKS', 'Tasks', 'tasks'),
  {
    title: 'WAITING',
    field: 'Waiting',
    cell: ({ waitingTasks }) => String(waitingTasks),
    value: ({ waitingTasks }) => waitingTasks,
  },
  {
    title: 'DEFAULT MEMORY',
    field: 'DefaultMemoryBytes',
    cell: ({ limits }) => figure('memoryBytes', limits.defaultMemoryBytes),
    value: ({ limits }) => limits.defaultMemoryBytes ?? 0,
  },
  {
    title: 'DEFAULT CPUS',
    field: 'DefaultNanoCPUs',
    cell: ({ limits }) => figure('nanoCpus', limits.defaultNanoCpus),
    value: ({ limits }) => limits.defaultNanoCpus ?? 0,
  },
];

function askedLimits(flags: Flags): StackLimits {
  const entries = FLAGS.flatMap(([key, field, read]) => {
    const text = textFlag(flags, key);
    return text === undefined ? [] : [[field, read(text, refuseValue(key, text))] as const];
  });
  if (booleanFlag(flags, 'rm') !== true) return Object.fromEntries(entries);
  if (entries.length > 0) throw new UsageError('--rm removes all limits: to remove one of them, set it to 0');
  return Object.fromEntries(FLAGS.map(([, field]) => [field, 0]));
}

function* warningsOf(usage: StackUsage, asked: StackLimits): Generator<string> {
  const { stack, limits, used, unlimitedServices, isMemoryDerived } = usage;
  if (isMemoryDerived && asked.memoryBytes)
    yield `new services that name no memory limit get ${figure('memoryBytes', limits.defaultMemoryBytes)}, also if you raise --memory: choose a size with --default-memory`;
  if (exceededMeasure(limits, NO_AMOUNT, used) !== undefined)
    yield `stack ${stack} is beyond its limits: its replicas go on, but it cannot grow`;
  for (const name of usage.cappedServices ?? [])
    yield `the limits leave no room to scale ${name} up automatically`;
  for (const name of unlimitedServices)
    yield isMemoryDerived
      ? `${name} runs without the default limits; its next image needs a memory limit of its own, or --default-memory`
      : `${name} runs without the default limits until its next update: skep service update --force ${name}`;
}

async function limit(context: Context, name: string | undefined, flags: Flags): Promise<void> {
  const limits = askedLimits(flags);
  const isChange = Object.keys(limits).length > 0;
  if (isChange && name === undefined) throw new UsageError('name the stack whose limits you want to change');
  if ((limits.tasks ?? 0) > MAX_TASKS) throw new UsageError(`--tasks must be at most ${MAX_TASKS}`);
  const stacks = isChange
    ? [await context.control().limitStack({ name: name ?? '', limits })]
    : (await context.control().listStackLimits({ stack: name ?? '' })).stacks;
  const format = textFlag(flags, 'format') ?? 'table';
  context.terminal.writeOut(formatList(COLUMNS, stacks, { format }, ({ stack }) => stack));
  for (const usage of stacks)
    for (const warning of warningsOf(usage, limits)) context.terminal.writeError(`Warning: ${warning}\n`);
}

export function addLimit(parent: SkepCommand, context: Context): void {
  parent
    .command('limit')
    .description('Show or set the memory, CPUs and tasks that a stack may have')
    .argument('[stack]')
    .option('--memory <bytes>', 'Maximum sum of the memory limits of its containers (0 = none)')
    .option('--cpus <number>', 'Maximum sum of the CPU limits of its containers (0 = none)')
    .option('--tasks <number>', 'Maximum number of its tasks (0 = none)')
    .option('--default-memory <bytes>', 'Memory limit of each container that names none')
    .option('--default-cpus <number>', 'CPU limit of each container that names none')
    .option('--rm', 'Remove all limits and defaults')
    .option('--format <template>', 'Format output as table, json, or with a Go template such as {{.Name}}')
    .action((name: string | undefined, flags: Flags) => limit(context, name, flags));
}
