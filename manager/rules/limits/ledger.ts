// Counts the room that the slots of a stack hold, and decides which tasks get some (docs/decisions/0064-stack-limits.md).

import {
  type Admission,
  hasReached,
  isTerminal,
  isWanted,
  type LimitedStack,
  type Service,
  type StackAmount,
  type StackLimits,
  type Task,
  type TaskSpec,
} from '../../../lib/domain/objects.ts';
import { createPlacementCheck } from '../../../lib/placement/placement-check.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { jobOf, scheduleOf } from '../../../lib/schedules/schedule.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { hasEnded } from '../../../lib/services/deploys.ts';
import { previousOutcomeOf } from '../../../lib/services/previous-version.ts';
import {
  amountFrom,
  amountText,
  exceededMeasure,
  largestOf,
  type Measure,
  NO_AMOUNT,
  sizeOf,
  sumOf,
} from '../../../lib/services/stack-limits.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import type { StoreView } from '../../store/store.ts';
import { phaseOf } from '../versions/phase.ts';
import { countedSize, defaultsOf, withoutEndedDefaults } from './defaults.ts';
import { isAdmitted, membersOf } from './limited-stacks.ts';

/** With the tasks that only run during an update, a stack may take this multiple of its limits. */
const UPDATE_FACTOR = 2;

/** The part of one service. */
interface Account {
  readonly service: Service;
  readonly limits: StackLimits;
  /** The tasks of each slot, oldest first. */
  readonly slots: Map<string, readonly Task[]>;
  /** How many slots stay when its update has ended. */
  readonly maxSlots: number;
  readonly isPaused: boolean;
  readonly isRollingBack: boolean;
  /** True for a job that the deploy of its stack waits for. */
  readonly isAwaited: boolean;
  /** What it holds without a task, so that it can wake up. */
  readonly asleep: StackAmount;
  /** The sum of the rooms of its slots, and the largest one. */
  readonly sum: StackAmount;
  readonly largest: StackAmount;
}

export interface Ledger {
  readonly view: StoreView;
  readonly stack: LimitedStack;
  readonly accounts: Map<string, Account>;
  /** What the slots hold once their updates have ended. */
  used: StackAmount;
  /** What all tasks take that may run now. */
  live: StackAmount;
}

/** Each run of a job has its own slots. */
function slotKey({ spec }: Service, { slot, nodeId, specVersion }: Task): string {
  return `${slot || nodeId}/${jobOf(spec) === undefined ? '' : specVersion}`;
}

/** A container that is older than the defaults counts as if it had them. */
function sizeOfTask(limits: StackLimits, task: Task, spec = task.spec): StackAmount {
  return sizeOf(spec, { ...limits, ...task.admission?.defaults });
}

/** Tasks on absent nodes do not count, so that they can be replaced. */
function isLive({ nodes }: StoreView, task: Task): boolean {
  const { status, nodeId } = task;
  if (!hasReached(status.state, 'ASSIGNED')) return isAdmitted(task) && isWanted(task);
  return !isTerminal(status.state) && nodes.get(nodeId)?.status.state === 'ready';
}

function suitsNode({ nodes }: StoreView, { nodeId, spec }: Task): boolean {
  const node = nodes.get(nodeId);
  return node !== undefined && createPlacementCheck()(spec.placement.constraints, node) === undefined;
}

/** Returns the tasks whose room the slot has. It keeps that of an ended task for the next one. */
function holdersOf(view: StoreView, service: Service, slot: readonly Task[]): readonly Task[] {
  const admitted = slot.filter((task) => isAdmitted(task) && task.desiredState !== 'REMOVE');
  const [last, next] = [admitted.at(-1), slot.findLast(isWanted)];
  if (last === undefined || (next === undefined && jobOf(service.spec) !== undefined)) return [];
  // The slot of a node is never removed, so it gives up its room with the first version that does not use it.
  const isInUse =
    last.specVersion === (next ?? service).specVersion || (next && !isTerminal(last.status.state));
  const isKept = last.slot > 0 || (isInUse && !last.admission?.isReleased && suitsNode(view, last));
  return admitted.filter((task) => isWanted(task) || (task === last && isKept));
}

/** A task that is about to be replaced by a smaller one leaves the difference to other services of its deploy. */
function roomOf(
  { service, limits, isPaused }: Pick<Account, 'service' | 'limits' | 'isPaused'>,
  holders: readonly Task[],
): StackAmount {
  return largestOf(
    holders.map((task) => {
      const size = sizeOfTask(limits, task);
      if (isPaused || jobOf(service.spec) !== undefined) return size;
      const next = sizeOfTask(limits, task, service.spec.task);
      return amountFrom((measure) => Math.min(size[measure], next[measure]));
    }),
  );
}

