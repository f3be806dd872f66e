import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  createKeyLayout,
  DEFAULT_PREFIX,
  encodeEntry,
  encodeHead,
} from '../../../manager/etcd/core/records.ts';
import { createJournal, type Journal } from '../../../manager/etcd/journal.ts';
import type { LeaderTerm } from '../../../manager/etcd/leader-term.ts';
import { load, readOutline } from '../../../manager/etcd/loader.ts';
import { createSnapshots } from '../../../manager/etcd/snapshots.ts';
import { createStore, type ReplicatedStore } from '../../../manager/store/memory-store.ts';
import { systemClock } from '../../../platform/system-clock.ts';
import { transactionCodec } from '../../../proto/messages.ts';
import { sampleTask } from '../store/store-samples.ts';
import { type EtcdServer, SKIP_REASON, withEtcd } from './etcd-server.ts';

const KEYS = createKeyLayout(DEFAULT_PREFIX);
const log = (): void => undefined;

interface Memory {
  readonly store: ReplicatedStore;
  readonly journal: Journal;
}

function createMemory(): Memory {
  const store = createStore({ nowMs: () => 1, log });
  return { store, journal: createJournal(store, systemClock) };
}

function entryOf(index: number, size = 1): Uint8Array {
  const object = { ...sampleTask(`t${index}`, 's', 'n'), serviceName: 'x'.repeat(size) };
  return transactionCodec.encode({ changes: [{ kind: 'put', object }], proposedAtMs: index });
}

/** Writes the key of a leader without a lease, and entries of its term up to `last`. Returns the term. */
async function writeLog({ client }: EtcdServer, last: number): Promise<number> {
  const won = await client.transact({
    conditions: [],
    steps: [{ kind: 'put', key: KEYS.leader, value: Buffer.from('a') }],
  });
  const term = won.revision;
  for (let index = 1; index <= last; index++) {
    const value = encodeEntry({ index, term, payload: entryOf(index) });
    await client.transact({
      conditions: [],
      steps: [
        { kind: 'put', key: KEYS.entry(index), value },
        { kind: 'put', key: KEYS.head, value: encodeHead({ index, term }) },
      ],
    });
  }
  return term;
}

function leaderTermOf(term: number): LeaderTerm {
  return {
    term,
    isLeading: () => true,
    lose: () => undefined,
    over: new AbortController().signal,
    reason: () => '',
  };
}

function snapshotsOf({ client }: EtcdServer, { store, journal }: Memory) {
  return createSnapshots({
    client,
    keys: KEYS,
    store,
    journal,
    clock: systemClock,
    monotonicMs: () => performance.now(),
    log,
    everyEntries: 1,
    everyBytes: 1,
  });
}

async function keysOf(
  { client }: EtcdServer,
  range: { key: string; end: string },
): Promise<readonly string[]> {
  return (await client.range({ ...range, limit: 100 })).keys.map(({ key }) => key);
}

describe('snapshots in etcd', { skip: SKIP_REASON }, () => {
  it('are written in chunks, replace earlier log entries, and restore the state', async () => {
    await withEtcd(async (server) => {
      const term = await writeLog(server, 3);
      const memory = createMemory();
      for (let index = 1; index <= 3; index++) {
        memory.journal.apply({ index, term, payload: entryOf(index, 900_000) }, index);
      }
      assert.equal(await snapshotsOf(server, memory).write(leaderTermOf(term)), 3);
      assert.deepEqual(await keysOf(server, KEYS.log), []);
      assert.equal((await keysOf(server, KEYS.snapshots)).length, 3);
      assert.deepEqual(memory.journal.sinceSnapshot(), { entries: 0, bytes: 0 });

      const other = createMemory();
      await load(server.client, KEYS, other.journal, await readOutline(server.client, KEYS));
      assert.deepEqual([...other.store.view().tasks], [...memory.store.view().tasks]);
      assert.equal(other.journal.index(), 3);

      // A second snapshot replaces the first.
      await snapshotsOf(server, memory).write(leaderTermOf(term));
      assert.equal((await keysOf(server, KEYS.snapshots)).length, 3);
    });
  });

  it('are not written by a former leader', async () => {
    await withEtcd(async (server) => {
      const term = await writeLog(server, 2);
      const memory = createMemory();
      memory.journal.apply({ index: 1, term, payload: entryOf(1) }, 1);
      await assert.rejects(snapshotsOf(server, memory).write(leaderTermOf(term - 1)), { code: 'NOT_LEADER' });
      assert.deepEqual(await keysOf(server, KEYS.snapshots), []);
      assert.equal((await keysOf(server, KEYS.log)).length, 2);
    });
  });
});

describe('reading the state from etcd', { skip: SKIP_REASON }, () => {
  it('continues after the entries in memory, and finds the last entry without the head', async () => {
    await withEtcd(async (server) => {
      await writeLog(server, 5);
      const memory = createMemory();
      memory.journal.apply({ index: 1, term: 1, payload: entryOf(1) }, 7);
      await server.client.transact({ conditions: [], steps: [{ kind: 'delete', key: KEYS.head }] });
      const outline = await readOutline(server.client, KEYS);
      assert.deepEqual([outline.lastIndex, outline.isHeadValid], [5, false]);
      await load(server.client, KEYS, memory.journal, outline);
      assert.equal(memory.store.view().tasks.size, 5);
      assert.equal(memory.journal.revisionOf(1), 7);
    });
  });

  it('fails without a change if the memory changes meanwhile, or if an entry is missing', async () => {
    await withEtcd(async (server) => {
      const term = await writeLog(server, 3);
      const { journal, store } = createMemory();
      const outline = await readOutline(server.client, KEYS);
      const loading = load(server.client, KEYS, journal, outline, true);
      journal.apply({ index: 1, term, payload: entryOf(1) }, 1);
      await assert.rejects(loading, { code: 'FAILED_PRECONDITION' });
      await server.client.transact({ conditions: [], steps: [{ kind: 'delete', key: KEYS.entry(2) }] });
      const damaged = await readOutline(server.client, KEYS);
      await assert.rejects(load(server.client, KEYS, journal, damaged, true), { code: 'DATA_LOSS' });
      assert.deepEqual([...store.view().tasks.keys()], ['t1']);
      // The previous revision still contains all entries.
      await load(server.client, KEYS, journal, outline, true);
      assert.equal(journal.index(), 3);
    });
  });
});
