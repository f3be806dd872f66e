import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  type AppliedState,
  compare,
  type Listing,
  repairFor,
} from '../../../manager/etcd/core/etcd-request.ts';

const SOUND = { isHeadValid: true, isLatestValid: true, isLeaderSettled: true };
const NOTHING = { writesSnapshot: false, stepsDown: false, reloads: false };

/** Entries 4 to 8 after a snapshot of two chunks. The revision of each entry is ten times its index. */
const LISTING: Listing = {
  ...SOUND,
  lastIndex: 8,
  entries: [4, 5, 6, 7, 8].map((number) => ({ number, modRevision: number * 10, version: 1 })),
  snapshot: { index: 3, chunks: 2, found: [0, 1].map((number) => ({ number, modRevision: 35, version: 1 })) },
};
const MEMORY: AppliedState = { index: 8, revisionOf: (index) => (index > 3 ? index * 10 : undefined) };

function kinds(listing: Listing, memory: AppliedState = MEMORY): string[] {
  return compare(listing, memory).map(({ kind, index }) => (index === undefined ? kind : `${kind} ${index}`));
}

function repairs(listing: Listing, memory: AppliedState = MEMORY) {
  const differences = compare(listing, memory);
  return { leader: repairFor(differences, listing, true), follower: repairFor(differences, listing, false) };
}

describe('the comparison of etcd with the state in memory', () => {
  it('finds no differences in equal states', () => {
    assert.deepEqual(kinds(LISTING), []);
    assert.deepEqual(repairs(LISTING), { leader: NOTHING, follower: NOTHING });
    // Etcd has one entry more than the memory, and one before the snapshot that is not deleted yet.
    const leftover = { number: 2, modRevision: 20, version: 1 };
    assert.deepEqual(
      kinds({ ...LISTING, entries: [leftover, ...LISTING.entries] }, { ...MEMORY, index: 7 }),
      [],
    );
    assert.deepEqual(
      kinds({ ...SOUND, lastIndex: 0, entries: [], snapshot: undefined }, { ...MEMORY, index: 0 }),
      [],
    );
  });

  it('finds missing entries, for which the leader writes a snapshot', async () => {
    await fc.assert(
      fc.property(fc.subarray([4, 5, 6, 7, 8], { minLength: 1 }), (missing) => {
        const entries = LISTING.entries.filter(({ number }) => !missing.includes(number ?? 0));
        const listing = { ...LISTING, entries };
        assert.deepEqual(
          kinds(listing),
          missing.map((index) => `entry-missing ${index}`),
        );
        assert.deepEqual(repairs(listing), {
          leader: { ...NOTHING, writesSnapshot: true },
          follower: NOTHING,
        });
      }),
    );
  });

  it('finds modified entries and replaced ones', () => {
    // Only a deleted and created entry may belong to another history. A follower must not load a modified one.
    const changes = [
      [{ version: 2 }, false],
      [{ modRevision: 99 }, true],
      [{ version: 2, modRevision: 99 }, false],
    ] as const;
    for (const [change, reloads] of changes) {
      const entries = LISTING.entries.map((entry) => (entry.number === 6 ? { ...entry, ...change } : entry));
      assert.deepEqual(kinds({ ...LISTING, entries }), ['entry-changed 6']);
      assert.deepEqual(repairs({ ...LISTING, entries }), {
        leader: { ...NOTHING, writesSnapshot: true },
        follower: { ...NOTHING, reloads },
      });
    }
  });

  it('finds unknown keys, which the next leader removes', () => {
    for (const number of [9, undefined]) {
      const listing = { ...LISTING, entries: [...LISTING.entries, { number, modRevision: 90, version: 1 }] };
      assert.deepEqual(kinds(listing), [number === undefined ? 'foreign-key' : 'foreign-key 9']);
      assert.deepEqual(repairs(listing), { leader: { ...NOTHING, stepsDown: true }, follower: NOTHING });
    }
  });

  it('finds an invalid head', () => {
    assert.deepEqual(kinds({ ...LISTING, isHeadValid: false }), ['head-damaged']);
    assert.equal(repairs({ ...LISTING, isHeadValid: false }).leader.stepsDown, true);
  });

  it('finds a snapshot with missing, additional or modified chunks, or without a valid reference', () => {
    const pieces = LISTING.snapshot?.found ?? [];
    const damaged = [
      pieces.slice(1),
      [],
      [...pieces, { number: 2, modRevision: 35, version: 1 }],
      pieces.map((piece) => ({ ...piece, version: 2 })),
    ];
    for (const found of damaged) {
      const listing = { ...LISTING, snapshot: { index: 3, chunks: 2, found } };
      assert.deepEqual(kinds(listing), ['snapshot-damaged 3']);
      assert.deepEqual(repairs(listing), { leader: { ...NOTHING, writesSnapshot: true }, follower: NOTHING });
    }
    assert.deepEqual(kinds({ ...LISTING, isLatestValid: false, snapshot: undefined }), ['snapshot-damaged']);
  });

  it('lets a follower discard entries that etcd lost only after a leader has stored the end of the log', () => {
    const ahead = { ...MEMORY, index: 12 };
    assert.deepEqual(kinds(LISTING, ahead), ['etcd-behind-memory 8']);
    assert.deepEqual(repairs(LISTING, ahead), {
      leader: { ...NOTHING, stepsDown: true },
      follower: { ...NOTHING, reloads: true },
    });
    assert.deepEqual(repairs({ ...LISTING, isLeaderSettled: false }, ahead).follower, NOTHING);
  });

  it('returns a limited number of differences', () => {
    assert.equal(kinds({ ...LISTING, lastIndex: 1_000_000, entries: [] }).length, 100);
  });
});
