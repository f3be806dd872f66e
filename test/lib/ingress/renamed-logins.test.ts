import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { routeTable, type WebService } from '../../../lib/ingress/route-table.ts';
import { routeFor, serviceOf } from './labelled-services.ts';

describe('sites', () => {
  for (const [way, guard] of Object.entries({
    alias: { domainLogin: 'http://sso/verify' },
    middleware: { domainMiddleware: ['sso'] },
  })) {
    it(`ask a renamed login service with the same ${way} until it leaves`, () => {
      const shop = serviceOf('shop', { domain: ['a.test'], network: ['proxy'], ...guard }, 0);
      const login = (name: string, stack: string) => {
        const label = [
          `com.docker.stack.namespace=${stack}`,
          'traefik.enable=true',
          `traefik.http.middlewares.sso.forwardauth.address=http://${name}/verify`,
        ];
        return serviceOf(name, { domain: ['sso.test'], network: ['name=proxy,alias=sso'], label }, 1);
      };
      const [old, next] = [login('old', 'infra'), login('next', 'infra')];
      const askedAmong = (...logins: readonly WebService[]) =>
        routeFor(routeTable([shop, ...logins], undefined), 'https://a.test')?.steps.at(-1)?.login?.serviceId;
      const pruned = { ...old, prunedUntilMs: 1 };
      assert.equal(askedAmong(old, next), undefined);
      assert.equal(askedAmong(pruned, next), 'old');
      assert.equal(askedAmong({ ...pruned, leavesAtMs: 1 }, next), 'next');
      assert.equal(askedAmong(pruned, login('next', 'blog')), undefined);
    });
  }
});
