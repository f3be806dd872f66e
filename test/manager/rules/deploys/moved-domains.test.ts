import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { openApplication } from './application.ts';

function siteOf(image: string, ...hosts: readonly string[]) {
  return { image, ...(hosts.length > 0 && { 'x-ingress': { domains: hosts.map((host) => `${host}:80`) } }) };
}

describe('a rollback returns a domain to the service that', () => {
  const first = { services: { shop: siteOf('shop:1', 'a.test', 'b.test') } };
  for (const [what, shop, next] of [
    ['only gave it away', siteOf('shop:1', 'a.test'), siteOf('next:1', 'b.test')],
    ['also got a new image', siteOf('shop:2', 'a.test'), siteOf('next:1', 'b.test')],
    ['gave all away', siteOf('shop:1'), siteOf('next:1', 'a.test', 'b.test')],
    ['was still waiting to give it away', siteOf('shop:2', 'a.test'), siteOf('next:crash', 'b.test')],
  ] as const) {
    it(what, async () => {
      const app = openApplication();
      await app.deploy(first);
      await app.deploy({ services: { shop, next } });
      assert.equal(app.rollBack(1).state, 'succeeded');
      assert.deepEqual([await app.plan(first), app.running()], [[], ['shop:1']]);
    });
  }
});
