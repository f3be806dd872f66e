import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { accessOf } from '../../../../lib/access/accounts.ts';
import type { NodeImage, Share, StoreObject } from '../../../../lib/domain/objects.ts';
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
import { cluster, counter, NOW_MS, nodeImage, viewOf } from '../../api/cluster-samples.ts';
import { openLeader } from '../hanging-leader.ts';
import { MANAGER } from './backed-up-swarm.ts';
import {
  after,
  app,
  bound,
  GRANT,
  host,
  NEW,
  OLD,
  ownBackup,
  plan,
  repository,
  restored,
  restoreWith,
  WITH_DEPLOYER,
} from './old-swarm.ts';

const imageId = `sha256:${'1'.repeat(64)}`;
const IMAGE = nodeImage(imageId, 'private:1');
const OTHER = nodeImage(`sha256:${'2'.repeat(64)}`, 'private:2');
const WITH_IMAGE = { description: { images: [IMAGE] } };
const AS_MANAGER = { spec: MANAGER.spec, manager: MANAGER.manager ?? assert.fail() };
const holding = (images: readonly NodeImage[]) => host('m', [], { ...AS_MANAGER, description: { images } });
const BILL = app('bill_web', [], {
  container: { image: 'private:1', imageId },
  labels: { [STACK_LABEL]: 'bill' },
});
const ownedBy = (ownership: Ownership) => newOwner('image', 'private', ownership, NOW_MS);

