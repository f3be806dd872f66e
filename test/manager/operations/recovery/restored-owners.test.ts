import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import type { NodeImage, StoreObject } from '../../../../lib/domain/objects.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { backupOf } from '../../../../manager/backup/backup-decoder.ts';
import { encodeContents, STATE_FILE } from '../../../../manager/operations/recovery/core/contents.ts';
import { imageParts, servicesOfUsers } from '../../../../manager/operations/recovery/core/coverage.ts';
import { isMissing, type Plan } from '../../../../manager/operations/recovery/core/restore-plan.ts';
import { startSwarmRestore } from '../../../../manager/operations/recovery/swarm-restore.ts';
import { newOwner, type Ownership, recordedOwner } from '../../../../manager/rules/owners/records.ts';
import { changeRecovery, recoveryOf } from '../../../../manager/rules/swarm/recovery.ts';
import { swarmCopiesMethods } from '../../../../proto/services.ts';
import { counter, NOW_MS, nodeImage, viewOf } from '../../api/cluster-samples.ts';
import { openLeader } from '../hanging-leader.ts';
import { MANAGER } from './backed-up-swarm.ts';
import { app, bound, host, NEW, OLD, plan, restored, restoreWith } from './old-swarm.ts';

const imageId = `sha256:${'1'.repeat(64)}`;
const IMAGE = nodeImage(imageId, 'private:1');
const OTHER = nodeImage(`sha256:${'2'.repeat(64)}`, 'private:2');
const WITH_IMAGE = { description: { images: [IMAGE] } };
const holding = (images: readonly NodeImage[]) =>
  host('m', [], { spec: MANAGER.spec, manager: MANAGER.manager ?? assert.fail(), description: { images } });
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
  it('is stored before the image, which stays if the restore ends early', async (test) => {
    assert.deepEqual(await restore(test, [ownedBy({})], [MANAGER]), ['failed', 'operators']);
  });

  it('is the stack that ran it, in a backup of an earlier release', async (test) => {
    assert.deepEqual(await restore(test, [], [MANAGER]), ['failed', 'bill']);
  });

  it('replaces what the new swarm has assumed of an image that a node still had', async (test) => {
    for (const assumed of [{ isCommon: true }, { stack: 'other' }] as const) {
      const present = [holding([OTHER, IMAGE]), ownedBy({ ...assumed, isUnclaimed: true })];
      assert.deepEqual(await restore(test, [ownedBy({})], present), ['done', 'operators']);
    }
  });

  it('opens no other image with its name', async (test) => {
    const cases: readonly (readonly [saved: Ownership, own: Ownership, expected: string])[] = [
      [{ stack: 'bill' }, { isCommon: true }, 'everyone'],
      [{ isCommon: true }, { stack: 'other', isUnclaimed: true }, 'other'],
      [{ stack: 'bill' }, { stack: 'other', isUnclaimed: true }, 'other'],
      [{}, { stack: 'other', isUnclaimed: true, maker: 'deployer' }, 'other'],
    ];
    for (const [saved, own, expected] of cases)
      assert.deepEqual(await restore(test, [ownedBy(saved)], [holding([OTHER, IMAGE]), ownedBy(own)]), [
        'done',
        expected,
      ]);
  });

  it('replaces that of a restore that has ended early, with or without the image', async (test) => {
    for (const images of [[], [IMAGE]]) {
      for (const own of [
        { stack: 'shop' },
        { isCommon: true },
        { stack: 'shop', isUnclaimed: true, maker: 'unknown' },
      ] as const) {
        const [, owner] = await restore(test, [ownedBy({ stack: 'bill' })], [holding(images), ownedBy(own)]);
        assert.equal(owner, 'bill');
      }
    }
  });
});

describe('the restore of one stack', () => {
  const planned = (saved: Ownership, present: readonly StoreObject[]) => {
    const old = [...OLD, host('m', [], WITH_IMAGE), BILL, ownedBy(saved)];
    const result = plan(old, [...NEW, ...present], { stack: 'bill' });
    const owners = restored(result, 'owner').map(({ stack = 'operators' }) => stack);
    return { owners, names: result.images.flatMap(({ names }) => names) };
  };

  it('brings the owner of an image that the stack only runs', () => {
    assert.deepEqual(planned({ stack: 'core' }, [MANAGER]), { owners: ['core'], names: ['private:1'] });
    assert.deepEqual(planned({}, [MANAGER]), { owners: ['operators'], names: ['private:1'] });
  });

  it('gives an image no name that belongs to another stack, and takes none from a service', () => {
    const shop = app('shop_web', [], {
      container: { image: 'private:2', imageId: OTHER.imageId },
      labels: { [STACK_LABEL]: 'shop' },
    });
    for (const present of [
      [ownedBy({ stack: 'shop' })],
      [ownedBy({ isCommon: true, isUnclaimed: true }), shop],
    ])
      assert.deepEqual(planned({ stack: 'bill' }, [holding([OTHER]), ...present]), { owners: [], names: [] });
  });
});

describe('the owner of a restored volume', () => {
  const old = [...OLD, host('m', ['shop_files']), bound('shop_files', 'm'), app('db', ['shop_files'])];
  const volumeOf = (stack: string) => newOwner('volume', 'shop_files', { stack }, NOW_MS);
  const ownersOf = (result: Plan, present: readonly StoreObject[]) =>
    restored(result, 'owner')
      .filter((owner) => isMissing(viewOf(...present), owner))
      .map(({ stack = 'operators' }) => stack);

  it('replaces that of a restore that has ended early', () => {
    const present = [...NEW, MANAGER, volumeOf('shop')];
    assert.deepEqual(ownersOf(plan([...old, volumeOf('bill')], present), present), ['bill']);
  });

  it('follows from its services, in a backup of an earlier release', () => {
    const present = [...NEW, MANAGER];
    assert.deepEqual(ownersOf(plan(old, present), present), ['operators']);
  });
});
