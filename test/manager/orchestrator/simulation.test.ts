import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  type Change,
  hasReached,
  isTerminal,
  type ReleasePolicy,
  type Service,
  TASK_STATE_ORDER,
  type Task,
  type TaskState,
  type UpdatePolicy,
} from '../../../lib/domain/objects.ts';
import { createPlacementCheck } from '../../../lib/placement/placement-check.ts';
import { minAvailableOf } from '../../../lib/services/disruption-budget.ts';
import { getsTraffic, isReleasing } from '../../../lib/services/release.ts';
import { needsGlobalTask } from '../../../manager/orchestrator/global.ts';
import { decideUpdate } from '../../../manager/orchestrator/rollout/update.ts';
import { groupSlots, isRunning } from '../../../manager/orchestrator/slots.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import {
  CONTROLLERS,
  type ModelStore,
  modelStore,
  removeObject,
  setObject,
  settle,
  step,
  tasksOf,
  webOf,
} from './model-store.ts';
import { changed, cluster, node, type ServiceOptions, service } from './objects.ts';

const NODE_IDS = ['n1', 'n2', 'n3', 'n4'];
const AGENT_STEPS: readonly TaskState[] = ['ACCEPTED', 'PREPARING', 'READY', 'STARTING', 'RUNNING'];

type Command =
  | { readonly kind: 'scale'; readonly replicas: number }
  | { readonly kind: 'update'; readonly options: ServiceOptions }
  | { readonly kind: 'rollback' }
  | { readonly kind: 'node'; readonly index: number; readonly to: 'down' | 'up' | 'drain' | 'label' }
  | { readonly kind: 'run'; readonly rounds: number };

/** A simulation with a store, agents that run tasks, a user, and random failures. */
interface Simulation {
  readonly store: ModelStore;
  readonly isGlobal: boolean;
  /** Returns a random number from 0 to 1. */
  readonly chance: () => number;
  isChaotic: boolean;
  options: ServiceOptions;
}

/** Returns a random number generator (Park-Miller) with a seed, so that a simulation can be repeated. */
function chanceFrom(seed: number): () => number {
  let state = (seed % 2_147_483_646) + 1;
  return () => {
    state = (state * 48_271) % 2_147_483_647;
    return state / 2_147_483_647;
  };
}

function advanceTask(sim: Simulation, task: Task): Task | undefined {
  const { state } = task.status;
  if (isTerminal(state)) return undefined;
  if (!hasReached(state, 'ASSIGNED'))
    return hasReached('RUNNING', task.desiredState) ? place(sim, task) : undefined;
  if (sim.store.view.nodes.get(task.nodeId)?.status.state !== 'ready') return undefined;
  if (!hasReached('RUNNING', task.desiredState)) return observed(sim, task, 'SHUTDOWN');
  const isBad = task.spec.container.image === 'bad';
  if (state === 'RUNNING') {
    if (isBad || (sim.isChaotic && sim.chance() < 0.05)) {
      return observed(sim, task, sim.chance() < 0.3 ? 'COMPLETE' : 'FAILED');
    }
    return undefined;
  }
  if (task.spec.container.image === 'missing' && state === 'PREPARING')
    return observed(sim, task, 'REJECTED');
  if (isBad && state === 'PREPARING' && sim.chance() < 0.5) return observed(sim, task, 'REJECTED');
  const next = AGENT_STEPS.find((to) => TASK_STATE_ORDER[to] > TASK_STATE_ORDER[state]);
  const mayStep = next !== undefined && TASK_STATE_ORDER[state] < TASK_STATE_ORDER[task.desiredState];
  return mayStep ? observed(sim, task, next) : undefined;
}

/** Replaces allocator and scheduler: assigns the task to a suitable node. */
function place(sim: Simulation, task: Task): Task | undefined {
  if (task.status.state === 'NEW') return observed(sim, task, 'PENDING');
  const open = [...sim.store.view.nodes.values()].filter(
    (entry) =>
      entry.status.state === 'ready' &&
      entry.spec.availability === 'active' &&
      (task.nodeId === '' || task.nodeId === entry.id) &&
      (task.spec.placement.constraints.length === 0 || entry.spec.labels.disk === 'ssd'),
  );
  const chosen = open[Math.floor(sim.chance() * open.length)];
  if (chosen !== undefined) return { ...observed(sim, task, 'ASSIGNED'), nodeId: chosen.id };
  const message = 'no suitable node (none is open)';
  return task.status.message === message ? undefined : { ...task, status: { ...task.status, message } };
}

function observed(sim: Simulation, task: Task, state: TaskState): Task {
  const { nowMs } = sim.store;
  return {
    ...task,
    status: { state, timestampMs: nowMs, message: state.toLowerCase() },
    statusAppliedAtMs: nowMs,
    ...(state === 'RUNNING' && task.runningSinceMs === undefined ? { runningSinceMs: nowMs } : {}),
  };
}

