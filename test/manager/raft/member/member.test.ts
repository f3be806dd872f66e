import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { describe, it } from 'node:test';
import { eventually } from '../../../harness/eventually.ts';
import { filesOf } from '../raft-samples.ts';
import {
  type ChildMember,
  type ChildSettings,
  type NumberCluster,
  type NumberState,
  withCluster,
} from './number-cluster.ts';

const THREE = [1, 2, 3];

async function startAll(cluster: NumberCluster, settings: ChildSettings = {}): Promise<void> {
  await Promise.all(THREE.map((id) => cluster.start(id, settings)));
}

/** Repeats the proposal until a leader accepts it. It can be stored twice if the first result is unknown. */
async function write(cluster: NumberCluster, value: number): Promise<void> {
  await eventually(`${value} written`, async () => {
    const leader = await cluster.leader();
    return leader.ask<number>({ kind: 'propose', value }).catch(() => undefined);
  });
}

/**
 * Repeats a change of the members while another one is in progress, until a snapshot exists, or until the voters have
 * answered the leader since its last check of the quorum.
 */
async function change(leader: ChildMember, request: Parameters<ChildMember['ask']>[0]): Promise<void> {
  await eventually('a change of the members', async () => {
    try {
      await leader.ask(request);
      return true;
    } catch (thrown) {
      if (thrown instanceof Error && /try again in a moment|not a quorum/.test(thrown.message))
        return undefined;
      throw thrown;
    }
  });
}

async function writeRange(cluster: NumberCluster, first: number, last: number): Promise<void> {
  const values = Array.from({ length: last - first + 1 }, (_, place) => first + place);
  await Promise.all(values.map((value) => write(cluster, value)));
}

async function hasAll(member: ChildMember, last: number): Promise<NumberState> {
  return eventually(`member ${member.id} has everything up to ${last}`, async () => {
    const state = await member.ask<NumberState>({ kind: 'numbers' });
    const found = new Set(state.numbers);
    const isWhole = Array.from({ length: last }, (_, place) => place + 1).every((value) => found.has(value));
    return isWhole ? state : undefined;
  });
}

