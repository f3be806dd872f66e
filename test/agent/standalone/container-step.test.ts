import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  afterExit,
  afterFailedStart,
  displayState,
  nextStep,
  type StoredContainer,
} from '../../../agent/standalone/core/container-record.ts';
import type { RestartRule } from '../../../lib/domain/local-container.ts';
import { ContainerWorld, madeContainer } from './model.ts';

const NEVER: RestartRule = { name: 'no', maxRetries: 0 };
const ALWAYS: RestartRule = { name: 'always', maxRetries: 0 };

type Event = (world: ContainerWorld) => void;

/** An action of a user, an exit, a crash, a reboot or the passing of time. */
const eventArbitrary: fc.Arbitrary<Event> = fc.oneof(
  fc.constantFrom<Event>(
    (world) => world.want('running'),
    (world) => world.want('stopped'),
    (world) => world.want('cycled'),
    (world) => world.crash(),
    (world) => world.reboot(),
  ),
  fc.nat({ max: 4 }).map<Event>((steps) => (world) => world.dieAfter(steps)),
  fc.tuple(fc.constantFrom(0, 1, 137), fc.constantFrom(1, 20_000)).map<Event>(
    ([exitCode, ranMs]) =>
      (world) =>
        world.exit(exitCode, ranMs),
  ),
  fc.constantFrom(10, 1_000, 100_000).map<Event>((ms) => (world) => {
    world.nowMs += ms;
  }),
);
const eventLists = fc.array(eventArbitrary, { maxLength: 40 });
const ruleArbitrary: fc.Arbitrary<RestartRule> = fc.oneof(
  fc.constantFrom<RestartRule>(NEVER, ALWAYS, { name: 'unless-stopped', maxRetries: 0 }),
  fc.nat({ max: 3 }).map((maxRetries) => ({ name: 'on-failure' as const, maxRetries })),
);

function apply(world: ContainerWorld, events: readonly Event[]): void {
  for (const event of events) {
    event(world);
    world.settle();
  }
}

