import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Change } from '../../../lib/domain/objects.ts';
import { storeOfCall } from '../../../manager/calls/call-store.ts';
import { servingRoutesOf } from '../../../manager/rules/web/web-routes.ts';
import { routeFor } from '../../lib/ingress/labelled-services.ts';
import { ADMINISTRATOR, callBy, tokenCaller } from '../../samples/call.ts';
import { guarded, header, labelled, openSwarm, PORT, site } from './sites-of-stacks.ts';

/** Each way in which the site of a stack names its service `other`. */
const FILES: Readonly<Record<string, (stack: string) => Readonly<Record<string, object>>>> = {
  middleware: (stack) => ({ site: guarded(stack), other: labelled(header(stack)) }),
  'middleware of a chain': (stack) => ({
    site: site(stack, PORT, 'routers.web.middlewares=all'),
    chain: labelled('middlewares.all.chain.middlewares=m'),
    other: labelled(header(stack)),
  }),
  'service of Traefik': (stack) => ({ site: site(stack, 'routers.web.service=app'), other: labelled(PORT) }),
  'login service': (stack) => ({
    site: { networks: ['common'], 'x-ingress': { domains: [`${stack}.test`], login: 'http://other/' } },
    other: { networks: ['common'], 'x-ingress': [`login.${stack}.test`] },
  }),
};

for (const role of ['deployer', 'admin']) {
  describe(`two stacks with the same names, each from its ${role}`, () => {
    for (const [kind, fileOf] of Object.entries(FILES)) {
      it(`have their own ${kind}, also when one is removed`, async () => {
        const { skep, deploy, routeOf } = await openSwarm(role);
        await deploy('one', fileOf('one'));
        const alone = routeOf('one');
        await deploy('two', fileOf('two'));
        const second = routeOf('two');
        assert.deepEqual([routeOf('one'), alone.refusal, second.refusal], [alone, undefined, undefined]);
        await skep('one', 'service rm one_other');
        await skep('one', 'service update -d --force one_site');
        assert.notEqual(routeOf('one').refusal, undefined);
        assert.deepEqual(routeOf('two'), second);
        await skep('two', 'service rm two_other');
        for (const stack of ['two', 'one']) {
          await deploy(stack, fileOf(stack));
          assert.equal(routeOf(stack).refusal, undefined);
        }
      });

      it(`keep their ${kind} apart if an earlier release has stored them`, async () => {
        const { store, skep, deploy, routeOf, asOfEarlierRelease } = await openSwarm(role);
        for (const stack of ['one', 'two']) await deploy(stack, fileOf(stack));
        await asOfEarlierRelease();
        assert.equal(store.view().servicesBy.named('one_site')[0]?.boundNames, undefined);
        await skep('one', 'service rm one_other');
        assert.notEqual(routeOf('one').refusal, undefined);
      });
    }

    it('do not replace a middleware of the swarm for each other', async () => {
      const { admin, skep, deploy, routeOf } = await openSwarm(role);
      await admin('ingress middleware add m ipallowlist.sourcerange=10.0.0.0/8');
      await deploy('one', { site: guarded('one') });
      const alone = routeOf('one');
      await admin(`service update -d --label-add traefik.http.${header('blog')} blog_web`);
      await skep('one', 'service update -d --env-add A=b one_site');
      assert.deepEqual(routeOf('one'), alone);
    });
  });
}

describe('a chain of another stack', () => {
  it('keeps the middlewares of that stack', async () => {
    const { deploy, routeOf } = await openSwarm('admin');
    await deploy('two', { other: labelled('middlewares.all.chain.middlewares=m', header('of-two')) });
    await deploy('one', {
      site: site('one', PORT, 'routers.web.middlewares=all'),
      other: labelled(header('of-one')),
    });
    assert.match(JSON.stringify(routeOf('one').steps), /of-two/);
  });
});

describe('a middleware that a site takes from another stack', () => {
  it('cannot be defined again by the deployer of a third', async () => {
    const { admin, deploy } = await openSwarm('deployer');
    await deploy('one', { site: site('one', PORT) });
    await admin('service update -d --label-add traefik.http.routers.web.middlewares=guard one_site');
    await assert.rejects(
      deploy('two', { other: labelled('middlewares.guard.compress=true') }),
      /routes of a service of another stack/,
    );
  });
});

