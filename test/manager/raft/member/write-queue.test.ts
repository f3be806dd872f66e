import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { EntryType } from '../../../../manager/raft/core/entry.ts';
import { createMemoryStorage, EMPTY_SNAPSHOT } from '../../../../manager/raft/core/log/memory-storage.ts';
import { LOCAL_APPEND_THREAD, type Message, makeMessage } from '../../../../manager/raft/core/message.ts';
import type { DiskLog } from '../../../../manager/raft/disk-log.ts';
import { createWriteQueue, type WriteQueue } from '../../../../manager/raft/member/write-queue.ts';
import { withFolder } from '../../../harness/folder.ts';
import { openLog } from '../raft-samples.ts';

/** Returns a request to write one entry, with the current hard state. */
function work(index: number, commit: number, type: EntryType = 'EntryNormal', vote = 1): Message {
  const entries = [{ index, term: 1, type, data: new Uint8Array(1) }];
  return makeMessage(
    { type: 'MsgStorageAppend', to: LOCAL_APPEND_THREAD, entries, term: 1, vote, commit },
    1,
  );
}

function queueOver(diskLog: DiskLog, failures: unknown[]): WriteQueue {
  return createWriteQueue({
    diskLog,
    storage: createMemoryStorage(),
    saveSnapshot: async () => undefined,
    onDone: () => undefined,
    onFailure: (thrown) => failures.push(thrown),
    isSending: () => true,
  });
}

/** Returns the commit index that a restart would find. */
async function storedCommit(folder: string, afterIndex = 0): Promise<number | undefined> {
  const { diskLog } = await openLog(folder, { afterIndex });
  await diskLog.close();
  return diskLog.hardState()?.commit;
}

/** Returns a request to write a snapshot at index 5, and a committed change of the members after it. */
function snapshotAndChange(): Message {
  return { ...work(6, 6, 'EntryConfChangeV2'), snapshot: { ...EMPTY_SNAPSHOT, index: 5, term: 1 } };
}

/** Runs `body` with `write`, which returns the commit index on disk when its requests are stored. */
async function withQueue(
  body: (write: (...jobs: Message[]) => Promise<number | undefined>, diskLog: DiskLog) => Promise<void>,
): Promise<void> {
  await withFolder(async (folder) => {
    const { diskLog } = await openLog(folder);
    const failures: unknown[] = [];
    const queue = queueOver(diskLog, failures);
    await body(async (...jobs) => {
      for (const job of jobs) queue.push(job);
      await queue.idle();
      return await storedCommit(folder);
    }, diskLog);
    assert.deepEqual(failures, []);
    await diskLog.close();
  });
}

describe('the write queue', () => {
  it('stores a commit index that is not far behind', () =>
    withQueue(async (write) => {
      assert.equal(await write(work(1, 0)), 0);
      assert.equal(await write(work(2, 1)), 0);
      for (let index = 3; index <= 200; index++) {
        const onDisk = (await write(work(index, index - 1))) ?? 0;
        assert.ok(index - 1 - onDisk < 64, `at ${index} the disk says ${onDisk}`);
      }
    }));

  it('stores a new vote immediately', () =>
    withQueue(async (write, diskLog) => {
      await write(work(1, 0));
      await write(work(2, 1, 'EntryNormal', 2));
      assert.deepEqual(diskLog.hardState(), { term: 1, vote: 2, commit: 1 });
    }));

  it('stores the commit index immediately if it includes a change of the members', () =>
    withQueue(async (write) => {
      await write(work(1, 0));
      await write(work(2, 1, 'EntryConfChangeV2'));
      assert.equal(await write(work(3, 2)), 2);
      assert.equal(await write(work(4, 3)), 2);
    }));

  it('stores the commit index of a change of the members although no entry follows', () =>
    withQueue(async (write) => {
      await write(work(1, 0, 'EntryConfChangeV2'));
      assert.equal(await write({ ...work(1, 1), entries: [] }), 1);
      await write(work(2, 1));
      assert.equal(await write({ ...work(2, 2), entries: [] }), 1);
    }));

  it('stores the commit index of a change of the members that arrives in the same write', () =>
    withQueue(async (write) => {
      await write(work(1, 0));
      const changes = [2, 3].flatMap((index) => work(index, 2, 'EntryConfChangeV2').entries);
      assert.equal(await write({ ...work(3, 2), entries: changes }), 2);
    }));

  it('stores the commit index of a change of the members that arrives with a snapshot', () =>
    withFolder(async (folder) => {
      const { diskLog } = await openLog(folder);
      const queue = queueOver(diskLog, []);
      queue.push(snapshotAndChange());
      await queue.idle();
      await diskLog.close();
      assert.equal(await storedCommit(folder, 5), 6);
    }));

  it('leaves no commit index beyond the log if it stops between a snapshot and its entries', () =>
    withFolder(async (folder) => {
      const { diskLog } = await openLog(folder);
      const queue = queueOver({ ...diskLog, append: () => Promise.reject(new Error('power cut')) }, []);
      queue.push(snapshotAndChange());
      await queue.idle();
      await diskLog.close();
      assert.equal(await storedCommit(folder, 5), 5);
    }));

  it('writes all waiting requests in order', () =>
    withQueue(async (write, diskLog) => {
      await write(work(1, 0), work(2, 0), work(3, 0));
      assert.equal(diskLog.lastIndex(), 3);
    }));
});
