import assert from 'node:assert/strict';
import { chmod, readFile, stat, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { describe, it } from 'node:test';
import { MAX_DATA_KEYS } from '../../../../manager/raft/keys/envelope.ts';
import {
  createManagerKeys,
  finishDataKeyRotation,
  type ManagerKeys,
  openManagerKeys,
  rotateDataKey,
} from '../../../../manager/raft/keys/manager-keys.ts';
import { withFolder } from '../../../harness/folder.ts';
import { refusal } from '../../../harness/refusal.ts';
import { filesOf } from '../raft-samples.ts';

const ONE = new Uint8Array(32).fill(1);
const OTHER = new Uint8Array(32).fill(2);

/** Opens the file and asserts that this key unlocks it. */
async function reopened(file: string, unlockKey: Uint8Array | null): Promise<ManagerKeys> {
  const opened = await openManagerKeys(file, unlockKey);
  assert.ok(opened?.kind === 'open');
  return opened.keys;
}

function withKeyFile(body: (file: string) => Promise<void>): Promise<void> {
  return withFolder((folder) => body(path.join(folder, 'manager', 'log.key')));
}

describe('the key file of a manager', () => {
  it('does not exist before it is created, and only its owner can read it', () =>
    withKeyFile(async (file) => {
      assert.equal(await openManagerKeys(file, null), undefined);
      const keys = await createManagerKeys(file, null);
      assert.equal((await stat(file)).mode & 0o777, 0o600);
      assert.deepEqual(await filesOf(path.dirname(file), ''), [file]);
      assert.deepEqual((await reopened(file, null)).current(), keys.current());
    }));

  it('is refused if other users can read it', () =>
    withKeyFile(async (file) => {
      await createManagerKeys(file, null);
      await chmod(file, 0o640);
      await assert.rejects(
        openManagerKeys(file, null),
        refusal('FAILED_PRECONDITION', /other users can read/),
      );
    }));

  it('is refused if it has the wrong length, and is not replaced', () =>
    withFolder(async (folder) => {
      const file = path.join(folder, 'log.key');
      for (const text of ['', 'short', 'x'.repeat(100_000)]) {
        await writeFile(file, text, { mode: 0o600 });
        await assert.rejects(openManagerKeys(file, null), refusal('DATA_LOSS'));
        assert.equal((await readFile(file)).byteLength, text.length);
      }
    }));

  it('replaces a temporary file that remained after a crash', () =>
    withKeyFile(async (file) => {
      await createManagerKeys(file, null);
      await writeFile(`${file}.tmp`, 'keys that are locked by now');
      await reopened(file, null);
      assert.deepEqual(await filesOf(path.dirname(file), ''), [file]);
    }));
});

describe('the key file of a manager with autolock', () => {
  it('can only be opened with the unlock key', () =>
    withKeyFile(async (file) => {
      const keys = await createManagerKeys(file, null);
      assert.equal(await keys.follow({ unlockKey: ONE, version: 5 }), true);
      assert.equal(keys.isLocked(), true);
      assert.deepEqual(await openManagerKeys(file, null), { kind: 'locked' });
      await assert.rejects(openManagerKeys(file, OTHER), refusal('PERMISSION_DENIED'));
      assert.deepEqual((await reopened(file, ONE)).current(), keys.current());
    }));

  it('gets new keys, and keeps the old data key until all data use the new one', () =>
    withKeyFile(async (file) => {
      const keys = await createManagerKeys(file, null);
      const before = keys.current();
      await keys.follow({ unlockKey: ONE, version: 5 });
      const after = keys.current();
      assert.deepEqual(after.dataKeys.slice(1), before.dataKeys);
      assert.notDeepEqual(after.dataKeys[0], before.dataKeys[0]);
      assert.notDeepEqual(after.identityKey, before.identityKey);
    }));

  it('of a manager that was down during a key rotation can be opened once more with the old key', () =>
    withKeyFile(async (file) => {
      const keys = await createManagerKeys(file, ONE);
      const again = await reopened(file, ONE);
      assert.equal(await again.follow({ unlockKey: OTHER, version: 9 }), true);
      assert.deepEqual(again.current().dataKeys, keys.current().dataKeys);
      await assert.rejects(openManagerKeys(file, ONE), refusal('PERMISSION_DENIED'));
      const last = await reopened(file, OTHER);
      assert.equal(await last.follow({ unlockKey: ONE, version: 8 }), false, 'an earlier version');
      assert.equal(last.isLocked(), true);
    }));

  it('can be opened without a key after autolock is disabled', () =>
    withKeyFile(async (file) => {
      const keys = await createManagerKeys(file, ONE);
      await keys.follow({ unlockKey: null, version: 3 });
      assert.equal(keys.isLocked(), false);
      assert.deepEqual((await reopened(file, null)).current(), keys.current());
    }));
});

describe('the data keys of a manager', () => {
  it('are both stored during a rotation, after which the old one is removed', () =>
    withKeyFile(async (file) => {
      const keys = await createManagerKeys(file, ONE);
      const [first] = keys.current().dataKeys;
      const seen: Uint8Array[][] = [];
      await rotateDataKey(keys, {
        rotateDataKey: async (key) => {
          const onDisk = (await reopened(file, ONE)).current();
          assert.deepEqual(onDisk.dataKeys, [key, first]);
          seen.push([key]);
        },
      });
      assert.deepEqual((await reopened(file, ONE)).current().dataKeys, seen[0]);
      await finishDataKeyRotation(keys, { rotateDataKey: () => Promise.reject(new Error('nothing to do')) });
    }));

  it('are kept if a rotation fails, or if another one starts meanwhile', () =>
    withKeyFile(async (file) => {
      const keys = await createManagerKeys(file, null);
      await assert.rejects(
        rotateDataKey(keys, { rotateDataKey: () => Promise.reject(new Error('stopped')) }),
      );
      assert.equal(keys.current().dataKeys.length, 2);
      await finishDataKeyRotation(keys, { rotateDataKey: () => keys.addDataKey() });
      assert.equal(keys.current().dataKeys.length, 3);
      await finishDataKeyRotation(keys, { rotateDataKey: () => Promise.resolve() });
      assert.equal(keys.current().dataKeys.length, 1);
    }));

  it('are limited in number', () =>
    withKeyFile(async (file) => {
      const keys = await createManagerKeys(file, null);
      for (let count = 1; count < MAX_DATA_KEYS; count++) await keys.addDataKey();
      await assert.rejects(keys.addDataKey(), refusal('RESOURCE_EXHAUSTED'));
      await assert.rejects(keys.follow({ unlockKey: ONE, version: 1 }), refusal('RESOURCE_EXHAUSTED'));
      assert.equal((await reopened(file, null)).current().dataKeys.length, MAX_DATA_KEYS);
    }));

  it('are all stored after simultaneous changes', () =>
    withKeyFile(async (file) => {
      const keys = await createManagerKeys(file, null);
      await Promise.all([keys.addDataKey(), keys.follow({ unlockKey: ONE, version: 4 }), keys.addDataKey()]);
      assert.equal(keys.current().dataKeys.length, 4);
      assert.deepEqual((await reopened(file, ONE)).current(), keys.current());
    }));
});