/** Returns the sizes of the replicas that already have the version of their service, and so keep their defaults. */
export function settledSizes(view: StoreView, limits: StackLimits, service: Service): readonly StackAmount[] {
  if (jobOf(service.spec) !== undefined) return [];
  return [...Map.groupBy(view.tasksOfService(service.id), (task) => slotKey(service, task)).values()]
    .flatMap((slot) => holdersOf(view, service, slot).at(-1) ?? [])
    .filter(
      ({ spec, specVersion }) => specVersion === service.specVersion || isSameData(spec, service.spec.task),
    )
    .map((task) => sizeOfTask(limits, task));
}

function usedBy({ sum, largest, maxSlots, asleep }: Account): StackAmount {
  if (sum.tasks === 0 || maxSlots === 0) return asleep;
  return amountFrom((measure) => Math.min(sum[measure], largest[measure] * Math.min(maxSlots, sum.tasks)));
}

function openAccount(view: StoreView, stack: LimitedStack, service: Service): Account {
  const { limits } = stack;
  const { id, spec, updateStatus, prunedUntilMs } = service;
  const deploys = view.deploysBy.ofService(id).filter((deploy) => !hasEnded(deploy));
  const isPruned = deploys.some(({ parts }) =>
    parts.some((part) => part.id === id && part.change === 'pruned'),
  );
  const mode = jobOf(spec) ?? spec.mode;
  const replicas = mode.kind === 'replicated' ? mode.replicas : Infinity;
  const { kind } = phaseOf(service);
  const isPaused = kind === 'paused' || kind === 'command-failed' || kind === 'rollback-paused';
  const slots = Map.groupBy(view.tasksOfService(id), (task) => slotKey(service, task));
  const rooms = [...slots.values()].map((slot) =>
    roomOf({ service, limits, isPaused }, holdersOf(view, service, slot)),
  );
  const isLeaving = isCommandJob(service) || isPruned || prunedUntilMs !== undefined;
  return {
    service,
    limits,
    slots,
    maxSlots: isLeaving ? 0 : replicas,
    asleep: spec.autoscale?.minReplicas === 0 && !isLeaving ? countedSize(stack, spec) : NO_AMOUNT,
    isPaused,
    isAwaited:
      jobOf(spec) !== undefined &&
      scheduleOf(spec) === undefined &&
      deploys.some(({ scope }) => scope === 'stack'),
    isRollingBack:
      kind === 'rolling-back' ||
      (updateStatus?.state === 'rollback_completed' && mode.kind === 'replicated') ||
      deploys.at(-1)?.action === 'rollback',
    sum: sumOf(rooms),
    largest: largestOf(rooms),
  };
}

export function openLedger(view: StoreView, stack: LimitedStack): Ledger {
  const { name, limits } = stack;
  const accounts = new Map(membersOf(view, name).map((one) => [one.id, openAccount(view, stack, one)]));
  const ofRemoved = [...view.servicesWithTasks()]
    .flatMap((id) => (view.services.has(id) ? [] : view.tasksOfService(id)))
    .filter(({ admission }) => isSameName(admission?.stack ?? '', name));
  const tasks = [...accounts.keys()].flatMap((id) => view.tasksOfService(id)).concat(ofRemoved);
  const live = sumOf(tasks.filter((task) => isLive(view, task)).map((task) => sizeOfTask(limits, task)));
  return { view, stack, accounts, used: sumOf([...accounts.values()].map(usedBy)), live };
}

/** A version goes on with the defaults under which it has run in its slot, because smaller ones could kill it. */
function admissionOf(
  { view, stack: limited }: Ledger,
  { service, slots }: Account,
  task: Task,
  isReturn: boolean,
): Admission {
  const stack = limited.name;
  const earlier = (slots.get(slotKey(service, task)) ?? []).filter(
    (one) => isAdmitted(one) && one.desiredState !== 'REMOVE',
  );
  const admissionFor = (spec: TaskSpec | undefined): Admission | undefined => {
    const found = earlier.findLast((one) => isSameData(one.spec, spec));
    return found && (found.admission ?? { stack, defaults: {} });
  };
  const same = admissionFor(task.spec);
  if (same !== undefined && same.isReleased !== true)
    return { ...same, defaults: withoutEndedDefaults(limited, same.defaults) };
  // The tasks of a version that crashes push those of the previous one out of the history.
  const handedOn = earlier.at(-1)?.admission?.previousDefaults;
  const previousDefaults = admissionFor(service.previousSpec?.task)?.defaults ?? handedOn;
  const owner = view.services.get(service.deployment?.ownerId ?? '');
  const current = defaultsOf(limited, owner?.spec ?? { name: service.spec.name, task: task.spec });
  return {
    stack,
    defaults: (isReturn && handedOn) || current,
    ...(previousDefaults && { previousDefaults }),
  };
}

