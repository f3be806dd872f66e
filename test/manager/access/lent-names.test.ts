import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { findProblems } from '../../../manager/operations/alerts/core/problems.ts';
import { withBoundNames } from '../../../manager/rules/web/bound-names.ts';
import { callBy, tokenCaller } from '../../samples/call.ts';
import { guarded, labelled, openSwarm, PORT, site } from './sites-of-stacks.ts';

const allowing = (range: string) => `middlewares.m.ipallowlist.sourcerange=${range}`;
const OFFICE = { other: labelled(allowing('10.1.0.0/16')) };
const GRANT = 'token create customer --role deployer --stack two';

describe('a login of the swarm', () => {
  const aliased = (alias: string) => ({ ...labelled(PORT), networks: { default: { aliases: [alias] } } });
  for (const [host, rival] of [
    ['auth', aliased('auth')],
    ['auth', { 'x-ingress': ['auth'] }],
    ['infra_auth', aliased('infra_auth')],
    ['sso.test', aliased('sso.test')],
    ['sso.test', { 'x-ingress': ['sso.test'] }],
  ] as const) {
    it(`at ${host} never means the ${'networks' in rival ? 'alias' : 'domain'} of a deployer`, async () => {
      const { store, admin, deploy, routeOf } = await openSwarm('admin');
      await admin(GRANT);
      await deploy('infra', { auth: { 'x-ingress': ['sso.test/verify'] } });
      await deploy('two', { rival });
      await admin(`ingress middleware add m forwardauth.address=http://${host}:4181/verify`);
      await deploy('one', { site: guarded('one') });
      const [real] = store.view().servicesBy.named('infra_auth');
      assert.equal(routeOf('one').steps.at(-1)?.login?.serviceId, real?.id);
      await admin('service rm infra_auth');
      await deploy('three', { site: guarded('three') });
      assert.notEqual(routeOf('one').refusal, undefined);
      assert.match(routeOf('three').refusal ?? '', /deployer/);
      await admin('ingress middleware add m forwardauth.address=http://two_rival:4181/verify');
      assert.equal(routeOf('three').refusal, undefined);
    });
  }

  for (const host of ['auth', 'sso.test']) {
    it(`at ${host} stays for the sites that had it before the deployer or the upgrade`, async () => {
      const { admin, deploy, routeOf, settle, asOfEarlierRelease } = await openSwarm('admin');
      await deploy('two', { auth: { 'x-ingress': ['sso.test'] } });
      await admin(`ingress middleware add m forwardauth.address=http://${host}/`);
      await deploy('one', { site: guarded('one') });
      await asOfEarlierRelease();
      await admin(GRANT);
      await settle();
      await deploy('three', { site: guarded('three') });
      assert.equal(routeOf('one').refusal, undefined);
      assert.match(routeOf('three').refusal ?? '', /deployer/);
    });
  }
});

describe('a login at the path of a deployer', () => {
  it('is not asked at the service with the rest of the domain', async () => {
    const { admin, deploy, routeOf } = await openSwarm('admin');
    await admin(GRANT);
    await deploy('home', { pages: { 'x-ingress': ['home.test'] } });
    await deploy('two', { auth: { 'x-ingress': ['home.test/auth'] } });
    await deploy('one', { site: guarded('one', 'middlewares.m.forwardauth.address=http://home.test/auth') });
    assert.match(routeOf('one').refusal ?? '', /deployer/);
  });
});

