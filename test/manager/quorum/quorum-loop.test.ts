import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type ErrorCode, SkepError } from '../../../lib/errors.ts';
import { startQuorumLoop } from '../../../manager/quorum/quorum-loop.ts';
import { createLogRecord, createManualClock, createTestStore, put } from '../dispatcher/cluster-fixture.ts';
import { CLUSTER, createModelQuorum, demoted, managerNode } from './quorum-samples.ts';

const A = managerNode('a', 1, { leader: true });
const B = managerNode('b', 2);
const C = managerNode('c', 3);

/** Starts three voting managers, with the loop on the first one. */
async function openLoop(hearsOthers = () => true) {
  const time = createManualClock();
  const record = createLogRecord();
  const store = createTestStore(time.clock.nowMs);
  const quorum = createModelQuorum({ raftId: 1, nodeId: 'a' });
  quorum.put(2, 'b', true);
  quorum.put(3, 'c', true);
  await put(store, CLUSTER, A, B, C);
  let reads = 0;
  const control = {
    ...quorum.control,
    members: () => {
      reads++;
      return quorum.control.members();
    },
  };
  const loop = startQuorumLoop({
    store,
    quorum: control,
    nodeId: 'a',
    hearsOthers,
    log: record.log,
    ...time,
  });
  return { time, store, quorum, loop, record, reads: () => reads };
}

const failure = (code: ErrorCode) => new SkepError(code, `refused as ${code}`);

describe('the quorum loop', () => {
  it('makes one change after another until the members match the managers', async () => {
    const { time, store, quorum, loop } = await openLoop();
    await put(store, demoted(B), managerNode('d', 4));
    quorum.put(4, 'd', false);
    await time.advance(5_000);
    assert.deepEqual(quorum.steps, ['promote 4', 'remove 2']);
    assert.equal(store.view().nodes.get('b')?.manager, undefined);
    assert.deepEqual(quorum.violations, []);
    loop.close();
  });

  for (const [when, heardMs, patientMs] of [
    ['any more', 3_000, 4_000],
    ['in its term', 0, 40_000],
  ] as const) {
    it(`hands over if no node reaches the leader ${when}`, async (t) => {
      let hears = heardMs > 0;
      const { time, quorum, loop } = await openLoop(() => hears);
      t.after(loop.close);
      await time.advance(heardMs);
      hears = false;
      await time.advance(patientMs);
      assert.deepEqual(quorum.steps, []);
      await time.advance(7_000);
      assert.equal(quorum.steps[0], 'transfer 2');
    });
  }

  it('rarely reads the members when other objects in the store change', async () => {
    const { time, store, quorum, loop, reads } = await openLoop();
    await time.advance(1_000);
    const before = reads();
    for (let change = 0; change < 100; change++) {
      await put(store, { ...CLUSTER, routerSubnet: `10.0.${change}.0/24` });
      await time.advance(10);
    }
    assert.ok(reads() - before <= 3, `${reads() - before} looks in a second`);
    assert.deepEqual(quorum.steps, []);
    loop.close();
  });

  it('repeats a failed change with increasing delays, and logs one warning', async () => {
    const { time, store, quorum, loop, record } = await openLoop();
    quorum.refuse(...Array.from({ length: 6 }, () => failure('FAILED_PRECONDITION')));
    await put(store, demoted(B));
    await time.advance(2_000);
    assert.deepEqual(quorum.steps, []);
    await time.advance(40_000);
    assert.deepEqual(quorum.steps, ['remove 2']);
    const warnings = record.lines.filter(({ level }) => level === 'warn');
    assert.equal(warnings.length, 1);
    assert.match(JSON.stringify(warnings), /remove 2.*refused as FAILED_PRECONDITION/);
    loop.close();
  });

  it('logs no warning if leadership moves or another change is in progress', async () => {
    const { time, store, quorum, loop, record } = await openLoop();
    quorum.refuse(...Array.from({ length: 5 }, () => failure('UNAVAILABLE')), failure('NOT_LEADER'));
    await put(store, demoted(B));
    await time.advance(40_000);
    assert.deepEqual(quorum.steps, ['remove 2']);
    assert.ok(record.lines.every(({ level }) => level === 'debug' || level === 'info'));
    loop.close();
  });

  it('continues with another change if one fails', async () => {
    const { time, store, quorum, loop } = await openLoop();
    quorum.refuse(failure('FAILED_PRECONDITION'));
    quorum.put(4, 'd', false);
    await put(store, demoted(B), managerNode('d', 4));
    await time.advance(100);
    assert.deepEqual(quorum.steps, ['remove 2']);
    await time.advance(1_000);
    assert.deepEqual(quorum.steps, ['remove 2', 'promote 4']);
    loop.close();
  });

  it('limits repeated changes that have no effect', async () => {
    const { time, store, quorum, loop, record } = await openLoop();
    const transfers = () =>
      record.lines.filter(({ message }) => message.includes('Transferred leadership')).length;
    await put(store, demoted(A));
    const { control } = quorum;
    await time.advance(100);
    assert.deepEqual(quorum.steps, ['transfer 2']);
    // The first manager becomes the leader again after each transfer.
    for (let round = 0; round < 20; round++) {
      quorum.lead(1);
      await time.advance(100);
    }
    assert.equal(control.raftId, 1);
    assert.ok(transfers() <= 5, `${transfers()} transfers in two seconds`);
    loop.close();
  });

  it('logs once that a member cannot be removed yet', async () => {
    const { time, store, quorum, loop, record } = await openLoop();
    const member = quorum.members.get(3);
    assert.ok(member !== undefined);
    member.isUp = false;
    await put(store, demoted(B));
    await time.advance(10_000);
    assert.deepEqual(quorum.steps, []);
    assert.equal(store.view().nodes.get('c')?.manager?.reachability, 'unreachable');
    assert.equal(
      record.lines.filter(({ message }) => /Member 2 of node b cannot be removed yet/.test(message)).length,
      1,
    );
    member.isUp = true;
    await time.advance(2_000);
    assert.deepEqual(quorum.steps, ['remove 2']);
    assert.equal(store.view().nodes.get('c')?.manager?.reachability, 'reachable');
    loop.close();
  });

  it('accepts that a member was already removed', async () => {
    const { time, store, quorum, loop, record } = await openLoop();
    quorum.refuse(failure('NOT_FOUND'));
    await put(store, demoted(B));
    await time.advance(3_000);
    assert.deepEqual(quorum.steps, ['remove 2']);
    assert.ok(record.lines.every(({ level }) => level !== 'warn'));
    loop.close();
  });

  it('makes no changes after it is closed', async () => {
    const { time, store, quorum, loop, reads } = await openLoop();
    loop.close();
    const before = reads();
    await put(store, demoted(B));
    await time.advance(10_000);
    assert.equal(reads(), before);
    assert.deepEqual(quorum.steps, []);
  });
});
