import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { filtersOf } from '../../../docker-api/filters.ts';
import { fileFilter } from '../../../docker-api/swarm/object-filters.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { DAY_MS } from '../../../lib/text/units.ts';
import { requireOwnImageName } from '../../../manager/access/core/built-images.ts';
import { requireUsableImage } from '../../../manager/access/core/images.ts';
import { decideStacks } from '../../../manager/orchestrator/stacks.ts';
import { stacksOfUnverifiedName } from '../../../manager/rules/owners/image-owners.ts';
import { stackOfVolume } from '../../../manager/rules/owners/volume-owners.ts';
import { ADMINISTRATOR, callBy, tokenCaller } from '../../samples/call.ts';
import { counter, NOW_MS, nodeImage, task } from '../api/cluster-samples.ts';
import { BLOG_DEPLOYER, openOwnedSwarm } from './owned-swarm.ts';
import { DEPLOYER, IN_SHOP } from './two-stacks.ts';

const ID = `sha256:${'7'.repeat(64)}`;
const deployerOf = (stack: string) => tokenCaller({ role: 'deployer', stack });

describe('the owner of a volume', () => {
  it('stays when a stack with a global service is removed', async () => {
    const { deploy, fileWith, report, must, settle } = await openOwnedSwarm();
    const file = fileWith('file_cache', '', 'deploy: {mode: global}');
    await deploy(DEPLOYER, 'shop', file);
    await report({ volumes: ['shop_file_cache'] });
    await must(DEPLOYER, 'stack rm --detach shop');
    await settle();
    await deploy(DEPLOYER, 'shop', file);
  });

  for (const [keys, name] of [
    ['', 'shop_db_data'],
    ['name: "shop_db_{{.Task.Slot}}"', 'shop_db_1'],
  ] as const) {
    it(`is not changed by a grant for a stack with a longer name: ${name}`, async () => {
      const { deploy, fileWith, report, admin, refuses, image } = await openOwnedSwarm();
      await deploy(DEPLOYER, 'shop', fileWith('db_data', keys));
      await report({ volumes: [name] });
      await admin('grant add group:x deployer --stack shop_db');
      await deploy(DEPLOYER, 'shop', fileWith('db_data', keys, 'environment: [A=b]'));
      await admin('service rm shop_db');
      await refuses(
        deployerOf('shop_db'),
        `service create -d --name shop_db_x --mount src=${name},dst=/d ${image}`,
        /belongs to another stack/,
      );
      await deploy(DEPLOYER, 'shop', fileWith('db_data', keys));
    });
  }

  it('is its stack after a service outside of stacks has filled it', async () => {
    const { report, admin, refuses, must, image } = await openOwnedSwarm();
    await admin(`service create -d --name db --mode global --mount src=shop_data,dst=/d ${image}`);
    await report({ volumes: ['shop_data'] });
    const line = 'service update -d --mount-add src=shop_data,dst=/d shop_web';
    await refuses(DEPLOYER, line, /does not belong/);
    await admin('service rm db');
    await must(DEPLOYER, line);
  });

  it('is its stack although it was shared with that', async () => {
    const { report, admin, must, store, image } = await openOwnedSwarm();
    await admin('share add volume shop_a_b --stack shop');
    await must(
      DEPLOYER,
      `service create -d --name shop_a --mode global --mount src=shop_a_b,dst=/d ${image}`,
    );
    await report({ volumes: ['shop_a_b'] });
    assert.equal(stackOfVolume(store.view(), 'shop_a_b'), 'shop');
  });

  it('is changed by an admin', async () => {
    const { report, admin, refuses, must } = await openOwnedSwarm();
    const line = 'owner set volume certs --stack shop';
    await refuses(ADMINISTRATOR, line, /no node has/);
    await report({ volumes: ['certs'] });
    await refuses(DEPLOYER, line, /admin/);
    await refuses(ADMINISTRATOR, 'owner set volume certs --everyone', /only an image/);
    await refuses(ADMINISTRATOR, 'owner set volume certs', /one of --stack/);
    await admin(line);
    await must(DEPLOYER, 'service update -d --mount-add src=certs,dst=/d shop_web');
    await admin('owner set volume certs --operators');
    await refuses(DEPLOYER, 'service update -d --env-add A=b shop_web', /a share/);
  });

  it('opens no template that leaves the names of its stack', async () => {
    const { deploy, fileWith, report, refuses, image } = await openOwnedSwarm();
    await deploy(deployerOf('site1'), 'site1', fileWith('data'));
    await report({ volumes: ['site1_data'] });
    const line = `service create -d --name site1_x --mount src=site{{.Task.Slot}}_data,dst=/d ${image}`;
    await refuses(deployerOf('site1'), line, /not one of its stack/);
  });

  it('keeps out the further replicas of another stack', async () => {
    const { deploy, fileWith, report, refuses, must, admin } = await openOwnedSwarm();
    await deploy(DEPLOYER, 'shop', fileWith('data', 'name: "shop_{{.Task.Slot}}_data"'));
    await deploy(ADMINISTRATOR, 'shop_3', fileWith('data'));
    await report({ volumes: ['shop_1_data', 'shop_3_data'] });
    await admin('service rm shop_3_db');
    await must(DEPLOYER, 'service scale -d shop_db=2');
    await refuses(DEPLOYER, 'service scale -d shop_db=3', /shop_3_data belongs to another stack/);
  });
});

