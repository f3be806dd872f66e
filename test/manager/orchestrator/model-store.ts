import assert from 'node:assert/strict';
import type { Change, Service, StoreObject, Task } from '../../../lib/domain/objects.ts';
import { decideConstraints } from '../../../manager/orchestrator/constraint-enforcer.ts';
import { decideGlobal } from '../../../manager/orchestrator/global.ts';
import { decideJobResults } from '../../../manager/orchestrator/job-results.ts';
import { decideOrphans, decideReaper } from '../../../manager/orchestrator/reaper.ts';
import { decideReplicated } from '../../../manager/orchestrator/replicated.ts';
import { decideRestart } from '../../../manager/orchestrator/restart.ts';
import { decideReleases } from '../../../manager/orchestrator/rollout/releases.ts';
import { decideUpdate } from '../../../manager/orchestrator/rollout/update.ts';
import {
  applyChanges,
  type MemoryState,
  restoreObjects,
  stateFromObjects,
  viewOfState,
} from '../../../manager/store/core/memory-state.ts';
import type { Decide, StoreView } from '../../../manager/store/store.ts';

/** The controllers in the order of manager/orchestrator/README.md. */
export const CONTROLLERS: readonly Decide[] = [
  decideJobResults,
  decideOrphans,
  decideConstraints,
  decideReleases,
  decideUpdate,
  decideRestart,
  decideReplicated,
  decideGlobal,
  decideReaper,
];

/** After more rounds than this, two controllers probably undo the changes of each other. */
const MAX_ROUNDS = 200;

/** A store without a log, to test the decisions of controllers. */
export interface ModelStore {
  readonly state: MemoryState;
  readonly view: StoreView;
  nowMs: number;
  /** The earliest time at which a controller asked to run again in the last call of `settle`. */
  wakeAtMs: number | undefined;
}

export function modelStore(objects: readonly StoreObject[], nowMs = 0): ModelStore {
  const state = stateFromObjects(objects, 0);
  return { state, view: viewOfState(state), nowMs, wakeAtMs: undefined };
}

/** Writes an object without any checks. */
export function setObject(store: ModelStore, object: StoreObject): void {
  restoreObjects(store.state, [object]);
}

export function removeObject(store: ModelStore, objectKind: 'node' | 'service' | 'task', id: string): void {
  applyChanges(store.state, { changes: [{ kind: 'remove', objectKind, id }], proposedAtMs: store.nowMs }, 0);
}

export function apply(store: ModelStore, changes: readonly Change[]): void {
  for (const change of changes) {
    if (change.kind === 'put') setObject(store, { ...change.object, updatedAtMs: store.nowMs });
    else if (change.objectKind === 'task' || change.objectKind === 'service')
      removeObject(store, change.objectKind, change.id);
  }
}

let lastId = 0;
/** Returns an id that is unique in a test file. */
export function newId(): string {
  lastId++;
  return `task${lastId}`;
}

/** Runs one controller once, applies its changes, and returns them. */
export function step(store: ModelStore, decide: Decide): readonly Change[] {
  const decision = decide(store.view, { nowMs: store.nowMs, newId });
  apply(store, decision.changes);
  if (decision.wakeAtMs !== undefined && decision.wakeAtMs < (store.wakeAtMs ?? Number.POSITIVE_INFINITY)) {
    store.wakeAtMs = decision.wakeAtMs;
  }
  return decision.changes;
}

/** Runs the controllers until a whole round changes nothing. Calls `watch` after each of them. */
export function settle(
  store: ModelStore,
  watch: () => void = () => {},
  controllers: readonly Decide[] = CONTROLLERS,
): void {
  for (let round = 0; round < MAX_ROUNDS; round++) {
    store.wakeAtMs = undefined;
    let changed = 0;
    for (const decide of controllers) {
      changed += step(store, decide).length;
      watch();
    }
    if (changed === 0) return;
  }
  throw new Error('the controllers do not stop making changes');
}

/** Returns the service `web`, which most tests use. */
export function webOf({ view }: ModelStore): Service {
  const found = view.services.get('web');
  assert(found !== undefined);
  return found;
}

export function tasksOf(store: ModelStore, serviceId = 'web'): readonly Task[] {
  return store.view.tasksOfService(serviceId);
}
