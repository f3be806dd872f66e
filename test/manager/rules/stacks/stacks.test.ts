import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { NetworkSpec, ServiceSpec, StoreObject } from '../../../../lib/domain/objects.ts';
import { decideStacks } from '../../../../manager/orchestrator/stacks.ts';
import { newStatus } from '../../../../manager/rules/stacks/repository-rules.ts';
import { imagesToLookUp, type StackAnswers } from '../../../../manager/rules/stacks/stack-services.ts';
import type { ReplicatedStore } from '../../../../manager/store/memory-store.ts';
import type { DeployStackRequest } from '../../../../proto/messages.ts';
import { controlMethods } from '../../../../proto/services.ts';
import { networkSpec } from '../../../samples/network.ts';
import {
  assertRefused,
  CLUSTER,
  completeUpdates,
  contentOf,
  openApi,
  PRESENT_CLUSTER,
} from '../../api/api-store.ts';
import {
  counter,
  NOW_MS,
  node,
  nodeImage,
  port,
  service,
  serviceSpec,
  task,
} from '../../api/cluster-samples.ts';

const NONE: StackAnswers = new Map();

function ofShop(name: string, changes: Partial<ServiceSpec> = {}): ServiceSpec {
  const spec = serviceSpec({ name: `shop_${name}`, ...changes });
  return { ...spec, task: { ...spec.task, networks: [{ target: 'shop_default', aliases: [name] }] } };
}

function shop(
  services: readonly ServiceSpec[],
  changes: Partial<DeployStackRequest> & { readonly network?: Partial<NetworkSpec> } = {},
): DeployStackRequest {
  const { network, ...others } = changes;
  const { request } = controlMethods.deployStack;
  // Encodes and decodes the request, as a connection does.
  return request.decode(
    request.encode({
      name: 'shop',
      services: services.map((spec) => ({ spec })),
      networks: [networkSpec({ name: 'shop_default', ...network })],
      externalNetworks: [],
      files: [],
      prune: false,
      resolveImage: 'always',
      ...others,
    }),
  );
}

/** Returns an API that supports stacks, and a function that deploys one. */
async function openShop(...objects: readonly StoreObject[]) {
  const { api, store } = await openApi(...PRESENT_CLUSTER, ...objects);
  const deploy = async (request: DeployStackRequest, answers = NONE) => {
    const { parts, warnings } = await api.deployStack(request, answers, 'm1');
    return { outcomes: parts.map(({ name, outcome }) => `${name} ${outcome}`), warnings };
  };
  return { api, store, deploy };
}

async function decide(store: ReplicatedStore): Promise<void> {
  await store.update((view) => decideStacks(view, { nowMs: NOW_MS, newId: counter('new') }).changes);
}

function namesOf({ view }: ReplicatedStore) {
  const { services, networks, stacks } = view();
  const isOfShop = (name: string) => name.startsWith('shop');
  return {
    services: [...services.values()].map(({ spec }) => spec.name).filter(isOfShop),
    networks: [...networks.values()].map(({ spec }) => spec.name).filter(isOfShop),
    stacks: [...stacks.values()].map(({ name }) => name),
  };
}

