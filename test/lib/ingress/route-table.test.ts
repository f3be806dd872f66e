import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { earlierRouting } from '../../../lib/ingress/flat-routes.ts';
import { routeWarnings } from '../../../lib/ingress/protection.ts';
import { type RouteTable, routeTable, type WebService } from '../../../lib/ingress/route-table.ts';
import {
  type Described,
  fateOf,
  HASH,
  PASSWORD,
  PORT,
  routeFor,
  router,
  serviceOf,
  tableOf,
} from './labelled-services.ts';

const HOST = 'Host(`a.test`)';
const ADMIN = `${HOST} && PathPrefix(\`/admin\`)`;
const SITE = [PORT, ...router('web', HOST)];

const fates = (table: RouteTable, ...urls: readonly string[]) => urls.map((url) => fateOf(table, url));
const bothSchemes = (table: RouteTable, path = '/') =>
  fates(table, `http://a.test${path}`, `https://a.test${path}`);
const warningsOf = (table: RouteTable, name = 'shop') => routeWarnings(table.get(name)).join('\n');

/** Returns the steps of a site with the middleware `m`, without the redirect to HTTPS. */
function stepsWith(...options: readonly string[]) {
  const table = tableOf({
    shop: [...SITE, 'routers.web.middlewares=m', ...options.map((option) => `middlewares.m.${option}`)],
  });
  assert.equal(warningsOf(table), '');
  return routeFor(table, 'https://a.test')?.steps.slice(1);
}

describe('the error pages of a router', () => {
  const withPages = (...options: readonly string[]) =>
    tableOf({
      sso: ['services.proxy.loadbalancer.server.port=4180'],
      shop: [
        ...[...SITE, 'routers.web.middlewares=m'],
        ...['status=401-403,500', 'service=proxy@docker', 'query=/in?rd={url}', ...options].map(
          (option) => `middlewares.m.errors.${option}`,
        ),
      ],
    });

  it('come from another service, with other statuses only for those that are caught', () => {
    const table = withPages('statusRewrites.400-401=302', 'statusRewrites.404=200');
    assert.deepEqual(routeFor(table, 'https://a.test')?.steps[1]?.errorPage, {
      ...{ serviceId: 'sso', target: { port: 4180, protocol: 'http' }, path: '/in?rd={url}' },
      statuses: [
        { first: 401, last: 401, replacement: 302 },
        { first: 401, last: 403 },
        { first: 500, last: 500 },
      ],
    });
    assert.match(warningsOf(table), /only replace answers of tasks and logins/);
  });

  it('are left out with a warning if Skep cannot show them', () => {
    for (const option of ['service=proxy@file', 'service=other', 'status=4xx', 'statusRewrites.401=x']) {
      assert.equal(fateOf(withPages(option), 'https://a.test'), 'shop:8080');
      assert.match(warningsOf(withPages(option)), /are not shown/);
    }
  });
});

describe('the cookie of a router', () => {
  it('has the SameSite of the labels', () => {
    const table = tableOf({ shop: [...SITE, 'services.web.loadbalancer.sticky.cookie.sameSite=none'] });
    assert.deepEqual(
      [routeFor(table, 'https://a.test')?.target?.cookieSameSite, warningsOf(table)],
      ['None', ''],
    );
  });
});

