import assert from 'node:assert/strict';
import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { describe, it } from 'node:test';
import { EMPTY_CONF_STATE } from '../../../../manager/raft/core/message.ts';
import { type DiskLog, openDiskLog } from '../../../../manager/raft/disk-log.ts';
import {
  createKeyRing,
  type KeyOrRing,
  type KeyRing,
  whileWriting,
} from '../../../../manager/raft/keys/key-ring.ts';
import {
  createManagerKeys,
  type ManagerKeys,
  openManagerKeys,
  rotateDataKey,
} from '../../../../manager/raft/keys/manager-keys.ts';
import {
  createKeyRotation,
  filesWithOtherKeys,
  type KeyRotation,
} from '../../../../manager/raft/member/key-rotation.ts';
import { openNewestSnapshot, writeSnapshot } from '../../../../manager/raft/snapshot-file.ts';
import { withFolder } from '../../../harness/folder.ts';
import { refusal } from '../../../harness/refusal.ts';
import { entriesOf, openLog, textsOf } from '../raft-samples.ts';

const OLD = new Uint8Array(32).fill(1);
const NEW = new Uint8Array(32).fill(2);
const UNLOCK_KEY = new Uint8Array(32).fill(3);

/** Writes a snapshot with one part. */
function saveSnapshot(folder: string, key: KeyOrRing, index: number, text: string): Promise<void> {
  const description = { confState: EMPTY_CONF_STATE, addresses: {}, hasState: true };
  return writeSnapshot(folder, key, { index, term: 1, origin: 'own', description }, [Buffer.from(text)]);
}

/** Returns index and text of the newest snapshot. */
async function readSnapshot(folder: string, key: KeyOrRing): Promise<{ index: number; text: string }> {
  const reader = await openNewestSnapshot(folder, key);
  if (reader === undefined) return { index: 0, text: '[]' };
  try {
    const parts: Uint8Array[] = [];
    for await (const part of reader.parts()) parts.push(part);
    return { index: reader.index, text: Buffer.concat(parts).toString() };
  } finally {
    await reader.close();
  }
}

/** Returns the texts of all entries in a copy of the folder, which is opened with its key file. */
async function textsAfterCrash(root: string): Promise<string[]> {
  const copy = await mkdtemp(path.join(os.tmpdir(), 'skep-rotation-test-'));
  try {
    await cp(root, copy, { recursive: true });
    const opened = await openManagerKeys(path.join(copy, 'log.key'), UNLOCK_KEY);
    assert.ok(opened?.kind === 'open');
    const key = createKeyRing(opened.keys.current().dataKeys);
    const folder = path.join(copy, 'raft');
    const { index: afterIndex, text } = await readSnapshot(folder, key);
    const texts = JSON.parse(text) as string[];
    const log = await openDiskLog({
      folder,
      key,
      afterIndex,
      log: () => undefined,
      replay: ({ payload }) => texts.push(Buffer.from(payload).toString()),
    });
    await log.close();
    return texts;
  } finally {
    await rm(copy, { recursive: true, force: true });
  }
}

interface Running {
  readonly keys: ManagerKeys;
  readonly keyRing: KeyRing;
  readonly diskLog: DiskLog;
  readonly texts: string[];
  append(text: string): Promise<void>;
  snapshot(): Promise<void>;
  /** Checks that a copy of the files contains all entries, and counts these checks. */
  crash(): Promise<void>;
  crashes(): number;
}

async function startLog(root: string): Promise<Running> {
  const keys = await createManagerKeys(path.join(root, 'log.key'), null);
  const keyRing = createKeyRing(keys.current().dataKeys);
  const folder = path.join(root, 'raft');
  const texts: string[] = [];
  let crashes = 0;
  const diskLog = await openDiskLog({
    folder,
    key: keyRing,
    afterIndex: 0,
    log: () => undefined,
    replay: () => undefined,
  });
  return {
    keys,
    keyRing,
    diskLog,
    texts,
    append: async (text) => {
      await diskLog.append(entriesOf(texts.length + 1, [text]), { term: 1, vote: 1, commit: texts.length });
      texts.push(text);
    },
    snapshot: async () => {
      await saveSnapshot(folder, keyRing, texts.length, JSON.stringify(texts));
    },
    crash: async () => {
      assert.deepEqual(await textsAfterCrash(root), texts);
      crashes++;
    },
    crashes: () => crashes,
  };
}

