import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  addInflight,
  becomeProbe,
  becomeReplicate,
  becomeSnapshot,
  canBumpCommit,
  createInflights,
  createProgress,
  freeInflights,
  isInflightsFull,
  isPaused,
  maybeDecrease,
  maybeUpdate,
  noteSentEntries,
  type Progress,
  resetInflights,
} from '../../../../manager/raft/core/tracker.ts';

type InflightStep = { readonly kind: 'add' | 'free' | 'reset'; readonly amount: number };
const inflightSteps = fc.array(
  fc.record<InflightStep>({
    kind: fc.constantFrom('add', 'add', 'add', 'free', 'reset'),
    amount: fc.integer({ min: 0, max: 6 }),
  }),
  { maxLength: 60 },
);

describe('the window of messages in flight', () => {
  it('is a queue with limits on the number of messages and bytes', async () => {
    const limits = [fc.integer({ min: 1, max: 12 }), fc.constantFrom(0, 5, 20)] as const;
    await fc.assert(
      fc.property(...limits, inflightSteps, (maxMessages, maxBytes, steps) => {
        const inflights = createInflights(maxMessages, maxBytes);
        let model: { index: number; bytes: number }[] = [];
        let index = 0;
        for (const { kind, amount } of steps) {
          if (kind === 'reset') {
            resetInflights(inflights);
            model = [];
          } else if (kind === 'free') {
            freeInflights(inflights, index - amount);
            model = model.filter((message) => message.index > index - amount);
          } else if (!isInflightsFull(inflights)) {
            index++;
            addInflight(inflights, index, amount);
            model.push({ index, bytes: amount });
          }
          const bytes = model.reduce((sum, message) => sum + message.bytes, 0);
          assert.equal(inflights.count, model.length);
          assert.equal(inflights.bytes, bytes);
          const isFull = model.length >= maxMessages || (maxBytes > 0 && bytes >= maxBytes);
          assert.equal(isInflightsFull(inflights), isFull);
        }
      }),
    );
  });

  it('refuses messages above the limit', () => {
    const inflights = createInflights(1, 0);
    addInflight(inflights, 1, 1);
    assert.throws(() => addInflight(inflights, 2, 1), /window is full/);
  });
});

function newProgress(next: number, maxInflightMessages = 3): Progress {
  return createProgress({
    match: 0,
    next,
    isLearner: false,
    isRecentlyActive: true,
    maxInflightMessages,
    maxInflightBytes: 0,
  });
}

type Operation = (progress: Progress, amount: number) => void;
const STEPS: Readonly<Record<string, Operation>> = {
  send: (progress, amount) => {
    if (!isPaused(progress)) noteSentEntries(progress, progress.inflights.count < 3 ? amount : 0, amount);
  },
  acknowledge: (progress, amount) => {
    const index = Math.min(progress.match + amount, progress.next - 1);
    if (!maybeUpdate(progress, index)) return;
    if (progress.state === 'StateProbe') becomeReplicate(progress);
    else freeInflights(progress.inflights, index);
  },
  refuse: (progress, amount) => {
    if (maybeDecrease(progress, progress.next - 1 - (amount % 2), progress.next - amount)) {
      if (progress.state === 'StateReplicate') becomeProbe(progress);
    }
  },
  snapshot: (progress, amount) => becomeSnapshot(progress, progress.match + amount),
  probe: becomeProbe,
};

describe('the replication progress of a member', () => {
  it('always has a next index above the match, and pauses while it waits for a snapshot', async () => {
    const steps = fc.array(fc.tuple(fc.constantFrom(...Object.keys(STEPS)), fc.integer({ min: 0, max: 5 })));
    await fc.assert(
      fc.property(steps, (operations) => {
        const progress = newProgress(5);
        let match = 0;
        for (const [name, amount] of operations) {
          STEPS[name]?.(progress, amount);
          assert.ok(
            progress.match < progress.next,
            `${name}: match ${progress.match}, next ${progress.next}`,
          );
          assert.ok(progress.match >= match, 'the match never decreases');
          assert.ok(
            progress.state !== 'StateProbe' || progress.inflights.count === 0,
            'no messages are in flight in state StateProbe',
          );
          assert.equal(progress.pendingSnapshot > 0 && progress.state !== 'StateSnapshot', false);
          if (progress.state === 'StateSnapshot') assert.ok(isPaused(progress));
          match = progress.match;
        }
      }),
    );
  });

  it('sends one message at a time in state StateProbe', () => {
    const progress = newProgress(5);
    noteSentEntries(progress, 2, 10);
    assert.ok(isPaused(progress));
    assert.equal(progress.next, 5);
  });

  it('sends messages until the window is full in state StateReplicate', () => {
    const progress = newProgress(1);
    becomeReplicate(progress);
    for (let sent = 0; sent < 3; sent++) {
      assert.ok(!isPaused(progress));
      noteSentEntries(progress, 2, 10);
    }
    assert.ok(isPaused(progress));
    assert.equal(progress.next, 7);
  });

  it('continues after a delivered snapshot, or after the match if the snapshot failed', () => {
    const delivered = newProgress(2);
    becomeSnapshot(delivered, 9);
    becomeProbe(delivered);
    assert.equal(delivered.next, 10);
    const failed = newProgress(2);
    becomeSnapshot(failed, 9);
    failed.pendingSnapshot = 0;
    becomeProbe(failed);
    assert.equal(failed.next, 1);
  });

  it('ignores a rejection of an earlier probe', () => {
    const progress = newProgress(10);
    assert.equal(maybeDecrease(progress, 5, 3), false);
    assert.equal(progress.next, 10);
    assert.equal(maybeDecrease(progress, 9, 3), true);
    assert.equal(progress.next, 4);
  });

  it('requires a new commit index only if the member can use it', () => {
    const progress = newProgress(10);
    progress.sentCommit = 9;
    assert.equal(canBumpCommit(progress, 12), false);
    progress.sentCommit = 7;
    assert.equal(canBumpCommit(progress, 12), true);
    assert.equal(canBumpCommit(progress, 7), false);
  });
});
