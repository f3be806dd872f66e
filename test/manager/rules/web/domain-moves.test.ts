import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyUpdateFlags, specOfCreate } from '../../../../cli/commands/service/core/service-flags.ts';
import type { Flags } from '../../../../cli/flag-values.ts';
import type { Service, StoreObject, Task } from '../../../../lib/domain/objects.ts';
import { LINGER_MS, MOVE_LIMIT_MS } from '../../../../lib/ingress/domain-moves.ts';
import { claimedAddresses } from '../../../../lib/ingress/ingress.ts';
import { decideDomains } from '../../../../manager/orchestrator/domains.ts';
import { progressOfServices } from '../../../../manager/rules/versions/service-progress.ts';
import { servedRoutesOf } from '../../../../manager/rules/web/web-routes.ts';
import { refusal } from '../../../harness/refusal.ts';
import { openApi, PRESENT_CLUSTER, UPGRADED_CLUSTER } from '../../api/api-store.ts';
import { counter, NOW_MS, task } from '../../api/cluster-samples.ts';

const INPUTS = { environment: {}, files: {} };
const USER = 'ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=';
const SITE = { domain: ['m.test:8080'] };
const TAKE = { domainTake: SITE.domain };
const labelsOf = (name: string, ...more: readonly string[]) => ({
  label: [
    'traefik.enable=true',
    `traefik.http.routers.${name}.rule=Host(\`m.test\`)`,
    `traefik.http.services.${name}.loadbalancer.server.port=8080`,
    ...more,
  ],
});
const specOf = (name: string, flags: Flags) => specOfCreate('web:1', [], { name, ...flags }, INPUTS);

async function open(objects: readonly StoreObject[] = UPGRADED_CLUSTER) {
  const { api, store } = await openApi(...objects);
  const get = (name: string) => store.view().servicesBy.named(name)[0] as Service;
  const put = (object: StoreObject) => store.update(() => [{ kind: 'put', object }]);
  return {
    get,
    put,
    view: () => store.view(),
    create: async (name: string, flags: Flags) =>
      (await api.createService(specOf(name, flags))).warnings.join('\n'),
    update: async (reference: string, flags: Flags) => {
      const spec = applyUpdateFlags(get(reference).spec, flags, INPUTS);
      return (await api.updateService({ reference, version: 0, rollback: false, spec })).warnings.join('\n');
    },
    deploy: async (services: Readonly<Record<string, Flags>>) => {
      const specs = Object.entries(services).map(([name, flags]) => ({ spec: specOf(name, flags) }));
      const parts = { services: specs, networks: [], externalNetworks: [], files: [] };
      const request = { name: 's', ...parts, prune: true, resolveImage: 'never' } as const;
      const { warnings, parts: done } = await api.deployStack(request, new Map(), 'm1');
      return [...warnings, ...done.map(({ name, outcome }) => `${name} ${outcome}`)].join('\n');
    },
    start: (name: string, status: Partial<Task['status']> = {}) => {
      const { id, spec, specVersion } = get(name);
      const attachments = [{ networkId: 'ingress', address: '10.0.0.5', aliases: [] }];
      const running = task(`task-${name}`, id, 'RUNNING', {
        nodeId: 'w1',
        spec: spec.task,
        specVersion,
        attachments,
      });
      return put({ ...running, status: { ...running.status, ...status } });
    },
    /** Runs the controller without any memory, as a new leader does, and returns the addresses of all services. */
    settle: async (nowMs = NOW_MS) => {
      for (let pass = 0; pass < 5; pass++)
        await store.update(
          (view) => decideDomains(view, { nowMs: nowMs + pass * LINGER_MS, newId: counter('id') }).changes,
        );
      const services = [...store.view().services.values()];
      return Object.fromEntries(services.map(({ spec }) => [spec.name, claimedAddresses(spec).join()]));
    },
  };
}

