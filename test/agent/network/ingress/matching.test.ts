import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { after, before, describe, it } from 'node:test';
import * as fc from 'fast-check';
import { RE2JS } from 're2js';
import type { IngressState } from '../../../../lib/domain/assignment.ts';
import type { WebCondition, WebMatch, WebStep } from '../../../../lib/domain/objects.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { type IngressHost, startIngressHost, type WebRequest } from './ingress-namespace.ts';
import { condition, match, outcomeOf, PORT, receivedIn, routedState, skip } from './sites.ts';

type Request = Required<Omit<WebRequest, 'body' | 'keepsConnection'>>;

function holds({ subject, name, test, value, isNegated }: WebCondition, request: Request): boolean {
  const { pathname, searchParams } = new URL(request.path, 'http://any');
  const values = {
    ...{ host: [request.host], path: [pathname], method: [request.method], client: [`${request.from}/32`] },
    ...{ header: [request.headers[name] ?? []].flat(), query: searchParams.getAll(name) },
  }[subject];
  const fits = (text: string) =>
    test === 'pattern'
      ? new RegExp(value).test(text)
      : text === value || (test === 'prefix' && text.startsWith(value));
  return values.some(fits) !== isNegated;
}

function fits({ scheme, host, path, pathKind, conditions }: WebMatch, request: Request): boolean {
  const [asked = ''] = request.path.split('?');
  const start = pathKind === 'below' ? path.replace(/\/?$/, '/') : path;
  return (
    scheme === request.scheme &&
    ['', request.host, request.host.replace(/^[^.]*/, '*')].includes(host) &&
    (path === '' || asked === path || (pathKind !== 'exact' && asked.startsWith(start))) &&
    conditions.every((one) => holds(one, request))
  );
}

const schemes = fc.constantFrom('http', 'https');
const conditions = fc
  .tuple(
    fc.constantFrom(
      ...[condition('host', 'pattern', '^[ab]\\.'), condition('host', 'equals', 'a.example')],
      ...[condition('path', 'pattern', 'b$'), condition('path', 'prefix', '/a/')],
      ...[condition('method', 'equals', 'POST'), condition('client', 'equals', '127.0.0.7/32')],
      ...[condition('header', 'equals', '1, 2', 'x-a'), condition('header', 'pattern', '^$|3', 'x-a')],
      ...[condition('query', 'equals', '', 'q'), condition('query', 'pattern', '^a.b$', 'q')],
    ),
    fc.boolean(),
  )
  .map(([one, isNegated]) => ({ ...one, isNegated }));
const matches = (maxConditions: number) =>
  fc.record({
    scheme: schemes,
    host: fc.constantFrom('', '*.example', 'a.example', 'b.example', '*.a.example'),
    path: fc.constantFrom('', '/', '/a', '/a/', '/ab', '/a/b'),
    pathKind: fc.constantFrom('below', 'prefix', 'exact'),
    conditions: fc.oneof(fc.constant([]), fc.array(conditions, { maxLength: maxConditions })),
    priority: fc.constantFrom(-1, 1, 1.5, 2),
  });
const requests = fc.record({
  scheme: schemes,
  host: fc.constantFrom('a.example', 'b.example', 'c.example', 'x.a.example', 'example'),
  path: fc
    .tuple(
      fc.constantFrom('/', '/a', '/a/', '/ab', '/abc', '/a/b', '/a/b/c', '/b'),
      fc.constantFrom('', '?q', '?q=1&%71=a+b', '?qq=a+b&q=a&q=b'),
    )
    .map((parts) => parts.join('')),
  method: fc.constantFrom('GET', 'POST'),
  from: fc.constantFrom('127.0.0.1', '127.0.0.7'),
  headers: fc.constantFrom<Record<string, string>>({}, { 'x-a': '1, 2' }, { 'x-a': '3' }),
});