describe('three members', () => {
  it('keep every acknowledged write when the leader is killed, and update it after its restart', () =>
    withCluster(THREE, async (cluster) => {
      await startAll(cluster);
      await writeRange(cluster, 1, 40);
      const old = await cluster.leader();
      await old.kill();
      await writeRange(cluster, 41, 60);
      const back = await cluster.start(old.id);
      const states = await Promise.all([...cluster.members.values()].map((member) => hasAll(member, 60)));
      assert.equal(states.length, 3);
      await write(cluster, 61);
      const { numbers } = await back.ask<NumberState>({ kind: 'read' });
      assert.ok(numbers.includes(61), 'a read includes all acknowledged writes');
    }));

  it('return the latest write in a read on a follower', () =>
    withCluster(THREE, async (cluster) => {
      await startAll(cluster);
      await writeRange(cluster, 1, 5);
      const follower = await cluster.follower();
      for (let value = 6; value <= 15; value++) {
        await write(cluster, value);
        const { numbers } = await follower.ask<NumberState>({ kind: 'read' });
        assert.equal(numbers.at(-1), value);
      }
    }));

  it('transfer leadership on request, and when the leader stops', () =>
    withCluster(THREE, async (cluster) => {
      await startAll(cluster);
      await write(cluster, 1);
      const first = await cluster.leader();
      const next = await cluster.follower();
      await first.ask({ kind: 'transfer', memberId: next.id });
      await eventually('the next member is the leader', () => next.isLeader());
      await assert.rejects(first.ask({ kind: 'propose', value: 2 }), /is not the leader/);
      await next.ask({ kind: 'close' });
      await write(cluster, 3);
      await assert.rejects(
        (await cluster.leader()).ask({ kind: 'transfer', memberId: 9 }),
        /cannot transfer leadership to member 9/,
      );
    }));

  it('send a snapshot to a follower that is behind the compacted log', () =>
    withCluster(THREE, async (cluster) => {
      const limits = { snapshotEveryEntries: 20, retainEntries: 5 };
      await startAll(cluster, limits);
      await writeRange(cluster, 1, 10);
      const follower = await cluster.follower();
      await follower.kill();
      for (let first = 11; first < 100; first += 10) await writeRange(cluster, first, first + 9);
      const back = await cluster.start(follower.id, limits);
      const { restores } = await hasAll(back, 100);
      assert.ok(restores >= 1);
      await back.kill();
      const again = await cluster.start(follower.id, limits);
      await writeRange(cluster, 101, 110);
      await hasAll(again, 110);
    }));

  it('remove uncommitted entries from the disk of a former leader', () =>
    withCluster(THREE, async (cluster) => {
      await startAll(cluster);
      await writeRange(cluster, 1, 5);
      const old = await cluster.leader();
      const others = [...cluster.members.values()].filter((member) => member !== old);
      await Promise.all(others.map((member) => member.kill()));
      const lost = [901, 902, 903].map((value) =>
        assert.rejects(old.ask({ kind: 'propose', value }), 'the proposal is not committed'),
      );
      await eventually('the entries are in its log', async () => {
        const { lastIndex, commit } = await old.ask<{ lastIndex: number; commit: number }>({
          kind: 'status',
        });
        return lastIndex >= commit + 3;
      });
      await old.kill();
      await Promise.all(lost);
      await Promise.all(others.map(({ id }) => cluster.start(id)));
      await writeRange(cluster, 6, 10);
      const back = await cluster.start(old.id);
      await hasAll(back, 10);
      await back.kill();
      const again = await cluster.start(old.id);
      await writeRange(cluster, 11, 12);
      const expected = await hasAll(await cluster.leader(), 12);
      assert.deepEqual((await hasAll(again, 12)).numbers, expected.numbers);
      assert.equal(expected.numbers.includes(901), false);
    }));

  it('accept a learner, promote it when it is up to date, and remove another member', () =>
    withCluster(
      THREE,
      async (cluster) => {
        await startAll(cluster);
        await writeRange(cluster, 1, 30);
        const leader = await cluster.leader();
        const joining = await cluster.start(4, { isFounder: false });
        await change(leader, { kind: 'add', memberId: 4, address: cluster.addressOf(4) });
        await change(leader, { kind: 'promote', memberId: 4 });
        await hasAll(joining, 30);
        const leaving = await cluster.follower();
        await change(leader, { kind: 'remove', memberId: leaving.id });
        const { confState } = await leader.ask<{ confState: { voters: number[]; learners: number[] } }>({
          kind: 'status',
        });
        assert.deepEqual(
          [confState.voters.includes(4), confState.voters.includes(leaving.id)],
          [leaving.id !== 4, false],
        );
        await assert.rejects(leader.ask({ kind: 'promote', memberId: 77 }), /has no member 77/);
        await assert.rejects(
          leader.ask({ kind: 'add', memberId: leader.id, address: 'x:1' }),
          /already exists/,
        );
      },
      [4],
    ));
});

/** Member 1 writes this many numbers alone, and is killed. Returns the latest file of its log. */
async function killAfter(cluster: NumberCluster, count: number) {
  const first = await cluster.start(1);
  await writeRange(cluster, 1, count);
  await first.kill();
  const file = (await filesOf(first.folder, 'log-')).at(-1);
  assert.ok(file !== undefined);
  return { file, whole: await readFile(file) };
}

describe('a single member', () => {
  it('becomes the leader, keeps its entries after a kill, and discards an incomplete last record', () =>
    withCluster([1], async (cluster) => {
      const { file, whole } = await killAfter(cluster, 20);
      await writeFile(file, Buffer.concat([whole, Buffer.from('SR\u0001')]));
      const again = await cluster.start(1);
      await hasAll(again, 20);
      await write(cluster, 21);
    }));

  it('does not start if a bit in its log changed, and reports the position', () =>
    withCluster([1], async (cluster) => {
      const { file, whole: bytes } = await killAfter(cluster, 5);
      const middle = Math.floor(bytes.byteLength / 2);
      bytes[middle] = (bytes[middle] ?? 0) ^ 4;
      await writeFile(file, bytes);
      await assert.rejects(cluster.start(1), /the log is damaged in .*\.segment at offset \d+/);
    }));
});
