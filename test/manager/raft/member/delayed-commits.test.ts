import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { type Message, type MessageFields, makeMessage } from '../../../../manager/raft/core/message.ts';
import {
  createDelayedCommits,
  delayCommit,
  takeDelayed,
} from '../../../../manager/raft/member/peer-sender.ts';

const ENTRY = { term: 3, index: 8, type: 'EntryNormal', data: new Uint8Array(1) } as const;

function append(fields: Partial<MessageFields> = {}): Message {
  return makeMessage({ type: 'MsgApp', to: 2, from: 1, term: 3, index: 7, commit: 7, ...fields }, 1);
}

describe('a message with only a new commit index', () => {
  it('is delayed until it is requested', () => {
    const commits = createDelayedCommits();
    const message = append();
    assert.deepEqual(delayCommit(commits, message), []);
    assert.deepEqual(takeDelayed(commits), [message]);
    assert.deepEqual(takeDelayed(commits), []);
  });

  it('is omitted if a message with entries contains the same commit index', () => {
    const commits = createDelayedCommits();
    delayCommit(commits, append());
    const entries = append({ entries: [ENTRY] });
    assert.deepEqual(delayCommit(commits, entries), [entries]);
    assert.deepEqual(takeDelayed(commits), []);
  });

  it('is sent before entries that do not contain the same commit index', () => {
    for (const fields of [{ term: 4 }, { commit: 6 }, { index: 6 }]) {
      const commits = createDelayedCommits();
      const message = append();
      delayCommit(commits, message);
      const entries = append({ ...fields, entries: [ENTRY] });
      assert.deepEqual(delayCommit(commits, entries), [message, entries]);
    }
  });

  it('is delayed separately for each member', () => {
    const commits = createDelayedCommits();
    const [second, third] = [append(), append({ to: 3 })];
    delayCommit(commits, second);
    delayCommit(commits, third);
    assert.deepEqual(takeDelayed(commits), [second, third]);
  });

  it('does not delay other kinds of messages', () => {
    const commits = createDelayedCommits();
    delayCommit(commits, append());
    for (const type of ['MsgHeartbeat', 'MsgTimeoutNow', 'MsgAppResp', 'MsgVote'] as const) {
      const message = append({ type });
      assert.deepEqual(delayCommit(commits, message), [message]);
    }
  });

  it('is always followed by one with at least the same commit index', async () => {
    const anyMessage = fc.record({
      to: fc.integer({ min: 2, max: 3 }),
      term: fc.integer({ min: 1, max: 3 }),
      index: fc.integer({ min: 1, max: 5 }),
      commit: fc.integer({ min: 1, max: 5 }),
      entries: fc.constantFrom([], [ENTRY]),
    });
    await fc.assert(
      fc.property(fc.array(anyMessage), (all) => {
        const commits = createDelayedCommits();
        const sent = all.map(append).flatMap((message) => delayCommit(commits, message));
        sent.push(...takeDelayed(commits));
        for (const message of all.map(append)) {
          const covered = sent.some(
            (one) =>
              one.to === message.to &&
              one.term === message.term &&
              one.commit >= message.commit &&
              one.index >= message.index &&
              one.entries.length >= message.entries.length,
          );
          assert.ok(covered);
        }
      }),
    );
  });
});
