import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { resolveSubject } from '../../../daemon/audit/core/resolve-subject.ts';
import { subjectOf } from '../../../daemon/audit/core/subjects.ts';
import { DAY_MS } from '../../../lib/text/units.ts';
import { limitedVolumes } from '../../../manager/calls/limited-volumes.ts';
import { newOwner } from '../../../manager/rules/owners/records.ts';
import { copyOwnerRule, stackOfVolume } from '../../../manager/rules/owners/volume-owners.ts';
import { requireCluster } from '../../../manager/store/store.ts';
import type { BackupReference, RestoreBackupRequest } from '../../../proto/backup-messages.ts';
import { controlMethods } from '../../../proto/services.ts';
import { ADMINISTRATOR, callBy, tokenCaller } from '../../samples/call.ts';
import { NOW_MS, node } from '../api/cluster-samples.ts';
import { SPEC } from '../operations/recovery/old-swarm.ts';
import { BLOG_DEPLOYER, openOwnedSwarm } from './owned-swarm.ts';
import { DEPLOYER } from './two-stacks.ts';

const backupAt = (hour: number) => `x-backup: {to: /backups, schedule: "0 ${hour} * * *"}`;

async function openWithBackup() {
  const swarm = await openOwnedSwarm();
  await swarm.deploy(ADMINISTRATOR, 'shop', swarm.fileWith('data', backupAt(3)));
  await swarm.report({ volumes: ['shop_data', 'blog_data', 'shop_eu_left'] });
  return { ...swarm, backups: () => [...swarm.store.view().backups.values()] };
}

describe('the schedule in a stack file', () => {
  it('outlasts whatever a deployer does, and ends with a word for an admin', async () => {
    const { deploy, fileWith, must, skep, admin, backups, store } = await openWithBackup();
    const before = backups();
    const file = fileWith('data', '', 'environment: [A=b]');
    await deploy(DEPLOYER, 'shop', fileWith('data', backupAt(3)));
    await store.update(({ deploys }) =>
      [...deploys.values()].map((one) => ({ kind: 'put', object: { ...one, state: 'succeeded' } })),
    );
    const output = await deploy(DEPLOYER, 'shop', file);
    assert.match(output, /shop_data to \/backups go on/);
    assert.doesNotMatch(output, /ing the backups/);
    await must(DEPLOYER, 'stack rollback --detach shop');
    await must({ ...DEPLOYER, kind: 'repository' }, 'stack deploy --detach --prune -c - shop', file);
    assert.match(await must(DEPLOYER, 'stack rm --detach shop'), /go on/);
    assert.deepEqual(backups(), before);
    assert.match(
      (await skep(ADMINISTRATOR, 'stack diff -c - shop', file)).output,
      /backup shop_data: ending/,
    );
    assert.match(await deploy(ADMINISTRATOR, 'shop', file), /Ending the backups of volume shop_data/);
    assert.match(await admin('stack rm --detach shop'), /Ending the backups of volume shop_data/);
    assert.deepEqual(backups(), []);
  });

  for (const [first, second, hour] of [
    ['wiki', 'shop', 3],
    ['shop', 'wiki', 4],
  ] as const) {
    it(`lasts while one of two stacks has it: ${second}`, async () => {
      const { deploy, fileWith, admin, backups } = await openWithBackup();
      await deploy(
        ADMINISTRATOR,
        'wiki',
        fileWith('data', `name: shop_data, ${backupAt(4)}`, 'command: index'),
      );
      assert.match(await admin(`stack rm --detach ${first}`), new RegExp(`stack ${second} has them too`));
      assert.deepEqual(
        backups().map(({ spec }) => spec.schedule),
        [`0 ${hour} * * *`],
      );
      await admin(`stack rm --detach ${second}`);
      assert.deepEqual(backups(), []);
    });
  }
});