const web = ({ store }: Simulation): Service => webOf(store);

function runCommand(sim: Simulation, command: Command): void {
  const { store } = sim;
  const current = web(sim);
  if (command.kind === 'run') {
    for (let round = 0; round < command.rounds; round++) tick(sim);
  } else if (command.kind === 'scale') {
    if (sim.isGlobal) return;
    sim.options = { ...sim.options, mode: { kind: 'replicated', replicas: command.replicas } };
    const { updateStatus: _, ...rest } = current;
    setObject(store, {
      ...rest,
      spec: { ...current.spec, mode: { kind: 'replicated', replicas: command.replicas } },
    });
  } else if (command.kind === 'update') {
    sim.options = { ...sim.options, ...command.options };
    setObject(store, changed(current, sim.options));
  } else if (command.kind === 'rollback') {
    if (current.previousSpec === undefined) return;
    setObject(store, {
      ...current,
      spec: current.previousSpec,
      previousSpec: current.spec,
      specVersion: current.specVersion + 1,
      updateStatus: {
        state: 'rollback_started',
        startedAtMs: store.nowMs,
        message: 'manually requested rollback',
      },
    });
  } else {
    const id = NODE_IDS[command.index] ?? 'n1';
    const state = command.to === 'down' ? 'down' : 'ready';
    const availability = command.to === 'drain' ? 'drain' : 'active';
    const labels = { disk: command.to === 'label' ? 'hdd' : 'ssd' };
    setObject(store, node(id, { state, availability, labels, updatedAtMs: store.nowMs }));
  }
  rest(sim);
}

/** Advances the time. Checks that the controllers make no changes before the time at which they asked to run again. */
function sleepUntil(store: ModelStore, atMs: number): void {
  const { wakeAtMs } = store;
  const lastQuietMs = wakeAtMs === undefined || wakeAtMs > atMs ? atMs : wakeAtMs - 1;
  if (lastQuietMs > store.nowMs) {
    store.nowMs = lastQuietMs;
    for (const decide of CONTROLLERS)
      assert.deepEqual(step(store, decide), [], 'a change before the wake-up');
  }
  store.nowMs = atMs;
}

function tick(sim: Simulation): void {
  const { store } = sim;
  sleepUntil(store, store.nowMs + 500);
  for (const task of [...store.view.tasks.values()]) {
    if (sim.isChaotic && sim.chance() < 0.3) continue;
    const next = advanceTask(sim, task);
    if (next !== undefined) setObject(store, next);
  }
  rest(sim);
}

/** Counts the slots whose first task of the current version, after another version, does not run yet. */
function countStarting(sim: Simulation): number {
  const current = web(sim);
  const { specVersion } = current;
  const placement = createPlacementCheck();
  const isClosed = (id: string): boolean => {
    const found = sim.store.view.nodes.get(id);
    return found === undefined || !needsGlobalTask(current, found, placement);
  };
  return [...groupSlots(tasksOf(sim.store)).values()].filter(
    (slot) =>
      !(sim.isGlobal && isClosed(String(slot.key))) &&
      slot.tasks.some((task) => task.specVersion !== specVersion) &&
      slot.wanted.some(
        (task) =>
          task.specVersion === specVersion &&
          task.runningSinceMs === undefined &&
          task.restarts === undefined &&
          !isTerminal(task.status.state),
      ),
  ).length;
}

/** Checks that controllers only stop tasks if enough others are ready. Users can reduce the replicas themselves. */
function checkBudget(view: StoreView, changes: readonly Change[]): void {
  const owner = view.services.get('web');
  if (owner?.spec.minAvailable === undefined) return;
  const isStopped = (task: Task): boolean =>
    changes.some(
      (change) =>
        change.kind === 'put' &&
        change.object.kind === 'task' &&
        change.object.id === task.id &&
        change.object.desiredState === 'SHUTDOWN',
    );
  const isUp = (task: Task): boolean => view.nodes.get(task.nodeId)?.status.state === 'ready';
  const ready = view
    .tasksOfService('web')
    .filter((task) => isRunning(task) && isUp(task) && getsTraffic(owner, task));
  const stopped = ready.filter(isStopped);
  const { mode } = owner.spec;
  if (stopped.length === 0 || mode.kind !== 'replicated') return;
  const least = minAvailableOf(owner.spec, mode.replicas);
  assert(ready.length - stopped.length >= least, `${stopped.length} of ${ready.length} stop, ${least} stay`);
}

