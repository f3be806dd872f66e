import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ingressOf } from '../../lib/ingress/ingress.ts';
import { formatFinding } from '../../stack/text/findings.ts';
import { composedWeb, desired } from './reading.ts';

const withIngress = (...lines: readonly string[]): string =>
  ['services:', '  web:', '    image: web:1', '    x-ingress:', ...lines.map((line) => `      ${line}`)].join(
    '\n',
  );

function read(text: string) {
  const { result, findings } = desired(text);
  return { spec: result?.services[0]?.spec, messages: findings.map(formatFinding).join('\n') };
}

describe('x-ingress of a service', () => {
  it('has the same settings as the flags', () => {
    const { spec, messages } = read(
      withIngress(
        ...[
          'domains:',
          '  - Shop.example.com:8080',
          '  - {host: shop.example.com, path: /api, port: 81, strip_path: yes}',
        ],
        ...[
          'redirect: www.example.com',
          'http: true',
          'allow: [10.0.0.0/8, 192.0.2.7]',
          'rate: 30/m',
          'sticky: true',
        ],
        ...[
          'timeout: 5m',
          'headers:',
          '  X-Frame-Options: DENY',
          'maintenance: true',
          'auth:',
          '  ann: secret',
        ],
      ),
    );
    assert.equal(messages, '');
    const { users = [], ...settings } = spec?.ingress ?? assert.fail();
    assert.deepEqual(settings, {
      routes: [
        { host: 'shop.example.com', path: '', port: 8080 },
        { host: 'shop.example.com', path: '/api', port: 81, stripPath: true },
      ],
      redirects: ['www.example.com'],
      plainHttp: true,
      allowed: ['10.0.0.0/8', '192.0.2.7/32'],
      rateLimit: 0.5,
      stickyCookie: 'skep',
      responseTimeoutMs: 300_000,
      headers: [{ name: 'X-Frame-Options', value: 'DENY' }],
      maintenance: true,
    });
    assert.deepEqual(
      users.map(({ name }) => name),
      ['ann'],
    );
    assert.doesNotMatch(JSON.stringify(spec), /secret/);
  });

  it('can be only a domain, and has the same result each time', () => {
    for (const text of ['services: {web: {image: w, x-ingress: "a.test:81"}}', withIngress('- a.test:81')])
      assert.equal(read(text).spec?.ingress?.routes[0]?.port, 81);
    const users = withIngress('domains: a.test', 'auth: ["ann:secret"]', 'headers: ["X-A: b"]');
    assert.deepEqual(read(users), read(users));
  });

  it('is merged with the settings of a later file', () => {
    const files = {
      'stack.yml': withIngress('domains: a.test', 'headers: {X-A: a, X-B: b}', 'rate: 5'),
      'later.yml': 'services: {web: {x-ingress: {headers: {x-b: c}, rate: 7}}}',
    };
    const { 'x-ingress': ingress } = composedWeb(files, { files: ['stack.yml', 'later.yml'] });
    assert.deepEqual(ingress, { domains: ['a.test'], headers: ['X-A: a', 'X-B: b', 'x-b: c'], rate: '7' });
  });

  const invalidSettings: readonly (readonly [lines: readonly string[], message: RegExp])[] = [
    [['domain: a.test'], /stack\.yml:5:7.*unknown key "domain".*did you mean domains/],
    [['domains:', '  - a.test', '  - a b'], /stack\.yml:7:11.*"a b" is not a host name/],
    [['domains: [{path: /api}]'], /needs "host"/],
    [['domains: a.test', 'rate: fast'], /stack\.yml:6:13.*100\/s/],
    [['domains: a.test', 'auth: [ann]'], /the name or the password is missing/],
    [['domains: a.test', 'login: ""'], /stack\.yml:6:14.*login/],
    [['domains: [{host: a.test, login: ""}]'], /login/],
    [['domains: a.test', 'middlewares: ""'], /middleware/],
    [['domains: [{host: a.test, middlewares: ""}]'], /middleware/],
    [['domains: [{host: a.test, allow: ""}]'], /allow/],
    [['domains: [{host: a.test, auth: ""}]'], /auth/],
    [['rate: 5'], /the service has no domain/],
    [['domains: a.test', 'sticky: [a]'], /a boolean or the name of a cookie, not a list/],
  ];
  for (const [lines, message] of invalidSettings) {
    it(`is refused with the position of the error: ${lines.at(-1)?.trim()}`, () => {
      const { spec, messages } = read(withIngress(...lines));
      assert.equal(spec, undefined);
      assert.match(messages, message);
    });
  }
});

describe("Traefik's labels in a stack", () => {
  it('create routes if they are labels of the service', () => {
    const { spec } = read(`
services:
  web:
    image: web:1
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.web.rule=Host(\`a.test\`)
        - traefik.http.services.web.loadbalancer.server.port=8080
`);
    assert.ok(spec);
    assert.deepEqual(ingressOf(spec)?.routes, [{ host: 'a.test', path: '', port: 8080 }]);
    assert.equal(spec.labels['traefik.enable'], 'true');
  });
});