describe('the middleware of a deployer', () => {
  for (const hasCopy of [false, true]) {
    it(`stays for a renamed site${hasCopy ? ' if the swarm has a wider one' : ''}`, async () => {
      const { admin, deploy, routeOf, settle, succeed } = await openSwarm('admin');
      await deploy('two', OFFICE);
      await deploy('one', { site: guarded('one') });
      await succeed();
      if (hasCopy) await admin('ingress middleware add m ipallowlist.sourcerange=10.0.0.0/8');
      await admin(GRANT);
      await settle();
      await deploy('one', { renamed: guarded('one') });
      await succeed();
      assert.deepEqual(routeOf('one').steps.at(-1)?.allow?.blocks, ['10.1.0.0/16']);
    });
  }

  it('neither guards nor closes a new site of another stack', async () => {
    const { admin, skep, deploy, routeOf } = await openSwarm('deployer');
    await admin(GRANT);
    await deploy('two', { other: labelled(allowing('0.0.0.0/0')) });
    await deploy('one', { site: site('one', PORT) });
    await admin('service update -d --label-add traefik.http.routers.web.middlewares=m one_site');
    assert.match(routeOf('one').refusal ?? '', /deployer/);
    await skep('two', 'service rm two_other');
    await deploy('two', { other: labelled(allowing('0.0.0.0/0')) });
    await admin(`service update -d --label-add traefik.http.${allowing('10.1.0.0/16')} blog_edge`);
    assert.deepEqual(routeOf('one').steps.at(-1)?.allow?.blocks, ['10.1.0.0/16']);
  });
});

describe("the swarm's copy of a guard", () => {
  for (const stack of ['one', 'shared']) {
    const open = async (range: string) => {
      const swarm = await openSwarm('admin');
      await swarm.deploy(stack, OFFICE);
      await swarm.deploy('one', { site: guarded('one'), ...(stack === 'one' && OFFICE) });
      await swarm.admin(`ingress middleware add m ipallowlist.sourcerange=${range}`);
      return { ...swarm, admitted: () => swarm.routeOf('one').steps.at(-1)?.allow?.blocks.join() };
    };

    it(`of stack ${stack} needs a deploy if it differs`, async () => {
      const { admin, deploy, admitted, settle } = await open('10.1.0.0/16');
      await admin(`service update -d --label-add traefik.http.${allowing('10.1.1.0/24')} ${stack}_other`);
      await admin(`service rm ${stack}_other`);
      await settle();
      assert.equal(admitted(), undefined);
      assert.match(await deploy('one', { site: guarded('one') }), /now takes .* from the swarm/);
      assert.equal(admitted(), '10.1.0.0/16');
    });

    it(`of stack ${stack} stands in if it is equal, and can then be changed`, async () => {
      const { admin, deploy, admitted, settle } = await open('10.1.0.0/16');
      await admin(`service rm ${stack}_other`);
      assert.equal(admitted(), '10.1.0.0/16');
      await settle();
      await admin('ingress middleware add m ipallowlist.sourcerange=10.0.0.0/8');
      assert.equal(admitted(), '10.0.0.0/8');
      await deploy(stack, { ...OFFICE, ...(stack === 'one' && { site: guarded('one') }) });
      await admin(`service rm ${stack}_other`);
      assert.equal(admitted(), undefined);
    });
  }

  it('is compared with the links of its chain', async () => {
    const { admin, deploy, routeOf } = await openSwarm('admin');
    await deploy('shared', {
      other: labelled('middlewares.all.chain.middlewares=m', allowing('10.1.0.0/16')),
    });
    await deploy('one', { site: site('one', PORT, 'routers.web.middlewares=all') });
    await admin('ingress middleware add --from-service shared_other');
    await admin('ingress middleware add m ipallowlist.sourcerange=10.0.0.0/8');
    await admin('service rm shared_other');
    assert.match(routeOf('one').refusal ?? '', /all@file/);
  });

  for (const line of ['stack rollback --detach one', 'service rollback -d one_other']) {
    it(`returns with ${line}`, async () => {
      const { admin, deploy, routeOf, succeed, settle } = await openSwarm('admin');
      await admin('ingress middleware add m ipallowlist.sourcerange=10.1.1.0/24');
      await deploy('one', { site: guarded('one'), other: labelled() });
      await succeed();
      const route = routeOf('one');
      await deploy('one', { site: guarded('one'), ...OFFICE });
      await succeed();
      await settle();
      await admin(line);
      assert.deepEqual(routeOf('one'), route);
    });
  }
});