/** Runs the controllers until they make no more changes, and checks all rules. */
function rest(sim: Simulation): void {
  const { store } = sim;
  const guarded = CONTROLLERS.map((decide): typeof decide => {
    return (view, context) => {
      const decision = decide(view, context);
      const startingBefore = countStarting(sim);
      for (const change of decision.changes) {
        if (change.kind !== 'put' || change.object.kind !== 'task') continue;
        const old = view.tasks.get(change.object.id);
        if (old === undefined) continue;
        assert(hasReached(change.object.status.state, old.status.state), 'an earlier state');
        assert(hasReached(change.object.desiredState, old.desiredState), 'an earlier desired state');
      }
      checkBudget(view, decision.changes);
      if (decide === decideUpdate) {
        const { parallelism } = web(sim).spec.update;
        const created = decision.changes.filter(
          (change) =>
            change.kind === 'put' && change.object.kind === 'task' && !view.tasks.has(change.object.id),
        ).length;
        if (parallelism > 0 && created > 0)
          assert(startingBefore + created <= parallelism, 'the update exceeds its parallelism');
      }
      return decision;
    };
  });
  settle(store, () => {}, guarded);
  for (const decide of CONTROLLERS) assert.deepEqual(step(store, decide), [], 'a second pass makes changes');
  const { release } = web(sim);
  const isOfRelease = ({ specVersion }: Task) =>
    release !== undefined && isReleasing({ release }) && specVersion >= release.newVersion;
  const versions = [tasksOf(store).filter(isOfRelease), tasksOf(store).filter((task) => !isOfRelease(task))];
  for (const slot of versions.flatMap((tasks) => [...groupSlots(tasks).values()])) {
    const running = slot.wanted.filter(isRunning);
    assert(slot.wanted.length <= 2, `slot ${slot.key} has ${slot.wanted.length} wanted tasks`);
    // An old task may have to run until enough others are ready.
    const isRequiredByBudget = running.some(({ status }) => status.waitsFor === 'budget');
    assert(running.length <= 1 || isRequiredByBudget, 'two tasks of a slot run at the same time');
  }
}

function isExplained(current: Service): boolean {
  const status = current.updateStatus;
  if (status === undefined || !['updating', 'rollback_started'].includes(status.state)) return true;
  return status.message.includes(', ');
}

const policyArbitrary: fc.Arbitrary<Partial<UpdatePolicy>> = fc.record({
  delayMs: fc.constantFrom(0, 1_000),
  failureAction: fc.constantFrom('pause', 'continue', 'rollback'),
  monitorMs: fc.constantFrom(1_000, 5_000),
  maxFailureRatio: fc.constantFrom(0, 0.5),
  order: fc.constantFrom('stop-first', 'start-first'),
});

function wishArbitrary(parallelism: number): fc.Arbitrary<ServiceOptions> {
  return fc.record({
    image: fc.constantFrom('web:1', 'web:2', 'bad'),
    constraints: fc.constantFrom<readonly string[]>([], ['node.labels.disk==ssd']),
    restart: fc.constantFrom(
      { delayMs: 0 },
      { delayMs: 1_000 },
      { condition: 'on-failure', delayMs: 500, maxAttempts: 2 } as const,
      { condition: 'none' } as const,
      { delayMs: 500, maxAttempts: 2, windowMs: 20_000 },
    ),
    update: policyArbitrary.map((policy) => ({ ...policy, parallelism })),
    rollback: policyArbitrary.map((policy) => ({ ...policy, parallelism })),
    minAvailable: fc.constantFrom(undefined, undefined, '1', '67%', '100%'),
    release: fc.constantFrom<ReleasePolicy | undefined>(
      ...[undefined, undefined],
      { kind: 'canary', steps: [10, 50], pauseMs: 3_000 },
      { kind: 'blue-green', steps: [], keepMs: 3_000 },
    ),
  });
}

function commandArbitrary(parallelism: number): fc.Arbitrary<Command> {
  return fc.oneof(
    {
      weight: 4,
      arbitrary: fc.record({ kind: fc.constant('run' as const), rounds: fc.integer({ min: 1, max: 25 }) }),
    },
    {
      weight: 1,
      arbitrary: fc.record({ kind: fc.constant('scale' as const), replicas: fc.integer({ min: 0, max: 7 }) }),
    },
    {
      weight: 2,
      arbitrary: fc.record({ kind: fc.constant('update' as const), options: wishArbitrary(parallelism) }),
    },
    { weight: 1, arbitrary: fc.constant<Command>({ kind: 'rollback' }) },
    {
      weight: 2,
      arbitrary: fc.record({
        kind: fc.constant('node' as const),
        index: fc.integer({ min: 0, max: NODE_IDS.length - 1 }),
        to: fc.constantFrom('down' as const, 'up' as const, 'drain' as const, 'label' as const),
      }),
    },
  );
}

