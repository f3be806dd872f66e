import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { makeMessage } from '../../../../manager/raft/core/message.ts';
import { createConsensus } from '../../../../manager/raft/member/consensus.ts';
import { openMemberData } from '../../../../manager/raft/member/member-data.ts';
import type { RaftMessage } from '../../../../proto/raft-messages.ts';
import { withFolder } from '../../../harness/folder.ts';
import { KEY } from '../raft-samples.ts';

/** Less than the shortest election timeout. */
const TICKS = 8;

/** Returns the types of messages that member 1 of three sends in these ticks after the last heartbeat of the leader. */
async function sentWithoutHeartbeats(folder: string, isListening: boolean): Promise<Set<string>> {
  const settings = {
    folder,
    key: KEY,
    id: 1,
    peers: {},
    bootstrapVoters: [1, 2, 3],
    transport: { listen: '127.0.0.1:0' },
    tickMs: 100,
    snapshotEveryEntries: 1_000,
    snapshotEveryBytes: 1_000_000,
    retainEntries: 100,
  };
  const data = await openMemberData(settings, () => undefined);
  const sent: RaftMessage[] = [];
  const consensus = createConsensus({
    settings,
    data,
    outbox: {
      setAddresses: () => undefined,
      send: (message) => sent.push(message),
      flush: () => undefined,
      sendSnapshot: async () => undefined,
      isListening: async () => isListening,
      close: () => undefined,
    },
    log: () => undefined,
    startId: 'test',
    random: () => 0.5,
    eventLoopDelay: () => ({ p50: 0, p99: 0, p999: 0, max: 0 }),
    post: (message) => {
      if (message.kind === 'restore-part') consensus.handle({ kind: 'restored-part' });
    },
    onFailure: (thrown) => assert.fail(String(thrown)),
  });
  await consensus.restored();
  const heartbeat = makeMessage({ type: 'MsgHeartbeat', from: 2, to: 1, term: 2, commit: 1 });
  consensus.receive([heartbeat as RaftMessage]);
  for (let tick = 0; tick < TICKS; tick++) {
    consensus.tick();
    await nextTurn();
  }
  await consensus.stop();
  await data.diskLog.close();
  return new Set(sent.map(({ type }) => type));
}

describe('a leader without heartbeats', () => {
  it('is replaced before the election timeout if its machine does not respond', () =>
    withFolder(async (folder) => {
      assert.ok((await sentWithoutHeartbeats(folder, false)).has('MsgPreVote'));
    }));

  it('is not replaced early if its machine responds, because the process may only be busy', () =>
    withFolder(async (folder) => {
      assert.ok(!(await sentWithoutHeartbeats(folder, true)).has('MsgPreVote'));
    }));
});
