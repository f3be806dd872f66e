import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type { IngressState } from '../../../../lib/domain/assignment.ts';
import type { WebCondition, WebMatch } from '../../../../lib/domain/objects.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { type IngressHost, startIngressHost } from './ingress-namespace.ts';
import { condition, match, PORT, routedState, skip } from './sites.ts';

const SITE = 'shop.example';
const SPELLINGS = [
  ...['/admin/users', '/%61dmin/users', '//admin//users', '/x/../admin/./users', '/x/%2e%2e/admin/users'],
  ...['/ADMIN/users', '/%41dmin/Users', '/admin%2fusers', '/admin\\users', '/admin%5cusers', '/admin/users/'],
  ...['/admin;a/users', '/admin/users;a=b', '/;a/admin/users', '/x/..;/admin/users', '/.%2FAdmin;a/users%2F'],
  ...[
    '/%2561dmin/users',
    '/admin%252fusers',
    '/x/%252e%252E/admin/users',
    '/admin%20/users%09',
    '/admin/users%00',
  ],
];
const OTHERS = [
  '/',
  '/Shop/',
  '/projects/a%2Fb',
  '/cart;id=1',
  '/100%25/a%252Fb%20',
  '/x/admin/users',
  `/${'Ab/'.repeat(2_000)}`,
];

const pattern = (text: string) => condition('path', 'pattern', text);
const not = (one: WebCondition) => ({ ...one, isNegated: true });
const open = (fields: Partial<WebMatch>) => ({ matches: [match(SITE, { priority: 2, ...fields })] });
const closed = (fields: Partial<WebMatch>) => ({
  ...open(fields),
  steps: [{ allow: { blocks: ['127.0.0.7/32'] } }],
});