const scenarioArbitrary = fc.constantFrom(0, 1, 2).chain((parallelism) =>
  fc.record({
    seed: fc.nat(),
    isGlobal: fc.boolean(),
    historyLimit: fc.constantFrom(0, 1, 5),
    first: wishArbitrary(parallelism),
    commands: fc.array(commandArbitrary(parallelism), { maxLength: 12 }),
    last: wishArbitrary(parallelism),
  }),
);

type Scenario = typeof scenarioArbitrary extends fc.Arbitrary<infer T> ? T : never;

function begin(scenario: Scenario): Simulation {
  const mode = scenario.isGlobal
    ? ({ kind: 'global' } as const)
    : ({ kind: 'replicated', replicas: 3 } as const);
  const options: ServiceOptions = { ...scenario.first, mode };
  const nodes = NODE_IDS.map((id) => node(id, { labels: { disk: 'ssd' } }));
  const store = modelStore([cluster(scenario.historyLimit), service(options), ...nodes], 1_000);
  return { store, isGlobal: scenario.isGlobal, chance: chanceFrom(scenario.seed), isChaotic: true, options };
}

function healNodes(sim: Simulation): void {
  for (const id of NODE_IDS)
    setObject(sim.store, node(id, { labels: { disk: 'ssd' }, updatedAtMs: sim.store.nowMs }));
}

/** Runs all commands of a scenario. */
function afterCommands(scenario: Scenario): Simulation {
  const sim = begin(scenario);
  rest(sim);
  for (const command of scenario.commands) runCommand(sim, command);
  return sim;
}

describe('the orchestrator, during any sequence of commands and failures,', () => {
  it('follows its rules after each change, and reports why an update does not end', async () => {
    await fc.assert(
      fc.property(scenarioArbitrary, (scenario) => {
        const sim = afterCommands(scenario);
        sim.isChaotic = false;
        for (let round = 0; round < 400 && !isExplained(web(sim)); round++) tick(sim);
        assert(isExplained(web(sim)), `unexplained: ${JSON.stringify(web(sim).updateStatus)}`);
      }),
      { numRuns: 60, seed: 20 },
    );
  });

  it('runs all replicas of the latest version when failures have stopped', async () => {
    await fc.assert(
      fc.property(scenarioArbitrary, (scenario) => {
        const sim = afterCommands(scenario);
        sim.isChaotic = false;
        healNodes(sim);
        // With stop-first, an update can never respect a budget of 100%.
        const minAvailable = scenario.last.update?.order === 'start-first' ? '100%' : undefined;
        runCommand(sim, { kind: 'update', options: { ...scenario.last, minAvailable, image: 'web:3' } });
        for (let round = 0; round < 600; round++) tick(sim);
        const { mode } = web(sim).spec;
        const running = tasksOf(sim.store).filter(isRunning);
        assert.equal(running.length, 'replicas' in mode ? mode.replicas : NODE_IDS.length);
        assert(running.every((task) => task.spec.container.image === 'web:3'));
        const state = web(sim).updateStatus?.state;
        assert(state === undefined || state === 'completed', `ended as ${state}`);
      }),
      { numRuns: 40, seed: 21 },
    );
  });

  it('stops no task for an update with an unavailable image', async () => {
    await fc.assert(
      fc.property(scenarioArbitrary, (scenario) => {
        const sim = begin({ ...scenario, first: { ...scenario.first, image: 'web:1' } });
        sim.isChaotic = false;
        rest(sim);
        const countRunning = (): number => tasksOf(sim.store).filter(isRunning).length;
        const all = sim.isGlobal ? NODE_IDS.length : 3;
        for (let round = 0; round < 20; round++) tick(sim);
        assert.equal(countRunning(), all);
        runCommand(sim, { kind: 'update', options: { ...scenario.last, image: 'missing' } });
        for (let round = 0; round < 60; round++) {
          tick(sim);
          assert.equal(countRunning(), all, `${web(sim).updateStatus?.message}`);
        }
        runCommand(sim, { kind: 'rollback' });
        for (let round = 0; round < 30; round++) tick(sim);
        assert.equal(countRunning(), all);
      }),
      { numRuns: 25, seed: 23 },
    );
  });

  it('deletes all tasks of a removed service after they have stopped', async () => {
    await fc.assert(
      fc.property(scenarioArbitrary, (scenario) => {
        const sim = afterCommands(scenario);
        healNodes(sim);
        removeObject(sim.store, 'service', 'web');
        for (let round = 0; round < 20; round++) {
          for (const task of [...sim.store.view.tasks.values()]) {
            const next = advanceTask(sim, task);
            if (next !== undefined) setObject(sim.store, next);
          }
          settle(sim.store);
        }
        assert.equal(sim.store.view.tasks.size, 0);
      }),
      { numRuns: 25, seed: 22 },
    );
  });
});