describe('the schemes of a router', () => {
  const withOptions = (options: readonly string[], entryPoints = {}) =>
    bothSchemes(
      tableOf(
        {
          shop: [
            PORT,
            `routers.web.rule=${HOST}`,
            ...options.map((option) => `routers.web.${option}`),
            PASSWORD,
          ],
        },
        { entryPoints },
      ),
    );

  it('include plain HTTP only if it names nothing else', () => {
    assert.deepEqual(withOptions(['entrypoints=web']), ['shop:8080', 'shop:8080']);
    for (const options of [
      [],
      ['entrypoints=web,websecure'],
      ['entrypoints=https'],
      ['entrypoints=web', 'tls.certresolver=le'],
    ])
      assert.deepEqual(withOptions(options), ['redirect', 'shop:8080']);
  });

  it('follow the entry points that the swarm declares', () => {
    assert.deepEqual(withOptions([], { web: 'http' }), ['shop:8080', 'shop:8080']);
    assert.deepEqual(withOptions(['entrypoints=Public'], { public: 'https' }), ['redirect', 'shop:8080']);
    assert.deepEqual(withOptions(['entrypoints=websecure'], { websecure: 'none' }), ['none', 'none']);
    assert.deepEqual(withOptions(['entrypoints=public']), ['none', 'none']);
  });

  it('never include plain HTTP for a router for HTTPS, even without a certificate', () => {
    const waitsForCertificate = (rule: string) =>
      tableOf({ shop: [PORT, ...router('web', rule)] }).get('shop')?.web.routes[0]?.steps[0]?.https
        ?.needsCertificate;
    const rules = [HOST, 'PathPrefix(`/a`)', 'HostRegexp(`.+`)', `${HOST} || Path(\`/a\`)`];
    assert.deepEqual(rules.map(waitsForCertificate), [false, false, false, false]);
  });

  it('never ask for a password over plain HTTP', () => {
    assert.deepEqual(withOptions(['entrypoints=web', 'middlewares=auth']), [
      'redirect',
      'password shop:8080',
    ]);
  });

  it('keep a router for HTTP from opening what HTTPS protects, and the reverse', () => {
    const plain = 'entrypoints=web';
    const secured = tableOf({
      shop: [PORT, PASSWORD, ...router('web', HOST, 'middlewares=auth'), ...router('open', ADMIN, plain)],
    });
    assert.deepEqual(bothSchemes(secured, '/admin'), ['shop:8080', 'password shop:8080']);
    const admin = tableOf({
      shop: [PORT, PASSWORD, ...router('web', HOST, plain), ...router('admin', ADMIN, 'middlewares=auth')],
    });
    assert.deepEqual(bothSchemes(admin, '/admin'), ['redirect', 'password shop:8080']);
  });

  it('keep their order for HTTPS from a tunnel, if all routers are for HTTP', () => {
    const lines = [
      ...router('web', HOST, 'entrypoints=web', 'middlewares=auth'),
      ...router('open', ADMIN, 'entrypoints=web'),
    ];
    assert.deepEqual(fates(tableOf({ shop: [PORT, PASSWORD, ...lines] }), 'https://a.test/admin'), [
      'shop:8080',
    ]);
  });

  it('can redirect to HTTPS with a middleware that went away with Traefik', () => {
    const plain = (name: string) =>
      tableOf({ shop: [...SITE, ...router('plain', HOST, 'entrypoints=http', `middlewares=${name}`)] });
    assert.deepEqual(
      [...bothSchemes(plain('https-redirect')), warningsOf(plain('https-redirect'))],
      ['redirect', 'shop:8080', ''],
    );
    assert.match(
      warningsOf(plain('www-redirect@file')),
      /www-redirect@file is not defined, and is taken for/,
    );
  });
});

