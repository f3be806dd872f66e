import assert from 'node:assert/strict';
import { readdir, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { describe, it } from 'node:test';
import { EMPTY_CONF_STATE } from '../../../../manager/raft/core/message.ts';
import { openDiskLog } from '../../../../manager/raft/disk-log.ts';
import { openMemberData } from '../../../../manager/raft/member/member-data.ts';
import { forceSingleVoter, seedMember } from '../../../../manager/raft/member/member-rescue.ts';
import { openNewestSnapshot, writeSnapshot } from '../../../../manager/raft/snapshot-file.ts';
import { eventually } from '../../../harness/eventually.ts';
import { withFolder } from '../../../harness/folder.ts';
import { refusal } from '../../../harness/refusal.ts';
import { numberParts } from '../number-parts.ts';
import { entriesOf, filesOf, KEY } from '../raft-samples.ts';
import { type ChildMember, type NumberCluster, type NumberState, withCluster } from './number-cluster.ts';

const log = (): void => {};
const ADDRESS = { address: '127.0.0.1:1', commonName: 'node-1' };

/** Creates the data of member 1 of three, with uncommitted entries in its log. */
async function makeFolder(folder: string): Promise<void> {
  const confState = { ...EMPTY_CONF_STATE, voters: [1, 2, 3] };
  const description = { confState, addresses: { 2: { address: 'two:1' } }, hasState: true };
  const id = { index: 1, term: 1 };
  await writeSnapshot(folder, KEY, { ...id, origin: 'received', description }, numberParts([7]));
  const diskLog = await openDiskLog({ folder, key: KEY, log, afterIndex: 1, received: id, replay: log });
  await diskLog.append(entriesOf(2, ['a', 'b', 'c']), { term: 5, vote: 2, commit: 2 });
  await diskLog.close();
}

async function contentOf(folder: string) {
  const data = await openMemberData({ folder, key: KEY, id: 1, peers: {} }, log);
  await data.snapshot?.close();
  await data.diskLog.close();
  const { storage } = data;
  const entries = storage.entries(2, storage.lastIndex() + 1, Number.POSITIVE_INFINITY) ?? [];
  return { hardState: storage.initialState().hardState, entries, addresses: data.addresses };
}

async function hasAll(member: ChildMember, last: number): Promise<NumberState> {
  return eventually(`member ${member.id} has all numbers up to ${last}`, async () => {
    const state = await member.ask<NumberState>({ kind: 'numbers' });
    const found = new Set(state.numbers);
    return Array.from({ length: last }, (_, place) => place + 1).every((value) => found.has(value))
      ? state
      : undefined;
  });
}

async function write(cluster: NumberCluster, first: number, last: number): Promise<void> {
  const leader = await cluster.leader();
  for (let value = first; value <= last; value++) await leader.ask({ kind: 'propose', value });
}

async function join(cluster: NumberCluster, leader: ChildMember, id: number): Promise<ChildMember> {
  const member = await cluster.start(id, { isFounder: false });
  const change = (request: Parameters<ChildMember['ask']>[0]): Promise<boolean> =>
    leader.ask(request).then(
      () => true,
      (error: Error) => {
        // These errors occur right after an election, and during another change.
        if (!/in progress|no snapshot for|not in time/.test(error.message)) throw error;
        return false;
      },
    );
  await eventually('the member is added', () =>
    change({ kind: 'add', memberId: id, address: cluster.addressOf(id) }),
  );
  await eventually('the member is promoted', () => change({ kind: 'promote', memberId: id }));
  return member;
}

describe('forceSingleVoter, for a member without a quorum,', () => {
  it('makes the member the only voter, and commits its whole log with a higher term', () =>
    withFolder(async (folder) => {
      await makeFolder(folder);
      const before = await contentOf(folder);
      const rescued = await forceSingleVoter({ folder, key: KEY, id: 1, ...ADDRESS, log });
      const { hardState, entries } = await contentOf(folder);
      assert.deepEqual(rescued.removed, [2, 3]);
      assert.deepEqual(entries.slice(0, 3), before.entries);
      assert.deepEqual(hardState, { term: 6, vote: 1, commit: rescued.lastIndex });
      assert.equal(entries.at(-1)?.index, rescued.lastIndex);
      assert.ok(entries.slice(3).every(({ term }) => term === 6));
    }));

  it('can be repeated, also after a crash during the first attempt', () =>
    withFolder(async (folder) => {
      await makeFolder(folder);
      const before = await contentOf(folder);
      await writeFile(path.join(folder, 'log-0000000000000009.segment.tmp'), 'half of the new segment');
      assert.deepEqual(await contentOf(folder), before);
      await forceSingleVoter({ folder, key: KEY, id: 1, ...ADDRESS, log });
      const again = await forceSingleVoter({ folder, key: KEY, id: 1, ...ADDRESS, log });
      assert.deepEqual(again.removed, []);
      assert.equal((await contentOf(folder)).hardState.term, 7);
    }));

  it('is refused without data, with those of another member, or if they are damaged', () =>
    withFolder(async (folder) => {
      const rescue = (id: number, where = folder) =>
        forceSingleVoter({ folder: where, key: KEY, id, ...ADDRESS, log });
      await assert.rejects(rescue(1), refusal('FAILED_PRECONDITION', /contains no data/));
      const missing = path.join(folder, 'missing');
      await assert.rejects(rescue(1, missing), refusal('FAILED_PRECONDITION', /cannot read/));
      assert.equal((await readdir(folder)).includes('missing'), false);
    }).then(() =>
      withFolder(async (folder) => {
        await makeFolder(folder);
        const rescue = (id: number) => forceSingleVoter({ folder, key: KEY, id, ...ADDRESS, log });
        const before = await contentOf(folder);
        await assert.rejects(rescue(9), refusal('FAILED_PRECONDITION', /does not belong to member 9/));
        assert.deepEqual(await contentOf(folder), before);
        const [segment] = await filesOf(folder, 'log-');
        await writeFile(segment ?? '', 'no log');
        await assert.rejects(rescue(1), refusal('DATA_LOSS', /at offset 0/));
      }),
    ));
});

describe('seedMember', () => {
  it('creates the data of a single voter from a state, and does not replace existing data', () =>
    withFolder(async (folder) => {
      const seed = { folder, key: KEY, id: 1, ...ADDRESS, index: 70 };
      const interrupted = (function* () {
        yield* numberParts([1]);
        throw new Error('cut off');
      })();
      await assert.rejects(seedMember({ ...seed, parts: interrupted }), /cut off/);
      assert.deepEqual(await filesOf(folder, ''), []);
      await seedMember({ ...seed, parts: numberParts([1, 2]) });
      const snapshot = await openNewestSnapshot(folder, KEY);
      await snapshot?.close();
      assert.deepEqual(snapshot?.description?.confState.voters, [1]);
      assert.deepEqual(snapshot?.description?.addresses, { 1: ADDRESS });
      await assert.rejects(
        seedMember({ ...seed, parts: [] }),
        refusal('FAILED_PRECONDITION', /already contains the data of a manager/),
      );
    }));
});

describe('a cluster that is restored from one member or a backup', () => {
  it('has every acknowledged write, and accepts new members', () =>
    withCluster(
      [1, 2, 3],
      async (cluster) => {
        for (const id of [1, 2, 3]) await cluster.start(id, { snapshotEveryEntries: 30 });
        await write(cluster, 1, 50);
        const remaining = await cluster.follower();
        const lost = [...cluster.members.values()].filter((member) => member !== remaining);
        await Promise.all(lost.map((member) => member.kill()));
        await remaining.kill();
        const { id, folder } = remaining;
        const rescued = await forceSingleVoter({ folder, key: KEY, id, address: cluster.addressOf(id), log });
        assert.equal(rescued.removed.length, 2);
        const alone = await cluster.start(id);
        await eventually('the member is the leader', () => alone.isLeader());
        await hasAll(alone, 50);
        await write(cluster, 51, 55);
        for (const newId of [4, 5]) await hasAll(await join(cluster, alone, newId), 55);
        // A member that does not know the new configuration would wait for the one that stops.
        for (const member of cluster.members.values()) {
          await eventually(`member ${member.id} knows all three members`, async () => {
            const { confState } = await member.ask<{ confState: { voters: number[] } }>({ kind: 'status' });
            return confState.voters.join() === [id, 4, 5].sort().join();
          });
        }
        await alone.kill();
        await write(cluster, 56, 57);
      },
      [4, 5],
    ));

  it('continues after the index of the backup, and accepts new members', () =>
    withCluster(
      [1],
      async (cluster) => {
        const seed = { folder: cluster.folderOf(1), key: KEY, id: 1, address: cluster.addressOf(1) };
        const numbers = Array.from({ length: 40 }, (_, place) => place + 1);
        await seedMember({ ...seed, index: 100, parts: numberParts(numbers) });
        const first = await cluster.start(1);
        const leader = await cluster.leader();
        await hasAll(leader, 40);
        assert.ok((await leader.ask<number>({ kind: 'propose', value: 41 })) > 100);
        await hasAll(await join(cluster, leader, 2), 41);
        await first.kill();
        const again = await cluster.start(1);
        await hasAll(again, 41);
      },
      [2],
    ));
});
