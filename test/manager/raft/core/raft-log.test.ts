import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { type Entry, limitEntries, NO_DATA, totalEntryBytes } from '../../../../manager/raft/core/entry.ts';
import { createMemoryStorage, type MemoryStorage } from '../../../../manager/raft/core/log/memory-storage.ts';
import {
  acceptApplying,
  acceptUnstable,
  applyTo,
  commitTo,
  createRaftLog,
  entriesFrom,
  findConflictByTerm,
  firstIndex,
  isUpToDate,
  lastIndex,
  maybeAppend,
  nextCommitted,
  nextUnstableEntries,
  nextUnstableSnapshot,
  type RaftLog,
  restoreLog,
  sliceLog,
  stableSnapshotTo,
  stableTo,
  termAt,
} from '../../../../manager/raft/core/log/raft-log.ts';
import { EMPTY_CONF_STATE } from '../../../../manager/raft/core/message.ts';

const UNLIMITED = Number.POSITIVE_INFINITY;

function entry(term: number, index: number, bytes = 0): Entry {
  return { term, index, type: 'EntryNormal', data: bytes === 0 ? NO_DATA : new Uint8Array(bytes) };
}

function createFilledLog(terms: readonly number[]): { log: RaftLog; storage: MemoryStorage } {
  const storage = createMemoryStorage();
  storage.append(terms.map((term, place) => entry(term, place + 1)));
  return { log: createRaftLog(storage, UNLIMITED), storage };
}

/** The expected content of a log, as a list of terms with a compacted beginning. */
interface Model {
  terms: number[];
  compacted: number;
  committed: number;
}

type Step =
  | { readonly kind: 'leader'; readonly back: number; readonly count: number; readonly commit: number }
  | { readonly kind: 'store' | 'stable' | 'compact' | 'snapshot'; readonly amount: number };

const amount = fc.integer({ min: 0, max: 6 });
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant('leader' as const),
      back: amount,
      count: amount,
      commit: amount,
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constantFrom('store', 'stable', 'compact', 'snapshot'),
      amount,
    }) as fc.Arbitrary<Step>,
  },
);

/** Appends entries of a new leader, which replace uncommitted ones from `back` entries before the end. */
function overwrite(log: RaftLog, model: Model, term: number, change: Step & { kind: 'leader' }): void {
  const previous = Math.max(model.terms.length - change.back, model.committed);
  const entries = Array.from({ length: change.count }, (_, place) => entry(term, previous + 1 + place));
  const slice = { previous: { term: model.terms[previous - 1] ?? 0, index: previous }, entries };
  const commit = Math.min(model.committed + change.commit, previous + change.count);
  assert.equal(maybeAppend(log, slice, commit), previous + change.count);
  if (entries.length > 0) model.terms = [...model.terms.slice(0, previous), ...entries.map(() => term)];
  model.committed = Math.max(model.committed, commit);
}

function applyStep(log: RaftLog, storage: MemoryStorage, model: Model, term: number, change: Step): void {
  switch (change.kind) {
    case 'leader':
      overwrite(log, model, term, change);
      return;
    case 'store': {
      const snapshot = nextUnstableSnapshot(log.unstable);
      if (snapshot !== undefined) storage.applySnapshot(snapshot);
      storage.append(nextUnstableEntries(log.unstable));
      acceptUnstable(log.unstable);
      return;
    }
    case 'stable': {
      // If the written entries were replaced meanwhile, they must not be considered stable.
      const written = storage.lastIndex();
      stableTo(log.unstable, { term: storage.term(written) ?? 0, index: written });
      if (log.unstable.isSnapshotInProgress)
        stableSnapshotTo(log.unstable, log.unstable.snapshot?.index ?? 0);
      return;
    }
    case 'compact': {
      const to = Math.min(storage.firstIndex() + change.amount, model.committed, log.unstable.offset - 1);
      if (log.unstable.snapshot !== undefined || to < storage.firstIndex() || to > storage.lastIndex())
        return;
      storage.compact(to);
      model.compacted = to;
      return;
    }
    case 'snapshot': {
      const index = model.terms.length + change.amount + 1;
      if (log.unstable.snapshot !== undefined) return;
      restoreLog(log, { index, term, confState: EMPTY_CONF_STATE, data: NO_DATA });
      Object.assign(model, {
        terms: new Array<number>(index).fill(term),
        compacted: index,
        committed: index,
      });
    }
  }
}