describe('the routers of several services', () => {
  it('have their own middlewares', () => {
    const table = tableOf({ shop: [...SITE, PASSWORD, ...router('admin', ADMIN, 'middlewares=auth')] });
    assert.deepEqual(
      fates(table, 'https://a.test', 'https://a.test/admin/x', 'https://a.test/administrator'),
      ['shop:8080', 'password shop:8080', 'password shop:8080'],
    );
  });

  it('win by their priority, then by the length of their rule', () => {
    const other = (...options: readonly string[]) =>
      fates(
        tableOf({ shop: SITE, other: [PORT, ...router('other', ADMIN, ...options)] }),
        'https://a.test/admin',
      );
    assert.deepEqual(
      [...other(), ...other('priority=1'), ...other('priority=-1')],
      ['other:8080', 'shop:8080', 'shop:8080'],
    );
  });

  it('yield to the longer path of an own domain, however long their rule is', () => {
    const long = `${HOST} || Host(\`${'b'.repeat(50)}.test\`) || PathPrefix(\`/admin\`)`;
    const table = tableOf({
      shop: [PORT, ...router('web', long), ...router('deep', `${HOST}&&PathPrefix(\`/admin/x\`)`)],
      own: { domain: ['a.test/admin:81'] },
    });
    assert.deepEqual(fates(table, 'https://a.test/', 'https://a.test/admin', 'https://a.test/admin/x'), [
      'shop:8080',
      'own:81',
      'shop:8080',
    ]);
  });

  it('keep their order beside an own domain for another path', () => {
    const shop = [...SITE, PASSWORD, ...router('admin', 'PathPrefix(`/admin`)', 'middlewares=auth')];
    const table = tableOf({ shop, own: { domain: ['a.test/other:81'] } });
    assert.deepEqual(fates(table, 'https://a.test/admin', 'https://a.test/other'), [
      'password shop:8080',
      'own:81',
    ]);
  });

  it('use the middlewares of other services, and then those of the swarm', () => {
    const fate = (name: string, others = {}, middlewares = {}) =>
      fateOf(
        tableOf({ shop: [...SITE, `routers.web.middlewares=${name}`], ...others }, { middlewares }),
        'https://a.test',
      );
    const ofSwarm = { 'auth.compress': 'true' };
    assert.equal(fate('auth@swarm', { traefik: [PASSWORD] }, ofSwarm), 'password shop:8080');
    assert.equal(fate('auth@file', { traefik: [PASSWORD] }, ofSwarm), 'compress shop:8080');
    assert.equal(fate('auth', {}, ofSwarm), 'compress shop:8080');
    assert.equal(fate('auth', { one: [PASSWORD], two: [PASSWORD] }), 'password shop:8080');
    assert.equal(fate('auth', { one: [PASSWORD], two: ['middlewares.auth.compress=true'] }), 'refused');
    assert.equal(fate('auth', { traefik: [PASSWORD, 'traefik.enable=false'] }), 'refused');
  });

  it('follow each change of the services that they refer to', () => {
    const shop = serviceOf('shop', [...SITE, 'routers.web.middlewares=auth'], 0);
    const definer = (line: string) => serviceOf('traefik', [line], 1);
    const login = definer('middlewares.auth.forwardauth.address=http://portal');
    const portal = serviceOf('portal', [PORT], 2);
    const others = [[], [definer(PASSWORD)], [login], [login, portal], [login], [definer(PASSWORD)], []];
    assert.deepEqual(
      others.map(
        (services) => fateOf(routeTable([shop, ...services], undefined), 'https://a.test').split(' ')[0],
      ),
      ['refused', 'password', 'refused', 'login', 'refused', 'password', 'refused'],
    );
  });

  it('can lead to the tasks of another service, with the password of its flags', () => {
    const table = tableOf({
      shop: router('web', HOST, 'service=api'),
      api: { labels: ['services.api.loadbalancer.server.port=81'], domainAuth: [`ann:${HASH}`] },
    });
    assert.equal(fateOf(table, 'https://a.test'), 'password api:81');
  });

  it('follow the domain of a login service when it has moved', () => {
    const shop = serviceOf('shop', { domain: ['a.test'], domainLogin: 'https://sso.test/verify' }, 0);
    const labels = [PORT, ...router('sso', 'Host(`sso.test`)')];
    const [old, next] = [serviceOf('old', labels, 1), serviceOf('next', labels, 2)];
    const askedWith = (holder: WebService) =>
      routeFor(routeTable([shop, holder, next], undefined), 'https://a.test')?.steps.at(-1)?.login?.serviceId;
    assert.deepEqual([askedWith(old), askedWith({ ...old, leavesAtMs: 1 })], ['old', 'next']);
  });

  it('never take the login service of another stack', () => {
    const member = (stack: string, host: string, more = {}) => ({
      ...{
        domain: [host],
        label: [`com.docker.stack.namespace=${stack}`],
        network: [`name=${stack}_net,alias=auth`],
      },
      ...more,
    });
    const prod_web = member('prod', 'a.test', { network: ['prod_net'], domainLogin: 'http://auth/verify' });
    const loginOf = (others: Readonly<Record<string, Described>>) => {
      const route = routeFor(tableOf({ prod_web, ...others }), 'https://a.test');
      return route?.refusal ?? route?.steps.at(-1)?.login?.serviceId;
    };
    const stag_auth = member('stag', 'stag.test');
    assert.equal(
      loginOf({ auth: { domain: ['b.test'] }, stag_auth, prod_auth: member('prod', 'prod.test') }),
      'prod_auth',
    );
    assert.match(loginOf({ stag_auth }) ?? '', /could be stag_auth: use its full name/);
    const definer = [PORT, 'middlewares.sso.forwardauth.address=http://auth/verify'];
    const shared = member('prod', 'a.test', { domainMiddleware: ['sso'] });
    assert.equal(
      loginOf({ prod_web: shared, prod_auth: member('prod', 'prod.test'), auth: definer }),
      'auth',
    );
  });

  it('cannot replace the middlewares of the swarm that own domains and its chains name', () => {
    const middlewares = { 'auth.basicauth.users': `ann:${HASH}`, 'all.chain.middlewares': 'auth' };
    for (const name of ['auth', 'all']) {
      const services = {
        shop: { domain: ['a.test'], domainMiddleware: [name] },
        other: ['middlewares.auth.compress=true'],
      };
      assert.equal(fateOf(tableOf(services, { middlewares }), 'https://a.test'), 'password shop:80');
    }
  });

  it('find a login service by its name, its alias or its domain', () => {
    const login = (address: string, flags = {}) => {
      const shop = [...SITE, 'routers.web.middlewares=sso', `middlewares.sso.forwardauth.address=${address}`];
      const table = tableOf({
        shop: { labels: shop, network: ['net'] },
        auth_portal: { domain: ['auth.test:9091'], network: ['name=net,alias=portal'], ...flags },
      });
      const route = routeFor(table, 'https://a.test');
      const { serviceId, target, host, path } = route?.steps.at(-1)?.login ?? {};
      return route?.refusal ?? [serviceId, target?.port, host, path].join(' ');
    };
    assert.equal(login('http://auth_portal:81/verify?rd=x'), 'auth_portal 81 auth_portal:81 /verify?rd=x');
    assert.equal(login('http://portal'), 'auth_portal 9091 portal /');
    assert.equal(login('https://auth.test/verify'), 'auth_portal 9091 auth.test /verify');
    assert.match(login('https://elsewhere.test/'), /must be a service of this swarm/);
    assert.match(login('portal:81'), /is not a URL/);
  });
});