/** Returns the tasks whose room the ledger counts as free, with a mark that keeps it so if their node suits them again. */
export function releasedTasks({ view, stack, accounts }: Ledger): readonly Task[] {
  return [...accounts.values()]
    .flatMap(({ slots }) => [...slots.values()].flatMap((slot) => slot.findLast(isAdmitted) ?? []))
    .filter(
      (task) => task.slot === 0 && !isWanted(task) && !task.admission?.isReleased && !suitsNode(view, task),
    )
    .map((task) => ({
      ...task,
      admission: { stack: stack.name, defaults: {}, ...task.admission, isReleased: true },
    }));
}

function formerLimits({ limits, formerNeed }: LimitedStack, factor = 1): StackAmount {
  return amountFrom((measure) => factor * Math.max(limits[measure] ?? Infinity, formerNeed[measure]));
}

/** It has no figure that changes while the task waits, because each new reason is a write. */
function waitingReason({ name, limits }: LimitedStack, measure: Measure): string {
  return `no room in stack ${name}, which is limited to ${amountText(measure, limits[measure] ?? 0)}`;
}

/** Reports whether a service that returns leaves a version that has failed, or whose update had not ended. */
function leavesFailure({ service, isPaused }: Account): boolean {
  return isPaused || service.previousSpec === undefined || previousOutcomeOf(service) !== 'ran';
}

export type Verdict = { readonly admitted: Task } | { readonly reason: string };

/** Enters a task of the account into the ledger, if there is room for it. */
export function requestRoom(ledger: Ledger, account: Account, task: Task): Verdict {
  const { view, stack } = ledger;
  const { service, limits, slots } = account;
  const slot = slots.get(slotKey(service, task)) ?? [];
  const holders = holdersOf(view, service, slot);
  const isReturn = account.isRollingBack || (account.isPaused && task.specVersion !== service.specVersion);
  const restored = stack.restored?.find(
    ({ serviceId, specVersion, count }) =>
      serviceId === service.id &&
      task.specVersion <= specVersion &&
      holders.length === 0 &&
      account.sum.tasks < count,
  );
  const admission = restored
    ? { stack: stack.name, defaults: restored.defaults }
    : admissionOf(ledger, account, task, isReturn);
  const admitted = { ...task, admission };
  const size = sizeOfTask(limits, admitted);

  const filled = slot.map((one) => (one.id === task.id ? admitted : one));
  const [roomBefore, room] = [roomOf(account, holders), roomOf(account, holdersOf(view, service, filled))];
  const sum = amountFrom((measure) => account.sum[measure] - roomBefore[measure] + room[measure]);
  const next = { ...account, sum, largest: largestOf([account.largest, room]) };
  const [before, after] = [usedBy(account), usedBy(next)];
  const used = amountFrom((measure) => ledger.used[measure] - before[measure] + after[measure]);
  const live = sumOf([ledger.live, size]);

  const usual = account.isAwaited ? formerLimits(stack) : limits;
  const limitsOfReturn = holders.length > 0 && leavesFailure(account) ? {} : formerLimits(stack);
  // A rollback can enlarge a service in its sleep, so the room that it holds is examined when it wakes.
  const exceeded =
    account.asleep.tasks > 0 && account.sum.tasks === 0
      ? exceededMeasure(formerLimits(stack), NO_AMOUNT, used)
      : exceededMeasure(isReturn || restored ? limitsOfReturn : usual, ledger.used, used);
  if (exceeded !== undefined) return { reason: waitingReason(stack, exceeded) };
  const held = largestOf(holders.map((holder) => sizeOfTask(limits, holder)));
  const isReplacement =
    !exceededMeasure(held, NO_AMOUNT, size) && slot.filter((one) => isLive(view, one)).length < UPDATE_FACTOR;
  const crowded = isReplacement
    ? undefined
    : exceededMeasure(formerLimits(stack, UPDATE_FACTOR), ledger.live, live);
  if (crowded !== undefined)
    return { reason: `${waitingReason(stack, crowded)}, until its old tasks have stopped` };

  slots.set(slotKey(service, task), filled);
  ledger.accounts.set(service.id, next);
  ledger.used = used;
  ledger.live = live;
  return { admitted };
}
