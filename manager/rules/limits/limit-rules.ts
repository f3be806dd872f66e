import {
  type DefaultLimits,
  isWanted,
  type LimitedStack,
  type Service,
  type ServiceSpec,
  type StackAmount,
  type StackLimits,
  type TaskSpec,
} from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { amountText, largestOf, NO_AMOUNT, sizeOf, sumOf } from '../../../lib/services/stack-limits.ts';
import { requireName } from '../../../lib/text/names.ts';
import { requireInteger } from '../../../lib/text/requirements.ts';
import { KIB } from '../../../lib/text/units.ts';
import { MIN_MEMORY_BYTES, MIN_NANO_CPUS } from '../../../lib/validation/service-spec.ts';
import type { LimitStackRequest, StackUsage } from '../../../proto/messages.ts';
import { unpackRecord, unpackSpec } from '../../../proto/packed-spec.ts';
import { managersHave, requireAbility } from '../../store/core/manager-formats.ts';
import { requireCluster, type StoreView } from '../../store/store.ts';
import type { Outcome } from '../rule.ts';
import { defaultsOf, olderServicesOf } from './defaults.ts';
import { openLedger } from './ledger.ts';
import {
  findLimitedStack,
  isAdmitted,
  limitedStacksOf,
  membersOf,
  unadmittedTasks,
  withLimitedStacks,
} from './limited-stacks.ts';
import { isCapped, needOf } from './needs.ts';

/** Without a limit on tasks, the first default lets this many containers run. */
const USUAL_CONTAINERS = 10;
const MAX_TASKS = 2 ** 32 - 1;

const RESOURCES = [
  {
    flag: 'memory',
    total: 'memoryBytes',
    each: 'defaultMemoryBytes',
    mark: 'isMemoryDerived',
    min: MIN_MEMORY_BYTES,
    step: KIB * KIB,
  },
  // The kernel grants no less than a millisecond in each period of 100 ms.
  {
    flag: 'cpus',
    total: 'nanoCpus',
    each: 'defaultNanoCpus',
    mark: 'isCpuDerived',
    min: 10 * MIN_NANO_CPUS,
    step: MIN_NANO_CPUS,
  },
] as const;

/** A derived default ends with its limit. If it also grew with it, a higher limit would make no room. */
function changedLimits(before: LimitedStack | undefined, { name, limits: asked = {} }: LimitStackRequest) {
  const stored = before?.limits ?? {};
  const marks = { isMemoryDerived: false, isCpuDerived: false };
  const subject = `stack ${name}`;
  const limits: Partial<Record<keyof StackLimits, number>> = {};
  const tasks = asked.tasks ?? stored.tasks ?? 0;
  requireInteger(subject, 'tasks', tasks, { min: 0, max: MAX_TASKS });
  if (tasks > 0) limits.tasks = tasks;
  for (const { flag, total, each, mark, min, step } of RESOURCES) {
    for (const [field, option] of [
      [total, flag],
      [each, `default-${flag}`],
    ] as const) {
      const amount = asked[field] ?? stored[field] ?? 0;
      requireInteger(subject, option, amount, { min: 0, max: Number.MAX_SAFE_INTEGER });
      if (amount === 0) continue;
      if (amount < min)
        throw invalidArgument(`${subject}: --${option} must be at least ${amountText(total, min)}`);
      limits[field] = amount;
    }
    const limit = limits[total];
    if (before?.[mark] === true && asked[each] === undefined) {
      if (limit === undefined) delete limits[each];
      else marks[mark] = true;
    }
    if (limit === undefined || (limits[each] ?? Infinity) <= limit) continue;
    if (asked[each])
      throw invalidArgument(
        `${subject}: --default-${flag} is more than the limit of ${amountText(total, limit)}`,
        {
          help: `lower it, or raise --${flag}`,
        },
      );
    limits[each] = Math.max(min, Math.floor(limit / (tasks || USUAL_CONTAINERS) / step) * step);
    marks[mark] = true;
  }
  return { limits, ...marks };
}