describe('deployStack', () => {
  it('creates networks and services in one transaction, with the labels of Docker', async () => {
    const { store, deploy } = await openShop();
    const { index } = store.view();
    const { outcomes, warnings } = await deploy(shop([ofShop('web'), ofShop('db')]));
    assert.deepEqual(outcomes, ['shop_default created', 'shop_web created', 'shop_db created']);
    assert.deepEqual([warnings, store.view().index], [[], index + 1]);
    const { services, networks } = store.view();
    for (const { spec } of [...services.values(), [...networks.values()].at(-1) ?? assert.fail()]) {
      assert.equal(spec.labels['com.docker.stack.namespace'], 'shop');
    }
  });

  it('changes nothing if the file is unchanged, even if services were updated otherwise', async () => {
    const { api, store, deploy } = await openShop();
    const request = shop([
      ofShop('web', { dependsOn: { items: [{ service: 'shop_db', condition: 'started' }] } }),
      ofShop('db'),
    ]);
    await deploy(request);
    const [web] = store.view().services.values();
    assert.ok(web);
    const { spec } = web;
    const forced = { ...spec, task: { ...spec.task, forceUpdate: 1 } };
    await api.updateService({ reference: web.id, version: 0, spec: forced, rollback: false });
    const updateStatus = { state: 'completed', startedAtMs: NOW_MS, message: '' } as const;
    await store.update((view) => [
      { kind: 'put', object: { ...(view.services.get(web.id) ?? assert.fail()), updateStatus } },
    ]);
    const services = [...store.view().services.values()];
    const { outcomes } = await deploy(request);
    assert.deepEqual(outcomes, ['shop_default unchanged', 'shop_web unchanged', 'shop_db unchanged']);
    assert.deepEqual([...store.view().services.values()], services);
    // The deploy that waits for the forced update also answers the next request.
    const before = contentOf(store);
    await deploy(request);
    assert.equal(contentOf(store), before);
  });

  it('updates only changed services, and continues a paused update', async () => {
    const { store, deploy } = await openShop();
    await deploy(shop([ofShop('web'), ofShop('db')]));
    const db = () =>
      [...store.view().services.values()].find(({ spec }) => spec.name === 'shop_db') ?? assert.fail();
    const { version } = db();
    const more = ofShop('web', { mode: { kind: 'replicated', replicas: 5 } });
    const { outcomes } = await deploy(shop([more, ofShop('db')]));
    assert.deepEqual([outcomes.slice(1), db().version], [['shop_web updated', 'shop_db unchanged'], version]);
    const updateStatus = { state: 'paused', startedAtMs: NOW_MS, message: '' } as const;
    const old = task('old', db().id, 'RUNNING', { specVersion: 0 });
    await store.update(() => [
      { kind: 'put', object: { ...db(), updateStatus } },
      { kind: 'put', object: old },
    ]);
    assert.deepEqual((await deploy(shop([more, ofShop('db')]))).outcomes.slice(1), [
      'shop_web unchanged',
      'shop_db updated',
    ]);
    assert.equal(db().updateStatus, undefined);
  });

  it('changes nothing if a part is refused', async () => {
    const { api, store, deploy } = await openShop(
      service('other', { endpoint: { mode: 'vip', ports: [port(80)] } }),
    );
    const portInUse = ofShop('web', { endpoint: { mode: 'vip', ports: [port(80)] } });
    const refusals = [
      [
        shop([ofShop('db'), portInUse]),
        'FAILED_PRECONDITION',
        /"shop_web": port 80\/tcp is already published by service "other"/,
      ],
      [shop([ofShop('db'), ofShop('db')]), 'INVALID_ARGUMENT', /stack "shop": duplicate service shop_db/],
      [shop([], { name: 'a b' }), 'INVALID_ARGUMENT', /DNS label/],
      [
        shop([ofShop('db')], { externalNetworks: ['proxy'] }),
        'NOT_FOUND',
        /the external network "proxy" does not exist/,
      ],
      [shop([{ ...ofShop('db'), name: 'other' }]), 'ALREADY_EXISTS', /service named "other" already exists/],
    ] as const;
    for (const [request, code, reason] of refusals) {
      await assertRefused(store, () => api.deployStack(request, NONE, ''), code, reason);
    }
    await deploy(shop([ofShop('db')]));
    const other = shop([ofShop('db')], { network: { internal: true } });
    const reason = /network "shop_default" cannot be changed: the file has internal true instead of false$/;
    await assertRefused(store, () => api.deployStack(other, NONE, ''), 'FAILED_PRECONDITION', reason);
  });

  it('lists all network settings that cannot be changed, and a solution', async () => {
    const { api, store, deploy } = await openShop();
    const withNet = (network: Partial<NetworkSpec>) => shop([ofShop('db')], { network });
    await deploy(withNet({ subnet: '10.9.0.0/24' }));
    const refused = (network: Partial<NetworkSpec>, reason: RegExp) =>
      assertRefused(store, () => api.deployStack(withNet(network), NONE, ''), 'FAILED_PRECONDITION', reason);
    await refused(
      { attachable: true, encrypted: true },
      /the file has attachable true instead of false, encrypted true instead of false, subnet none instead of 10\.9\.0\.0\/24$/,
    );
    const { help } = await refused(
      { subnet: '10.9.0.0/24', internal: true },
      /internal true instead of false$/,
    );
    assert.match(help, /^change its name and subnet in the file, such as name: shop_default_2;/);
    const moved = { name: 'shop_default_2', subnet: '10.10.0.0/24', internal: true };
    const db = ofShop('db');
    const networks = [{ target: moved.name, aliases: ['db'] }];
    const { outcomes } = await deploy(
      shop([{ ...db, task: { ...db.task, networks } }], { network: moved, prune: true }),
    );
    assert.deepEqual(outcomes, ['shop_default_2 created', 'shop_db updated', 'shop_default removed']);
  });

  it('runs simultaneous deployments one after another', async () => {
    const { store, deploy } = await openShop();
    const sized = (replicas: number) =>
      shop(['a', 'b'].map((name) => ofShop(name, { mode: { kind: 'replicated', replicas } })));
    await Promise.all([deploy(sized(3)), deploy(sized(4))]);
    const modes = [...store.view().services.values()].map(({ spec }) => spec.mode);
    assert.deepEqual(modes, Array(2).fill({ kind: 'replicated', replicas: 4 }));
  });

  it('moves ports between services', async () => {
    const { api, store, deploy } = await openShop();
    const on = (name: string, ...ports: readonly number[]) =>
      ofShop(name, { endpoint: { mode: 'vip', ports: ports.map((number) => port(number)) } });
    await deploy(shop([on('a'), on('b', 80)]));
    await store.update(({ services }) =>
      [...services.values()].map((object) => ({
        kind: 'put',
        object: { ...object, endpoint: { mode: 'vip', ports: object.spec.endpoint.ports, vips: [] } },
      })),
    );
    const { outcomes } = await deploy(shop([on('a', 80), on('b', 81)]));
    assert.deepEqual(outcomes.slice(1), ['shop_a updated', 'shop_b updated']);
    // Two services can also exchange their ports. A renamed service is a new one.
    await deploy(shop([on('a', 81), on('b', 80)]));
    const renamed = shop([on('a', 81), on('c', 80)]);
    const portInUse = /"shop_c": port 80\/tcp is already published by service "shop_b"/;
    const deployRenamed = () => api.deployStack(renamed, NONE, '');
    const { help } = await assertRefused(store, deployRenamed, 'FAILED_PRECONDITION', portInUse);
    assert.equal(help, 'shop_b is no longer in the files: --prune or skep service rm removes it');
    assert.deepEqual((await deploy({ ...renamed, prune: true })).outcomes, [
      'shop_default unchanged',
      'shop_a unchanged',
      'shop_c created',
      'shop_b removed',
    ]);
  });

  it('refuses a port that another service of the stack keeps', async () => {
    const { api, store, deploy } = await openShop();
    const on = (name: string, number: number) =>
      ofShop(name, { endpoint: { mode: 'vip', ports: [port(number)] } });
    await deploy(shop([on('a', 80), on('b', 81)]));
    const reason = /"shop_a": port 81\/tcp is already published by service "shop_b"/;
    const both = shop([on('a', 81), on('b', 81)]);
    await assertRefused(store, () => api.deployStack(both, NONE, ''), 'FAILED_PRECONDITION', reason);
  });

  it('allows other changes during a large deployment, and starts again if there are any', async () => {
    const { api, store } = await openShop();
    const large = shop(Array.from({ length: 100 }, (_, place) => ofShop(`s${place}`)));
    let isDeployed = false;
    const deployed = api.deployStack(large, NONE, '').then((response) => {
      isDeployed = true;
      return response;
    });
    let others = 0;
    while (!isDeployed) {
      others += 1;
      await api.createService(serviceSpec({ name: `other-${others}` }));
      await new Promise((resolve) => setImmediate(resolve));
    }
    assert.equal((await deployed).parts.length, 101);
    assert.ok(others > 5, `${others} other services were created meanwhile`);
    assert.equal(store.view().services.size, 100 + others);
  });

  it('reports parts that are no longer in the file, and removes them with prune', async () => {
    const { store, deploy } = await openShop();
    await deploy(shop([ofShop('web'), ofShop('old')]));
    // Without replicas, the deploy has nothing to wait for before it prunes.
    const withoutNetwork = {
      ...ofShop('web', { mode: { kind: 'replicated', replicas: 0 } }),
      task: serviceSpec().task,
    };
    const { outcomes } = await deploy(shop([withoutNetwork], { networks: [] }));
    assert.deepEqual(outcomes, ['shop_web updated', 'shop_old left', 'shop_default left']);
    const pruned = await deploy(shop([withoutNetwork], { networks: [], prune: true }));
    assert.deepEqual(pruned.outcomes, ['shop_web unchanged', 'shop_old removed', 'shop_default removed']);
    await completeUpdates(store);
    await decide(store);
    assert.deepEqual(namesOf(store), { services: ['shop_web'], networks: [], stacks: ['shop'] });
  });

  it('keeps the current image if the registry does not respond or must not be asked', async () => {
    const { store, deploy } = await openShop();
    const image = (reference: string) => {
      const spec = ofShop('web');
      return { ...spec, task: { ...spec.task, container: { ...spec.task.container, image: reference } } };
    };
    const digest = (digit: string) => `sha256:${digit.repeat(64)}`;
    const answersWith = (digit: string): StackAnswers =>
      new Map([['shop_web', { kind: 'digest', reference: 'far:1', digest: digest(digit) }]]);
    const stored = () => [...store.view().services.values()][0]?.spec.task.container.image;
    await deploy(shop([image('far:1')]), answersWith('a'));
    assert.equal(stored(), `far:1@${digest('a')}`);
    // Only a new image needs time until the nodes report it.
    const asked = (reference: string) => imagesToLookUp(store.view(), shop([image(reference)]));
    assert.deepEqual(
      [...asked('far:1'), ...asked('far:2')].map(({ reference, isRefresh }) => [reference, isRefresh]),
      [
        ['far:1', true],
        ['far:2', false],
      ],
    );
    const failed = new Map([
      ['shop_web', { kind: 'failed', reference: 'far:1', reason: 'no route' }],
    ] as const);
    const { outcomes, warnings } = await deploy(shop([image('far:1')]), failed);
    assert.equal(outcomes[1], 'shop_web unchanged');
    assert.deepEqual(warnings, [
      'shop_web: cannot look up far:1 in its registry (no route); keeping the current image',
    ]);
    assert.equal(
      (await deploy(shop([image('far:1')], { resolveImage: 'changed' }))).outcomes[1],
      'shop_web unchanged',
    );
    assert.equal((await deploy(shop([image('far:1')]), answersWith('b'))).outcomes[1], 'shop_web updated');
    assert.equal(stored(), `far:1@${digest('b')}`);
  });

  it('accepts a thousand services', async () => {
    const { store, deploy } = await openShop();
    const { outcomes } = await deploy(shop(Array.from({ length: 1_000 }, (_, place) => ofShop(`s${place}`))));
    assert.equal(outcomes.length, 1_001);
    assert.equal(store.view().services.size, 1_000);
  });

  it('is refused until all managers support stacks', async () => {
    const { api, store } = await openApi(...CLUSTER);
    const reason = /manager "m1" runs an earlier version of Skep without support for stacks/;
    await assertRefused(store, () => api.deployStack(shop([]), NONE, ''), 'FAILED_PRECONDITION', reason);
  });
});

