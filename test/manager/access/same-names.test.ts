import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { routesOf } from '../../../manager/rules/web/web-routes.ts';
import { routeFor } from '../../lib/ingress/labelled-services.ts';
import { ADMINISTRATOR, tokenCaller } from '../../samples/call.ts';
import { openTwoStacks } from './two-stacks.ts';

const PORT = 'services.app.loadbalancer.server.port=80';
const labelled = (...lines: readonly string[]) => ({
  deploy: { labels: ['traefik.enable=true', ...lines.map((line) => `traefik.http.${line}`)] },
});
const header = (value: string) => `middlewares.m.headers.customrequestheaders.X-Stack=${value}`;
const site = (stack: string, ...lines: readonly string[]) =>
  labelled(`routers.web.rule=Host(\`${stack}.test\`)`, ...lines);
const guarded = (stack: string, ...lines: readonly string[]) =>
  site(stack, PORT, 'routers.web.middlewares=m', ...lines);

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

async function openSwarm(role: string) {
  const { store, must, admin, image } = await openTwoStacks();
  await admin('network create -d overlay common');
  for (const stack of ['one', 'two']) await admin(`share add network common --stack ${stack}`);
  const skep = (stack: string, line: string, input = '') =>
    must(role === 'admin' ? ADMINISTRATOR : tokenCaller({ role: 'deployer', stack }), line, input);
  const deploy = (stack: string, parts: Readonly<Record<string, object>>) => {
    const services = Object.fromEntries(
      Object.entries(parts).map(([name, part]) => [name, { image, ...part }]),
    );
    const file = JSON.stringify({ services, networks: { common: { external: true } } });
    return skep(stack, `stack deploy -q --detach -c - ${stack}`, file);
  };
  const routeOf = (stack: string) =>
    routeFor(routesOf(store.view()), `https://${stack}.test`) ?? assert.fail(`${stack} has no route`);
  return { admin, skep, deploy, routeOf };
}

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
