import {
  type Change,
  hasReached,
  isTerminal,
  type StoreObject,
  type Task,
  type TaskState,
} from '../../lib/domain/objects.ts';
import { assert } from '../../lib/errors.ts';
import { isOfRelease, isReleasing } from '../../lib/services/release.ts';
import type { TaskMove } from '../../proto/messages.ts';
import { createAgenda } from '../agenda.ts';
import type { Controller } from '../control-loop.ts';
import type { Rule } from '../rules/rule.ts';
import { objectsOf } from '../store/core/indexes.ts';
import { applyTransaction, createState, restoreObjects, viewOfState } from '../store/core/memory-state.ts';
import type { DecisionContext, StoreView } from '../store/store.ts';

const OBJECTS_PER_SLICE = 1_000;
/** The forecast ends if the next step of an update is more than this time away. */
const MAX_PAUSE_MS = 6 * 3_600_000;
const MAX_ROUNDS = 20_000;

/** The result of a change if nothing else changes and every task starts at once. */
export interface Forecast<T> {
  readonly result: T;
  /** The wanted tasks without and with the change, after everything has settled. */
  readonly before: readonly PlacedTask[];
  readonly after: readonly PlacedTask[];
  /** True when the change was still in progress at the end of the forecast. */
  readonly isCutShort: boolean;
}

/** A copy of the state, with its own time. */
export interface Simulation {
  readonly view: StoreView;
  readonly context: { nowMs: number; readonly newId: () => string };
  readonly apply: (changes: readonly Change[]) => void;
  /** Returns what the agents report next. */
  readonly reports: () => readonly Change[];
}

/**
 * Runs the controllers on a copy of the state to find the result of a change, with time advancing to each requested
 * moment. Throws the errors of `rule`. Each `yield` lets other work run.
 */
export function* forecastChange<T>(
  current: StoreView,
  rule: Rule<T>,
  controllers: readonly Controller[],
  start: DecisionContext,
): Generator<undefined, Forecast<T>> {
  const simulation = yield* copySimulation(current, start);
  const round = createRound(simulation, controllers);
  yield* runUntilStable(simulation, round);
  const before = placedTasks(simulation.view);
  const { changes, result } = rule(simulation.view);
  simulation.apply(changes);
  const isStable = yield* runUntilStable(simulation, round);
  return { result, before, after: placedTasks(simulation.view), isCutShort: !isStable };
}

export function* copySimulation(
  current: StoreView,
  start: DecisionContext,
): Generator<undefined, Simulation> {
  const state = createState();
  const objects = [...objectsOf(current)];
  const { index } = current;
  for (let first = 0; first < objects.length; first += OBJECTS_PER_SLICE) {
    restoreObjects(state, objects.slice(first, first + OBJECTS_PER_SLICE));
    yield;
  }
  state.index = index;
  const agents = createInstantAgents(objects);
  const simulation: Simulation = {
    view: viewOfState(state),
    context: { nowMs: start.nowMs, newId: start.newId },
    apply(changes) {
      if (changes.length === 0) return;
      const proposedAtMs = simulation.context.nowMs;
      const updates = changes.map(withoutDeployment);
      agents.update(applyTransaction(state, { changes: updates, proposedAtMs }, state.index + 1));
    },
    reports: () => agents.reports(simulation.view, simulation.context.nowMs),
  };
  return simulation;
}

/** Removes the deployment state, because a forecast assumes that deploy commands succeed at once. */
function withoutDeployment(change: Change): Change {
  if (change.kind !== 'put' || change.object.kind !== 'service') return change;
  const { deployment: _, ...object } = change.object;
  return { kind: 'put', object };
}

type Round = ReturnType<typeof createRound>;

export function createRound(
  { view, context, apply, reports }: Simulation,
  controllers: readonly Controller[],
) {
  // Skip schedules, whose runs the change does not cause, and deploy commands, which are assumed to succeed.
  const scheduled = controllers
    .filter(({ name }) => !['schedules', 'deploy-commands'].includes(name))
    .map(({ decide }) => ({ decide, agenda: createAgenda() }));
  return {
    /** For a state that has settled: the controllers only examine what changes from now on. */
    skipPresentState() {
      for (const { agenda } of scheduled) agenda.next(view, context.nowMs);
    },
    /** Runs each controller and the agents; returns true after any change. */
    run() {
      const { index } = view;
      for (const { decide, agenda } of scheduled) {
        const focus = agenda.next(view, context.nowMs);
        if (focus === undefined) continue;
        const decision = decide(view, { ...context }, focus);
        agenda.recordDecision(decision, context.nowMs);
        apply(decision.changes);
      }
      apply(reports());
      return view.index > index || scheduled.some(({ agenda }) => agenda.hasMore());
    },
    dueAtMs: () => Math.min(...scheduled.map(({ agenda }) => agenda.dueAtMs() ?? Number.POSITIVE_INFINITY)),
  };
}

/** Runs the controllers until nothing more will change. Returns false if the forecast was cut short. */
export function* runUntilStable({ view, context }: Simulation, round: Round): Generator<undefined, boolean> {
  for (let count = 0; count < MAX_ROUNDS; count++) {
    const hasChanged = round.run();
    yield;
    if (hasChanged) continue;
    if (!isInProgress(view)) return true;
    const dueAtMs = round.dueAtMs();
    if (dueAtMs - context.nowMs > MAX_PAUSE_MS) return !Number.isFinite(dueAtMs);
    assert(dueAtMs > context.nowMs, 'a controller asks for a moment that has passed');
    context.nowMs = dueAtMs;
  }
  return false;
}

