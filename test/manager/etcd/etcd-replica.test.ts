import assert from 'node:assert/strict';
import { cp, rename, rm } from 'node:fs/promises';
import { describe, it } from 'node:test';
import type { Change } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import {
  createKeyLayout,
  DEFAULT_PREFIX,
  decodeHead,
  encodeEntry,
  encodeHead,
} from '../../../manager/etcd/core/records.ts';
import { eventually } from '../../harness/eventually.ts';
import { contentOf, sampleTask } from '../store/store-samples.ts';
import { type TestReplica, type TestReplicas, withReplicas } from './etcd-replicas.ts';
import { type EtcdServer, SKIP_REASON, withEtcd } from './etcd-server.ts';

const KEYS = createKeyLayout(DEFAULT_PREFIX);
/** These tests mostly wait, each for its etcd. More of them at a time could delay each other past the end of leases. */
const AT_A_TIME = 4;

function put(id: string): Change {
  return { kind: 'put', object: sampleTask(id, 's1', 'n1') };
}

function write({ replica }: TestReplica, id: string): Promise<number> {
  return replica.store.update(() => [put(id)]);
}

async function writeMany(leader: TestReplica, prefix: string, count: number): Promise<void> {
  for (let place = 0; place < count; place++) await write(leader, `${prefix}${place}`);
}

function outcome(promise: Promise<unknown>): Promise<unknown> {
  return promise.catch((error: unknown) => (error instanceof SkepError ? error.code : String(error)));
}

/** Stops the clock, timers and watches of a replica, so that it remains leader in its own view. */
function suspend(replica: TestReplica): void {
  replica.stopClock();
  replica.enableTimers(false);
  replica.blockWatches();
}

async function valueUnder({ client }: EtcdServer, key: string): Promise<Uint8Array | undefined> {
  const { found } = await client.transact({ conditions: [], steps: [{ kind: 'get', key }] });
  return found[0]?.value;
}

/** Asserts that all replicas have the same state, with these tasks. */
async function assertSameState(replicas: TestReplicas, taskIds: readonly string[]): Promise<void> {
  const all = replicas.all();
  await Promise.all(all.map(({ replica }) => replica.readBarrier()));
  for (const { replica, nodeId } of all) {
    assert.deepEqual(
      [...replica.store.view().tasks.keys()].sort(),
      [...taskIds].sort(),
      `tasks of ${nodeId}`,
    );
    assert.deepEqual(
      contentOf(replica.store.view()),
      contentOf(all[0]?.replica.store.view() ?? replica.store.view()),
    );
  }
}

function other(replicas: TestReplicas, than: TestReplica): TestReplica {
  const found = replicas.all().find((one) => one !== than);
  assert.ok(found !== undefined);
  return found;
}

function scenario(title: string, body: (server: EtcdServer, replicas: TestReplicas) => Promise<void>): void {
  it(title, () => withEtcd((server) => withReplicas(server, (replicas) => body(server, replicas))));
}

async function putKey(server: EtcdServer, key: string, value: Uint8Array): Promise<void> {
  await server.client.transact({ conditions: [], steps: [{ kind: 'put', key, value }] });
}

async function removeKeys(server: EtcdServer, key: string, end?: string): Promise<void> {
  const step = { kind: 'delete', key, ...(end === undefined ? {} : { end }) } as const;
  await server.client.transact({ conditions: [], steps: [step] });
}

async function countKeys(server: EtcdServer, range: { key: string; end: string }): Promise<number> {
  return (await server.client.range({ ...range, limit: 10_000 })).keys.length;
}