describe('the image of a sidecar', () => {
  const digest = (digit: string) => `sha256:${digit.repeat(64)}`;
  const web = ofShop('web');
  const proxy = { name: 'proxy', container: { ...web.task.container, image: 'proxy' }, limits: {} };
  const spec = { ...web, task: { ...web.task, sidecars: { items: [proxy] } } };
  const storedIn = ({ view }: ReplicatedStore) =>
    [...view().services.values()][0]?.spec.task.sidecars?.items[0]?.container;

  it('is pinned to the digest in its registry, until a deploy finds another one', async () => {
    const { api, store, deploy } = await openShop();
    const questions = imagesToLookUp(store.view(), shop([spec]));
    const question = questions.find(({ reference }) => reference === 'proxy:latest');
    assert.ok(question);
    const { key, reference } = question;
    const found = (digit: string): StackAnswers =>
      new Map([[key, { kind: 'digest', reference, digest: digest(digit) }]]);
    const failed: StackAnswers = new Map([[key, { kind: 'failed', reference, reason: 'no route' }]]);
    const kept =
      'shop_web: cannot look up proxy:latest in its registry (no route); keeping the current image';
    for (const [resolveImage, answers, outcome, digit, warnings] of [
      ['always', found('a'), 'created', 'a', []],
      ['always', found('a'), 'unchanged', 'a', []],
      ['always', failed, 'unchanged', 'a', [kept]],
      ['changed', NONE, 'unchanged', 'a', []],
      ['never', NONE, 'unchanged', 'a', []],
      ['always', found('b'), 'updated', 'b', []],
    ] as const) {
      const result = await deploy(shop([spec], { resolveImage }), answers);
      assert.deepEqual(
        [result.outcomes[1], storedIn(store)?.image, result.warnings],
        [`shop_web ${outcome}`, `proxy:latest@${digest(digit)}`, warnings],
      );
    }
    await api.updateService({ reference: 'shop_web', version: 0, rollback: true });
    assert.equal(storedIn(store)?.image, `proxy:latest@${digest('a')}`);
  });

  it('is pinned to the image that has its name on a node', async () => {
    const { store, deploy } = await openShop();
    for (const digit of ['a', 'b']) {
      const images = [nodeImage(digest(digit), 'proxy:latest')];
      await store.update(() => [{ kind: 'put', object: node('builder', { description: { images } }) }]);
      await deploy(shop([spec]));
      assert.equal(storedIn(store)?.imageId, digest(digit));
    }
    assert.equal((await deploy(shop([spec]))).outcomes[1], 'shop_web unchanged');
  });
});