describe('a domain that is taken', () => {
  it('moves once a task listens, with a warning about its password', async () => {
    const { create, start, settle, get } = await open();
    await create('old', { domain: [`m.test:8080,auth=${USER}`] });
    assert.match(
      await create('new', TAKE),
      /password of service "old" will not move: everybody can open m\.test/,
    );
    await start('new', { hasClosedPorts: true });
    assert.deepEqual(await settle(), { old: 'm.test', new: 'm.test' });
    await start('new');
    assert.deepEqual(await settle(), { old: '', new: 'm.test' });
    assert.equal(get('new').spec.ingress?.routes[0]?.move, undefined);
  });

  it('leaves its service as soon as the nodes have switched', async () => {
    const { create, start, put, get, view } = await open();
    await create('old', SITE);
    await create('new', TAKE);
    await start('new');
    const keptWith = async (behind: readonly string[]) => {
      const applied = { at: () => ({ behind, absent: [], refusals: [], unserved: [] }) };
      const { changes } = decideDomains(view(), { nowMs: NOW_MS, newId: counter('id'), applied });
      for (const change of changes) if (change.kind === 'put') await put(change.object);
      return claimedAddresses(get('old').spec).join();
    };
    assert.deepEqual(
      [await keptWith([]), await keptWith(['w1']), await keptWith([])],
      ['m.test', 'm.test', ''],
    );
  });

  it('waits while a release of the new service can be aborted', async () => {
    const { create, start, settle, put, get } = await open();
    await create('old', SITE);
    await create('new', TAKE);
    await start('new');
    const release = { state: 'keeping', newVersion: 1 } as NonNullable<Service['release']>;
    await put({ ...get('new'), release });
    assert.deepEqual(await settle(), { old: 'm.test', new: 'm.test' });
  });

  it('returns to its service if the other one gives it up just after the switch', async () => {
    const { create, update, start, settle, put, get, view } = await open();
    await create('old', SITE);
    await create('new', TAKE);
    await start('new');
    for (const change of decideDomains(view(), { nowMs: NOW_MS, newId: counter('revision') }).changes)
      if (change.kind === 'put') await put(change.object);
    assert.equal(get('old').spec.ingress?.routes[0]?.move?.isLeaving, true);
    await update('new', { domainRm: ['m.test'] });
    assert.deepEqual(await settle(), { old: 'm.test', new: '' });
    assert.equal(get('old').spec.ingress?.routes[0]?.move, undefined);
  });

  it('stays with its service after the time limit, until the next update', async () => {
    const { create, update, start, settle, get, view } = await open();
    await create('old', SITE);
    await create('new', TAKE);
    await settle(NOW_MS + 2 * MOVE_LIMIT_MS);
    await start('new');
    assert.deepEqual(await settle(), { old: 'm.test', new: 'm.test' });
    const [progress] = progressOfServices(view(), [{ serviceId: get('new').id, operation: 'create' }]);
    assert.match(`${progress?.outcome} ${progress?.message}`, /^failed m\.test stays with its service/);
    await update('new', { domainAdd: ['m.test:81'] });
    assert.deepEqual(await settle(), { old: '', new: 'm.test' });
  });

  it('is refused from labels, by a second service, and while a worker is too old', async () => {
    const labelled = await open();
    await labelled.create('old', labelsOf('old'));
    await assert.rejects(labelled.create('new', TAKE), refusal('FAILED_PRECONDITION', /cannot be taken/));
    const { create } = await open();
    await create('old', SITE);
    await create('new', TAKE);
    await assert.rejects(create('third', TAKE), refusal('FAILED_PRECONDITION', /has it too, or waits/));
    const mixed = await open(PRESENT_CLUSTER);
    await mixed.create('old', SITE);
    for (const flags of [TAKE, { domain: [`a.test,auth=${USER}`] }])
      await assert.rejects(
        mixed.create('new', flags),
        refusal('FAILED_PRECONDITION', /node "w1" runs an earlier/),
      );
  });
});

describe('two services with one address', () => {
  it('are accepted with labels or different priorities, and the warning names the winner', async () => {
    const { create } = await open();
    await create('one', labelsOf('one'));
    assert.match(await create('two', labelsOf('two')), /go to "one", which is older/);
    await assert.rejects(create('own', SITE), { help: /comes from a Traefik label/ });
    assert.match(
      await create('own', { domain: ['m.test,priority=900'] }),
      /go to "own", which has the higher/,
    );
    await assert.rejects(create('same', { domain: ['m.test,priority=900'] }), { help: /--domain-take/ });
  });
});