describe('replicas with etcd', { skip: SKIP_REASON }, () => {
  scenario('elect one leader, whose changes they all receive', async (_server, replicas) => {
    for (const nodeId of ['a', 'b', 'c']) await replicas.start(nodeId);
    const leader = await replicas.leader();
    assert.deepEqual(await Promise.all([write(leader, 't1'), write(leader, 't2')]), [1, 1]);
    await assertSameState(replicas, ['t1', 't2']);
    const leaders = replicas.all().filter(({ replica }) => replica.leadership().isLeader);
    assert.deepEqual(leaders, [leader]);
    for (const { replica } of replicas.all()) assert.equal(replica.leadership().leaderId, leader.nodeId);
    const follower = other(replicas, leader);
    assert.equal(await outcome(write(follower, 't3')), 'NOT_LEADER');
  });

  scenario('elect a new leader with a higher term when the leader closes', async (_server, replicas) => {
    await replicas.start('a', { leaseSeconds: 600 });
    const first = await replicas.leader();
    const second = await replicas.start('b');
    const seen: boolean[] = [];
    first.replica.onLeadership(({ isLeader }) => seen.push(isLeader));
    const { term } = first.replica.leadership();
    await write(first, 't1');
    await replicas.close(first);
    assert.deepEqual(seen, [false]);
    // The lease would only end after ten minutes.
    assert.equal(await replicas.leader(), second);
    assert.ok(second.replica.leadership().term > term);
    await write(second, 't2');
    await assertSameState(replicas, ['t1', 't2']);
  });

  scenario('refuse writes of a leader that missed the end of its lease', async (_server, replicas) => {
    await replicas.start('a', { leaseSeconds: 2 });
    const staleLeader = await replicas.leader();
    const successor = await replicas.start('b');
    await write(staleLeader, 't1');
    suspend(staleLeader);
    await eventually('a new leader', () => successor.replica.leadership().isLeader || undefined);
    await write(successor, 't2');
    assert.equal(staleLeader.replica.leadership().isLeader, true);
    assert.equal(await outcome(write(staleLeader, 'lost')), 'NOT_LEADER');
    assert.equal(staleLeader.replica.leadership().isLeader, false);
    await write(successor, 't3');
    assert.deepEqual([...successor.replica.store.view().tasks.keys()], ['t1', 't2', 't3']);
  });

  scenario('refuse writes of a stale leader even if there is no new one', async (server, replicas) => {
    await replicas.start('a', { leaseSeconds: 2 });
    const staleLeader = await replicas.leader();
    await write(staleLeader, 't1');
    suspend(staleLeader);
    await eventually(
      'etcd ended the lease',
      async () => (await valueUnder(server, KEYS.leader)) === undefined || undefined,
    );
    assert.equal(staleLeader.replica.leadership().isLeader, true);
    assert.equal(await outcome(write(staleLeader, 'lost')), 'NOT_LEADER');
    assert.equal(await countKeys(server, KEYS.log), 1);
  });

  scenario('stop being the leader before their lease in etcd ends', async (server, replicas) => {
    const leader = await replicas.start('a', { leaseSeconds: 2 });
    await replicas.leader();
    leader.enableTimers(false);
    await eventually('it is no longer the leader', () => !leader.replica.leadership().isLeader || undefined);
    assert.notEqual(await valueUnder(server, KEYS.leader), undefined);
    assert.equal(await outcome(write(leader, 't1')), 'NOT_LEADER');
  });

  scenario('continue after etcd was killed and restarted', async (server, replicas) => {
    for (const nodeId of ['a', 'b']) await replicas.start(nodeId, { leaseSeconds: 2 });
    await writeMany(await replicas.leader(), 't', 5);
    await server.kill();
    await eventually('no replica is the leader', () =>
      replicas.all().every(({ replica }) => !replica.leadership().isLeader) ? true : undefined,
    );
    await server.start();
    await write(await replicas.leader(), 't5');
    await assertSameState(replicas, ['t0', 't1', 't2', 't3', 't4', 't5']);
  });

  scenario('detect that a write succeeded although its response was lost', async (server, replicas) => {
    const leader = await replicas.start('a');
    await replicas.leader();
    leader.loseNextResponse();
    assert.equal(await outcome(write(leader, 't1')), 1);
    assert.equal(await write(leader, 't2'), 2);
    assert.equal(await countKeys(server, KEYS.log), 2);
    assert.equal(leader.replica.leadership().isLeader, true);
  });

  scenario('repeat a write that etcd did not answer', async (server, replicas) => {
    await replicas.start('a');
    const leader = await replicas.leader();
    await write(leader, 't0');
    server.freeze();
    const writes = ['t1', 't2', 't3'].map((id) => outcome(write(leader, id)));
    // This exceeds the timeout of a call, so that the replica repeats the write.
    await new Promise((resolve) => setTimeout(resolve, 4_000));
    server.thaw();
    assert.deepEqual(await Promise.all(writes), [2, 2, 2]);
    await write(leader, 't4');
    await assertSameState(replicas, ['t0', 't1', 't2', 't3', 't4']);
    assert.equal(await countKeys(server, KEYS.log), 3);
  });

  scenario(
    'refuse unsent writes when the lease ends, and determine the outcome of sent ones',
    async (server, replicas) => {
      await replicas.start('a', { leaseSeconds: 2 });
      const leader = await replicas.leader();
      await write(leader, 't0');
      server.freeze();
      const sent = outcome(write(leader, 't1'));
      // Writes of the same turn are sent together, and on a busy machine the timer can come before its end.
      await new Promise((resolve) => setImmediate(resolve));
      await new Promise((resolve) => setTimeout(resolve, 100));
      const waiting = outcome(write(leader, 't2'));
      assert.equal(await waiting, 'NOT_LEADER');
      server.thaw();
      const isWritten = (await sent) === 2;
      if (!isWritten) assert.equal(await sent, 'NOT_LEADER');
      await replicas.leader();
      await assertSameState(replicas, isWritten ? ['t0', 't1'] : ['t0']);
    },
  );

  scenario('connect to another member of etcd if one is unreachable', async (server, replicas) => {
    const endpoints = ['127.0.0.1:1', server.endpoint];
    await replicas.start('a', { endpoints });
    await write(await replicas.leader(), 't1');
    await assertSameState(replicas, ['t1']);
  });

  scenario('compact the history of etcd if this is configured', async (server, replicas) => {
    await replicas.start('a', { compactEveryMs: 300 });
    const { revision } = await server.client.range({ ...KEYS.log, limit: 1 });
    const leader = await replicas.leader();
    await eventually('an old revision is compacted', async () => {
      await write(leader, 't1');
      return server.client.range({ ...KEYS.log, limit: 1, revision }).then(
        () => undefined,
        () => true,
      );
    });
  });

  scenario('return UNAVAILABLE after a while if etcd does not respond', async (server, replicas) => {
    let speed = 1;
    const start = performance.now();
    const leader = await replicas.start('a', {
      monotonicMs: () => start + (performance.now() - start) * speed,
    });
    await replicas.leader();
    await server.kill();
    const results = [outcome(write(leader, 't1')), outcome(leader.replica.readBarrier())];
    // Lets 15 s pass in one second.
    speed = 15;
    assert.deepEqual(await Promise.all(results), ['UNAVAILABLE', 'UNAVAILABLE']);
    assert.equal(leader.replica.store.view().tasks.size, 0);
  });

  scenario('keep their leader while it renews its lease', async (_server, replicas) => {
    for (const nodeId of ['a', 'b']) await replicas.start(nodeId, { leaseSeconds: 5 });
    const leader = await replicas.leader();
    const { term } = leader.replica.leadership();
    // This is longer than the lease, which allows for delays of some seconds on a busy machine.
    await new Promise((resolve) => setTimeout(resolve, 6_000));
    assert.deepEqual(leader.replica.leadership(), { isLeader: true, leaderId: leader.nodeId, term });
  });

  scenario('become the leader only after reading all previous entries', async (_server, replicas) => {
    await replicas.start('a');
    const first = await replicas.leader();
    const successor = await replicas.start('b');
    successor.blockWatches();
    await writeMany(first, 't', 3);
    let seen = -1;
    successor.replica.onLeadership(({ isLeader }) => {
      if (isLeader) seen = successor.replica.store.view().tasks.size;
    });
    await replicas.close(first);
    await replicas.leader();
    assert.equal(seen, 3);
    assert.equal(await write(successor, 't3'), 4);
  });

  scenario('replace a watch that receives no events', async (_server, replicas) => {
    await replicas.start('a');
    const leader = await replicas.leader();
    const follower = await replicas.start('b');
    follower.blockWatches();
    await write(leader, 't1');
    await follower.replica.readBarrier();
    assert.equal(follower.replica.store.view().tasks.size, 1);
  });

  scenario('load a snapshot and the entries after it', async (server, replicas) => {
    await replicas.start('a', { snapshotEveryEntries: 10 });
    const leader = await replicas.leader();
    await writeMany(leader, 't', 25);
    await eventually('the log is short', async () => (await countKeys(server, KEYS.log)) < 10 || undefined);
    assert.equal(await countKeys(server, KEYS.snapshots), 1);
    await replicas.start('b');
    await assertSameState(
      replicas,
      Array.from({ length: 25 }, (_, place) => `t${place}`),
    );
  });

  scenario('load the complete state after the history was compacted', async (server, replicas) => {
    await replicas.start('a', { snapshotEveryEntries: 10 });
    const leader = await replicas.leader();
    const follower = await replicas.start('b');
    await write(leader, 'early');
    await follower.replica.readBarrier();
    await server.kill();
    // Its retries are delayed, so that its watch remains disconnected while the others continue.
    follower.enableTimers(false);
    await server.start();
    await eventually('a write succeeds', () => write(leader, 't0').catch(() => undefined));
    await writeMany(leader, 't', 25);
    await eventually('the log is short', async () => (await countKeys(server, KEYS.log)) < 10 || undefined);
    const { revision } = await server.client.range({ ...KEYS.log, limit: 1 });
    await server.client.compact(revision);
    assert.equal(follower.replica.store.view().tasks.size, 1);
    follower.enableTimers(true);
    await assertSameState(replicas, ['early', ...Array.from({ length: 25 }, (_, place) => `t${place}`)]);
    assert.ok(follower.lines.some(({ message }) => message.includes('no longer has')));
  });

  scenario('store transactions of almost the maximum size', async (_server, replicas) => {
    for (const nodeId of ['a', 'b']) await replicas.start(nodeId);
    const leader = await replicas.leader();
    const many = Array.from({ length: 2_000 }, (_, place) => put(`many${place}`));
    const large: Change = {
      kind: 'put',
      object: { ...sampleTask('large', 's1', ''), serviceName: 'x'.repeat(1_040_000) },
    };
    await Promise.all([leader.replica.store.update(() => many), leader.replica.store.update(() => [large])]);
    await assertSameState(replicas, [
      'large',
      ...many.map((change) => (change.kind === 'put' ? change.object.id : '')),
    ]);
  });
});