describe('the owners in a swarm of 0.4.0', () => {
  it('hold while a manager has that release, and are stored after its upgrade', async () => {
    const { report, admin, refuses, store, image } = await openOwnedSwarm();
    await report({ logFormat: 8, images: [nodeImage(ID, 'base:1', 'shop-old:1')] });
    await admin(
      `service create -d ${IN_SHOP} --name shop_a --mode global --mount src=shop_file_cache,dst=/d --mount src=certs,dst=/c ${image}`,
    );
    await report({ volumes: ['shop_file_cache', 'certs', 'shop_eu_left'] });
    assert.equal(store.view().owners.size, 0);
    await refuses(DEPLOYER, 'volume snapshot shop_file_cache', /earlier version/);
    for (const logFormat of [8, 9]) {
      await report({ logFormat });
      await refuses(DEPLOYER, 'service update -d --image web:2 shop_web', /another stack/);
      await refuses(
        DEPLOYER,
        'service update -d --mount-add src=shop_eu_left,dst=/d shop_web',
        /earlier stack/,
      );
      await refuses(DEPLOYER, 'volume snapshot certs', /the stack that owns it/);
    }
    const owners = [...store.view().owners.values()].map(
      ({ name, stack, isCommon }) => `${name} ${stack ?? (isCommon ? 'all' : 'none')}`,
    );
    assert.deepEqual(owners.sort(), [
      'base all',
      'blog_data blog',
      'certs none',
      'shop-old shop',
      'shop_file_cache shop',
      'web blog',
    ]);
  });
});