for (const kind of ['middleware', 'middleware of a chain', 'login service']) {
  const whole = (stack: string) => FILES[kind]?.(stack) ?? assert.fail(kind);
  const guardOf = (stack: string) => ({ other: whole(stack).other ?? {} });
  const { other: _, ...borrower } = whole('one');

  describe(`a ${kind} in a shared stack`, () => {
    it('may come after the site, and no third stack replaces it', async () => {
      const { admin, deploy, routeOf } = await openSwarm('admin');
      await deploy('one', borrower);
      await deploy('shared', guardOf('shared'));
      const route = routeOf('one');
      await deploy('two', guardOf('two'));
      assert.deepEqual([routeOf('one'), route.refusal], [route, undefined]);
      await admin('service rm shared_other');
      assert.match(routeOf('one').refusal ?? '', /stack shared.*skep stack deploy/);
      await deploy('shared', guardOf('shared'));
      assert.equal(routeOf('one').refusal, undefined);
    });

    it('returns with a rollback, but not when the own one is lost', async () => {
      const { admin, deploy, routeOf, succeed } = await openSwarm('admin');
      await deploy('shared', guardOf('shared'));
      await deploy('one', borrower);
      await succeed();
      const route = routeOf('one');
      await deploy('one', { ...whole('one'), site: { ...borrower.site, environment: ['A=b'] } });
      await succeed();
      assert.notDeepEqual(routeOf('one'), route);
      await admin('stack rollback --detach one');
      await succeed();
      assert.deepEqual(routeOf('one'), route);
      await deploy('one', whole('one'));
      await admin('service rm one_other');
      assert.notEqual(routeOf('one').refusal, undefined);
    });

    it('takes over when an admin deploys the file without its own', async () => {
      const { deploy, routeOf, succeed } = await openSwarm('admin');
      await deploy('one', whole('one'));
      await deploy('shared', guardOf('shared'));
      const own = routeOf('one');
      assert.match(await deploy('one', borrower), /now takes the .* from stack shared/);
      assert.equal(routeOf('one').refusal, undefined);
      await succeed();
      assert.notDeepEqual(routeOf('one'), own);
      assert.equal(routeOf('one').refusal, undefined);
    });

    it('does not take over if a deployer has written to that stack', async () => {
      const { must, deploy, routeOf, succeed } = await openSwarm('admin');
      await deploy('one', whole('one'));
      await deploy('two', guardOf('two'));
      await must(
        tokenCaller({ role: 'deployer', stack: 'two' }),
        'service update -d --env-add A=b two_other',
      );
      const own = routeOf('one');
      await deploy('one', borrower);
      await succeed();
      assert.deepEqual(routeOf('one'), own);
    });
  });
}

describe('the rollback of a service that has added a middleware', () => {
  it('returns its sites to that of the shared stack', async () => {
    const { admin, deploy, routeOf } = await openSwarm('admin');
    await deploy('shared', { other: labelled(header('shared')) });
    await deploy('one', { site: guarded('one'), other: labelled() });
    const route = routeOf('one');
    await admin(`service update -d --label-add traefik.http.${header('one')} one_other`);
    await admin('service update -d --force one_site');
    await admin('service rollback -d one_other');
    assert.deepEqual(routeOf('one'), route);
  });
});

describe('a middleware that a deploy drops', () => {
  it('guards the old tasks although another stack has its name', async () => {
    const { store, deploy } = await openSwarm('admin');
    const other = labelled('middlewares.m.ipallowlist.sourcerange=10.9.0.0/16');
    await deploy('one', { site: guarded('one'), other });
    await deploy('two', { other: labelled(header('two')) });
    await deploy('one', { site: { ...site('one', PORT), environment: ['A=b'] }, other: labelled() });
    assert.match(JSON.stringify(routeFor(servingRoutesOf(store.view()), 'https://one.test')), /10\.9\.0\.0/);
  });
});

describe('a swarm with a manager of an earlier release', () => {
  it('prefers the own stack, and binds names only after the upgrade', async () => {
    const { store, admin, deploy, routeOf } = await openSwarm('admin');
    const node = store.view().nodes.get('m1');
    assert.ok(node?.description);
    const earlier = { ...node, description: { ...node.description, logFormat: 8 } };
    await store.update(() => [{ kind: 'put', object: earlier }]);
    for (const stack of ['one', 'two'])
      await deploy(stack, { site: guarded(stack), other: labelled(header(stack)) });
    assert.match(JSON.stringify(routeOf('one').steps), /"one"/);
    assert.equal(store.view().servicesBy.named('one_site')[0]?.boundNames, undefined);
    await store.update(({ nodes }) => [
      { kind: 'put', object: { ...node, version: nodes.get('m1')?.version ?? 0 } },
    ]);
    await admin('service rm one_other');
    assert.match(routeOf('one').refusal ?? '', /not defined in stack one/);
  });
});

describe('an unused domain with a share', () => {
  it('is kept for that stack until an admin gives it away', async () => {
    const { admin, deploy } = await openSwarm('deployer');
    await admin('share add domain one.test --stack one');
    const file = { site: site('one', PORT) };
    await assert.rejects(deploy('two', file), /share add domain one.test --stack two/);
    await deploy('one', file);
    await admin('service rm one_site');
    await admin('share rm domain one.test --stack one');
    await deploy('two', file);
  });
});

describe('the store of a call', () => {
  it('hands on the list of changes that has passed the check', async () => {
    const { store, deploy } = await openSwarm('deployer');
    await deploy('one', { site: site('one', PORT) });
    const changes = store
      .view()
      .servicesBy.named('one_site')
      .map((object): Change => ({ kind: 'put', object }));
    const update: typeof store.update = (decide) => {
      assert.equal(decide(store.view()), changes);
      return store.update(decide);
    };
    for (const caller of [ADMINISTRATOR, tokenCaller({ role: 'deployer', stack: 'one' })])
      await storeOfCall({ ...store, update }, callBy(caller)).update(() => changes);
  });
});

describe("the swarm's copy of a middleware of a shared stack", () => {
  for (const isEarlier of [false, true]) {
    it(`only stands in until that returns${isEarlier ? ', for a site of an earlier release' : ''}`, async () => {
      const { admin, deploy, routeOf, asOfEarlierRelease } = await openSwarm('admin');
      const shared = { other: labelled(header('of-two')) };
      await deploy('two', shared);
      await deploy('one', { site: guarded('one') });
      await admin('ingress middleware add m headers.customrequestheaders.X-Stack=of-swarm');
      if (isEarlier) await asOfEarlierRelease();
      await admin('service rm two_other');
      await deploy('one', { site: guarded('one') });
      assert.match(JSON.stringify(routeOf('one').steps), /of-swarm/);
      await deploy('two', shared);
      assert.match(JSON.stringify(routeOf('one').steps), /of-two/);
    });
  }
});