describe('a router that Skep cannot serve', () => {
  const middleware = (option: string) => ['routers.admin.middlewares=m', `middlewares.m.${option}`];
  const cases: readonly (readonly [lines: readonly string[], reason: RegExp])[] = [
    [['routers.admin.middlewares=sso@file'], /sso@file is not defined: .* skep ingress middleware add/],
    [['routers.admin.middleware=auth'], /the label traefik.http.routers.admin.middleware is unknown/],
    [['traefik.http.router.admin.middlewares=auth'], /router.admin.middlewares is unknown/],
    [['routers.admin.service=api@internal'], /a part of Traefik itself/],
    [['routers.admin.service=other'], /services.other.loadbalancer.server.port is missing/],
    [['routers.admin.tls.options=mtls@file'], /may ask clients for a certificate/],
    [['routers.admin.entrypoints=private', 'routers.admin.middlewares=a'], /--entry-point-add private=https/],
    [['traefik.enable=maybe', 'routers.admin.middlewares=a'], /lacks the label traefik.enable=true/],
    [[`routers.admin.rule=${ADMIN} && Moon(\`full\`)`], /Moon is not supported/],
    [[`routers.admin.rule=${ADMIN} &&`], /syntax/],
    [['services.web.loadbalancer.server.scheme=ftp'], /http, https or h2c/],
    [middleware('digestauth.users=ann:x:y'), /digestauth is not supported/],
    [middleware('plugin.sso.url=x'), /plugin is not supported/],
    [middleware('basicauth.users=ann:$apr1$x$y'), /the password is not a hash/],
    [middleware('basicauth.usersfile=/users'), /cannot read basicauth.usersfile/],
    [middleware('ipallowlist.sourcerange='), /has no addresses/],
    [
      [...middleware('ipallowlist.sourcerange=10.0.0.0/8'), 'middlewares.m.ipallowlist.ipstrategy.depth=1'],
      /no trusted proxies/,
    ],
    [middleware('chain.middlewares=m'), /cycle/],
    [middleware('replacepathregex.replacement=$1$2$3$4$5$6$7$8$9$10'), /at most 9 groups/],
    [
      [
        ...middleware(`chain.middlewares=${Array(20).fill('b')}`),
        `middlewares.b.chain.middlewares=${Array(20).fill('c')}`,
        'middlewares.c.compress=true',
      ],
      /more than 200 middlewares/,
    ],
  ];
  for (const [lines, reason] of cases) {
    it(`keeps its requests from other services, and says why: ${lines[0]?.slice(0, 60)}`, () => {
      const table = tableOf({ shop: SITE, admin: [PORT, ...router('admin', ADMIN), ...lines] });
      assert.deepEqual(fates(table, 'https://a.test', 'https://a.test/admin', 'http://a.test/admin'), [
        'shop:8080',
        'refused',
        'refused',
      ]);
      assert.match(warningsOf(table, 'admin'), /^a\.test\/admin will not be served \(router admin\): /);
      assert.match(warningsOf(table, 'admin'), reason);
    });
  }

  it('keeps its requests if the label of its rule is misspelled', () => {
    const table = tableOf({
      shop: [...SITE, PASSWORD, `routers.admin.rules=${ADMIN}`, 'routers.admin.middlewares=auth'],
    });
    assert.deepEqual(fates(table, 'https://a.test', 'https://a.test/admin'), ['shop:8080', 'refused']);
    assert.match(warningsOf(table), /a\.test\/admin will not be served .*admin\.rules is unknown/);
  });

  it('takes no other hosts if its rule is unreadable, or if it is the dashboard of Traefik', () => {
    for (const lines of [
      router('x', `Host(${'b'.repeat(50)}.test)`),
      router('x', 'Moon(`full or not`)'),
      router('x', 'PathPrefix(`/`) || PathPrefix(`/api`)', 'service=api@internal'),
    ])
      assert.equal(
        fateOf(tableOf({ other: [PORT, ...lines], shop: SITE }), 'https://a.test/api'),
        'shop:8080',
      );
  });

  it('does not block a newer service with the same rule if it is not enabled', () => {
    const old = [...SITE, PASSWORD, 'routers.web.middlewares=auth', 'traefik.enable='];
    assert.equal(fateOf(tableOf({ old, shop: SITE }), 'https://a.test'), 'shop:8080');
  });
});