describe('the log of a member', () => {
  it('has the same content as a simple list after any sequence of operations', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        const { log, storage } = createFilledLog([]);
        const model: Model = { terms: [], compacted: 0, committed: 0 };
        for (const [place, change] of steps.entries()) {
          applyStep(log, storage, model, place + 1, change);
          assert.equal(lastIndex(log), model.terms.length);
          assert.equal(firstIndex(log), model.compacted + 1);
          assert.equal(log.committed, model.committed);
          for (let index = model.compacted + 1; index <= model.terms.length; index++) {
            assert.equal(termAt(log, index), model.terms[index - 1], `term at ${index}`);
          }
          assert.equal(termAt(log, model.terms.length + 1), undefined);
          assert.equal(sliceLog(log, model.compacted, model.compacted, UNLIMITED), undefined);
          const held = entriesFrom(log, firstIndex(log), UNLIMITED) ?? [];
          assert.deepEqual(
            held.map(({ term }) => term),
            model.terms.slice(model.compacted),
          );
        }
      }),
    );
  });

  it('does not consider entries stable that were replaced while they were written', () => {
    const { log, storage } = createFilledLog([1]);
    maybeAppend(log, { previous: { term: 1, index: 1 }, entries: [entry(1, 2)] }, 0);
    acceptUnstable(log.unstable);
    maybeAppend(log, { previous: { term: 1, index: 1 }, entries: [entry(2, 2)] }, 0);
    stableTo(log.unstable, { term: 1, index: 2 });
    assert.deepEqual(nextUnstableEntries(log.unstable), [entry(2, 2)]);
    storage.append([entry(2, 2)]);
    stableTo(log.unstable, { term: 2, index: 2 });
    assert.deepEqual(nextUnstableEntries(log.unstable), []);
  });

  it('refuses to replace a committed entry', () => {
    const { log } = createFilledLog([1, 1]);
    commitTo(log, 2);
    const slice = { previous: { term: 1, index: 1 }, entries: [entry(2, 2)] };
    assert.throws(() => maybeAppend(log, slice, 0), /contradicts a committed entry/);
    assert.throws(() => commitTo(log, 3), /within the log/);
  });

  it('accepts entries only if it has the previous one', () => {
    const { log } = createFilledLog([1, 1]);
    assert.equal(maybeAppend(log, { previous: { term: 2, index: 2 }, entries: [entry(2, 3)] }, 3), undefined);
    assert.equal(maybeAppend(log, { previous: { term: 1, index: 3 }, entries: [] }, 3), undefined);
    assert.equal(log.committed, 0);
  });

  it('finds the last entry that two logs can have in common', () => {
    const { log } = createFilledLog([1, 1, 4, 5, 5, 7]);
    assert.deepEqual(findConflictByTerm(log, 6, 5), { index: 5, term: 5 });
    assert.deepEqual(findConflictByTerm(log, 6, 3), { index: 2, term: 1 });
    assert.deepEqual(findConflictByTerm(log, 6, 9), { index: 6, term: 7 });
    assert.deepEqual(findConflictByTerm(log, 9, 1), { index: 9, term: 0 });
  });

  it('compares logs by their last term, and then by their length', () => {
    const { log } = createFilledLog([1, 2, 2]);
    assert.equal(isUpToDate(log, { term: 3, index: 1 }), true);
    assert.equal(isUpToDate(log, { term: 2, index: 3 }), true);
    assert.equal(isUpToDate(log, { term: 2, index: 2 }), false);
    assert.equal(isUpToDate(log, { term: 1, index: 9 }), false);
  });

  it('returns entries up to a limit in bytes, and at least one', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.integer({ min: 0, max: 50 }), { minLength: 1, maxLength: 12 }),
        fc.integer({ min: 0, max: 12 }),
        fc.integer({ min: 0, max: 500 }),
        (sizes, stableCount, maxBytes) => {
          const entries = sizes.map((bytes, place) => entry(1, place + 1, bytes));
          const storage = createMemoryStorage();
          storage.append(entries.slice(0, stableCount));
          const log = createRaftLog(storage, UNLIMITED);
          const previous = { term: stableCount > 0 ? 1 : 0, index: Math.min(stableCount, entries.length) };
          maybeAppend(log, { previous, entries: entries.slice(stableCount) }, 0);
          assert.deepEqual(entriesFrom(log, 1, maxBytes), limitEntries(entries, maxBytes));
        },
      ),
    );
  });

  it('returns committed entries once and in order, within the limit for unapplied ones', () => {
    const storage = createMemoryStorage();
    storage.append([1, 2, 3, 4].map((index) => entry(1, index, 100)));
    const log = createRaftLog(storage, 250);
    commitTo(log, 4);
    const first = nextCommitted(log, true);
    assert.deepEqual(
      first.map(({ index }) => index),
      [1, 2],
    );
    acceptApplying(log, 2, totalEntryBytes(first), true);
    assert.deepEqual(nextCommitted(log, true), []);
    applyTo(log, 2, totalEntryBytes(first));
    assert.deepEqual(
      nextCommitted(log, true).map(({ index }) => index),
      [3, 4],
    );
  });

  it('returns unstable entries only if this is allowed', () => {
    const { log } = createFilledLog([1]);
    maybeAppend(log, { previous: { term: 1, index: 1 }, entries: [entry(1, 2)] }, 2);
    assert.deepEqual(
      nextCommitted(log, true).map(({ index }) => index),
      [1, 2],
    );
    assert.deepEqual(
      nextCommitted(log, false).map(({ index }) => index),
      [1],
    );
  });
});

describe('the memory storage', () => {
  it('keeps the term of the last compacted entry, but no compacted entries', () => {
    const { storage } = createFilledLog([1, 2, 3]);
    storage.compact(2);
    assert.equal(storage.firstIndex(), 3);
    assert.equal(storage.term(2), 2);
    assert.equal(storage.term(1), undefined);
    assert.equal(storage.entries(2, 4, UNLIMITED), undefined);
    assert.throws(() => storage.compact(2), /already compacted/);
  });

  it('ignores older snapshots and compacted entries', () => {
    const { storage } = createFilledLog([1, 1]);
    const snapshot = { index: 5, term: 2, confState: EMPTY_CONF_STATE, data: NO_DATA };
    assert.equal(storage.applySnapshot(snapshot), true);
    assert.equal(storage.applySnapshot({ ...snapshot, index: 4 }), false);
    storage.append([entry(1, 4), entry(1, 5), entry(2, 6)]);
    assert.equal(storage.firstIndex(), 6);
    assert.equal(storage.lastIndex(), 6);
  });
});
