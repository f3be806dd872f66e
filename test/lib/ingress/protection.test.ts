import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { tableChangeWarnings } from '../../../lib/ingress/protection.ts';
import { type Described, HASH, PASSWORD, PORT, router, tableOf } from './labelled-services.ts';

type Services = Readonly<Record<string, Described>>;

const HOST = 'Host(`a.test`)';
const ADMIN = `${HOST} && PathPrefix(\`/admin\`)`;
const SITE = [PORT, ...router('web', HOST)];
const GUARDED = [PORT, PASSWORD, ...router('admin', ADMIN, 'middlewares=auth')];

const warnings = (before: Services, after: Services) => tableChangeWarnings(tableOf(before), tableOf(after));

describe('a change of routes', () => {
  const opened: readonly (readonly [string, Services, Services, string])[] = [
    [
      'removes a middleware',
      { adm: GUARDED },
      { adm: [...GUARDED, 'routers.admin.middlewares='] },
      'service "adm" loses its password: everybody can open a.test/admin',
    ],
    [
      'removes a protected service',
      { shop: SITE, adm: GUARDED },
      { shop: SITE },
      'service "shop" now gets requests of service "adm", without its password: everybody can open a.test/admin',
    ],
    [
      'removes a refused service',
      { shop: SITE, adm: [...GUARDED, 'routers.admin.middlewares=sso'] },
      { shop: SITE },
      'service "shop" now gets requests that were refused: everybody can open a.test/admin',
    ],
    [
      'adds a higher priority',
      { adm: GUARDED },
      { adm: GUARDED, shop: [...SITE, 'routers.web.priority=99'] },
      'service "shop" now gets requests of service "adm", without its password: everybody can open a.test/admin',
    ],
    [
      'adds an open path',
      { adm: GUARDED },
      { adm: [...GUARDED, ...router('open', `${HOST} && PathPrefix(\`/admin/api\`)`)] },
      'service "adm" loses its password: everybody can open a.test/admin/api',
    ],
    [
      'adds an open method',
      { adm: GUARDED },
      { adm: [...GUARDED, ...router('open', `${ADMIN} && Method(\`GET\`)`)] },
      'service "adm" loses its password: everybody can open a.test/admin',
    ],
    [
      'adds an open scheme',
      { adm: GUARDED },
      { adm: [...GUARDED, ...router('open', ADMIN, 'entrypoints=web')] },
      'service "adm" loses its password: everybody can open a.test/admin',
    ],
    [
      'removes ClientIP',
      { shop: [...SITE, `routers.web.rule=${HOST} && ClientIP(\`10.0.0.0/8\`)`] },
      { shop: SITE },
      'service "shop" loses its allow list: everybody can open a.test',
    ],
    [
      'renames the site',
      { shop: { domain: ['a.test'], domainAuth: [`ann:${HASH}`] } },
      { shop: { domain: ['b.test'] } },
      'service "shop" loses its password: everybody can open b.test',
    ],
    [
      'weakens the middleware of another service',
      { shop: [...SITE, 'routers.web.middlewares=auth'], traefik: [PASSWORD] },
      { shop: [...SITE, 'routers.web.middlewares=auth'], traefik: ['middlewares.auth.compress=true'] },
      'service "shop" loses its password: everybody can open a.test',
    ],
  ];
  const POSTS = [...GUARDED, `routers.admin.rule=${HOST} && Method(\`POST\`)`];
  const PATTERN = [PORT, ...router('web', `${HOST} && PathRegexp(\`^/adm\`)`)];
  const HANDED_OVER = /^service "shop" now gets requests of service "adm", .* can open a\.test/;

  it('names a site whose old and new routes have different conditions', () => {
    assert.match(warnings({ adm: POSTS }, { adm: POSTS, shop: PATTERN }).join(), HANDED_OVER);
    const negated = [...GUARDED, `routers.admin.rule=${HOST} && !PathPrefix(\`/admin\`)`];
    const shop = [...PATTERN, 'routers.web.priority=1'];
    assert.match(warnings({ adm: GUARDED, shop }, { adm: negated, shop }).join(), HANDED_OVER);
  });

  it('says nothing about conditions that cannot meet', () => {
    for (const rule of [
      `${HOST} && PathRegexp(\`^/shop\`)`,
      'HostRegexp(`^b.*`)',
      `${HOST} && !Method(\`POST\`) && !PathPrefix(\`/a\`)`,
    ]) {
      const shop = [PORT, ...router('web', rule, 'priority=999')];
      assert.deepEqual(warnings({ adm: GUARDED }, { adm: GUARDED, shop }), []);
    }
    const others = [PORT, ...router('web', `${HOST} && !Method(\`POST\`)`)];
    assert.deepEqual(warnings({ adm: POSTS }, { adm: POSTS, shop: others }), []);
  });

  for (const [name, before, after, expected] of opened)
    it(`names the site that becomes public if it ${name}`, () =>
      assert.deepEqual(warnings(before, after), [expected]));

  it('names a site whose login another service takes over, or whose allow list admits everybody', () => {
    const shop = { domain: ['a.test'], network: ['net'], domainLogin: 'http://sso/verify' };
    const portal = { domain: ['portal.test'], network: ['name=net,alias=sso'] };
    const [switched] = warnings({ shop, portal }, { shop, portal, sso: { domain: ['sso.test'] } });
    assert.match(switched ?? '', /^another service now checks the logins of service "shop": .* a\.test$/);
    const allowing = (block: string) => ({ shop: { domain: ['a.test'], domainAllow: [block] } });
    for (const block of ['0.0.0.0/0', '::/0'])
      assert.match(warnings(allowing('10.0.0.0/8'), allowing(block)).join(), /everybody can open a\.test/);
    assert.doesNotMatch(warnings(allowing('10.0.0.0/8'), allowing('2000::/3')).join(), /everybody/);
  });

  it('does not call a path public that keeps its password', () => {
    const domain = ['a.test', `a.test/admin,auth=ann:${HASH}`];
    assert.deepEqual(warnings({ shop: { domain, domainAllow: ['10.0.0.0/8'] } }, { shop: { domain } }), [
      'service "shop" loses its allow list: everybody can open a.test',
      'service "shop" loses its allow list: more clients can open a.test/admin',
    ]);
  });

  it('names the sites that needed the middleware of a removed service', () => {
    const shop = [...SITE, 'routers.web.middlewares=auth'];
    assert.match(
      warnings({ shop, traefik: [PASSWORD] }, { shop }).join(),
      /^service "shop": a\.test will not be served/,
    );
  });

  it('says nothing if no request loses a protection', () => {
    assert.deepEqual(warnings({ adm: GUARDED }, {}), []);
    assert.deepEqual(warnings({ adm: GUARDED }, { adm: GUARDED, shop: SITE }), []);
    assert.deepEqual(warnings({ shop: SITE }, { shop: SITE, adm: GUARDED }), []);
    assert.deepEqual(warnings({ adm: GUARDED.filter((line) => line !== PASSWORD) }, { adm: GUARDED }), []);
  });
});