describe('a deploy', () => {
  for (const [kind, first, second] of [
    ['own domains', SITE, SITE],
    ['labels', labelsOf('a'), labelsOf('a')],
    ['labels and then own domains', labelsOf('a'), SITE],
  ] as const) {
    it(`removes a renamed service with ${kind} when its successor is ready`, async () => {
      const { deploy, start, settle } = await open();
      await deploy({ a: first });
      await start('a');
      await deploy({ b: second });
      assert.match(await deploy({ b: second }), /b unchanged/);
      assert.deepEqual(await settle(), { a: 'm.test', b: 'm.test' });
      await start('b');
      assert.deepEqual(await settle(), { b: 'm.test' });
    });

    it(`keeps a pruned service with ${kind} whose successor is rolled back, until no file has the domain`, async () => {
      const { deploy, start, settle, get, put } = await open();
      await deploy({ a: first, b: {} });
      await start('a');
      const earlier = get('b');
      await deploy({ b: { ...second, env: ['VERSION=2'] } });
      await put({ ...earlier, version: get('b').version });
      for (const nowMs of [NOW_MS, NOW_MS + 2 * MOVE_LIMIT_MS])
        assert.deepEqual(await settle(nowMs), { a: 'm.test', b: '' });
      await start('b');
      await deploy({ b: {} });
      assert.deepEqual(await settle(), { b: '' });
    });
  }

  for (const [when, status] of [
    ['does not listen yet', { hasClosedPorts: true }],
    ['restarts', { state: 'STARTING' }],
  ] as const) {
    it(`leaves a domain with a service whose task ${when}`, async () => {
      for (const next of [{ b: SITE }, { a: {}, b: SITE }]) {
        const { deploy, start, settle, get, put } = await open();
        await deploy({ a: SITE });
        await start('a', status);
        const { unproven: _, ...proven } = get('a');
        if (when === 'restarts') await put(proven);
        await deploy(next);
        assert.deepEqual(await settle(), { a: 'm.test', b: 'm.test' });
      }
    });
  }

  for (const [what, guard, guarded, unguarded] of [
    ['login', { domain: ['login.test:80'] }, { ...SITE, domainLogin: 'http://guard:80/' }, SITE],
    [
      'middleware',
      { label: ['traefik.enable=true', `traefik.http.middlewares.staff.basicauth.users=${USER}`] },
      labelsOf('a', 'traefik.http.routers.a.middlewares=staff'),
      labelsOf('a'),
    ],
  ] as const) {
    it(`prunes the service of a ${what} only when the version without it has succeeded`, async () => {
      const { deploy, settle, get, put, view } = await open();
      const prove = async () => {
        const { unproven: _, ...proven } = get('a');
        await put(proven);
      };
      await deploy({ guard, a: guarded });
      await prove();
      const warnings = await deploy({ a: { ...unguarded, env: ['VERSION=2'] } });
      await settle(NOW_MS + 2 * MOVE_LIMIT_MS);
      const [route] = servedRoutesOf(view()).get(get('a').id)?.web.routes ?? [];
      assert.ok(route?.target && route.steps.some(({ login, password }) => login ?? password));
      assert.match(warnings, /guard is removed when the sites of a no longer need it/);
      await prove();
      assert.deepEqual(await settle(), { a: 'm.test' });
    });
  }

  it('hands over the domain of a pruned service that stays for its middleware', async () => {
    const { deploy, start, settle, get } = await open();
    const other = labelsOf('c').label.map((label) => label.replace('m.test', 'c.test'));
    const c = { label: [...other, 'traefik.http.routers.c.middlewares=small'] };
    await deploy({ a: labelsOf('a', 'traefik.http.middlewares.small.compress=true'), c });
    await start('a');
    assert.match(await deploy({ b: labelsOf('b'), c }), /are ready, and the sites of c no longer need it/);
    await start('b');
    await settle();
    assert.notEqual(get('a').leavesAtMs, undefined);
    await deploy({ b: labelsOf('b'), c: { label: other } });
    assert.deepEqual(await settle(), { b: 'm.test', c: 'c.test' });
  });

  it('keeps a pruned login until a renamed site has its successor', async () => {
    const { deploy, start, settle } = await open();
    await deploy({ guard: { domain: ['login.test:80'] }, a: { ...SITE, domainLogin: 'http://guard:80/' } });
    await start('a');
    await deploy({ b: SITE });
    assert.deepEqual(await settle(), { guard: 'login.test', a: 'm.test', b: 'm.test' });
    await start('b');
    await settle();
    assert.deepEqual(await settle(NOW_MS + 5 * LINGER_MS), { b: 'm.test' });
  });

  it('says which path is closed when a pruned service ends', async () => {
    const { deploy, start } = await open();
    await deploy({ a: { domain: ['m.test:8080', `m.test/admin:8080,auth=${USER}`] } });
    await start('a');
    assert.match(await deploy({ b: SITE }), /m\.test\/admin get the status 404/);
  });

  it('keeps a pruned service that returns to the file', async () => {
    const { deploy, start, settle } = await open();
    await deploy({ a: SITE });
    await start('a');
    await deploy({ b: SITE });
    await deploy({ a: SITE });
    assert.deepEqual(await settle(), { a: 'm.test' });
  });

  it('does not run two services on one volume, and names the gap and the lost password', async () => {
    const { deploy, start, settle } = await open();
    const mount = ['source=data,target=/data'];
    await deploy({ a: { ...SITE, mount, domainAuth: [USER] } });
    await start('a');
    assert.match(
      await deploy({ b: { ...SITE, mount } }),
      /everybody can open m\.test.*leaves service "a" at once/s,
    );
    assert.deepEqual(await settle(), { b: 'm.test' });
  });

  it('keeps the password of a domain that waits to leave its service', async () => {
    const { deploy, start, settle, get } = await open();
    const site = { ...SITE, domainAuth: [USER] };
    await deploy({ a: site });
    await start('a');
    await deploy({ a: {}, b: site });
    assert.match(await deploy({ a: {}, b: site }), /a unchanged\nb unchanged/);
    assert.equal(get('a').spec.ingress?.users?.length, 1);
    await start('b');
    assert.deepEqual(await settle(), { a: '', b: 'm.test' });
  });
});