describe('the route of a request', { skip }, () => {
  const folder = makeFolder();
  let host: IngressHost;

  before(async () => {
    host = startIngressHost(folder);
    await host.serve('127.0.0.2', PORT);
  });
  after(() => host?.close());

  const apply = async (state: IngressState) =>
    assert.deepEqual([await host.apply(state), await host.problems()], [[], []]);
  const ask = (path: string, name = 'shop.example') => host.ask({ scheme: 'http', host: name, path });
  const at = (path: string, ...all: readonly WebCondition[]) => ({
    matches: [match('shop.example', { path, conditions: all, priority: 2 })],
  });

  it('is that of the best match, for any matches', async () => {
    for (let seed = 0; seed < 8; seed++) {
      const all = await fc.sample(matches(seed % 4 < 2 ? 0 : 2), { seed, numRuns: 18 });
      const routeOf = (index: number) => ({ matches: all.slice(3 * index, 3 * index + 3) });
      await apply(routedState({ z: [0, 1].map(routeOf), y: [2, 3].map(routeOf), x: [4, 5].map(routeOf) }));
      const names = ['z/0', 'z/1', 'y/0', 'y/1', 'x/0', 'x/1'];
      for (const request of await fc.sample(requests, { seed, numRuns: 30 })) {
        const [best] = all.filter((one) => fits(one, request)).sort((a, b) => b.priority - a.priority);
        const expected = best === undefined ? 404 : names[Math.floor(all.indexOf(best) / 3)];
        assert.equal(outcomeOf(await host.ask(request)), expected, JSON.stringify({ request, all }));
      }
    }
  });

  it('needs no reload for a further host, also beside conditions', async () => {
    const workers = () =>
      execFileSync('pgrep', ['-f', `${folder}/web/master.sock`], { encoding: 'utf8' }).split('\n');
    const ruled = at('', condition('method', 'equals', 'PUT'));
    await apply(routedState({ shop: [{}, ruled] }));
    const before = workers();
    await apply(routedState({ shop: [{ matches: [match('shop.example'), match('new.example')] }, ruled] }));
    assert.equal(outcomeOf(await ask('/', 'new.example')), 'shop/0');
    for (const name of ['rule-0#', '/rule/0#']) assert.notEqual((await ask('/', name)).status, 200);
    assert.ok(workers().every((pid) => before.includes(pid)));
  });

  it('stays with a refused route', async () => {
    await apply(routedState({ shop: [{}], admin: [{ ...at('/admin'), refusal: 'no such middleware' }] }));
    assert.deepEqual([outcomeOf(await ask('/')), outcomeOf(await ask('/admin'))], ['shop/0', 404]);
  });

  it('depends on the normal path, which tasks get as from Traefik 3.7', async () => {
    await apply(routedState({ shop: [{}, at('/admin'), at('/%C3%A9')] }));
    const expected = {
      ...{
        '//admin': '1 /admin',
        '/x/../admin': '1 /admin',
        '/../admin': '1 /admin',
        '/%61dmin': '1 /admin',
      },
      ...{
        '/x/%2e%2e/admin': '1 /admin',
        '/admin%2f': '1 /admin%2F',
        '/admin/.': '1 /admin',
        '/admin/..': '0 /',
      },
      ...{
        '/%c3%a9': '2 /%C3%A9',
        '/%2Fadmin': '0 /%2Fadmin',
        '/%2561dmin': '0 /%2561dmin',
        '/b//c/': '0 /b/c/',
      },
      ...{
        '/\\admin': '0 /%5Cadmin',
        '/.a/b%20c?x=%7e//..%zz': '0 /.a/b%20c?x=%7e//..%zz',
        '//b?%7e': '0 /b?%7e',
      },
    };
    for (const [path, outcome] of Object.entries(expected)) {
      const { url, headers } = receivedIn(await ask(path));
      assert.equal(`${headers['x-route']} ${url}`, `shop/${outcome}`, path);
    }
    for (const name of ['SHOP.example', 'shop.example.', 'shop.example.:8443'])
      assert.equal(outcomeOf(await ask('/admin', name)), 'shop/1', name);
    const refused = [() => ask('/%zz'), () => ask('/%%36%31dmin'), () => ask('/admin', 'shop.example/http')];
    for (const send of refused) assert.equal((await send()).status, 400);
    assert.notEqual((await ask('/', 'other.example,shop.example')).status, 200);
  });

  it('is not an open one for a path that tasks decode to a protected one', async () => {
    const steps = [{ allow: { blocks: ['10.9.9.9/32'] } }];
    const below = (name: string, path: string) => ({
      matches: [match(name, { path, pathKind: 'below', priority: 2 })],
    });
    const closed = [below('shop.example', '/admin'), below('*.example', '/@me'), below('', '/a%2Fb')];
    await apply(
      routedState({
        shop: [{}, below('shop.example', '/api')],
        admin: closed.map((route) => ({ ...route, steps })),
      }),
    );
    const expected = {
      400: [
        ...['/admin%2fs', '/%2Fadmin/s', '/x/..%2fadmin/s', '/admin;x/s', '/x/..;/admin', '/admin%5Cs'],
        ...['/.%2Fadmin', '/%40me/s', '/a%2fb%2Fc'],
      ],
      403: ['/admin/a%2Fb', '/admin/s;x', '/@me/%40', '/a%2Fb', '/a%2Fb/c'],
      'shop/0': ['/projects/a%2Fb', '/administer%2Fs', '/api%2Fs', '/s;id=1', '/%40you', '/a..%2Fb'],
    };
    for (const [outcome, paths] of Object.entries(expected))
      for (const path of paths) assert.equal(String(outcomeOf(await ask(path))), outcome, path);
  });

  it('follows patterns as RE2 reads them', async () => {
    const patterns = [
      ...[
        '^/.$',
        '(?i)^/É$',
        '^/(?i:a)b',
        '/a(?i)b|c',
        '^/[^a]{2}$',
        '(?i)^/[^a]+$',
        '^/\\Qa.\\E+$',
        'a{,2}',
        '\\s',
      ],
      ...[
        '^/[[:upper:]\\d]+\\z',
        '^/(?P<x>a|b)+?$',
        '\\bb\\b',
        '^/\\x61\\142',
        '^/[]a]+$',
        '.*b$',
        '(.+)\\.$',
        'é+b',
      ],
    ];
    const paths = [
      '/a',
      '/é',
      '/Ab',
      '/aB',
      '/C',
      '/éé',
      '/a..',
      '/a{,2}',
      '/a b',
      '/A1',
      '/ab',
      '/a]',
      '/ééb',
    ];
    const routes = patterns.map((pattern, index) => ({
      matches: [match(`p${index}.example`, { conditions: [condition('path', 'pattern', pattern)] })],
    }));
    await apply(routedState({ shop: routes }));
    for (const [index, pattern] of patterns.entries()) {
      for (const path of paths) {
        const { status } = await ask(encodeURI(path).replace('%5D', ']'), `p${index}.example`);
        assert.equal(status, RE2JS.compile(pattern).matcher(path).find() ? 200 : 404, `${pattern} ${path}`);
      }
    }
  });

  it('is none if a pattern is too hard to decide', async () => {
    const hard = condition('path', 'pattern', '^/(?:(a|aa)+$|a+b)');
    await apply(
      routedState({ shop: [{}, at('/a', hard), at('/', condition('path', 'pattern', '^/x[äö]'))] }),
    );
    const outcomes = [];
    for (const path of ['/aab', '/aac', `/${'a'.repeat(90)}b`, '/x%C3%A4', `/b${'c/'.repeat(4_000)}`])
      outcomes.push(outcomeOf(await ask(path)));
    assert.deepEqual(outcomes, ['shop/1', 'shop/0', 400, 400, 'shop/0']);
  });

  it('refuses no request of another site for an open rule that is too hard to decide', async () => {
    const matches = [match('', { priority: 9, conditions: [condition('path', 'pattern', '^/(a+)+$')] })];
    const outcomeWith = async (steps: readonly WebStep[]) => {
      await apply(routedState({ shop: [{}], other: [{ matches, steps }] }));
      return outcomeOf(await ask(`/${'a'.repeat(90)}b`));
    };
    assert.equal(await outcomeWith([]), 'shop/0');
    assert.equal(await outcomeWith([{ allow: { blocks: ['10.0.0.0/8'] } }]), 400);
  });
});