describe('a protected path', { skip }, () => {
  let host: IngressHost;

  before(async () => {
    host = startIngressHost(makeFolder());
    await host.serve('127.0.0.2', PORT);
  });
  after(() => host?.close());

  const apply = async (state: IngressState) =>
    assert.deepEqual([await host.apply(state), await host.problems()], [[], []]);
  async function served(paths: readonly string[], from = '127.0.0.1') {
    const found = [];
    for (const path of paths)
      if ((await host.ask({ scheme: 'http', host: SITE, path, from })).status === 200) found.push(path);
    return found;
  }

  const cases = {
    'a domain': [{}, closed({ path: '/admin', pathKind: 'below' })],
    'a path with capitals': [{}, closed({ path: '/Admin' })],
    'a path with an escape': [{}, closed({ path: '/admin%2Fusers' })],
    'a path of a wildcard': [{}, closed({ host: '*.example', path: '/admin' })],
    Path: [{}, closed({ path: '/admin/users', pathKind: 'exact' })],
    'Path as a condition': [{}, closed({ conditions: [condition('path', 'equals', '/admin/users')] })],
    PathRegexp: [{}, closed({ conditions: [pattern('^/admin/(users|keys)$')] })],
    'PathRegexp for any host': [{}, closed({ host: '', conditions: [pattern('^/admin/')] })],
    'a refused PathRegexp': [{}, { ...open({ conditions: [pattern('^/admin/')] }), refusal: 'no login' }],
    '!PathPrefix': [open({ conditions: [not(condition('path', 'prefix', '/admin/'))] })],
    '!PathRegexp': [open({ conditions: [not(pattern('^/admin/users$'))] }), closed({ priority: 1 })],
  };
  for (const [name, routes] of Object.entries(cases)) {
    it(`holds in all spellings for ${name}`, async () => {
      await apply(routedState({ shop: routes }));
      assert.deepEqual(await served([...SPELLINGS, ...OTHERS]), OTHERS);
    });
  }

  it('holds for the other case of letters beyond ASCII', async () => {
    const paths = ['/büro', '/Админ', '/λόγος', '/việc', '/𐐨', '/ⱥ', '/kiosk'].map(encodeURI);
    const routes = paths.map((path) => closed({ path }));
    const ruled = closed({ conditions: [condition('path', 'prefix', '/été')] });
    await apply(routedState({ shop: [{}, ...routes, ruled] }));
    const cased = ['/BÜRO', '/аДмин/x', '/ΛΌΓΟΣ', '/VIỆC', '/𐐀', '/Ⱥ', '/\u212Aıosk', '/Été'].map(encodeURI);
    const others = [...['/buro', '/BÖRO', '/日本'].map(encodeURI), '/%C3', '/%FF%C3%28'];
    assert.deepEqual(await served([...paths, ...cased, '/b%25C3%259Cro', ...others]), others);
    assert.deepEqual(await served(cased, '127.0.0.7'), cased);
  });

  it('is not opened by a parameter that fits an open pattern', async () => {
    await apply(routedState({ shop: [closed({ priority: 1 }), open({ conditions: [pattern('\\.css$')] })] }));
    assert.deepEqual(await served(['/admin;.css', '/A.css']), ['/A.css']);
  });

  it('is not opened by a route that differs only in case', async () => {
    await apply(routedState({ shop: [{}, open({ path: '/Admin' }), closed({ path: '/admin' })] }));
    assert.deepEqual(await served(['/ADMIN', '/Admin']), []);
  });

  const folders = {
    Path: { path: '/admin/', pathKind: 'exact' },
    PathPrefix: { path: '/admin/' },
    'Path as a condition': { conditions: [condition('path', 'equals', '/admin/')] },
    'PathPrefix as a condition': { conditions: [condition('path', 'prefix', '/admin/')] },
    PathRegexp: { conditions: [pattern('^/admin/$')] },
    'an open-ended PathRegexp': { conditions: [pattern('^/(keys|admin)/.*')] },
  } satisfies Record<string, Partial<WebMatch>>;
  for (const [name, fields] of Object.entries(folders)) {
    it(`holds without the final slash of ${name}, unless that leads to another service`, async () => {
      const paths = ['/admin/', '/admin', '/Admin', '/admins', '/'];
      await apply(routedState({ shop: [{}, closed(fields)] }));
      assert.deepEqual([await served(paths), await served(paths, '127.0.0.7')], [paths.slice(3), paths]);
      await apply(routedState({ shop: [{}], office: [closed(fields)] }));
      assert.deepEqual(await served(paths), paths.slice(1));
    });
  }

  it('holds without the final slash of an exclusion, unless an open route takes that', async () => {
    const shop = [open({ conditions: [not(condition('path', 'prefix', '/docs/'))] })];
    await apply(routedState({ shop }));
    assert.deepEqual(await served(['/docs', '/docs2']), ['/docs2']);
    await apply(routedState({ shop, docs: [open({ path: '/docs/' })] }));
    assert.deepEqual(await served(['/docs', '/Docs/']), ['/docs', '/Docs/']);
  });

  it('leaves the path without the final slash to a route that names it', async () => {
    const own = open({ path: '/admin', pathKind: 'exact', priority: 1 });
    await apply(routedState({ shop: [{}, own, closed({ path: '/admin/' })] }));
    assert.deepEqual(await served(['/admin', '/admin/']), ['/admin']);
  });

  it('is one that a route without a target hides, but none that it redirects', async () => {
    const moved = { ...open({ path: '/old' }), steps: [{ otherHost: 'new.example' }] };
    const state = routedState({ shop: [{}], wall: [open({ path: '/admin' }), moved] });
    const [shop, wall] = state.balancers;
    assert.ok(shop !== undefined && wall?.web !== undefined);
    const routes = wall.web.routes.map(({ target: _, ...route }) => route);
    await apply({ ...state, balancers: [shop, { ...wall, web: { ...wall.web, routes } }] });
    assert.deepEqual(await served([...SPELLINGS, '/OLD']), ['/OLD']);
  });

  it('serves its clients in other spellings', async () => {
    const paths = ['/Admin/Users', '/ADMIN-Guide', '/admin'];
    const site = closed({ priority: 1 });
    const states = [
      { shop: [{}, closed({ path: '/admin' })] },
      { shop: [{}, closed({ conditions: [pattern('^/[A-Z]')] })] },
      { shop: [{}, closed({ path: '/Admin' }), closed({ path: '/admin' })] },
      { shop: [site], office: [closed({ path: '/admin' })] },
    ];
    for (const services of states) {
      await apply(routedState(services));
      assert.deepEqual([await served(paths), await served(paths, '127.0.0.7')], [[], paths]);
    }
  });

  it('does not lend its clients the paths of a route with another protection', async () => {
    const site = { ...open({ priority: 1 }), steps: [{ allow: { blocks: ['127.0.0.1/32'] } }] };
    await apply(routedState({ shop: [site, closed({ path: '/admin' })] }));
    assert.deepEqual([await served(['/ADMIN']), await served(['/ADMIN'], '127.0.0.7')], [[], []]);
  });

  it('stays open to its clients, and leaves better routes their requests', async () => {
    const routes = [
      ...[closed({ path: '/admin' }), closed({ conditions: [pattern('^/Keys/')] })],
      ...[closed({ conditions: [pattern('(?-i)^/X')] }), closed({ conditions: [pattern('.*\\.php$')] })],
      ...[open({ path: '/admin/Help', priority: 3 }), closed({ host: '', path: '/api', priority: 0 })],
    ];
    await apply(routedState({ shop: [{}, ...routes] }));
    const [inside, outside] = [
      ['/admin/A%2Fb;c/', '/Keys/a%2FB', '/X'],
      ['/admin/Help/', '/API', '/x', ...OTHERS],
    ];
    assert.deepEqual(await served(inside, '127.0.0.7'), inside);
    assert.deepEqual(await served([...inside, ...outside]), outside);
  });
});