describe('the data of a deployer', () => {
  it('is backed up with the settings of the admin, which stay hidden and unchanged', async () => {
    const { control, must, backups } = await openWithBackup();
    const spec = { ...(backups()[0] ?? assert.fail()).spec, before: 'dump -p hunter2' };
    await control.backUpVolume(
      { spec, environment: { AWS_SECRET_ACCESS_KEY: 'hunter2' }, now: false },
      callBy(ADMINISTRATOR),
    );
    assert.doesNotMatch(JSON.stringify(await control.listBackups({}, callBy(DEPLOYER))), /hunter2/);
    assert.equal(await must(BLOG_DEPLOYER, 'volume backup ls -q'), '');
    await must(DEPLOYER, 'volume backup -d shop_data');
    assert.deepEqual(
      backups().map((one) => [one.spec, one.run?.isExtra]),
      [[spec, true]],
    );
  });

  it('is restored from the newest backup that any of its storages lists', async () => {
    const { store, backups } = await openWithBackup();
    const last = { startedAtMs: 1, endedAtMs: 3, nodeId: 'm1', backupId: 'b', totalBytes: 1, fileCount: 1 };
    const ofSwarm = { spec: SPEC, environment: {}, last: { ...last, startedAtMs: 2 } };
    const recovery = { backups: [ofSwarm], formerClusterIds: [], isHintDismissed: false };
    await store.update((view) => [
      { kind: 'put', object: { ...requireCluster(view), recovery } },
      { kind: 'put', object: { ...(backups()[0] ?? assert.fail()), last } },
      { kind: 'put', object: { ...(view.volumes.get('shop_data') ?? assert.fail()), nodeId: 'm1' } },
    ]);
    const restored = async (inSwarm: object | Error, id = '', inOwn: object | Error = {}) => {
      const handlers = {
        listStoredBackups({ to }: BackupReference) {
          const changes = to === '' ? inOwn : inSwarm;
          if (changes instanceof Error) throw changes;
          return [{ backups: [{ id: to ? 's' : 'b', origin: 'current', createdAtMs: 1, ...changes }] }];
        },
        restoreBackup: (asked: RestoreBackupRequest) => [{ backupId: `${asked.backup?.to}:${asked.id}` }],
      };
      const { restoreBackup } = limitedVolumes({
        caller: DEPLOYER,
        view: () => store.view(),
        checked: () => handlers as never,
      });
      const request = { backup: { volume: 'shop_data', to: '' }, id, into: '', stop: true, verify: false };
      const steps = restoreBackup?.({ ...request, node: '', secret: '', environment: {} }, callBy(DEPLOYER));
      let text = '';
      for await (const { warning, backupId } of steps ?? []) text += warning ?? backupId;
      return text;
    };
    const newer = { createdAtMs: 2 };
    const offline = new Error('offline');
    assert.match(await restored(newer), /_swarm.volumes:s$/);
    assert.equal(await restored(newer, 'b'), ':b');
    for (const other of [{ createdAtMs: 0 }, { ...newer, isEmpty: true }, { ...newer, origin: 'earlier' }])
      assert.equal(await restored(other), ':b');
    assert.match(await restored(offline), /may have a newer backup.*offline:b$/);
    assert.match(await restored(newer, '', offline), /:s$/);
    await assert.rejects(restored({ createdAtMs: 0 }, '', offline), /offline/);
  });

  it('comes back from a snapshot when its volume is gone', async () => {
    const { store, report, refuses, skep } = await openWithBackup();
    const object = newOwner('volume', 'shop_gone_a', { stack: 'shop', copyOf: 'shop_gone' }, 0);
    await store.update(() => [{ kind: 'put', object }]);
    await report({ volumes: ['shop_gone_a'] });
    for (const to of ['', ' --to shop_gone'])
      assert.doesNotMatch(
        (await skep(DEPLOYER, `volume restore shop_gone shop_gone_a${to}`)).output,
        /may not/,
      );
    await refuses(DEPLOYER, 'volume restore blog_gone shop_gone_a', /may not/);
    await refuses(BLOG_DEPLOYER, 'volume restore blog_gone shop_gone_a', /may not/);
  });

  it('is named if it is lost with a node, and keeps its owner for the return of that machine', async () => {
    const { store, admin, settle } = await openWithBackup();
    const volumes = ['shop_a', 'shop_b', 'x_former_20270101-000000', 'shop_data_moved_20270101-000000'];
    for (const name of ['shop_a', 'shop_b'])
      await store.update((view) =>
        copyOwnerRule(view, Date.now(), { copyOf: 'shop_data', name, isOfDeployer: true }),
      );
    const object = node('w9', { description: { volumes } });
    await store.update(() => [{ kind: 'put', object }]);
    await settle();
    const output = await admin('node rm --force w9');
    await settle(NOW_MS + 7 * DAY_MS);
    await store.update(() => [
      { kind: 'put', object: node('w10', { description: { volumes: ['shop_a'] } }) },
    ]);
    await settle(NOW_MS + 31 * DAY_MS);
    assert.deepEqual(
      [
        /lost with w9: (.*)/.exec(output)?.[1],
        ...['shop_a', 'shop_b'].map((name) => stackOfVolume(store.view(), name)),
      ],
      ['shop_a, shop_b, x_former_20270101-000000', 'shop', undefined],
    );
  });

  it("does not replace an admin's snapshot, unless a service runs on that", async () => {
    const { store, report, refuses, admin, skep } = await openWithBackup();
    for (const [name, isOfDeployer] of [
      ['shop_kept', false],
      ['shop_mine', true],
    ] as const)
      await store.update((view) =>
        copyOwnerRule(view, Date.now(), { copyOf: 'shop_data', name, isOfDeployer }),
      );
    await report({ volumes: ['shop_data', 'shop_kept', 'shop_mine'] });
    for (const line of ['restore shop_kept shop_data', 'backup restore shop_kept'])
      await refuses(DEPLOYER, `volume ${line}`, /may not overwrite/);
    await admin('service update -d --mount-add src=shop_kept,dst=/x shop_web');
    for (const name of ['shop_kept', 'shop_mine'])
      assert.doesNotMatch((await skep(DEPLOYER, `volume restore ${name} shop_data`)).output, /may not/);
  });

  it("is not written to an admin's snapshot by a service", async () => {
    const { store, report, refuses, admin, must, settle, deploy, fileWith } = await openWithBackup();
    const names = ['shop_kept2', 'shop_used', 'shop_shared', 'shop_mine'];
    for (const name of names)
      await store.update((view) =>
        copyOwnerRule(view, Date.now(), { copyOf: 'shop_data', name, isOfDeployer: name === 'shop_mine' }),
      );
    await report({ volumes: ['shop_data', ...names] });
    const mounting = (source: string) => `service update -d --mount-add dst=/x,src=${source} shop_web`;
    await refuses(DEPLOYER, mounting('shop_kept2'), /an admin's copy of shop_data/);
    await must(DEPLOYER, mounting('shop_kept2,readonly'));
    await refuses(DEPLOYER, mounting('shop_kept2'), /an admin's copy/);
    await refuses(DEPLOYER, 'volume restore shop_kept2 shop_data', /may not overwrite/);
    await must(DEPLOYER, mounting('shop_kept{{.Task.Slot}}'));
    await refuses(DEPLOYER, 'service scale -d shop_web=2', /an admin's copy/);
    await must(DEPLOYER, mounting('shop_mine'));
    await admin('share add volume shop_shared --stack shop');
    await must(DEPLOYER, mounting('shop_shared'));
    await admin(mounting('shop_used'));
    await must(DEPLOYER, 'service update -d --env-add A=b shop_web');
    await settle();
    await must(DEPLOYER, mounting('shop_mine'));
    await deploy(DEPLOYER, 'shop', fileWith('used'));
  });

  it('goes nowhere else, and comes from nobody else', async () => {
    const { refuses, admin, control } = await openWithBackup();
    for (const [line, reason] of [
      ['backup shop_data --to /other', /choose the storage/],
      ['backup shop_data --keep 1', /choose the storage/],
      ['backup shop_data --allow-empty', /choose the storage/],
      ['backup ls shop_data --from /other', /choose the storage/],
      ['backup ls --from /backups', /all volumes/],
      ['backup verify shop_data --secret blog_key', /credentials/],
      ['backup verify shop_data --share-key', /credentials/],
      ['backup restore shop_data --node w1', /or node/],
      ['backup rm shop_data', /end the schedule/],
      ['backup rm shop_data abcd', /remove backups/],
    ] as const)
      for (const caller of [DEPLOYER, tokenCaller({ role: 'operator' })])
        await refuses(caller, `volume ${line}`, reason);
    for (const line of [
      'snapshot blog_data',
      'snapshots blog_data',
      'restore shop_data blog_data',
      'restore blog_data shop_data',
      'restore shop_data shop_eu_left',
      'backup restore blog_data --to shop_x',
    ])
      await refuses(DEPLOYER, `volume ${line}`, /the stack that owns it/);
    for (const name of ['blog_new', 'shop_eu_left'])
      await refuses(DEPLOYER, `volume backup verify shop_data --to ${name}`, /may not create the volume/);
    await assert.rejects(
      async () => control.removeClusterVolume({ reference: 'shop_data', force: true }, callBy(DEPLOYER)),
      /may not remove/,
    );
    await admin('service update -d --mount-add src=shop_data,dst=/x blog_web');
    for (const line of ['snapshot --stop shop_data', 'backup restore --stop shop_data'])
      await refuses(DEPLOYER, `volume ${line}`, /a service of others/);
  });
});

describe('the audit log', () => {
  it('files calls about volumes under their volume and its stack', async () => {
    const { store } = await openWithBackup();
    for (const [method, request] of [
      [controlMethods.snapshotVolume, { volume: 'blog_data', name: 'x' }],
      [controlMethods.restoreSnapshot, { volume: 'blog_data', snapshot: 'blog_data_x' }],
      [controlMethods.removeClusterVolume, { reference: 'blog_data' }],
      [controlMethods.restoreBackup, { backup: { volume: 'blog_data' } }],
    ] as const) {
      const { name, stack } = resolveSubject(
        { view: store.view(), localContainer: String },
        subjectOf(method, request),
      );
      assert.deepEqual([name, stack], ['blog_data', 'blog']);
    }
  });
});
