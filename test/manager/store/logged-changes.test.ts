import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Change, Task } from '../../../lib/domain/objects.ts';
import { asReadFromLog, readEntry, withEdits } from '../../../manager/store/core/logged-changes.ts';
import { commonFormat } from '../../../manager/store/core/manager-formats.ts';
import { applyTransaction, createState, viewOfState } from '../../../manager/store/core/memory-state.ts';
import { createStore, type ReplicatedStore } from '../../../manager/store/memory-store.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import { loggedTransactionCodec, transactionCodec } from '../../../proto/messages.ts';
import { anyTransaction, contentOf, sampleManager, sampleTask } from './store-samples.ts';

const UPDATED: Partial<Task> = {
  nodeId: 'n1',
  status: { state: 'RUNNING', timestampMs: 9, message: '', container: { containerId: 'c', pid: 7 } },
  runningSinceMs: 9,
  attachments: [{ networkId: 'x', address: '10.0.0.2', aliases: ['web'] }],
  inPlace: true,
};

/** Any combination of new and removed fields of a task. */
const anyTaskPut = fc
  .record({
    id: fc.constantFrom('a', 'b', 'c', 'd'),
    service: fc.constantFrom('s1', 's2'),
    fields: fc.subarray(Object.keys(UPDATED) as (keyof Task)[]),
  })
  .map(({ id, service, fields }): Change => {
    const updated = Object.fromEntries(fields.map((name) => [name, UPDATED[name]]));
    return { kind: 'put', object: { ...sampleTask(id, service, ''), ...updated } };
  });

const anyEntry = fc.oneof(
  anyTransaction,
  fc.record({ changes: fc.array(anyTaskPut, { maxLength: 8 }), proposedAtMs: fc.constant(5) }),
);

describe('a log entry with edits', () => {
  it('has the same result as one with whole objects, for leaders and followers', async () => {
    await fc.assert(
      fc.property(fc.array(anyEntry, { maxLength: 8 }), (transactions) => {
        const [plain, written, read] = [createState(), createState(), createState()];
        for (const [place, { changes, proposedAtMs }] of transactions.entries()) {
          const index = place + 1;
          applyTransaction(plain, { changes, proposedAtMs }, index);
          const lines = withEdits(changes, written.tasks);
          const bytes = loggedTransactionCodec.encode({ changes: lines, proposedAtMs });
          const own = asReadFromLog(changes, viewOfState(written), true).changes;
          applyTransaction(written, { changes: own, proposedAtMs }, index);
          applyTransaction(read, readEntry(bytes, viewOfState(read)), index);
        }
        assert.deepEqual(contentOf(viewOfState(read)), contentOf(viewOfState(plain)));
        assert.deepEqual(contentOf(viewOfState(written)), contentOf(viewOfState(plain)));
      }),
    );
  });

  it('encodes a thousand tasks of a service in less than a third of their size', () => {
    const state = createState();
    const tasks = Array.from({ length: 1_000 }, (_, place) => sampleTask(`t${place}`, 's1', '', place + 1));
    const changes = tasks.map((object): Change => ({ kind: 'put', object }));
    const lines = withEdits(changes, state.tasks);
    const sizes = [lines, changes].map(
      (some) => loggedTransactionCodec.encode({ changes: some, proposedAtMs: 1 }).byteLength,
    );
    assert.ok((sizes[0] ?? 0) * 3 < (sizes[1] ?? 0), `${sizes.join(' and ')} bytes`);
  });

  it('ignores a task that was removed meanwhile', () => {
    const state = createState();
    applyTransaction(
      state,
      { changes: [{ kind: 'put', object: sampleTask('a', 's1', '') }], proposedAtMs: 1 },
      1,
    );
    const moved: Change = { kind: 'put', object: sampleTask('a', 's1', 'n1') };
    const lines = withEdits([moved], state.tasks);
    const bytes = loggedTransactionCodec.encode({ changes: lines, proposedAtMs: 2 });
    assert.deepEqual(readEntry(bytes, viewOfState(createState())).changes, []);
  });
});

/** Returns a leader and a follower with the same log, whose entries wait until the test commits them. */
function openPair() {
  const entries: { readonly bytes: Uint8Array; readonly done: (index: number) => void }[] = [];
  let index = 0;
  const open = (): ReplicatedStore =>
    createStore({
      proposer: {
        propose: (bytes) => new Promise((done) => entries.push({ bytes, done })),
        version: () => index,
        isLeader: () => true,
      },
      nowMs: () => 1_000,
      log: () => undefined,
    });
  const [leader, follower] = [open(), open()];
  const commit = (bytes: Uint8Array): void => {
    index += 1;
    leader.apply(bytes, index);
    follower.apply(bytes, index);
  };
  return {
    leader,
    follower,
    commit,
    /** Commits all proposed entries. `passed` is the number of indexes that entries of other kinds use. */
    async settle(passed = 0): Promise<readonly Uint8Array[]> {
      await new Promise((resolve) => setImmediate(resolve));
      index += passed;
      const settled = entries.splice(0);
      for (const { bytes, done } of settled) {
        commit(bytes);
        done(index);
      }
      return settled.map(({ bytes }) => bytes);
    },
  };
}

const isWhole = (bytes: Uint8Array): boolean =>
  loggedTransactionCodec.decode(bytes).changes.every(({ kind }) => kind !== 'edit');

describe('managers of different versions', () => {
  const put = (object: Extract<Change, { kind: 'put' }>['object']) => (): readonly Change[] => [
    { kind: 'put', object },
  ];

  it('get whole objects until all managers support edits', async () => {
    const { leader, follower, settle } = openPair();
    const write = async (nodeId: string): Promise<boolean> => {
      void leader.update(put(sampleTask('t', 's1', nodeId)));
      const [bytes = new Uint8Array()] = await settle();
      if (isWhole(bytes)) assert.equal(transactionCodec.decode(bytes).changes.length, 1);
      assert.deepEqual(contentOf(follower.view()), contentOf(leader.view()));
      return isWhole(bytes);
    };
    const outcomes = [await write('n0')];
    for (const manager of [
      sampleManager('m1', LOG_FORMAT),
      sampleManager('m2'),
      sampleManager('m2', LOG_FORMAT),
      // This manager returned to the earlier version.
      sampleManager('m1'),
    ]) {
      void leader.update(put(manager));
      await settle();
      outcomes.push(await write(`n${outcomes.length}`));
    }
    assert.deepEqual(outcomes, [true, false, true, false, true]);
    assert.equal(commonFormat(leader.view()), 0);
  });

  it('have the same state if another leader changed the base of an edit', async () => {
    const changes = fc.array(fc.record({ isOther: fc.boolean(), passed: fc.nat(2), entry: anyEntry }), {
      maxLength: 6,
    });
    await fc.assert(
      fc.property(changes, async (steps) => {
        const { leader, follower, commit, settle } = openPair();
        void leader.update(put(sampleManager('a', LOG_FORMAT)));
        for (const { isOther, passed, entry } of steps) {
          void leader.update(() => entry.changes).catch(() => undefined);
          if (isOther) commit(loggedTransactionCodec.encode({ ...entry, proposedAtMs: 7 }));
          void leader.update(() => entry.changes.toReversed()).catch(() => undefined);
          if (passed > 0) await settle(passed);
        }
        await settle();
        assert.deepEqual(contentOf(follower.view()), contentOf(leader.view()));
      }),
    );
  });
});