/** Runs the rotation until `isOver` returns true. */
async function tickUntil(rotation: KeyRotation, isOver: () => boolean): Promise<void> {
  for (let count = 0; !isOver(); count++) {
    assert.ok(count < 30_000, 'the rotation does not end');
    rotation.tick();
    // The disk needs some time between the ticks.
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
}

describe('the rotation of the encryption key of a running manager', () => {
  it('loses no entries in a crash between any two steps, and leaves no file with the old key', () =>
    withFolder(async (root) => {
      const manager = await startLog(root);
      const folder = path.join(root, 'raft');
      for (const text of ['one', 'two', 'three']) await manager.append(text);
      await manager.snapshot();
      await manager.diskLog.startSegment();
      await manager.append('four');
      const [oldKey] = manager.keys.current().dataKeys;
      let isDone: () => void = () => undefined;
      let steps: Promise<void> = Promise.resolve();
      let stepsLeft = 0;
      const step = (work: () => Promise<void>): void => {
        stepsLeft++;
        steps = steps
          .then(manager.crash)
          .then(work)
          .then(manager.crash)
          .finally(() => stepsLeft--);
      };
      const rotation = createKeyRotation({
        folder,
        keyRing: manager.keyRing,
        log: () => undefined,
        startSegment: () => step(manager.diskLog.startSegment),
        requestSnapshot: () =>
          step(async () => {
            await manager.append('on the way');
            await manager.snapshot();
          }),
        removeCovered: async () => {
          await manager.crash();
          await manager.diskLog.removeThrough(stepsLeft > 0 ? 0 : manager.texts.length - 1);
          await manager.crash();
        },
        onDone: () => isDone(),
      });
      await manager.keys.follow({ unlockKey: UNLOCK_KEY, version: 1 });
      await manager.crash();
      let isOver = false;
      const rotating = rotateDataKey(manager.keys, {
        rotateDataKey: async (key) => {
          await manager.crash();
          await new Promise<void>((resolve) => {
            isDone = resolve;
            rotation.begin(1, key);
          });
          await manager.crash();
        },
      }).finally(() => {
        isOver = true;
      });
      await tickUntil(rotation, () => isOver);
      await Promise.all([rotating, steps]);
      await manager.crash();
      await rotation.stop();
      const { dataKeys } = manager.keys.current();
      assert.equal(dataKeys.length, 1);
      assert.notDeepEqual(dataKeys[0], oldKey);
      assert.deepEqual(await filesWithOtherKeys(folder, dataKeys[0]), []);
      assert.ok(manager.texts.length > 4 && manager.crashes() > 8, `${manager.crashes()} crashes`);
      await manager.diskLog.close();
    }));

  it('starts a new segment even if the current one is empty', () =>
    withFolder(async (folder) => {
      const key = createKeyRing([OLD]);
      const options = { folder, afterIndex: 0, log: () => undefined, replay: () => undefined };
      const diskLog = await openDiskLog({ ...options, key });
      key.add(NEW);
      await diskLog.startSegment();
      await diskLog.removeThrough(0);
      await diskLog.append(entriesOf(1, ['one']));
      await diskLog.close();
      assert.deepEqual(await filesWithOtherKeys(folder, NEW), []);
      const { diskLog: again, replayed } = await openLog(folder, { key: NEW });
      assert.deepEqual(textsOf(replayed), ['one']);
      await again.close();
    }));

  it('is not complete while a file is written with the old key', () =>
    withFolder(async (folder) => {
      const keyRing = createKeyRing([OLD]);
      let finish: () => void = () => undefined;
      const writing = whileWriting(
        keyRing,
        () =>
          new Promise<void>((resolve) => {
            finish = resolve;
          }),
      );
      const done: number[] = [];
      let requests = 0;
      const rotation = createKeyRotation({
        folder,
        keyRing,
        log: () => undefined,
        startSegment: () => undefined,
        requestSnapshot: () => {
          requests++;
        },
        removeCovered: () => Promise.resolve(),
        onDone: (requestId) => done.push(requestId),
      });
      rotation.begin(7, NEW);
      await tickUntil(rotation, () => requests > 1);
      assert.deepEqual(done, []);
      finish();
      await writing;
      await tickUntil(rotation, () => done.length > 0);
      assert.deepEqual(done, [7]);
      assert.deepEqual(keyRing.all(), [NEW]);
    }));

  it('requests snapshots less often while they have no effect', () =>
    withFolder(async (folder) => {
      await saveSnapshot(folder, OLD, 1, 'x');
      const requests: number[] = [];
      let checks = 0;
      const rotation = createKeyRotation({
        folder,
        keyRing: createKeyRing([OLD]),
        log: () => undefined,
        startSegment: () => undefined,
        requestSnapshot: () => requests.push(checks),
        removeCovered: async () => {
          checks++;
        },
        onDone: () => assert.fail('the rotation cannot be complete'),
      });
      rotation.begin(1, NEW);
      await tickUntil(rotation, () => requests.length === 4);
      const gaps = requests.slice(1).map((at, place) => at - (requests[place] ?? 0));
      assert.deepEqual(gaps, [2, 4, 8]);
    }));
});

describe('files with different encryption keys', () => {
  it('are listed by filesWithOtherKeys, including those with an unknown key', () =>
    withFolder(async (folder) => {
      await saveSnapshot(folder, OLD, 1, 'x');
      const snapshotName = 'snapshot-0000000000000001.skep';
      await writeFile(path.join(folder, 'snapshot-0000000000000002.skep.tmp'), 'SKEP');
      await writeFile(path.join(folder, 'notes.txt'), 'another file');
      assert.deepEqual((await filesWithOtherKeys(folder, NEW)).sort(), [
        snapshotName,
        `${snapshotName.replace('01.', '02.')}.tmp`,
      ]);
      assert.deepEqual(await filesWithOtherKeys(folder, OLD), [`${snapshotName.replace('01.', '02.')}.tmp`]);
    }));

  it('can be opened with any key of a ring', () =>
    withFolder(async (folder) => {
      await saveSnapshot(folder, OLD, 1, 'x');
      const bytes = await readFile(path.join(folder, 'snapshot-0000000000000001.skep'));
      assert.equal((await readSnapshot(folder, createKeyRing([NEW, OLD]))).index, 1);
      await assert.rejects(readSnapshot(folder, createKeyRing([NEW])), refusal('FAILED_PRECONDITION'));
      assert.deepEqual(await readFile(path.join(folder, 'snapshot-0000000000000001.skep')), bytes);
    }));
});
