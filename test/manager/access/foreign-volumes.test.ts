import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Task } from '../../../lib/domain/objects.ts';
import { mounterOf } from '../../../lib/services/task-volumes.ts';
import { visibleView } from '../../../manager/access/core/visible.ts';
import { copyOwnerRule, stackOfVolume } from '../../../manager/rules/owners/volume-owners.ts';
import { decideScheduling } from '../../../manager/scheduler/scheduling.ts';
import { ADMINISTRATOR } from '../../samples/call.ts';
import { counter, NOW_MS, nodeImage, task } from '../api/cluster-samples.ts';
import { openOwnedSwarm } from './owned-swarm.ts';
import { DEPLOYER } from './two-stacks.ts';

describe('the volume of another stack', () => {
  const twins = [
    ['shop', 'ca_data'],
    ['shop_ca', 'data'],
  ] as const;
  for (const [[owner, first], [stack, second]] of [twins, [twins[1], twins[0]] as const]) {
    it(`is not taken for its own by an admin's stack ${stack}`, async () => {
      const { deploy, fileWith, skep, admin } = await openOwnedSwarm();
      await deploy(ADMINISTRATOR, owner, fileWith(first));
      for (const command of ['diff', 'deploy -d']) {
        const { output } = await skep(ADMINISTRATOR, `stack ${command} -c - ${stack}`, fileWith(second));
        assert.match(output, /shop_ca_data belongs to another stack/);
      }
      await admin(`share add volume shop_ca_data --stack ${stack}`);
      await deploy(ADMINISTRATOR, stack, fileWith(second));
    });
  }

  it('is mounted by an admin who names it', async () => {
    const { deploy, fileWith } = await openOwnedSwarm();
    await deploy(ADMINISTRATOR, 'shop_ca', fileWith('data'));
    await deploy(ADMINISTRATOR, 'shop', fileWith('shop_ca_data', 'external: true', 'command: export'));
    await deploy(ADMINISTRATOR, 'wiki', fileWith('data', 'name: shop_ca_data', 'command: index'));
  });

  it('keeps a new replica waiting, but not one that has had it', async () => {
    const { deploy, fileWith, store, report } = await openOwnedSwarm();
    await deploy(DEPLOYER, 'shop', fileWith('data', 'name: "shop_{{.Task.Slot}}_data"'));
    await deploy(ADMINISTRATOR, 'shop_3', fileWith('data'));
    await report({ volumes: ['shop_3_data'] });
    const service = store.view().servicesBy.named('shop_db')[0] ?? assert.fail();
    const third = mounterOf(service, 3);
    const decisionWith = async (object: Task) => {
      await store.update(() => [{ kind: 'put', object }]);
      return JSON.stringify(decideScheduling(store.view(), { nowMs: NOW_MS, newId: counter('x') }));
    };
    const next = task('t2', service.id, 'PENDING', { ...third, nodeId: '' });
    assert.match(await decisionWith(next), /shop_3_data belongs to another stack/);
    const last = task('t1', service.id, 'FAILED', { ...third, nodeId: 'm1', desiredState: 'SHUTDOWN' });
    assert.doesNotMatch(await decisionWith(last), /another stack/);
  });

  it('keeps a replica from the node that would give it that name', async () => {
    const { deploy, fileWith, store, report } = await openOwnedSwarm();
    const name = 'name: "shop_{{.Node.ID}}_data{{.Task.Slot}}"';
    await deploy(
      ADMINISTRATOR,
      'shop',
      fileWith('data', name, 'deploy: {placement: {constraints: [node.id==m1]}}'),
    );
    await deploy(ADMINISTRATOR, 'shop_m1', fileWith('data2'));
    await report({ volumes: ['shop_m1_data2'] });
    const service = store.view().servicesBy.named('shop_db')[0] ?? assert.fail();
    const tasks = [1, 2].map((slot) =>
      task(`t${slot}`, service.id, 'PENDING', { ...mounterOf(service, slot), nodeId: '' }),
    );
    await store.update(() => tasks.map((object) => ({ kind: 'put', object })));
    await store.update((view) => decideScheduling(view, { nowMs: NOW_MS, newId: counter('x') }).changes);
    assert.equal(store.view().tasks.get('t1')?.nodeId, 'm1');
    assert.match(
      store.view().tasks.get('t2')?.status.message ?? '',
      /shop_m1_data2 belongs to another stack/,
    );
  });

  it('is only suggested to an admin', async () => {
    const { skep, fileWith, store, admin, settle } = await openOwnedSwarm();
    const volume = store.view().volumes.get('blog_data') ?? assert.fail();
    await store.update(() => [{ kind: 'put', object: { ...volume, nodeId: 'm1' } }]);
    await settle();
    await admin('service rm blog_web');
    const line = 'stack diff -c - shop';
    assert.match((await skep(ADMINISTRATOR, line, fileWith('data'))).output, /blog_data/);
    assert.doesNotMatch((await skep(DEPLOYER, line, fileWith('data'))).output, /blog_data/);
  });
});

describe('a copy has the owner of its volume', () => {
  it('after a move', async () => {
    const { report, store } = await openOwnedSwarm();
    const name = 'blog_data_moved_20270101-060000';
    await report({ volumes: ['blog_data', name] });
    assert.equal(stackOfVolume(store.view(), name), 'blog');
  });

  it('under the name of another stack, until an admin deploys it there', async () => {
    const { report, store, refuses, deploy, fileWith } = await openOwnedSwarm();
    const copy = { copyOf: 'blog_data', name: 'shop_check', isOfDeployer: false };
    await store.update((view) => copyOwnerRule(view, Date.now(), copy));
    await report({ volumes: ['blog_data', 'shop_check'] });
    await refuses(
      DEPLOYER,
      'service update -d --mount-add src=shop_check,dst=/d shop_web',
      /does not belong/,
    );
    await deploy(ADMINISTRATOR, 'shop', fileWith('check'));
    assert.equal(stackOfVolume(store.view(), 'shop_check'), 'shop');
  });
});

describe('an image that was pulled by digest', () => {
  it('is shown to the deployer who runs it', async () => {
    const { report, store, must } = await openOwnedSwarm();
    await must(DEPLOYER, 'service create -d --name shop_pg pg:1');
    await report({ images: [{ ...nodeImage('sha256:1'), digests: [`pg@sha256:${'d'.repeat(64)}`] }] });
    assert.equal(visibleView(store.view(), DEPLOYER).nodes.get('m1')?.description?.images.length, 1);
  });
});