describe('removeStack', () => {
  it('reports what it waits for, and ends when all tasks and networks are removed', async () => {
    const { api, store, deploy } = await openShop();
    await deploy(shop([ofShop('web')]));
    const [web] = store.view().services.values();
    const network = [...store.view().networks.values()].at(-1);
    assert.ok(web !== undefined && network !== undefined);
    const attachments = [{ networkId: network.id, address: '10.0.0.9', aliases: [] }];
    const running = task('t1', web.id, 'RUNNING', { attachments });
    await store.update(() => [{ kind: 'put', object: running }]);
    const { parts } = await api.removeStack({ reference: 'shop' });
    assert.deepEqual(
      parts.map(({ name }) => name),
      ['shop_web', 'shop_default'],
    );
    await decide(store);
    assert.deepEqual((await api.listStacks()).stacks, [
      { name: 'shop', services: 0, networks: 1, removing: true, waitsFor: '1 task still to end' },
    ]);
    await store.update(() => [{ kind: 'remove', objectKind: 'task', id: 't1' }]);
    await decide(store);
    assert.deepEqual(namesOf(store), { services: [], networks: [], stacks: [] });
    await assertRefused(
      store,
      () => api.removeStack({ reference: 'shop' }),
      'NOT_FOUND',
      /^Nothing found in stack: shop$/,
    );
  });

  it('warns that a repository deploys a removed stack again', async () => {
    const { api, store, deploy } = await openShop();
    await deploy(shop([ofShop('web')]));
    const place = { name: 'shop', url: 'https://example.com/shop.git', branch: '', path: '', secret: '' };
    const spec = { ...place, selfHeal: true, prune: false, suspended: false, intervalMs: 60_000 };
    const stored = { id: 'r1', version: 0, createdAtMs: 0, updatedAtMs: 0, syncRequests: 0 };
    await store.update(() => [
      { kind: 'put', object: { kind: 'repository', ...stored, spec, status: newStatus(0) } },
    ]);
    const { warnings } = await api.removeStack({ reference: 'shop' });
    assert.match(warnings.join(), /deploys it again at its next check; end this with skep gitops rm shop/);
  });

  it('is cancelled by a new deployment', async () => {
    const { api, store, deploy } = await openShop();
    await deploy(shop([ofShop('web')]));
    await api.removeStack({ reference: 'shop' });
    const { outcomes } = await deploy(shop([ofShop('web')]));
    assert.deepEqual(outcomes, ['shop_default unchanged', 'shop_web created']);
    await decide(store);
    assert.deepEqual(namesOf(store), {
      services: ['shop_web'],
      networks: ['shop_default'],
      stacks: ['shop'],
    });
  });

  it('removes services that only have the label of the stack', async () => {
    const labels = { 'com.docker.stack.namespace': 'old' };
    const { api, store } = await openShop(service('old_web', { labels }));
    assert.deepEqual(
      (await api.listStacks()).stacks.map(({ name, services }) => [name, services]),
      [['old', 1]],
    );
    await api.removeStack({ reference: 'old' });
    await decide(store);
    assert.deepEqual([store.view().services.size, (await api.listStacks()).stacks], [0, []]);
  });
});