describe('the port of a domain', () => {
  const exposing = (items: readonly number[]) =>
    UPGRADED_CLUSTER.map((object) => {
      if (object.kind !== 'node' || object.description === undefined) return object;
      const images = object.description.images.map((image) => ({ ...image, exposedPorts: { items } }));
      return { ...object, description: { ...object.description, images } };
    });

  for (const [domain, exposed, port, warning] of [
    ['m.test', [8080], 8080, /goes to port 8080, the only one/],
    ['m.test:80', [8080], 80, /^(?!.*goes to)/s],
    ['m.test', [80, 8080], 80, /^(?!.*goes to)/s],
    ['m.test', [], 80, /^(?!.*goes to)/s],
    ['m.test', [3000, 8080], 80, /goes to port 80, but the image exposes 3000.*8080/],
  ] as const) {
    it(`is ${port} for ${domain} and EXPOSE ${exposed.join(' ')}`, async () => {
      const { create, get } = await open(exposing(exposed));
      assert.match(await create('web', { domain: [domain] }), warning);
      assert.equal(get('web').spec.ingress?.routes[0]?.port, port);
    });
  }

  it('is chosen when a node gets the image, and a deploy does not change it back', async () => {
    const { deploy, put, settle, get } = await open();
    await deploy({ web: { domain: ['m.test'] } });
    for (const object of exposing([8080])) if (object.kind === 'node') await put(object);
    await settle();
    assert.equal(get('web').spec.ingress?.routes[0]?.port, 8080);
    assert.match(await deploy({ web: { domain: ['m.test'] } }), /web unchanged/);
  });

  it('stays 80 for a site that has it', async () => {
    const { create, update, get } = await open(exposing([8080]));
    await create('web', { domain: ['m.test:80'] });
    assert.match(await update('web', { domainAdd: ['m.test'] }), /but the image exposes 8080/);
    assert.equal(get('web').spec.ingress?.routes[0]?.port, 80);
  });
});
