// Which defaults a version of a service gets (docs/decisions/0064-stack-limits.md).

import type {
  DefaultLimits,
  LimitedStack,
  Service,
  ServiceSpec,
  TaskSpec,
} from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { imagesOf } from '../../../lib/services/sidecars.ts';
import { amountText, sizeOf, takesDefault } from '../../../lib/services/stack-limits.ts';
import { versionKey } from '../../../lib/services/version-history.ts';
import { formatMemory } from '../../../lib/text/units.ts';
import type { StoreView } from '../../store/store.ts';
import { limitedStackOf } from './limited-stacks.ts';

type Version = Pick<ServiceSpec, 'name' | 'task'>;

const DEFAULTS = [
  ['defaultMemoryBytes', 'memoryBytes'],
  ['defaultNanoCpus', 'nanoCpus'],
] as const;

/** A version that gives up a limit of its own is another one. */
function keyOf(task: TaskSpec): string {
  return [versionKey(task), ...DEFAULTS.map(([field]) => Number(takesDefault(task, field)))].join('/');
}

/** Infinity stands for no default. */
function defaultsFrom(amountOf: (field: keyof DefaultLimits) => number): DefaultLimits {
  const entries = DEFAULTS.map(([field]) => [field, amountOf(field)] as const);
  return Object.fromEntries(entries.filter(([, amount]) => amount < Infinity));
}

/** A smaller default waits for the next version. One for memory that nobody has chosen reaches no older service. */
export function defaultsOf(stack: LimitedStack | undefined, { name, task }: Version): DefaultLimits {
  const older = stack?.olderServices?.find((one) => one.name === name);
  return defaultsFrom((field) => {
    const current = stack?.limits[field] ?? Infinity;
    if (older === undefined) return current;
    const isKept =
      older.versionKey === keyOf(task) || (field === 'defaultMemoryBytes' && stack?.isMemoryDerived);
    return isKept ? Math.max(current, older.defaults[field] ?? Infinity) : current;
  });
}

export function withoutEndedDefaults({ limits }: LimitedStack, had: DefaultLimits): DefaultLimits {
  return defaultsFrom((field) => (limits[field] && had[field]) ?? Infinity);
}

/** A container without a limit counts as if it had the default. */
export function countedSize(stack: LimitedStack, version: Version) {
  return sizeOf(version.task, { ...stack.limits, ...defaultsOf(stack, version) });
}

/** Returns the services that had more under `stored` than the defaults in `next` give. */
export function olderServicesOf(
  stored: LimitedStack | undefined,
  next: DefaultLimits,
  versions: readonly Version[],
) {
  return versions
    .map((one) => ({ name: one.name, versionKey: keyOf(one.task), defaults: defaultsOf(stored, one) }))
    .filter(({ defaults }) =>
      DEFAULTS.some(([field]) => (defaults[field] ?? Infinity) > (next[field] ?? Infinity)),
    );
}

/** Without this, an older service would stay outside of the limit of its stack forever. */
export function requireChosenSize(view: StoreView, service: Service, before: Service | undefined): void {
  const stack = limitedStackOf(view, service);
  const { name, task } = service.spec;
  if (stack?.isMemoryDerived !== true || !takesDefault(task, 'defaultMemoryBytes')) return;
  if (defaultsOf(stack, service.spec).defaultMemoryBytes !== undefined) return;
  const had = before?.spec.task;
  if (had && takesDefault(had, 'defaultMemoryBytes') && isSameData(imagesOf(had), imagesOf(task))) return;
  throw failedPrecondition(
    `service "${name}" needs a memory limit: it is older than the limit of its stack, whose default of ${formatMemory(stack.limits.defaultMemoryBytes ?? 0)} may be too small`,
    {
      help: `set deploy.resources.limits.memory or --limit-memory, or ask an operator for skep stack limit ${stack.name} --default-memory SIZE`,
    },
  );
}

/** Names the defaults that a version gets for the first time, because no file shows them. */
export function defaultWarnings(
  view: StoreView,
  service: Service,
  before: Service | undefined,
): readonly string[] {
  const stack = limitedStackOf(view, service);
  if (stack === undefined) return [];
  return DEFAULTS.flatMap(([field, measure]) => {
    const [had, amount] = [before?.spec, service.spec].map((spec) =>
      spec && takesDefault(spec.task, field) ? defaultsOf(stack, spec)[field] : undefined,
    );
    return amount === undefined || amount === had
      ? []
      : `it names no limit, and gets the default of its stack: ${amountText(measure, amount)}`;
  });
}
