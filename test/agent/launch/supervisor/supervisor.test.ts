import assert from 'node:assert/strict';
import { afterEach, describe, it } from 'node:test';
import type { ContainerState, Executor } from '../../../../agent/containers/executor/executor.ts';
import {
  type SupervisedRecord,
  supervisionOf,
} from '../../../../agent/launch/supervisor/core/supervised-record.ts';
import { createSupervisor, type Supervisor } from '../../../../agent/launch/supervisor/supervisor.ts';
import { createManualClock, settle } from '../../../manager/dispatcher/cluster-fixture.ts';

const COMPARE_PERIOD_MS = 10_000;

interface Box extends SupervisedRecord {
  readonly id: string;
}
type Step = { readonly kind: 'note'; readonly what: string };

function state(id: string, exitCode?: number): ContainerState {
  const exit = exitCode === undefined ? null : { exitCode, signal: null, oomKilled: false, finishedAtMs: 2 };
  return { id, pid: 7, startedAtMs: 1, exit };
}

/** Creates a supervisor of containers like `box-1`, whose steps only record their state, and a simulated keeper. */
function setUp(...containers: readonly ContainerState[]) {
  const time = createManualClock();
  const keeper = new Map(containers.map((container) => [container.id, container]));
  const listeners = new Set<(state: ContainerState) => void>();
  const records = new Map<string, Box>();
  const lastStates = new Map<string, string>();
  const notes: string[] = [];
  const stateOf = ({ container }: Box): string =>
    container === undefined ? 'gone' : container.exit === null ? 'runs' : `exit ${container.exit.exitCode}`;
  const executor = {
    list: async () => [...keeper.values()],
    kill: async (id: string) => void notes.push(`kill ${id}`),
    remove: async (id: string) => {
      notes.push(`remove ${id}`);
      keeper.delete(id);
    },
    onExit: (listener: (state: ContainerState) => void) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  } as Partial<Executor> as Executor;
  const onDisk: string[] = [];
  const over = new Set<string>();
  const supervisor: Supervisor<Box> = createSupervisor<Box, Step>(
    { executor, clock: time.clock, log: () => undefined },
    {
      records,
      recordNoun: 'record',
      isOwnId: (id) => id.startsWith('box-'),
      load: async (found) => {
        for (const id of onDisk) records.set(id, { ...supervisionOf(found.get(id)), id });
      },
      next: (box) =>
        lastStates.get(box.id) === stateOf(box)
          ? { kind: 'wait', untilMs: null }
          : { kind: 'note', what: stateOf(box) },
      perform: async ({ id }, { what }) => {
        lastStates.set(id, what);
        notes.push(`${id} ${what}`);
      },
      describe: () => ({ message: 'A step failed.', fields: {} }),
      probeSettingsOf: () => ({ env: [], workdir: '/', user: '' }),
      healthChanged: () => undefined,
      mustNotRun: ({ id }) => over.has(id),
    },
  );
  const end = (id: string, exitCode: number): void => {
    keeper.set(id, state(id, exitCode));
    for (const listener of listeners) listener(state(id, exitCode));
  };
  return { supervisor, time, keeper, listeners, records, notes, onDisk, over, end };
}

describe('the supervisor of containers', () => {
  let present: ReturnType<typeof setUp> | undefined;
  const begin = async (world: ReturnType<typeof setUp>, ...onDisk: readonly string[]) => {
    present = world;
    world.onDisk.push(...onDisk);
    await world.supervisor.restore();
    world.supervisor.begin();
    for (const box of world.records.values()) await world.supervisor.drive(box);
    return world;
  };
  afterEach(() => present?.supervisor.close());

  it('continues with the containers of an earlier daemon, and removes only its own unknown ones', async () => {
    const left = [
      state('box-1'),
      state('box-2', 3),
      state('box-3'),
      state('box-4', 0),
      state('task-1'),
      state('task-2', 1),
    ];
    const { notes, keeper } = await begin(setUp(...left), 'box-1', 'box-2', 'box-5');
    assert.deepEqual([...notes].sort(), [
      'box-1 runs',
      'box-2 exit 3',
      'box-5 gone',
      'kill box-3',
      'remove box-4',
    ]);
    assert.ok(keeper.has('task-1') && keeper.has('task-2'), 'other containers have another supervisor');
  });

  it('runs the next step after an exit, and removes a container without a record after its exit', async () => {
    const { notes, end } = await begin(setUp(state('box-1'), state('box-3')), 'box-1');
    notes.length = 0;
    end('box-1', 5);
    end('box-3', 137);
    end('task-1', 1);
    await settle();
    assert.deepEqual([...notes].sort(), ['box-1 exit 5', 'remove box-3']);
  });

  it('detects missed events by regular comparison', async () => {
    const { notes, keeper, time } = await begin(setUp(state('box-1'), state('box-2')), 'box-1', 'box-2');
    notes.length = 0;
    keeper.delete('box-1');
    keeper.set('box-2', state('box-2', 4));
    keeper.set('box-6', state('box-6'));
    await time.advance(COMPARE_PERIOD_MS);
    assert.deepEqual([...notes].sort(), ['box-1 gone', 'box-2 exit 4', 'kill box-6']);
  });

  it('detects a container that started after its start was cancelled', async () => {
    const { notes, keeper, time, over } = await begin(setUp(), 'box-1', 'box-2');
    notes.length = 0;
    for (const id of ['box-1', 'box-2']) keeper.set(id, state(id));
    over.add('box-1');
    await time.advance(COMPARE_PERIOD_MS);
    assert.deepEqual(notes, ['box-1 runs'], 'the other record is still waiting for its start');
  });

  it('does not change a record while one of its steps runs', async () => {
    const { notes, keeper, time, records } = await begin(setUp(state('box-1')), 'box-1');
    const box = records.get('box-1') ?? assert.fail();
    notes.length = 0;
    box.busy = true;
    keeper.delete('box-1');
    await time.advance(COMPARE_PERIOD_MS);
    assert.notEqual(box.container, undefined);
    box.busy = false;
    await time.advance(COMPARE_PERIOD_MS);
    assert.deepEqual(notes, ['box-1 gone']);
  });

  it('does nothing after it was closed', async () => {
    const { notes, keeper, time, supervisor, listeners } = await begin(setUp(state('box-1')), 'box-1');
    notes.length = 0;
    supervisor.close();
    keeper.delete('box-1');
    await time.advance(COMPARE_PERIOD_MS);
    assert.deepEqual([notes, listeners.size], [[], 0]);
  });
});
