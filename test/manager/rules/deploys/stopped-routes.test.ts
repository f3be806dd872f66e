import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { OR_BACK, openApplication } from './application.ts';

function fileOf(tag: string, middlewares: readonly string[] = [], domain = 'shop.test:80') {
  return {
    services: {
      api: { image: `api:${tag}`, 'x-ingress': { domains: [domain], middlewares } },
      web: { image: `web:${tag}`, depends_on: ['api'] },
    },
  };
}

describe('a deploy with a route that cannot be served', () => {
  for (const domain of ['shop.test:80', 'other.test:80']) {
    it(`fails if the site was served, until it is repaired at ${domain}`, async () => {
      const app = openApplication();
      await app.deploy(fileOf('1'));
      for (const attempt of ['first', 'repeated']) {
        const { state, message } = await app.deploy(fileOf('2', ['typo'], domain));
        assert.equal(state, 'failed', attempt);
        assert.match(message, /^service app_api: \w+\.test will not be served: .*typo/);
      }
      assert.ok(!app.starts.includes('web:2'));
      assert.equal((await app.deploy(fileOf('2', [], domain))).state, 'succeeded');
    });
  }

  for (const form of ['domains', 'labels']) {
    it(`keeps the service that a renamed one with ${form} would replace`, async () => {
      const siteOf = (name: string, middlewares: readonly string[]) => {
        const labels = [
          'traefik.enable=true',
          `traefik.http.routers.${name}.rule=Host(\`shop.test\`)`,
          `traefik.http.services.${name}.loadbalancer.server.port=80`,
          ...middlewares.map((one) => `traefik.http.routers.${name}.middlewares=${one}`),
        ];
        const site = form === 'labels' ? { deploy: { labels } } : fileOf('1', middlewares).services.api;
        return { services: { [name]: { ...site, image: `${name}:1` } } };
      };
      const app = openApplication();
      await app.deploy(siteOf('old', []));
      assert.equal((await app.deploy(siteOf('next', ['typo']), { prune: true })).state, 'failed');
      assert.deepEqual(app.running(), ['old:1']);
    });
  }

  const apiOf = (...settings: Parameters<typeof fileOf>) => fileOf(...settings).services.api;
  for (const [how, services] of [
    ['moves to another service', { old: apiOf('1', [], 'other.test:80'), next: apiOf('2', ['typo']) }],
    ['is renamed with its service', { next: apiOf('2', ['typo'], 'other.test:80') }],
  ] as const) {
    it(`fails if the site ${how}`, async () => {
      const app = openApplication();
      const first = { services: { old: apiOf('1') } };
      await app.deploy(first);
      assert.equal((await app.deploy({ services }, { prune: true, ...OR_BACK })).state, 'failed');
      assert.deepEqual(await app.plan(first), []);
    });
  }

  it('is taken back on request', async () => {
    const app = openApplication();
    await app.deploy(fileOf('1'));
    await app.deploy(fileOf('2', ['typo']), OR_BACK);
    assert.deepEqual(await app.plan(fileOf('1')), []);
  });

  it('succeeds if the site never was', async () => {
    const app = openApplication();
    for (const tag of ['1', '2']) assert.equal((await app.deploy(fileOf(tag, ['later']))).state, 'succeeded');
  });
});
