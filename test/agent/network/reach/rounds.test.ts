import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  afterTaskRound,
  silentTasks,
  type WatchedTasks,
} from '../../../../agent/network/ingress/core/silent-tasks.ts';
import { avoiding } from '../../../../agent/network/reach/core/avoidance.ts';
import {
  afterRound,
  avoidedNodes,
  NO_ROUNDS,
  planRound,
} from '../../../../agent/network/reach/core/peer-rounds.ts';
import type { BackendItem } from '../../../../lib/domain/assignment.ts';

function swarmOf(size: number, hasTraffic = false) {
  const ids = Array.from({ length: size }, (_, index) => `n${index}`);
  const targets = new Map(
    ids.map((id) => [id, { id, address: id, taskAddress: `task-${id}`, hasTasks: true }]),
  );
  let rounds = NO_ROUNDS;
  return (count: number, answers: (address: string) => boolean) => {
    let packets = 0;
    for (let round = 0; round < count; round++) {
      const asked = [...planRound(rounds, targets, hasTraffic)];
      packets += asked.flatMap(([, all]) => all).length;
      rounds = afterRound(rounds, targets, new Map(asked.map(([id, all]) => [id, all.some(answers)])), 0);
    }
    return { packets, avoided: avoidedNodes(rounds) };
  };
}

describe('the test of peers', () => {
  it('costs an idle node the same in a large swarm', () => {
    assert.deepEqual(
      swarmOf(1_000)(50, () => true),
      swarmOf(8)(50, () => true),
    );
  });

  it('finds any of a thousand peers in six rounds with traffic, and returns after three answers', () => {
    const run = swarmOf(1_000, true);
    assert.deepEqual(run(6, (address) => !address.endsWith('n999')).avoided, ['n999']);
    assert.deepEqual(run(2, () => true).avoided, ['n999']);
    assert.deepEqual(run(1, () => true).avoided, []);
  });

  it('keeps a peer that loses most packets, or of which only the tasks answer', () => {
    let packets = 0;
    assert.deepEqual(swarmOf(1)(100, () => packets++ % 16 === 0).avoided, []);
    assert.deepEqual(swarmOf(3)(100, (address) => address.startsWith('task')).avoided, []);
  });
});

it('bad tasks are avoided while their version has others', () => {
  const backends = ['a', 'b', 'new'].map(
    (id) => ({ id, serviceId: 'web', ready: true, isNew: id === 'new' }) as BackendItem,
  );
  const unready = (...bad: readonly string[]) =>
    avoiding({ backends }, ({ id }) => bad.includes(id)).backends.flatMap(({ id, ready }) =>
      ready ? [] : id,
    );
  assert.deepEqual([unready('a'), unready('a', 'b'), unready('new')], [['a'], [], []]);
});

it('most tasks of a busy service are not avoided for the rest', () => {
  const backends = ['a', 'b', 'c'].map((id) => ({ id, serviceId: 'web', ready: true }) as BackendItem);
  assert.deepEqual(
    avoiding({ backends }, ({ id }) => id !== 'c', 0.5),
    { backends },
  );
});

describe('the test of tasks', () => {
  function run(countsOf: (round: number) => object | undefined, passes: boolean) {
    let watched: WatchedTasks = new Map();
    let tests = 0;
    for (let round = 0; round < 30; round++) {
      const counts = countsOf(round);
      const task = { address: '', port: 80, open: 1, requests: 1, responses: 0, ...counts };
      const isTested = (watched.get('a')?.rounds ?? 0) > 0;
      tests += Number(isTested);
      const passed = new Set(isTested && passes ? ['a'] : []);
      watched = afterTaskRound(watched, { activity: new Map(counts && [['a', task]]), passed, nowMs: 0 });
    }
    return { tests, silent: silentTasks(watched) };
  }

  it('spares a task that answers, and runs once for a long poll', () => {
    assert.deepEqual(
      run((round) => ({ requests: round + 1, responses: round }), false),
      { tests: 0, silent: [] },
    );
    assert.deepEqual(
      run(() => ({}), true),
      { tests: 1, silent: [] },
    );
  });

  it('goes on avoiding a frozen task after its requests have ended', () => {
    assert.deepEqual(run((round) => (round < 10 ? {} : undefined), false).silent, ['a']);
  });
});
