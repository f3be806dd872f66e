import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import { inOrder, type Job, type Moment, nextJob, spread } from './schedule.ts';

function job(entry: string, more: Partial<Job> = {}): Job {
  return { entry, files: [entry], expectedSeconds: 1, isCluster: false, alone: false, ...more };
}

const cluster = job('cluster', { isCluster: true });
const alone = job('alone', { alone: true, expectedSeconds: 90 });

describe('the order of test files', () => {
  test('starts with clusters, then the slowest files, and ends with exclusive files', () => {
    const jobs = [alone, job('short'), job('long', { expectedSeconds: 60 }), job('brief'), cluster];
    assert.deepEqual(
      inOrder(jobs).map(({ entry }) => entry),
      ['cluster', 'long', 'brief', 'short', 'alone'],
    );
  });
});

describe('the next test file', () => {
  const moment = (running: readonly Job[], busyShare?: number): Moment => ({
    processors: 2,
    running,
    busyShare,
  });
  const others = (count: number) => Array.from({ length: count }, (_, index) => job(String(index)));
  const rows: readonly [title: string, expected: string | undefined, at: Moment][] = [
    ['starts if a processor has none, however busy the machine is', 'cluster', moment(others(1), 1)],
    ['waits until the load of the last started one is known', undefined, moment(others(2))],
    ['starts if the processors are mostly idle', 'cluster', moment(others(2), 0.3)],
    ['waits if the processors are busy', undefined, moment(others(2), 0.9)],
    ['waits if too many are running', undefined, moment(others(8), 0)],
    ['has no cluster if too many clusters are running', 'next', moment([cluster, cluster, cluster], 0)],
    ['waits for a running exclusive file', undefined, moment([alone], 0)],
  ];
  for (const [title, expected, at] of rows)
    test(title, () => assert.equal(nextJob([cluster, job('next'), alone], at)?.entry, expected));

  test('can be another cluster if no other files are left', () => {
    const running = [cluster, cluster];
    assert.equal(nextJob([cluster, alone], moment(running, 0.3)), cluster);
    assert.equal(nextJob([cluster, alone], moment(running, 0.9)), undefined);
    assert.equal(nextJob([cluster], moment([...running, cluster], 0)), undefined);
    assert.equal(nextJob([cluster, job('next')], moment(running, 0.9)), undefined);
  });

  test('runs exclusively if it requires this', () => {
    assert.equal(nextJob([alone], moment(others(1), 0)), undefined);
    assert.equal(nextJob([alone], moment([]))?.entry, 'alone');
  });
});

test('files are distributed evenly over processes by their durations', () => {
  const seconds: Readonly<Record<string, number>> = { a: 5, b: 3, c: 3, d: 0 };
  assert.deepEqual(
    spread(['a', 'b', 'c', 'd'], 2, (file) => seconds[file] ?? 0),
    [
      ['a', 'd'],
      ['b', 'c'],
    ],
  );
  assert.deepEqual(
    spread(['a'], 4, () => 1),
    [['a']],
  );
});