describe('the owner of an image', () => {
  it('is nobody for a base image, whoever runs it or gets a stack with its name', async () => {
    const { report, must, admin, settle, store } = await openOwnedSwarm();
    await report({ images: [nodeImage(ID, 'node-base:1')] });
    await must(DEPLOYER, 'service update -d --image node-base:1 shop_web');
    requireUsableImage(store.view(), BLOG_DEPLOYER, 'node-base:1');
    await admin('grant add group:x deployer --stack node');
    await must(deployerOf('node'), 'service create -d --name node_a node-base:1');
    await settle();
    requireUsableImage(store.view(), BLOG_DEPLOYER, 'node-base:1');
    assert.throws(
      () => requireOwnImageName(store.view(), deployerOf('node'), 'node-base:1', []),
      /an operator has made/,
    );
  });

  it('is the stack for which an admin has made it, also after a grant for a longer name', async () => {
    const { report, deploy, admin, store } = await openOwnedSwarm();
    const name = 'wiki-api-worker:1';
    await report({ images: [nodeImage(ID, name)] });
    await deploy(ADMINISTRATOR, 'wiki', `services: {api-worker: {image: "${name}"}}`);
    await admin('grant add group:x deployer --stack wiki-api');
    await admin('service rm wiki_api-worker');
    assert.equal(requireOwnImageName(store.view(), deployerOf('wiki'), name, []), 'wiki');
    assert.throws(() => requireUsableImage(store.view(), deployerOf('wiki-api'), name), /another stack/);
  });

  for (const isNamed of [true, false]) {
    it(`is a new stack with a dash, ${isNamed ? 'which its build names' : 'once that deploys it'}`, async () => {
      const { control, report, deploy, refuses, store } = await openOwnedSwarm();
      const [ci, stack, reference] = [
        tokenCaller({ role: 'deployer' }),
        'shop-private',
        'shop-private-web:1',
      ];
      const isClosed = () =>
        assert.throws(() => requireUsableImage(store.view(), DEPLOYER, reference), /another stack/);
      await control.claimImage({ reference, ...(isNamed && { stack }) }, callBy(ci));
      await report({ images: [nodeImage(ID, reference)] });
      if (isNamed) isClosed();
      else
        await refuses(deployerOf(stack), `service create -d --name ${stack}_a ${reference}`, /another stack/);
      await deploy(ci, stack, `services: {web: {image: "${reference}"}}`);
      isClosed();
    });
  }

  it('is the stack in which an admin runs it, until an admin opens it', async () => {
    const { report, deploy, admin, settle, store } = await openOwnedSwarm();
    const [main, sidecar] = ['registry.example.com/shop/api:1', 'billing:1'];
    await report({ images: [nodeImage(ID, main, sidecar)] });
    const api = `api: {image: "${main}"}`;
    await deploy(ADMINISTRATOR, 'shop', `services: {${api}}`);
    await deploy(
      ADMINISTRATOR,
      'shop',
      `services: {${api}, b: {image: "${sidecar}", network_mode: "service:api"}}`,
    );
    for (const name of [main, sidecar]) {
      assert.throws(() => requireUsableImage(store.view(), BLOG_DEPLOYER, name), /another stack/);
      await admin(`owner set image ${name} --everyone`);
      await settle();
      requireUsableImage(store.view(), BLOG_DEPLOYER, name);
    }
  });

  it('is the later stack for which an admin has named it', async () => {
    const { report, deploy, store } = await openOwnedSwarm();
    await report({ images: [nodeImage(ID, 'wiki-web:1')] });
    await deploy(deployerOf('wiki'), 'wiki', 'services: {web: {image: "wiki-web:1"}}');
    assert.equal(requireOwnImageName(store.view(), deployerOf('wiki'), 'wiki-web:1', []), 'wiki');
    assert.throws(() => requireUsableImage(store.view(), DEPLOYER, 'wiki-web:1'), /another stack/);
  });

  it('does not give others its image for a name that they pull', async () => {
    const { report, must, admin, store } = await openOwnedSwarm();
    await admin('grant add group:x deployer --stack mongo');
    await report({ images: [nodeImage(ID, 'mongo-express:latest')] });
    for (const [caller, name, imageId] of [
      [ADMINISTRATOR, 'tool', undefined],
      [DEPLOYER, 'shop_tool', undefined],
      [deployerOf('mongo'), 'mongo_tool', ID],
    ] as const) {
      await must(caller, `service create -d --name ${name} mongo-express`);
      const ids = store
        .view()
        .servicesBy.named(name)
        .map(({ spec }) => mainContainerOf(spec.task).imageId);
      assert.deepEqual(ids, [imageId]);
    }
  });

  it('has a name for itself alone, unless the registry has called it free', async () => {
    const { control, store, admin } = await openOwnedSwarm();
    for (const reference of ['shop-private', 'shop-private:2', 'shop-free', 'shop-free:2'])
      await control.claimImage({ reference }, callBy(DEPLOYER));
    await admin('share add image shop-private --stack blog');
    assert.deepEqual(stacksOfUnverifiedName(store.view(), 'shop-private:3'), ['shop', 'blog']);
    assert.equal(stacksOfUnverifiedName(store.view(), 'shop-free'), undefined);
  });

  it('is stored before a build, unless a registry has the name, and ends if no image follows', async () => {
    const { control, report, refuses, settle, store } = await openOwnedSwarm();
    const claim = async (reference: string) => control.claimImage({ reference }, callBy(DEPLOYER));
    await assert.rejects(claim('shop-express'), /comes from a registry/);
    for (const name of ['shop-private', 'shop-private-failed']) await claim(name);
    await refuses(ADMINISTRATOR, 'service create -d --name tool shop-private', /no registry has confirmed/);
    await report({ images: [nodeImage(ID, 'shop-private:latest')] });
    await refuses(ADMINISTRATOR, 'service create -d --name tool shop-private', /no registry has confirmed/);
    await refuses(BLOG_DEPLOYER, `service update -d --image shop-private@${ID} blog_web`, /another stack/);
    await settle(Date.now() + 2 * DAY_MS);
    const names = [...store.view().owners.values()].flatMap(({ name, stack }) =>
      stack === 'shop' ? name : [],
    );
    assert.deepEqual(names, ['shop-private']);
  });
});