/** Returns the versions that each service can have again, the current one first. */
function versionsOf(view: StoreView, name: string): readonly (readonly ServiceSpec[])[] {
  const ofServices = membersOf(view, name)
    .filter((service) => !isCommandJob(service))
    .flatMap(({ id, spec, previousSpec = spec }) => [
      spec,
      previousSpec,
      ...view.revisionsOfService(id).map(({ packedSpec }) => unpackSpec(packedSpec)),
    ]);
  // The rollback of a stack also brings back removed services.
  const ofDeploys = view.deploysBy
    .ofStack(name)
    .flatMap(({ packedRecord }) => (packedRecord === '' ? [] : unpackRecord(packedRecord).services))
    .flatMap(({ before }) => before ?? []);
  return [...Map.groupBy([...ofServices, ...ofDeploys.reverse()], (spec) => spec.name).values()];
}

function formerNeedOf(view: StoreView, stack: LimitedStack): StackAmount {
  const needs = versionsOf(view, stack.name).map((specs) =>
    largestOf(specs.map((spec) => needOf(view, spec, stack))),
  );
  return largestOf([sumOf(needs), openLedger(view, stack).used]);
}

export function limitStackRule(view: StoreView, request: LimitStackRequest): Outcome<StackUsage> {
  const { name } = request;
  requireName('stack', name);
  const stored = findLimitedStack(view, name);
  const changed = changedLimits(stored, request);
  const { limits } = changed;
  if (isSameData(changed, changedLimits(stored, { name, limits: {} })))
    return { changes: [], result: stackUsage(view, name) };
  const items = limitedStacksOf(view).filter((one) => one !== stored);
  if (Object.keys(limits).length > 0) {
    requireAbility(view, 'stackLimits', 'limits of stacks');
    if (!managersHave(view, 'stackLimits'))
      throw failedPrecondition(
        `stack ${name} cannot get limits before all managers have reported their version`,
        {
          help: 'try again in a moment',
        },
      );
    const current = versionsOf(view, name).flatMap(([spec]) => spec ?? []);
    const olderServices = olderServicesOf(stored, limits, current);
    const next = { ...stored, ...changed, name, olderServices, formerNeed: NO_AMOUNT };
    items.push({ ...next, formerNeed: formerNeedOf(view, next) });
  }
  const cluster = withLimitedStacks(requireCluster(view), items);
  return { changes: [{ kind: 'put', object: cluster }], result: stackUsage({ ...view, cluster }, name) };
}

export function stackUsage(view: StoreView, name: string): StackUsage {
  const stored = findLimitedStack(view, name);
  const stack = stored ?? { name, limits: {}, formerNeed: NO_AMOUNT };
  const { limits } = stack;
  const members = membersOf(view, name);
  const lacksDefault = (spec: TaskSpec, defaults: DefaultLimits = {}) =>
    !isSameData(sizeOf(spec, defaults), sizeOf(spec, { ...limits, ...defaults }));
  const isUnlimited = ({ id, spec }: Service) =>
    lacksDefault(spec.task, defaultsOf(stored, spec)) ||
    view
      .tasksOfService(id)
      .some(
        (task) => isWanted(task) && isAdmitted(task) && lacksDefault(task.spec, task.admission?.defaults),
      );
  return {
    stack: stack.name,
    limits,
    used: openLedger(view, stack).used,
    waitingTasks: stored === undefined ? 0 : members.flatMap(({ id }) => unadmittedTasks(view, id)).length,
    cappedServices: members.flatMap((one) => (isCapped(view, one) ? one.spec.name : [])).sort(),
    unlimitedServices: members
      .filter(isUnlimited)
      .map(({ spec }) => spec.name)
      .sort(),
    ...(stored?.isMemoryDerived && { isMemoryDerived: true }),
  };
}

/** An empty name lists all stacks with limits. */
export function listStackLimits(view: StoreView, stack: string): readonly StackUsage[] {
  const names = stack === '' ? limitedStacksOf(view).map(({ name }) => name) : [stack];
  return names.sort().map((name) => stackUsage(view, name));
}
