import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyUpdateFlags, specOfCreate } from '../../../cli/commands/service/core/service-flags.ts';
import type { Flags } from '../../../cli/flag-values.ts';
import type { Ingress, WebRoute, WebStep } from '../../../lib/domain/objects.ts';
import { ownRoutes, withOwnSettings } from '../../../lib/ingress/own-routes.ts';
import { hashPassword } from '../../../lib/ingress/password-hash.ts';
import { shownDifferences } from '../../../lib/services/shown-differences.ts';
import { describeDifferences } from '../../../lib/settings/differences.ts';
import { formatRoute, readRoute } from '../../../lib/settings/route-text.ts';
import { validateServiceSpec } from '../../../lib/validation/service-spec.ts';
import { desired } from '../../stack/reading.ts';

const INPUTS = { environment: {}, files: {}, hashPassword };
const specOf = (flags: Flags) => specOfCreate('web:1', [], { name: 'web', ...flags }, INPUTS);
const ingressOf = (flags: Flags) => specOf(flags).ingress as Ingress;
const kindsOf = ({ steps }: WebRoute) => steps.flatMap(Object.keys).join(' ');
const usersOf = ({ steps }: WebRoute) =>
  steps.flatMap(({ password }) => password?.users.map(({ name }) => name) ?? []);

function warningsOf(flags: Flags): string {
  const warnings: string[] = [];
  specOfCreate('web:1', [], flags, { ...INPUTS, warn: (text) => warnings.push(text) });
  return warnings.join('\n');
}

describe('the settings of one domain', () => {
  it('come on top of those of the service, and its users are the only ones', () => {
    const domain = ['a.test', 'a.test/admin,auth=ann:x,allow=10.1.0.0/16,rate=120/m,protocol=h2c'];
    const routes = ownRoutes(
      'web',
      ingressOf({ domain, domainAuth: ['bob:y'], domainAllow: ['10.0.0.0/8'] }),
    );
    assert.deepEqual(routes.map(kindsOf), ['https allow password', 'https allow allow rate password']);
    assert.deepEqual(routes.map(usersOf), [['bob'], ['ann']]);
    assert.deepEqual(
      routes.map(({ target }) => target?.protocol),
      ['http', 'h2c'],
    );
    assert.deepEqual(routes[1]?.steps[3]?.rate, { perSecond: 2, burst: 120, counter: 'a.test/admin' });
  });

  it('refuse only their route if a middleware or login is missing', () => {
    const domain = ['a.test', 'a.test/x,middleware=sso', 'a.test/y,login=http://guard/'];
    const routes = ownRoutes('web', ingressOf({ domain }));
    assert.deepEqual(
      routes.map(({ refusal, target, matches }) => [
        refusal !== undefined,
        target !== undefined,
        matches.length,
      ]),
      [
        [false, true, 2],
        [true, false, 2],
        [true, false, 2],
      ],
    );
  });

  it('replace the prefix of the path', () => {
    const [route] = ownRoutes('web', ingressOf({ domain: ['a.test/v1.0,rewrite=/v2/'] }));
    assert.deepEqual(route?.steps.at(-1)?.rewrite, { pattern: '^/v1\\.0(.*)$', replacement: `/v2\${1}` });
  });

  it('keep their protection when the domain is replaced, unless it is removed too', () => {
    const before = specOf({ domain: ['a.test:81,auth=ann:x,allow=10.0.0.0/8,compress'] });
    const after = (flags: Flags) =>
      applyUpdateFlags(before, { domainAdd: ['a.test:82'], ...flags }, INPUTS)
        .ingress?.routes.map(formatRoute)
        .join();
    assert.match(after({}) ?? '', /^a\.test:82,auth=ann:\$5\$[^,]+,allow=10\.0\.0\.0\/8$/);
    assert.equal(after({ domainRm: ['a.test'] }), 'a.test:82');
  });

  it('are the same in a stack file, also with commas and quotes', () => {
    const text =
      'a.test/x:81,priority=5,"auth=ann:a,""b",login=http://guard/,login-header=A,middleware=m,"request-header=B: 1, 2",sticky';
    const fields = `host: a.test, path: /x, port: 81, priority: 5, auth: {ann: 'a,"b'}, login: 'http://guard/', login_headers: A, middlewares: [m], request_headers: {B: '1, 2'}, sticky: true`;
    const { result } = desired(`services: {web: {image: "web:1", x-ingress: {domains: [{${fields}}]}}}`);
    const route = readRoute(text, INPUTS);
    assert.equal(route.settings?.users[0]?.passwordHash, hashPassword('a.test/x/ann', 'a,"b'));
    assert.deepEqual(result?.services[0]?.spec.ingress?.routes, [route]);
    assert.deepEqual(readRoute(formatRoute(route), INPUTS), route);
  });

  it('are refused when they are unclear, without naming a password', () => {
    for (const text of [
      ...[
        'a.test,auth=ann:top,secret',
        'a.test auth=ann:secret',
        'a b,auth=ann:secret',
        'a.test,auth=secret',
      ],
      ...[
        'a.test,auth=',
        'a.test,allow',
        'a.test,login=',
        'a.test,login=http://a:secret@b/',
        'a.test,login-header=A',
      ],
      ...[
        'a.test,priority=0',
        'a.test,protocol=ftp',
        'a.test/x,strip-path,rewrite=/y',
        'a.test,rate=1/s,rate=2/s',
      ],
    ]) {
      const isClear = (thrown: Error) => thrown.name === 'SkepError' && !thrown.message.includes('secret');
      assert.throws(() => validateServiceSpec(specOf({ domain: [text] })), isClear, text);
    }
  });

  it('show no hash in diffs', () => {
    const [before, after] = ['x', 'y'].map((password) =>
      specOf({ domain: [`a.test:81,auth=ann:${password}`] }),
    );
    const shown = JSON.stringify(
      describeDifferences(shownDifferences(before, after)).map(({ added }) => added),
    );
    assert.match(shown, /auth=ann:[^$]*\(new\)/);
  });
});

describe('the flags for domains', () => {
  it('warn about the port of a pasted URL, and a space after a password', () => {
    assert.match(warningsOf({ domain: ['https://a.test:443'] }), /443 is taken as the port of the tasks/);
    assert.equal(
      warningsOf({ domain: ['https://a.test:443,protocol=https'], domainAuth: ['ann:x\r\n'] }),
      '',
    );
    assert.match(warningsOf({ domainAuth: ['ann:x '] }), /space at the end is not part of the password/);
  });

  it('add to the only password of a route from labels, and otherwise come first', () => {
    const password: WebStep = { password: { users: [{ name: 'ann', passwordHash: 'x' }], realm: 'r' } };
    const changed = (steps: readonly WebStep[], flags: Flags) =>
      withOwnSettings(
        { name: 'r', matches: [], steps, target: { port: 80, protocol: 'http' } },
        'web',
        ingressOf(flags),
      );
    assert.deepEqual(usersOf(changed([password], { domainAuth: ['bob:y'] })), ['ann', 'bob']);
    assert.deepEqual(usersOf(changed([password, password], { domainAuth: ['bob:y'] })), [
      'bob',
      'ann',
      'ann',
    ]);
    assert.deepEqual(changed([password], { domainTimeout: '5m' }).steps, [password]);
    assert.equal(kindsOf(changed([password], { domainAllow: ['10.0.0.0/8'] })), 'allow password');
  });
});
