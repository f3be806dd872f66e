import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Ingress } from '../../../lib/domain/objects.ts';
import { formatDomain } from '../../../lib/ingress/domain.ts';
import { ingressOf, labelWarnings } from '../../../lib/ingress/ingress.ts';

const HASH = `$2y$05$${'a'.repeat(53)}`;

/** Returns labels from lines in a stack file, to which it adds `traefik.http.`. */
function labelsOf(...lines: readonly string[]): Readonly<Record<string, string>> {
  const entries = lines.map((line) => {
    const equals = line.indexOf('=');
    const key = line.slice(0, equals);
    return [/^traefik\./.test(key) ? key : `traefik.http.${key}`, line.slice(equals + 1)];
  });
  return Object.fromEntries([['traefik.enable', 'true'], ...entries]);
}

const PORT = 'services.web.loadbalancer.server.port=8080';
const RULE = 'routers.web.rule=Host(`a.test`)';
const SECURE = 'routers.web.entrypoints=websecure';

function read(...lines: readonly string[]): { ingress: Ingress | undefined; warnings: string } {
  const labels = labelsOf(...lines);
  return { ingress: ingressOf({ labels }), warnings: labelWarnings({ labels }).join('\n') };
}

function domains(...lines: readonly string[]): readonly string[] {
  return read(...lines).ingress?.routes.map(formatDomain) ?? [];
}