describe('an alias in a shared network', () => {
  it('may be the name of a service outside of stacks that always answers to it', async () => {
    const { must, admin, refuses, image } = await openOwnedSwarm();
    await admin('share add network net --stack shop');
    await admin(`service create -d --name db ${image}`);
    await admin(`service create -d --name queue --endpoint-mode dnsrr ${image}`);
    await refuses(DEPLOYER, 'service update -d --network-add name=net,alias=queue shop_web', /alias queue/);
    await must(DEPLOYER, 'service update -d --network-add name=net,alias=db shop_web');
  });

  it('stays when others take its name later', async () => {
    const { must, admin, image } = await openOwnedSwarm();
    await admin('share add network net --stack shop');
    await must(DEPLOYER, 'service update -d --network-add name=net,alias=db,alias=wiki_db shop_web');
    await admin(`service create -d --name db ${image}`);
    await admin('grant add group:x deployer --stack wiki');
    await must(DEPLOYER, 'service update -d --env-add A=b shop_web');
  });
});

describe('the owner of an event', () => {
  it('stays when its stack is gone', async () => {
    const { control, admin, store, image } = await openOwnedSwarm();
    await admin(`service create -d --label com.docker.stack.namespace=shop_eu --name shop_eu_db ${image}`);
    const id = store.view().servicesBy.named('shop_eu_db')[0]?.id ?? '';
    await store.update(() => [
      { kind: 'put', object: task('t1', id, 'RUNNING', { serviceName: 'shop_eu_db' }) },
    ]);
    await admin('service rm shop_eu_db');
    await store.update(() => [{ kind: 'remove', objectKind: 'task', id: 't1' }]);
    const seenBy = async (stack: string) => {
      const seen: string[] = [];
      for await (const { events } of control.events(
        { sinceMs: 1, untilMs: NOW_MS + 1 },
        callBy(deployerOf(stack)),
      ))
        for (const { type, action, attributes } of events)
          if (attributes.name?.startsWith('shop_eu')) seen.push(`${action} ${type}`);
      return seen;
    };
    assert.deepEqual(await seenBy('shop'), []);
    assert.deepEqual(await seenBy('shop_eu'), [
      'create service',
      'create task',
      'remove service',
      'remove task',
    ]);
  });
});

describe('a new object without a label', () => {
  it('outlasts a prune and the removal of its stack', async () => {
    const { must, store, fileWith, control } = await openOwnedSwarm();
    for (const kind of ['secret', 'config']) await must(DEPLOYER, `${kind} create shop_key -`, 'x');
    await must(DEPLOYER, 'network create -d overlay shop_key');
    await must(DEPLOYER, 'secret update shop_key -', 'y');
    const { files } = await control.listFiles({ kind: 'secret' }, callBy(DEPLOYER));
    const ofDockerRemoval = filtersOf('{"label": ["com.docker.stack.namespace=shop"]}', ['label']);
    assert.deepEqual(files.map(fileFilter(ofDockerRemoval)), [false]);
    for (const line of ['stack deploy -d --prune -c - shop', 'stack rm --detach shop'])
      assert.doesNotMatch(await must(DEPLOYER, line, fileWith('data')), /shop_key/);
    await store.update((view) => decideStacks(view, { nowMs: NOW_MS, newId: counter('x') }).changes);
    assert.ok([...store.view().networks.values()].some(({ spec }) => spec.name === 'shop_key'));
    for (const kind of ['secret', 'config']) assert.match(await must(DEPLOYER, `${kind} ls`), /shop_key/);
    assert.doesNotMatch(await must(DEPLOYER, 'stack ls'), /shop/);
  });

  it('gets the stack of its deployer, if that is clear', async () => {
    const { must, refuses, image } = await openOwnedSwarm();
    const both = tokenCaller({ role: 'deployer', stack: 'SHOP' }, { role: 'deployer', stack: 'blog' });
    for (const kind of ['secret', 'config']) await must(both, `${kind} create shop_api -`, 'x');
    await must(both, 'network create -d overlay shop_net');
    await must(
      DEPLOYER,
      `service create -d --name shop_once --secret shop_api --config shop_api --network shop_net ${image}`,
    );
    assert.match(await must(DEPLOYER, 'stack services shop'), /shop_once/);
    await refuses(DEPLOYER, `service create -d --name once ${image}`, /begin its name with shop_/);
    await refuses(both, `service create -d --name once ${image}`, /outside of a stack/);
  });
});

describe('the removal of a stack', () => {
  it('tells a deployer what others still use, without their names', async () => {
    const { must, admin, control } = await openOwnedSwarm();
    await admin('service update -d --secret-add blog_key shop_web');
    await must(BLOG_DEPLOYER, 'stack rm --detach blog');
    const { stacks } = await control.listStacks({}, callBy(BLOG_DEPLOYER));
    assert.equal(stacks[0]?.waitsFor, 'the secret "blog_key" is in use by others');
  });
});
