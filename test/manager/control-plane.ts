import assert from 'node:assert/strict';
import type { Change, StoreObject, Task } from '../../lib/domain/objects.ts';
import { type Agenda, createAgenda } from '../../manager/agenda.ts';
import type { Controller } from '../../manager/control-loop.ts';
import { CONTROLLERS } from '../../manager/control-loop.ts';
import { applyTransaction, stateFromObjects, viewOfState } from '../../manager/store/core/memory-state.ts';
import type { Focus, StoreView } from '../../manager/store/store.ts';
import { counter, NOW_MS } from './api/cluster-samples.ts';

/** After more rounds than this, the controllers probably undo the changes of each other. */
const MAX_ROUNDS = 200;

/** The author of a change: the name of a controller, an agent, or "user" for the test. */
export type Writer = string;

/** All controllers of a manager, with a state in memory and a clock that the test controls. */
export interface ControlPlane {
  readonly view: StoreView;
  nowMs(): number;
  passTime(ms: number): void;
  apply(changes: readonly Change[], writer?: Writer): void;
  /** Runs the controllers until none of them makes a change. */
  settle(): void;
  /** When a controller has to run again without a change of the state; undefined = never. */
  dueAtMs(): number | undefined;
}

/** Called for every change of a task. `before` is undefined for a new task. */
export type TaskWatch = (writer: Writer, before: Task | undefined, after: Task) => void;

/**
 * Creates all controllers for these objects, each with an agenda, as on the leader. Each decision is
 * compared with one that considers all objects.
 */
export function createControlPlane(
  objects: readonly StoreObject[],
  watch: TaskWatch = () => undefined,
): ControlPlane {
  const state = stateFromObjects(objects, 1);
  const view = viewOfState(state);
  const newId = counter('task');
  const entries = CONTROLLERS.map((controller) => ({ controller, agenda: createAgenda() }));
  let nowMs = NOW_MS;

  const apply = (changes: readonly Change[], writer: Writer = 'user'): void => {
    if (changes.length === 0) return;
    for (const change of changes) {
      if (change.kind !== 'put' || change.object.kind !== 'task') continue;
      watch(writer, view.tasks.get(change.object.id), change.object);
    }
    applyTransaction(state, { changes, proposedAtMs: nowMs }, state.index + 1);
  };
  const run = (controller: Controller, agenda: Agenda): number => {
    const focus = agenda.next(view, nowMs);
    const isIdle = focus === undefined;
    assert.deepEqual(
      isIdle ? [] : describeChanges(controller, focus, isIdle),
      describeChanges(controller, undefined, isIdle),
      `${controller.name} makes the same decision for all objects`,
    );
    if (focus === undefined) return 0;
    const decision = controller.decide(view, { nowMs, newId }, focus);
    agenda.recordDecision(decision, nowMs);
    apply(decision.changes, controller.name);
    return decision.changes.length;
  };
  /** Returns the changes of a decision in a fixed order. */
  const describeChanges = (
    { name, decide }: Controller,
    focus: Focus | undefined,
    isIdle: boolean,
  ): readonly string[] => {
    const decided = decide(view, { nowMs, newId: () => 'new' }, focus).changes;
    // A placement can change why other tasks wait. The next pass updates these reasons.
    const isPlacing = name === 'scheduling' && !isIdle;
    const changes = isPlacing ? decided.filter((change) => !isReasonToWait(view, change)) : decided;
    // The order of allocation may differ, and with it the addresses and ports.
    if (name === 'allocation') return changes.map((change) => JSON.stringify(idOf(change))).sort();
    return changes.map((change) => JSON.stringify(change)).sort();
  };
  return {
    view,
    apply,
    passTime: (ms) => {
      nowMs += ms;
    },
    nowMs: () => nowMs,
    settle: () => {
      for (let round = 0; round < MAX_ROUNDS; round++) {
        let changes = 0;
        for (const { controller, agenda } of entries) changes += run(controller, agenda);
        if (changes === 0 && !entries.some(({ agenda }) => agenda.hasMore())) return;
      }
      throw new Error('the controllers do not stop making changes');
    },
    dueAtMs: () => {
      const due = entries.flatMap(({ agenda }) => agenda.dueAtMs() ?? []);
      return due.length === 0 ? undefined : Math.min(...due);
    },
  };
}

/** Returns whether the change only updates the reason why a task waits. */
function isReasonToWait({ tasks }: StoreView, change: Change): boolean {
  if (change.kind !== 'put' || change.object.kind !== 'task') return false;
  const { id, status, nodeId, awaitsRoom, desiredState } = change.object;
  const before = tasks.get(id);
  return (
    status.state === 'PENDING' &&
    before?.nodeId === nodeId &&
    before.awaitsRoom === awaitsRoom &&
    before.desiredState === desiredState
  );
}

function idOf(change: Change): string {
  return change.kind === 'put' ? change.object.id : change.id;
}