describe('the labels of a Traefik router', () => {
  it('are refused if nested chains name too many middlewares', () => {
    const chain = (name: string, next: string) =>
      `middlewares.${name}.chain.middlewares=${Array(20).fill(next).join()}`;
    const lines = [RULE, PORT, chain('a', 'b'), chain('b', 'c'), 'middlewares.c.ratelimit.average=5'];
    assert.match(read(...lines, 'routers.web.middlewares=a').warnings, /more than 200 middlewares/);
    assert.notEqual(read(...lines, 'routers.web.middlewares=b').ingress, undefined);
  });

  it('create a route, with or without HTTPS', () => {
    const plain = { routes: [{ host: 'a.test', path: '', port: 8080 }], redirects: [], plainHttp: true };
    const { plainHttp: _, ...secure } = plain;
    assert.deepEqual(read(RULE, PORT), { ingress: plain, warnings: '' });
    for (const more of [[SECURE], ['routers.web.tls=true'], ['routers.web.tls.certresolver=le']])
      assert.deepEqual(read(RULE, PORT, ...more), { ingress: secure, warnings: '' });
    assert.deepEqual(read(RULE, PORT, 'routers.web.entrypoints=web,websecure').ingress, plain);
  });

  it('are read regardless of case, unless they are disabled', () => {
    const labels = {
      'traefik.http.routers.Web.Rule': 'Host(`a.test`)',
      [`traefik.http.${PORT.split('=')[0]}`]: '80',
    };
    assert.equal(ingressOf({ labels })?.routes.length, 1);
    assert.equal(ingressOf({ labels: { ...labels, 'traefik.enable': 'false' } }), undefined);
    assert.equal(ingressOf({ labels: { team: 'shop' } }), undefined);
  });

  it('can redirect to HTTPS with a middleware of another service', () => {
    const { ingress, warnings } = read(
      ...['routers.web-http.rule=Host(`a.test`)', 'routers.web-http.entrypoints=http'],
      ...['routers.web-http.middlewares=https-redirect', RULE, 'routers.web.entrypoints=https', PORT],
      'traefik.constraint-label=traefik-public',
    );
    assert.deepEqual([ingress?.plainHttp, ingress?.routes.length, warnings], [undefined, 1, '']);
  });

  it('can map several routers to several ports', () => {
    const lines = [
      ...[
        'routers.ui.rule=Host(`a.test`)',
        'routers.ui.service=ui',
        'services.ui.loadbalancer.server.port=80',
      ],
      ...['routers.api.rule=Host(`a.test`) && PathPrefix(`/api`)', 'routers.api.service=api@swarm'],
      'services.api.loadbalancer.server.port=81',
    ];
    assert.deepEqual(domains(...lines), ['a.test/api:81', 'a.test']);
    assert.match(
      read(...lines.filter((line) => !line.includes('.service='))).warnings,
      /does not name one of the services/,
    );
  });

  it('support the settings of middlewares', () => {
    const { ingress, warnings } = read(
      ...[RULE, PORT, SECURE, 'routers.web.middlewares=auth,only@docker,limit, head'],
      `middlewares.auth.basicauth.users=ann:${HASH},bob:${HASH.replaceAll('$', '$$$$')}`,
      'middlewares.only.ipallowlist.sourcerange=10.0.0.0/8, 192.168.1.7',
      ...['middlewares.limit.ratelimit.average=60', 'middlewares.limit.ratelimit.period=1m'],
      ...[
        'middlewares.head.headers.customResponseHeaders.X-Robots-Tag=none',
        'middlewares.head.headers.frameDeny=true',
      ],
      ...[
        'middlewares.head.headers.stsSeconds=600',
        'middlewares.head.headers.customrequestheaders.X-Forwarded-Proto=https',
      ],
      'services.web.loadbalancer.sticky.cookie.name=where',
    );
    assert.equal(warnings, '');
    const { routes: _, ...settings } = ingress ?? { routes: [] };
    assert.deepEqual(settings, {
      redirects: [],
      users: ['ann', 'bob'].map((name) => ({ name, passwordHash: HASH })),
      allowed: ['10.0.0.0/8', '192.168.1.7/32'],
      rateLimit: 1,
      headers: [
        { name: 'X-Frame-Options', value: 'DENY' },
        { name: 'Strict-Transport-Security', value: 'max-age=600' },
        { name: 'X-Robots-Tag', value: 'none' },
      ],
      stickyCookie: 'where',
    });
  });

  it('can be limited to one path', () => {
    const { ingress } = read(
      'routers.web.rule=Host(`a.test`) && (Path(`/x`) || PathPrefix(`/x`))',
      PORT,
      SECURE,
    );
    const route = { host: 'a.test', path: '/x', port: 8080 };
    assert.deepEqual(ingress?.routes, [{ ...route, exactPath: true }, route]);
  });

  it('can strip a prefix, even if the rule does not contain it', () => {
    const strip = ['routers.web.middlewares=strip', 'middlewares.strip.stripprefix.prefixes=/api'];
    assert.deepEqual(domains('routers.web.rule=Host(`a.test`) && PathPrefix(`/api/`)', PORT, ...strip), [
      'a.test/api:8080,strip-path',
    ]);
    assert.deepEqual(domains(RULE, PORT, ...strip), ['a.test:8080', 'a.test/api:8080,strip-path']);
    const deeper = 'routers.web.rule=Host(`a.test`) && PathPrefix(`/api/v1`)';
    assert.match(read(deeper, PORT, ...strip).warnings, /only the whole path \/api\/v1 can be stripped/);
  });

  it('redirect www to the name without it, or the reverse', () => {
    const both = 'routers.web.rule=Host(`a.test`) || Host(`www.a.test`)';
    const use = 'routers.web.middlewares=www';
    for (const [regex, replacement, host, redirected] of [
      ['^https?://www\\.a\\.test/(.*)', 'https://a.test/$${1}', 'a.test', 'www.a.test'],
      ['^https?://(?:www\\.)?(.+)', 'https://www.$1', 'www.a.test', 'a.test'],
    ]) {
      const { ingress, warnings } = read(
        ...[both, use, PORT, SECURE, `middlewares.www.redirectregex.regex=${regex}`],
        `middlewares.www.redirectregex.replacement=${replacement}`,
      );
      assert.deepEqual([ingress?.routes[0]?.host, ingress?.redirects, warnings], [host, [redirected], '']);
    }
  });

  const ignored: readonly (readonly [lines: readonly string[], warning: RegExp])[] = [
    [[RULE], /routers\.web\.rule: the label .*server\.port is missing/],
    [[PORT, 'routers.web.rule=PathPrefix(`/api`)'], /the rule has no Host/],
    [[PORT, 'routers.web.rule=Host(`a.test`) && Method(`GET`)'], /Method is not supported/],
    [[PORT, RULE, 'routers.web.middlewares=auth'], /the middleware auth is not in the same labels/],
    [[PORT, RULE, 'routers.web.middlewares=safe@file'], /safe@file is defined outside/],
    [[PORT, RULE, 'routers.web.service=api@internal'], /api@internal is defined outside/],
    [[PORT, RULE, 'routers.web.entrypoints=metrics'], /the entry point metrics is neither web/],
    [
      [PORT, RULE, 'routers.web.middlewares=a', 'middlewares.a.forwardauth.address=http://auth'],
      /forwardauth is not supported/,
    ],
    [
      [PORT, RULE, 'routers.web.middlewares=a', 'middlewares.a.basicauth.users=ann:$apr1$x$y'],
      /the password is not a hash/,
    ],
    [[PORT, RULE, 'services.web.loadbalancer.server.scheme=https'], /tasks must use http, not https/],
  ];
  for (const [lines, warning] of ignored) {
    it(`create a warning and no route: ${lines.at(-1)}`, () => {
      const { ingress, warnings } = read(...lines);
      assert.equal(ingress, undefined);
      assert.match(warnings, warning);
    });
  }

  it('create no route that would expose requests that another router protects', () => {
    const admin = 'routers.admin.rule=Host(`a.test`) && PathPrefix(`/admin`)';
    const auth = ['middlewares.auth.basicauth.users=ann:$apr1$x$y', 'routers.admin.middlewares=auth'];
    const { ingress, warnings } = read(RULE, PORT, admin, ...auth, 'routers.other.rule=Host(`b.test`)');
    assert.deepEqual(
      ingress?.routes.map(({ host }) => host),
      ['b.test'],
    );
    assert.match(
      warnings,
      /routers\.web\.rule: some of its requests belong to a router that is not supported/,
    );
  });

  it('create a route with a warning if a setting is unknown', () => {
    const { ingress, warnings } = read(
      ...[
        RULE,
        PORT,
        'routers.web.priority=7',
        'routers.web.middlewares=zip',
        'middlewares.zip.compress=true',
      ],
      'traefik.tcp.routers.db.rule=HostSNI(`*`)',
    );
    assert.equal(ingress?.routes.length, 1);
    assert.deepEqual(warnings.split('\n'), [
      'no effect of the labels traefik.http.routers.web.priority, traefik.tcp.routers.db.rule, traefik.http.middlewares.zip.compress: Skep has no such setting',
    ]);
  });

  it('are ignored if the service has domains, except for other settings', () => {
    const labels = labelsOf(RULE, PORT);
    const own = { routes: [{ host: 'own.test', path: '', port: 1 }], redirects: [] };
    assert.deepEqual(ingressOf({ labels, ingress: own }), own);
    const inMaintenance = ingressOf({ labels, ingress: { routes: [], redirects: [], maintenance: true } });
    assert.deepEqual([inMaintenance?.routes[0]?.host, inMaintenance?.maintenance], ['a.test', true]);
  });
});