describe('the middlewares of Traefik', () => {
  it('become steps', () => {
    assert.deepEqual(
      stepsWith(`basicauth.users=ann:${HASH}`, 'basicauth.removeheader=true', 'basicAuth.headerField=X-User'),
      [
        {
          password: {
            users: [{ name: 'ann', passwordHash: HASH }],
            realm: 'traefik',
            removesHeader: true,
            userHeader: 'X-User',
          },
        },
      ],
    );
    assert.deepEqual(stepsWith('ipallowlist.sourcerange=10.0.0.0/8, 192.168.1.7'), [
      { allow: { blocks: ['10.0.0.0/8', '192.168.1.7/32'] } },
    ]);
    assert.deepEqual(stepsWith('ratelimit.average=60', 'ratelimit.period=1m', 'ratelimit.burst=20'), [
      { rate: { perSecond: 1, burst: 20, counter: 'web.0' } },
    ]);
    assert.deepEqual(
      stepsWith(
        'headers.customRequestHeaders.X-Forwarded-Proto=https',
        'headers.customResponseHeaders.Server=',
        'headers.frameDeny=true',
        'headers.stsSeconds=600',
      ),
      [
        { requestHeaders: { headers: [{ name: 'X-Forwarded-Proto', value: 'https' }] } },
        {
          responseHeaders: {
            headers: [
              { name: 'X-Frame-Options', value: 'DENY' },
              { name: 'Server', value: '' },
            ],
          },
        },
        {
          responseHeaders: {
            headers: [{ name: 'Strict-Transport-Security', value: 'max-age=600' }],
            needsHttps: true,
          },
        },
      ],
    );
    assert.deepEqual(stepsWith('redirectregex.regex=^(.*)/card$$', 'redirectregex.replacement=$$1/dav'), [
      { redirect: { pattern: '^(.*)/card$', replacement: '$1/dav', status: 302 } },
    ]);
    assert.deepEqual(stepsWith('stripprefix.prefixes[0]=/a,b', 'stripprefix.prefixes[1]=/c'), [
      { strip: { prefixes: ['/a,b', '/c'], patterns: [] } },
    ]);
  });

  it('that change no access are passed over with a warning', () => {
    const table = tableOf({
      shop: [
        ...SITE,
        'routers.web.middlewares=again',
        'middlewares.again.retry.attempts=3',
        'traefik.tcp.routers.db.rule=HostSNI(`*`)',
        'traefik.constraint-label=internal',
      ],
    });
    assert.equal(fateOf(table, 'https://a.test'), 'shop:8080');
    assert.match(warningsOf(table), /constraint-label: Skep serves these routers to everybody/);
    assert.match(
      warningsOf(table),
      /no effect of the labels traefik.tcp.routers.db.rule, traefik.http.middlewares.again.retry.attempts/,
    );
  });

  it('make a site sticky with any option of the cookie', () => {
    const table = tableOf({ shop: [...SITE, 'services.web.loadbalancer.sticky.cookie.httponly=true'] });
    assert.equal(routeFor(table, 'https://a.test')?.target?.stickyCookie, 'skep');
  });

  it('are read without an exception, whatever their values are', async () => {
    const option = fc.constantFrom(
      ...'basicauth.users basicauth.headerfield forwardauth.address ipallowlist.sourcerange ratelimit.average ratelimit.period redirectregex.regex redirectregex.replacement replacepath.path addprefix.prefix stripprefix.prefixes chain.middlewares headers.stsseconds __proto__ constructor.x'.split(
        ' ',
      ),
    );
    const label = fc
      .tuple(option, fc.string({ unit: 'binary', maxLength: 8 }))
      .map(([key, value]) => `middlewares.m.${key}=${value}`);
    await fc.assert(
      fc.property(fc.array(label, { maxLength: 3 }), (lines) => {
        const { routes = [] } =
          tableOf({ shop: [...SITE, 'routers.web.middlewares=m', ...lines] }).get('shop')?.web ?? {};
        assert.equal(routes.length, 1);
        earlierRouting(routes);
      }),
      { seed: 1, numRuns: 300 },
    );
  });
});