describe('a site in the backup of an earlier release', () => {
  it("is not bound to the swarm's copy before its own middleware has arrived", async () => {
    const { store, admin, deploy } = await openSwarm('admin');
    await admin('ingress middleware add m ipallowlist.sourcerange=10.0.0.0/8');
    await deploy('one', { site: guarded('one') });
    const { boundNames: _, ...object } = store.view().servicesBy.named('one_site')[0] ?? assert.fail();
    await admin('service rm one_site');
    const cluster = { ...store.view().cluster, recovery: { restore: { phase: 'objects' } } };
    const changes = [{ kind: 'put', object }] as const;
    assert.ok(withBoundNames({ ...store.view(), cluster: cluster as never }, changes) === changes);
  });
});

describe('many names', () => {
  it('of an earlier release are all bound before their middleware goes', async () => {
    const { store, admin, deploy, routeOf, settle } = await openSwarm('admin');
    await deploy('shared', OFFICE);
    const stacks = Array.from({ length: 14 }, (_, at) => `s${at}`);
    for (const stack of stacks)
      await deploy(stack, { site: { ...guarded(stack), environment: [`A=${'x'.repeat(60_000)}`] } });
    for (const { boundNames: _, ...object } of [...store.view().services.values()])
      await store.update(() => [{ kind: 'put', object }]);
    await assert.rejects(admin('service rm shared_other'), /too many sites/);
    await settle();
    await admin('service rm shared_other');
    await deploy('two', { other: labelled(allowing('0.0.0.0/0')) });
    for (const stack of stacks) assert.match(routeOf(stack).refusal ?? '', /stack shared/);
  });

  it('of one service do not displace the first', async () => {
    const { admin, deploy, routeOf } = await openSwarm('admin');
    await deploy('shared', OFFICE);
    await deploy('one', { site: guarded('one') });
    await admin('service rm shared_other');
    for (const round of ['a', 'b', 'c']) {
      const names = Array.from({ length: 170 }, (_, at) => `${round}${at}`);
      await deploy(round, { other: labelled(...names.map((name) => `middlewares.${name}.compress=true`)) });
      await deploy('one', { site: guarded('one', `middlewares.all.chain.middlewares=${names.join()}`) });
    }
    await deploy('two', { other: labelled(allowing('0.0.0.0/0')) });
    assert.match(routeOf('one').refusal ?? '', /stack shared/);
  });
});

describe('a site with the middleware of another stack', () => {
  it('is listed for its deployer as the nodes serve it', async () => {
    const { admin, skep, deploy } = await openSwarm('deployer');
    await deploy('one', { site: site('one', PORT) });
    await admin('service update -d --label-add traefik.http.routers.web.middlewares=guard one_site');
    assert.match(await skep('one', 'ingress ls'), /one_site +allow list .* served$/m);
    await admin('service update -d --label-rm traefik.enable blog_edge');
    const list = await skep('one', 'ingress ls');
    assert.match(list, /NOT SERVED/);
    assert.doesNotMatch(list, /blog/);
  });

  it('is a problem since it has lost it', async () => {
    const { store, admin, deploy, settle } = await openSwarm('admin');
    const sinceMs = () =>
      findProblems(store.view(), Date.now() + 120_000).problems.find(
        ({ kind }) => kind === 'route-not-served',
      )?.sinceMs;
    await deploy('shared', OFFICE);
    await deploy('one', { site: guarded('one') });
    await admin('service rm shared_other');
    await settle(5_000);
    await admin('service update -d --env-add A=b one_site');
    await settle(6_000);
    assert.equal(sinceMs(), 5_000);
  });
});

it('those who see a site get no hash of the passwords that it borrows', async () => {
  const { control, store, deploy } = await openSwarm('admin');
  const users = 'middlewares.m.basicauth.users=ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=';
  await deploy('infra', { other: labelled(users) });
  await deploy('one', { site: guarded('one') });
  const hash = store.view().servicesBy.named('one_site')[0]?.boundNames?.items[0]?.guards ?? assert.fail();
  for (const role of ['viewer', 'deployer'] as const) {
    const call = callBy(tokenCaller({ role, stack: 'one' }));
    const answer = JSON.stringify(await control.getService({ reference: 'one_site' }, call));
    assert.ok(answer.includes('one.test') && !answer.includes(hash), role);
  }
});