const holdersIn = (result: Plan) =>
  restored(result, 'owner').map(({ stack = 'operators', isCommon }) => (isCommon ? 'everyone' : stack));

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

  it('gets no other image with its name, and the owner of that does not get this one', async (test) => {
    const cases: readonly (readonly [saved: Ownership, own: Ownership, expected: string])[] = [
      [{ stack: 'bill' }, { isCommon: true }, 'operators'],
      [{ isCommon: true }, { stack: 'other', isUnclaimed: true }, 'other'],
      [{ stack: 'bill' }, { stack: 'other', isUnclaimed: true }, 'operators'],
      [{}, { stack: 'other', isUnclaimed: true, maker: 'deployer' }, 'operators'],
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
        { stack: 'shop', maker: 'deployer' },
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
  const withImage = (saved: Ownership) => [...OLD, host('m', [], WITH_IMAGE), BILL, ownedBy(saved)];
  const filesOf = (ownership: Ownership) => newOwner('volume', 'bill_files', ownership, NOW_MS);
  const withFiles = (saved: Ownership) => [
    ...[...OLD, host('m', ['bill_files']), bound('bill_files', 'm'), filesOf(saved)],
    app('bill_db', ['bill_files'], { labels: { [STACK_LABEL]: 'bill' } }),
  ];
  const ownersOf = (old: readonly StoreObject[], volumes = {}) =>
    holdersIn(plan(old, [...NEW, MANAGER], { stack: 'bill', volumes }));
  const shop = app('shop_web', [], {
    container: { image: 'private:2', imageId: OTHER.imageId },
    labels: { [STACK_LABEL]: 'shop' },
  });
  const CONFLICTS: readonly (readonly [old: readonly StoreObject[], present: readonly StoreObject[]])[] = [
    [withImage({ stack: 'bill' }), [holding([OTHER]), ownedBy({ stack: 'shop' })]],
    [withImage({ stack: 'bill' }), [holding([IMAGE]), ownedBy({ isCommon: true })]],
    [withImage({ stack: 'bill' }), [holding([OTHER]), ownedBy({ isCommon: true, isUnclaimed: true }), shop]],
    [withImage({}), [holding([OTHER]), ownedBy({ stack: 'shop', isUnclaimed: true })]],
    [withFiles({ stack: 'bill' }), [MANAGER, filesOf({ stack: 'shop' }), ownBackup('bill_files')]],
  ];

  it('brings the owners of what the stack only uses, also of a copy or an excluded volume', () => {
    assert.deepEqual(ownersOf(withImage({ stack: 'core' })), ['core']);
    assert.deepEqual(ownersOf(withImage({})), ['operators']);
    assert.deepEqual(ownersOf(withFiles({ stack: 'core', copyOf: 'core_files' })), ['core']);
    assert.deepEqual(ownersOf(withFiles({}), { bill_files: 'exclude' }), ['operators']);
  });

  it('is refused if a name has another owner, in a swarm with deployers', () => {
    for (const [old, present] of CONFLICTS) {
      assert.throws(() => plan(old, [...WITH_DEPLOYER, ...present], { stack: 'bill' }), {
        message: /belongs to .* in the backup, but to .* in this swarm/,
        help: /skep owner set/,
      });
    }
  });

  it('gives such a name to the operators in a swarm of admins', () => {
    for (const [old, present] of CONFLICTS) {
      const result = plan(old, [...NEW, ...present], { stack: 'bill' });
      assert.deepEqual(holdersIn(result), ['operators']);
      assert.match(result.shown.warnings.join(), /in this swarm; it goes to the operators/);
    }
  });

  it('still keeps an image that a deployer has made from the services of others', () => {
    const made = { maker: 'deployer' } as const;
    for (const [saved, own] of [
      [made, {}],
      [{}, made],
    ]) {
      const present = [...NEW, holding([OTHER]), ownedBy({ stack: 'shop', ...own })];
      const [owner] = restored(
        plan(withImage({ stack: 'bill', ...saved }), present, { stack: 'bill' }),
        'owner',
      );
      assert.equal(owner?.maker, 'deployer');
    }
  });

  it('is refused if the name of an image only holds for one stack', () => {
    const present = [
      ...NEW,
      holding([OTHER]),
      ownedBy({ stack: 'shop', maker: 'deployer', isUnverified: true }),
    ];
    assert.throws(() => plan(withImage({ stack: 'bill' }), present, { stack: 'bill' }), {
      help: /owner set/,
    });
  });

  const followed = (role: 'admin' | 'deployer') => repository('bill', { role });
  const ofShop = [...NEW, holding([OTHER]), ownedBy({ stack: 'shop' })];

  it('is refused if it brings a deployer itself', () => {
    const old = [...withImage({ stack: 'bill' }), followed('deployer')];
    assert.throws(() => plan(old, ofShop, { stack: 'bill' }), { help: /skep owner set/ });
  });

  it('can be continued or repeated when it has stored the repository of an admin', () => {
    const old = [...withImage({ stack: 'bill' }), followed('admin')];
    const stored = after(ofShop, plan(old, ofShop, { stack: 'bill' })).filter(
      ({ kind }) => kind !== 'service',
    );
    for (const hasSettings of [true, false])
      assert.deepEqual(holdersIn(plan(old, stored, { stack: 'bill', hasSettings })), ['operators']);
  });

  it('takes neither viewers, operators nor the repositories of admins for deployers', () => {
    const grants = ([{ role: 'viewer', stack: 'shop' }, { role: 'operator' }] as const).map((right) => ({
      ...GRANT,
      right,
    }));
    const swarm = cluster({ id: 'new', access: { ...accessOf(undefined), grants } });
    const present = [swarm, ...ofShop.slice(1), repository('shop')];
    assert.deepEqual(holdersIn(plan(withImage({ stack: 'bill' }), present, { stack: 'bill' })), [
      'operators',
    ]);
  });

  it("notes that a deployer has made an image, also if the name is the same stack's here", () => {
    const marks = { maker: 'deployer', isUnverified: true } as const;
    for (const own of [{}, { maker: marks.maker }]) {
      const present = [...NEW, holding([OTHER]), ownedBy({ stack: 'bill', ...own })];
      const owners = restored(
        plan(withImage({ stack: 'bill', ...marks }), present, { stack: 'bill' }),
        'owner',
      );
      const stored = owners.filter((owner) => isMissing(viewOf(...present), owner));
      assert.partialDeepStrictEqual(stored, [{ stack: 'bill', ...marks }]);
    }
  });

  it('leaves a name with the owner to which an admin has handed it, if the stack may still use it', () => {
    const sameSwarm = (grants: (typeof GRANT)[], shares: Share[], own: Ownership) => [
      cluster({ id: 'old', access: { ...accessOf(undefined), grants, shares } }),
      ...[...OLD.slice(1), holding([IMAGE]), ownedBy(own)],
    ];
    const restoreInto = (present: readonly StoreObject[]) =>
      holdersIn(plan(withImage({ stack: 'bill' }), present, { stack: 'bill' }));
    const share = { kind: 'image', name: 'private', stack: 'bill', createdAtMs: 0 } as const;
    assert.deepEqual(restoreInto(sameSwarm([], [], { stack: 'shop' })), []);
    assert.deepEqual(restoreInto(sameSwarm([GRANT], [share], { stack: 'shop' })), []);
    assert.deepEqual(restoreInto(sameSwarm([GRANT], [], { isCommon: true })), []);
    assert.throws(() => restoreInto(sameSwarm([GRANT], [], { stack: 'shop' })), { help: /owner set/ });
  });
});

describe('what a node has kept of the old swarm, and no restored service uses', () => {
  const web = app('bill_web', [], { labels: { [STACK_LABEL]: 'bill' } });
  const filesOf = (stack: string) => newOwner('volume', 'files', { stack }, NOW_MS);
  const old = [...OLD, host('m', ['files'], WITH_IMAGE), web, ownedBy({ stack: 'bill' }), filesOf('bill')];
  const ofShop = [ownedBy({ stack: 'shop' }), filesOf('shop')];
  const node = (volume: string, images: readonly NodeImage[]) => {
    const volumeDetails = { identities: { files: volume }, onStorage: [] };
    return host('m', ['files'], { ...AS_MANAGER, description: { images, volumeDetails } });
  };
  const KEPT = node('files-on-m', [IMAGE, OTHER]);

  it('does not stay with another stack', () => {
    for (const swarm of [NEW, WITH_DEPLOYER]) {
      for (const stack of ['', 'bill']) {
        const result = plan(old, [...swarm, KEPT, ...ofShop], { stack });
        // Only the image has other data beside it, and a whole restore takes back what is all its own.
        assert.deepEqual(holdersIn(result), ['operators', stack === '' ? 'bill' : 'operators']);
      }
    }
  });

  it('stays with the stack to which an admin of that swarm has handed it since', () => {
    for (const stack of ['', 'bill']) {
      for (const kept of [KEPT, node('files-on-m', [IMAGE])])
        assert.deepEqual(holdersIn(plan(old, [...OLD, kept, ...ofShop], { stack })), []);
    }
  });

  it('gets its owner also by the restore of another stack, unless it has one', () => {
    const saved = [...old, app('shop_web', [], { labels: { [STACK_LABEL]: 'shop' } })];
    const holdersWith = (...owners: readonly StoreObject[]) =>
      holdersIn(plan(saved, [...NEW, node('files-on-m', [IMAGE]), ...owners], { stack: 'shop' }));
    assert.deepEqual(holdersWith(), ['bill', 'bill']);
    assert.deepEqual(holdersWith(...ofShop), []);
  });

  it('stays confirmed if an admin of that swarm has confirmed its name since', () => {
    const made = { stack: 'bill', maker: 'deployer' } as const;
    const present = [...OLD, holding([IMAGE]), ownedBy(made)];
    const saved = [...old, ownedBy({ ...made, isUnverified: true })];
    const owners = restored(plan(saved, present, { stack: 'bill' }), 'owner');
    assert.deepEqual(
      owners.map(({ of }) => of),
      ['volume'],
    );
  });

  it('goes to the operators if it is beside a folder without an owner, and not by the label of its record', () => {
    for (const saved of [filesOf('bill'), newOwner('volume', 'files', {}, NOW_MS)]) {
      const result = plan([...old, saved, ownBackup('files')], [...NEW, node('new', [])]);
      assert.deepEqual(holdersIn(result), ['bill', 'operators']);
    }
  });

  it("is not mistaken for another stack's volume whose node was removed", () => {
    const lost = { ...bound('files', 'gone'), removedNodeName: 'gone' };
    assert.deepEqual(holdersIn(plan(old, [...NEW, MANAGER, lost, filesOf('shop')])), ['bill']);
  });

  it('is not mistaken for other data with its name', () => {
    for (const stack of ['', 'bill'])
      assert.deepEqual(holdersIn(plan(old, [...NEW, node('new', [OTHER]), ...ofShop], { stack })), []);
  });

  it('is not mistaken for a volume that an admin has made, and that has no owner yet', () => {
    const made = host('m', ['files'], {
      ...AS_MANAGER,
      description: { volumeDetails: { identities: {}, onStorage: [] } },
    });
    const volumesIn = (present: StoreObject) =>
      restored(plan(old, [...NEW, present], { stack: 'bill' }), 'owner').filter(({ of }) => of === 'volume');
    assert.deepEqual(
      [made, node('new', []), KEPT].map((one) => volumesIn(one).length),
      [0, 0, 1],
    );
  });

  it('includes the backups of a volume, which the restore brings', () => {
    const result = plan([...old, ownBackup('files')], [...NEW, node('new', []), filesOf('shop')]);
    assert.deepEqual(holdersIn(result), ['bill', 'operators']);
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

  it("gets neither another stack's folder nor its backups, also in a whole restore", () => {
    const ofShop = [
      [host('n', ['shop_files']), { volumes: { shop_files: 'exclude' } }],
      [host('n', ['shop_files']), { keepsVolumes: true }],
      [ownBackup('shop_files'), {}],
    ] as const;
    for (const [data, choices] of ofShop) {
      const present = [MANAGER, data, volumeOf('shop')];
      const restoreInto = (swarm: readonly StoreObject[]) =>
        plan(
          [...OLD, host('m', ['shop_files']), app('db', ['shop_files']), volumeOf('bill')],
          [...swarm, ...present],
          choices,
        );
      assert.deepEqual(holdersIn(restoreInto(NEW)), ['operators']);
      assert.throws(() => restoreInto(WITH_DEPLOYER), { help: /owner set/ });
    }
  });

  it('follows from its services, in a backup of an earlier release', () => {
    const present = [...NEW, MANAGER];
    assert.deepEqual(ownersOf(plan(old, present), present), ['operators']);
  });
});