describe('a standalone container', () => {
  it('never runs twice at the same time, and reaches a stable state after any events', async () => {
    await fc.assert(
      fc.property(ruleArbitrary, fc.boolean(), eventLists, (rule, autoRemove, events) => {
        const world = new ContainerWorld(madeContainer(rule, autoRemove && rule.name === 'no'));
        apply(world, events);
        assert.deepEqual(world.faults, []);
      }),
      { numRuns: 1_000 },
    );
  });

  it('stays stopped after the user stopped it, until the user or, with `always`, a reboot starts it', async () => {
    const otherEvents = fc.array(
      fc.oneof(
        fc.constant<Event>((world) => world.crash()),
        fc.constant<Event>((world) => {
          if (world.stored.spec.restart.name !== 'always') world.reboot();
        }),
        fc.nat({ max: 4 }).map<Event>((steps) => (world) => world.dieAfter(steps)),
        fc.constant<Event>((world) => {
          world.nowMs += 100_000;
        }),
      ),
    );
    await fc.assert(
      fc.property(ruleArbitrary, eventLists, otherEvents, (rule, before, after) => {
        const world = new ContainerWorld(madeContainer(rule));
        apply(world, before);
        world.want('stopped');
        world.settle();
        const { starts } = world;
        apply(world, after);
        assert.equal(world.runs, false);
        assert.equal(world.starts, starts);
      }),
      { numRuns: 500 },
    );
  });

  it('restarts with `always` and `unless-stopped` after every exit or reboot, once the restart delay is over', async () => {
    const rules = fc.constantFrom<RestartRule>(ALWAYS, { name: 'unless-stopped', maxRetries: 0 });
    await fc.assert(
      fc.property(rules, eventLists, fc.boolean(), (rule, before, isReboot) => {
        const world = new ContainerWorld(madeContainer(rule));
        apply(world, before);
        world.want('running');
        world.settle();
        if (isReboot) world.reboot();
        else world.exit(1, 5);
        world.settle();
        world.nowMs += 60_000;
        world.settle();
        assert.equal(world.runs, true);
      }),
      { numRuns: 500 },
    );
  });

  it('is removed after its exit with --rm, also if the daemon crashes', async () => {
    await fc.assert(
      fc.property(fc.nat({ max: 8 }), fc.boolean(), (steps, isReboot) => {
        const world = new ContainerWorld(madeContainer(NEVER, true));
        world.want('running');
        world.settle();
        world.dieAfter(steps);
        world.exit(0, 5);
        world.settle();
        if (isReboot) world.reboot();
        else world.crash();
        world.settle();
        assert.deepEqual([world.isGone, world.disk, world.kept, world.starts], [true, null, undefined, 1]);
      }),
    );
  });

  it('is removed by force while it runs, also if the daemon crashes or the machine reboots', async () => {
    await fc.assert(
      fc.property(ruleArbitrary, fc.nat({ max: 8 }), fc.boolean(), (rule, steps, isReboot) => {
        const world = new ContainerWorld(madeContainer(rule));
        world.want('running');
        world.settle();
        world.dieAfter(steps);
        world.want('removed');
        if (isReboot) world.reboot();
        world.settle();
        assert.deepEqual([world.isGone, world.kept, world.starts], [true, undefined, 1]);
      }),
    );
  });

  it('has exit code 255 after a reboot, and restarts only with a restart policy', () => {
    const world = new ContainerWorld(madeContainer(NEVER));
    world.want('running');
    world.settle();
    world.reboot();
    world.settle();
    const { goal, exitCode, restartCount } = world.stored;
    assert.deepEqual([world.starts, goal, exitCode, restartCount], [1, 'stopped', 255, 0]);
  });

  it('does not count a stop by the user as a restart', () => {
    const world = new ContainerWorld(madeContainer(ALWAYS));
    world.want('running');
    world.settle();
    world.want('stopped');
    world.settle();
    assert.deepEqual([world.stored.goal, world.stored.restartCount], ['stopped', 0]);
  });

  it('does not restart before the restart delay is over', () => {
    const world = new ContainerWorld(madeContainer(ALWAYS));
    world.want('running');
    for (let round = 0; round < 6; round++) {
      world.settle();
      const { starts } = world;
      world.exit(1, 1);
      world.settle();
      world.nowMs += 100 * 2 ** round - 1;
      world.settle();
      assert.equal(world.starts, starts);
      world.nowMs += 1;
    }
  });

  it('restarts with on-failure only up to the maximum number of retries, and not after success', () => {
    const world = new ContainerWorld(madeContainer({ name: 'on-failure', maxRetries: 2 }));
    world.want('running');
    for (let round = 0; round < 5; round++) {
      world.nowMs += 60_000;
      world.settle();
      world.exit(1, 1);
      world.settle();
    }
    assert.deepEqual([world.starts, world.stored.goal, world.stored.restartCount], [3, 'stopped', 2]);
    const successful = new ContainerWorld(madeContainer({ name: 'on-failure', maxRetries: 0 }));
    successful.want('running');
    successful.settle();
    successful.exit(0, 1);
    successful.settle();
    assert.deepEqual([successful.starts, successful.stored.goal], [1, 'stopped']);
  });

  it('has a restart delay of 100 ms, doubled each time up to a minute, and reset after it ran for 10 s', () => {
    const delays: number[] = [];
    let stored: StoredContainer = { ...madeContainer(ALWAYS), goal: 'running', startedAtMs: 0 };
    const end = (ranMs: number) => {
      const run = { startedAtMs: 0, finishedAtMs: ranMs, exitCode: 1, oomKilled: false };
      stored = afterExit(stored, run);
      delays.push(stored.restartDelayMs);
    };
    for (let round = 0; round < 12; round++) end(5);
    end(10_000);
    end(9_999);
    const doubled = [100, 200, 400, 800, 1_600, 3_200, 6_400, 12_800, 25_600, 51_200, 60_000, 60_000];
    assert.deepEqual(delays, [...doubled, 100, 200]);
  });

  it('gets its stop signal, then a kill after the grace period, repeated every 5 s', () => {
    const stored = { ...madeContainer(NEVER), goal: 'stopped' as const, runBy: 'keeper0' };
    const container = { id: 'c', pid: 1, startedAtMs: 0, exit: null };
    const stop = { signal: 2, graceMs: 3_000, signalledAtMs: null, killedAtMs: null };
    const at = (nowMs: number, changes: object) =>
      nextStep({ stored, container, stop: { ...stop, ...changes }, keeperInstance: 'keeper0', nowMs });
    assert.deepEqual(at(0, {}), { kind: 'signal', signal: 2 });
    assert.deepEqual(at(100, { signalledAtMs: 50 }), { kind: 'wait', untilMs: 3_050 });
    assert.deepEqual(at(3_050, { signalledAtMs: 50 }), { kind: 'kill' });
    assert.deepEqual(at(3_060, { signalledAtMs: 50, killedAtMs: 3_050 }), { kind: 'wait', untilMs: 8_050 });
    assert.deepEqual(at(8_050, { signalledAtMs: 50, killedAtMs: 3_050 }), { kind: 'kill' });
    assert.deepEqual(at(9e9, { signalledAtMs: 50, graceMs: null }), { kind: 'wait', untilMs: null });
  });

  it('stays stopped if a start by the user fails, but retries a failed automatic restart', () => {
    const wanted = { ...madeContainer(ALWAYS), goal: 'running' as const, runBy: 'keeper0' };
    const failure = { exitCode: 127, error: 'not found', nowMs: 50 };
    const failed = afterFailedStart(wanted, { ...failure, byUser: true });
    assert.deepEqual(
      [failed.goal, failed.runBy, failed.exitCode, failed.error],
      ['created', '', 127, 'not found'],
    );
    const retried = afterFailedStart({ ...wanted, startedAtMs: 10 }, { ...failure, byUser: false });
    assert.deepEqual(
      [retried.goal, retried.restartDelayMs, retried.restartCount, retried.startedAtMs],
      ['running', 100, 1, 10],
    );
  });

  it('has the same names of states as in Docker', () => {
    const made = madeContainer(ALWAYS);
    const notRunning = { runs: false, isPaused: false };
    assert.equal(displayState(made, notRunning), 'created');
    assert.equal(displayState({ ...made, goal: 'running' }, { runs: true, isPaused: false }), 'running');
    assert.equal(displayState({ ...made, goal: 'running' }, { runs: true, isPaused: true }), 'paused');
    assert.equal(displayState({ ...made, goal: 'running', restartCount: 1 }, notRunning), 'restarting');
    assert.equal(displayState({ ...made, goal: 'stopped', startedAtMs: 1 }, notRunning), 'exited');
    assert.equal(displayState({ ...made, goal: 'removed' }, notRunning), 'removing');
  });
});
