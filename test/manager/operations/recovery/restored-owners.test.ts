import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import type { StoreObject } from '../../../../lib/domain/objects.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { backupOf } from '../../../../manager/backup/backup-decoder.ts';
import { encodeContents, STATE_FILE } from '../../../../manager/operations/recovery/core/contents.ts';
import { imageParts, servicesOfUsers } from '../../../../manager/operations/recovery/core/coverage.ts';
import { startSwarmRestore } from '../../../../manager/operations/recovery/swarm-restore.ts';
import { newOwner, type Ownership, recordedOwner } from '../../../../manager/rules/owners/records.ts';
import { changeRecovery, recoveryOf } from '../../../../manager/rules/swarm/recovery.ts';
import { swarmCopiesMethods } from '../../../../proto/services.ts';
import { counter, NOW_MS, nodeImage, viewOf } from '../../api/cluster-samples.ts';
import { openLeader } from '../hanging-leader.ts';
import { MANAGER } from './backed-up-swarm.ts';
import { app, host, NEW, OLD, restoreWith } from './old-swarm.ts';

const imageId = `sha256:${'1'.repeat(64)}`;
const WITH_IMAGE = { description: { images: [nodeImage(imageId, 'private:1')] } };
const BILL = app('bill_web', [], {
  container: { image: 'private:1', imageId },
  labels: { [STACK_LABEL]: 'bill' },
});
const ownedBy = (ownership: Ownership) => newOwner('image', 'private', ownership, NOW_MS);

/** Returns the phase of the restore, and the owner of the image. A node that lacks the image fails to get it. */
async function restore(test: TestContext, old: readonly StoreObject[], present: readonly StoreObject[]) {
  const { store, answer, start, pass } = await openLeader(test, [...NEW, ...present]);
  const saved = viewOf(...OLD, host('m', [], WITH_IMAGE), BILL, ...old);
  const images = imageParts(saved, servicesOfUsers(saved)).map((part) => ({
    ...part,
    snapshotId: 'image',
    totalBytes: 1,
  }));
  const [state, contents] = [
    Buffer.concat([...backupOf(saved, 0)]),
    encodeContents({ volumes: [], images, missing: [] }),
  ];
  answer(swarmCopiesMethods.readSavedFile, ({ name }) => ({
    name,
    tags: [],
    data: name === STATE_FILE ? state : contents,
  }));
  answer(swarmCopiesMethods.restoreImage, () => {
    throw new SkepError('INTERNAL', 'the copy has failed half-way');
  });
  await store.update((view) => changeRecovery(view, { restore: restoreWith() }));
  start((options) => startSwarmRestore({ ...options, newId: counter('id') }, new Map()));
  await pass(300);
  const { stack, isCommon = false } = recordedOwner(store.view(), 'image', 'private') ?? { isCommon: true };
  return [recoveryOf(store.view()).restore?.phase, isCommon ? 'everyone' : (stack ?? 'operators')];
}

describe('the owner of a restored image', () => {
  const holder = host('m', [], {
    spec: MANAGER.spec,
    manager: MANAGER.manager ?? assert.fail(),
    ...WITH_IMAGE,
  });

  it('is stored before the image, which stays if the restore ends early', async (test) => {
    assert.deepEqual(await restore(test, [ownedBy({})], [MANAGER]), ['failed', 'operators']);
  });

  it('is the stack that ran it, in a backup of an earlier release', async (test) => {
    assert.deepEqual(await restore(test, [], [MANAGER]), ['failed', 'bill']);
  });

  it('replaces what the new swarm has assumed of an image that a node still had', async (test) => {
    for (const assumed of [{ isCommon: true }, { stack: 'other' }] as const) {
      const present = [holder, ownedBy({ ...assumed, isUnclaimed: true })];
      assert.deepEqual(await restore(test, [ownedBy({})], present), ['done', 'operators']);
    }
  });

  it('replaces no choice of the new swarm, and opens no image of another stack', async (test) => {
    const cases: readonly (readonly [saved: Ownership, own: Ownership, expected: string])[] = [
      [{ stack: 'bill' }, { isCommon: true }, 'everyone'],
      [{ isCommon: true }, { stack: 'other', isUnclaimed: true }, 'other'],
      [{ stack: 'bill' }, { stack: 'other', isUnclaimed: true }, 'other'],
      [{}, { stack: 'other', isUnclaimed: true, maker: 'deployer' }, 'other'],
    ];
    for (const [saved, own, expected] of cases)
      assert.deepEqual(await restore(test, [ownedBy(saved)], [holder, ownedBy(own)]), ['done', expected]);
  });
});