describe('replicas whose keys in etcd are changed by others', {
  skip: SKIP_REASON,
  concurrency: AT_A_TIME,
}, () => {
  const damageTest = (
    title: string,
    body: (server: EtcdServer, leader: TestReplica, replicas: TestReplicas) => Promise<void>,
  ): void => {
    scenario(title, async (server, replicas) => {
      for (const nodeId of ['a', 'b']) await replicas.start(nodeId, { auditEveryMs: 1_000 });
      const leader = await replicas.leader();
      await writeMany(leader, 't', 5);
      await assertSameState(replicas, ['t0', 't1', 't2', 't3', 't4']);
      await body(server, leader, replicas);
      // A new replica gets the complete state, and writes continue.
      await replicas.start('c');
      await eventually('a write succeeds', async () =>
        outcome(write(await replicas.leader(), 't5')).then(
          (result) => typeof result === 'number' || undefined,
        ),
      );
      await assertSameState(replicas, ['t0', 't1', 't2', 't3', 't4', 't5']);
    });
  };
  const damageReported = (leader: TestReplica, what: RegExp): Promise<unknown> =>
    eventually(`${what} is reported`, () =>
      leader.lines.find(({ level, fields }) => level === 'error' && what.test(String(fields.first))),
    );
  const snapshotWritten = (leader: TestReplica): Promise<unknown> =>
    eventually('a snapshot was written', () =>
      leader.lines.find(({ message }) => /Wrote a snapshot/.test(message)),
    );

  damageTest('report and repair a deleted entry', async (server, leader) => {
    await removeKeys(server, KEYS.entry(3));
    await damageReported(leader, /entry-missing 3/);
    await snapshotWritten(leader);
  });

  damageTest('report a modified entry, even if it is valid', async (server, leader) => {
    const foreign = encodeEntry({
      index: 2,
      term: leader.replica.leadership().term,
      payload: new Uint8Array(),
    });
    await putKey(server, KEYS.entry(2), foreign);
    await damageReported(leader, /entry-changed 2/);
    await snapshotWritten(leader);
  });

  damageTest('do not apply an invalid entry, and remove it', async (server, leader) => {
    await putKey(server, KEYS.entry(6), Buffer.from('rubbish'));
    await damageReported(leader, /foreign-key 6/);
    await eventually(
      'it is removed',
      async () => (await countKeys(server, KEYS.entries(6, 6))) === 0 || undefined,
    );
  });

  damageTest('restore a modified head', async (server, leader) => {
    await putKey(server, KEYS.head, encodeHead({ index: 1, term: 1 }));
    await damageReported(leader, /head-damaged/);
    await eventually('the head is valid', async () => {
      const head = await valueUnder(server, KEYS.head);
      return (head !== undefined && decodeHead(head).index === 5) || undefined;
    });
  });

  damageTest('restore a modified reference to the snapshot', async (server, leader) => {
    await removeKeys(server, KEYS.entry(1));
    await snapshotWritten(leader);
    await putKey(server, KEYS.latest, Buffer.from('rubbish'));
    await damageReported(leader, /snapshot-damaged/);
    await eventually('it is valid', async () => {
      const name = await valueUnder(server, KEYS.latest);
      return (name !== undefined && String(name) !== 'rubbish') || undefined;
    });
  });

  damageTest('refuse a write after an invalid head', async (server, leader, replicas) => {
    await putKey(server, KEYS.head, Buffer.from('rubbish'));
    assert.equal(await outcome(write(leader, 'lost')), 'NOT_LEADER');
    await replicas.leader();
  });

  damageTest('restore the state after all keys were deleted', async (server) => {
    await removeKeys(server, KEYS.head, KEYS.snapshots.end);
    await eventually(
      'a snapshot exists',
      async () => (await countKeys(server, KEYS.snapshots)) > 0 || undefined,
    );
  });

  scenario(
    'elect a leader and restore the state after etcd went back to an older copy',
    async (server, replicas) => {
      for (const nodeId of ['a', 'b']) await replicas.start(nodeId);
      const first = await replicas.leader();
      const copy = `${server.dataFolder}-copy`;
      await server.kill();
      await cp(server.dataFolder, copy, { recursive: true });
      await server.start();
      const ids = Array.from({ length: 10 }, (_, place) => `t${place}`);
      await eventually(
        'etcd is reachable',
        async () => (await outcome(first.replica.readBarrier())) === undefined,
      );
      await writeMany(first, 't', ids.length);
      await replicas.close(first);
      const second = await replicas.leader();
      await server.kill();
      await rm(server.dataFolder, { recursive: true });
      await rename(copy, server.dataFolder);
      await server.start();
      // The copy contains the key of the first leader, which would last as long as its lease.
      await removeKeys(server, KEYS.leader);
      await eventually(
        'a write succeeds',
        async () => typeof (await outcome(write(second, 'u'))) === 'number',
      );
      await replicas.start('c');
      await assertSameState(replicas, [...ids, 'u']);
    },
  );

  damageTest('replace a snapshot with missing chunks', async (server, leader) => {
    await removeKeys(server, KEYS.entry(1));
    await snapshotWritten(leader);
    await removeKeys(server, KEYS.snapshots.key, KEYS.snapshots.end);
    await damageReported(leader, /snapshot-damaged/);
    await eventually(
      'a snapshot exists',
      async () => (await countKeys(server, KEYS.snapshots)) > 0 || undefined,
    );
  });

  scenario(
    'do not start if their state was deleted, or if another cluster uses the same prefix',
    async (server, replicas) => {
      const only = await replicas.start('a');
      await writeMany(await replicas.leader(), 't', 2);
      const newCluster = { code: 'ALREADY_EXISTS' };
      await assert.rejects(replicas.start('b', { isFirst: true }), newCluster);
      await replicas.start('c', { isFirst: true, prefix: '/skep/other' });
      await replicas.close(only);
      await removeKeys(server, KEYS.head, KEYS.snapshots.end);
      // The clock runs faster, because the replica waits for a manager that restores the state.
      const monotonicMs = (): number => performance.now() * 30;
      await assert.rejects(replicas.start('d', { monotonicMs }), { code: 'DATA_LOSS' });
      assert.equal(await valueUnder(server, KEYS.head), undefined);
    },
  );

  scenario('do not start if a log entry is missing', async (server, replicas) => {
    const only = await replicas.start('a');
    await writeMany(await replicas.leader(), 't', 5);
    await replicas.close(only);
    await removeKeys(server, KEYS.entry(3));
    await assert.rejects(replicas.start('b'), { code: 'DATA_LOSS', message: /log entry 3 is missing/ });
  });
});