/** Reports whether an update or a delayed task will continue by itself. */
function isInProgress({ services, tasks }: StoreView): boolean {
  for (const service of services.values()) {
    const { updateStatus } = service;
    if (isReleasing(service)) return true;
    if (updateStatus?.state === 'updating' || updateStatus?.state === 'rollback_started') return true;
  }
  for (const { desiredState } of tasks.values()) if (desiredState === 'READY') return true;
  return false;
}

/** Simulated agents that complete every action at once. */
export function createInstantAgents(objects: Iterable<StoreObject>) {
  /** Tasks that have not reached their desired state. */
  const unsettled = new Set<string>();
  const track = (object: StoreObject): void => {
    if (object.kind !== 'task') return;
    if (nextState(object) === undefined) unsettled.delete(object.id);
    else unsettled.add(object.id);
  };
  for (const object of objects) track(object);
  return {
    update(changes: readonly Change[]) {
      for (const change of changes) {
        if (change.kind === 'put') track(change.object);
        else if (change.objectKind === 'task') unsettled.delete(change.id);
      }
    },
    reports: (view: StoreView, nowMs: number): readonly Change[] =>
      [...unsettled].flatMap((id) => {
        const task = view.tasks.get(id);
        const state = task === undefined ? undefined : nextState(task);
        if (task === undefined || state === undefined) return [];
        // An unavailable node does not report.
        if (view.nodes.get(task.nodeId)?.status.state !== 'ready') return [];
        return [{ kind: 'put', object: withState(task, state, nowMs) } as const];
      }),
  };
}

/** Returns the task's next state as reported by the agent; undefined when there is none. */
function nextState({ desiredState, status }: Task): TaskState | undefined {
  if (!hasReached(status.state, 'ASSIGNED') || isTerminal(status.state)) return undefined;
  if (hasReached(desiredState, 'COMPLETE')) return 'SHUTDOWN';
  return hasReached(status.state, desiredState) ? undefined : desiredState;
}

function withState(task: Task, state: TaskState, nowMs: number): Task {
  const isFirstRun = state === 'RUNNING' && task.runningSinceMs === undefined;
  return {
    ...task,
    status: { state, timestampMs: nowMs, message: '' },
    statusAppliedAtMs: nowMs,
    ...(isFirstRun ? { runningSinceMs: nowMs } : {}),
  };
}

/** A wanted task with its location. */
export interface PlacedTask {
  readonly id: string;
  readonly serviceName: string;
  /** 0 for a task of a global service. */
  readonly slot: number;
  readonly nodeId: string;
  /** Why it has no node; otherwise empty. */
  readonly reason: string;
  /** True when it runs beside the task of the old version, during a canary. */
  readonly isBeside: boolean;
}

/** Returns the newest wanted task of each slot; two during a canary. */
export function placedTasks(view: StoreView): readonly PlacedTask[] {
  const tasksBySlot = new Map<string, PlacedTask>();
  for (const task of view.tasks.values()) {
    if (hasReached(task.desiredState, 'COMPLETE') || isTerminal(task.status.state)) continue;
    const { id, serviceName, slot, nodeId, status } = task;
    const reason = nodeId === '' ? status.message : '';
    const placed = { id, serviceName, slot, nodeId, reason, isBeside: runsBeside(view, task) };
    tasksBySlot.set(slotLabelOf(placed), placed);
  }
  return [...tasksBySlot.values()];
}

function runsBeside({ services }: StoreView, task: Task): boolean {
  const release = services.get(task.serviceId)?.release;
  return release !== undefined && isReleasing({ release }) && isOfRelease(release, task);
}

function slotLabelOf({ serviceName, slot, nodeId, isBeside }: PlacedTask): string {
  return slot === 0 ? `${serviceName}@${nodeId}` : `${serviceName}.${slot}${isBeside ? ' new' : ''}`;
}

/** Returns the slots whose task has changed, by service and slot. */
export function taskMoves(before: readonly PlacedTask[], after: readonly PlacedTask[]): readonly TaskMove[] {
  const remaining = new Map(before.map((task) => [slotLabelOf(task), task]));
  const moves: TaskMove[] = [];
  for (const task of after) {
    const slotLabel = slotLabelOf(task);
    const former = remaining.get(slotLabel);
    remaining.delete(slotLabel);
    if (former?.id === task.id) continue;
    moves.push(moveOf(former, task));
  }
  for (const former of remaining.values()) moves.push(moveOf(former, undefined));
  return moves.sort(
    (left, right) =>
      left.serviceName.localeCompare(right.serviceName, 'en') ||
      left.slot - right.slot ||
      (left.fromNodeId + left.toNodeId < right.fromNodeId + right.toNodeId ? -1 : 1),
  );
}

function moveOf(former: PlacedTask | undefined, next: PlacedTask | undefined): TaskMove {
  return {
    serviceName: next?.serviceName ?? former?.serviceName ?? '',
    slot: next?.slot ?? former?.slot ?? 0,
    fromNodeId: former?.nodeId ?? '',
    toNodeId: next?.nodeId ?? '',
    reason: next?.reason ?? '',
  };
}
