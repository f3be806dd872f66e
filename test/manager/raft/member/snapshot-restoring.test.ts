import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { EMPTY_CONF_STATE } from '../../../../manager/raft/core/message.ts';
import { createApplicationChannel } from '../../../../manager/raft/member/snapshots.ts';
import type { SnapshotReader } from '../../../../manager/raft/snapshot-file.ts';

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('the restoration of a state', () => {
  it('stops after all snapshots are closed, the current one and waiting ones', async () => {
    const closing: (() => void)[] = [];
    const snapshot = {
      index: 1,
      description: { confState: EMPTY_CONF_STATE, addresses: {}, hasState: true },
      parts: async function* () {
        yield Buffer.from('part');
        yield Buffer.from('part');
      },
      close: () => new Promise<void>((resolve) => void closing.push(resolve)),
    } as Partial<SnapshotReader> as SnapshotReader;
    const channel = createApplicationChannel(
      () => undefined,
      (thrown) => assert.fail(String(thrown)),
    );
    channel.restore(snapshot);
    channel.restore(snapshot);
    await turn();
    let isStopped = false;
    const stopping = channel.stop().then(() => {
      isStopped = true;
    });
    await turn();
    assert.equal(closing.length, 2);
    closing[0]?.();
    await turn();
    assert.equal(isStopped, false);
    closing[1]?.();
    await stopping;
  });

  it('closes a snapshot that arrives after the stop', async () => {
    let closings = 0;
    const snapshot = { close: async () => void closings++ } as Partial<SnapshotReader> as SnapshotReader;
    const channel = createApplicationChannel(
      () => assert.fail('nothing is sent after the stop'),
      (thrown) => assert.fail(String(thrown)),
    );
    await channel.stop();
    channel.restore(snapshot);
    channel.restore(snapshot);
    await turn();
    assert.equal(closings, 2);
    await channel.idle();
  });
});
