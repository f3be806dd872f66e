import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { createAccessCounts, questionsKey } from '../../../../agent/network/ingress/core/access-counts.ts';
import { masterSocketPath } from '../../../../agent/network/ingress/haproxy-process.ts';
import { connectWorkers } from '../../../../agent/network/ingress/workers.ts';
import type { IngressState } from '../../../../lib/domain/assignment.ts';
import type { LoginStep, WebStep } from '../../../../lib/domain/objects.ts';
import { DASHBOARD_SERVER_NAME } from '../../../../lib/ingress/swarm-settings.ts';
import { certifyDockerServer } from '../../../../manager/ca/docker-access.ts';
import { createRootAuthority } from '../../../../manager/ca/root-authority.ts';
import { systemRandom } from '../../../../platform/system-clock.ts';
import { eventually } from '../../../harness/eventually.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { type IngressHost, startIngressHost, type WebRequest } from './ingress-namespace.ts';
import { match, outcomeOf, PORT, receivedIn, routedState, skip, task } from './sites.ts';

const LOGIN: LoginStep = {
  ...{ serviceId: 'sso', target: { port: PORT, protocol: 'http' }, host: 'sso:9091', path: '/verify?rd=1' },
  ...{ requestHeaders: [], responseHeaders: ['Remote-User', 'Remote-Groups'], cookies: ['session'] },
  responseHeaderPattern: '^X-Auth-',
};
const HTTPS_PORT = 8443;
const H2C_PORT = 8082;

describe('the steps and targets of a route', { skip }, () => {
  const folder = makeFolder();
  let host: IngressHost;

  before(async () => {
    host = startIngressHost(folder);
    for (const address of ['127.0.0.2', '127.0.0.3']) await host.serve(address, PORT);
    await host.serve('127.0.0.2', HTTPS_PORT, 'https');
    await host.serve('127.0.0.2', H2C_PORT, 'h2c');
  });
  after(() => host?.close());

  const apply = async (state: IngressState) =>
    assert.deepEqual([await host.apply(state), await host.problems()], [[], []]);
  const use = (...steps: readonly WebStep[]) => apply(routedState({ shop: [{ steps }] }));
  const ask = (path = '/', request: Partial<WebRequest> = {}) =>
    host.ask({ scheme: 'http', host: 'shop.example', path, ...request });
  const redirectOf = async (path: string, request: Partial<WebRequest> = {}) => {
    const { status, headers } = await ask(path, { host: 'shop.example:81', ...request });
    return `${status} ${headers.location}`;
  };
  const seen = async (path: string, header: string) => {
    const { url, headers } = receivedIn(await ask(path));
    return `${url} ${headers[header]}`;
  };
  const header = (name: string, value: string) => ({ headers: [{ name, value }] });

  it('may get an upload of 10 MB over HTTP/2 without a further round trip', async () => {
    await host.apply(routedState({ shop: [{}] }));
    const script = `require('node:http2').connect('http://127.0.0.1').on('remoteSettings', (settings) =>
      process.exit(settings.initialWindowSize >= 10e6 ? 0 : 1))`;
    assert.deepEqual(await once(host.run(process.execPath, '-e', script), 'exit'), [0, null]);
  });

  it('redirect, and keep the port unless the scheme changes', async () => {
    await use({ https: { status: 301, needsCertificate: false, port: 444 } });
    assert.equal(await redirectOf('/a?b'), '301 https://shop.example:444/a?b');
    assert.equal(await redirectOf('/', { method: 'POST' }), '308 https://shop.example:444/');
    await use({ otherHost: 'new.example' });
    assert.equal(await redirectOf('/a?b'), '308 http://new.example:81/a?b');
    await use(
      { redirect: { pattern: '^(.*)/same$', replacement: '$1/same', status: 301 } },
      { redirect: { pattern: '(r)r/(?P<next>.)', replacement: `z\${next}$1x$$$2`, status: 302 } },
    );
    assert.equal(await redirectOf('/rr/a/rr/b?x'), '302 http://shop.example:81/za$a/zb$b?x');
    assert.equal(await redirectOf('/same'), '200 undefined');
  });

  it('change the path', async () => {
    await use({ strip: { prefixes: ['/st', '/s'], patterns: ['/r/[a-z]+', 'b+'] } });
    const stripped = {
      ...{ '/st': '/ /st', '/stx?q': '/x?q /st', '/st/s/a%2Fb': '/s/a%2Fb /st', '/st../a': '/a /st' },
      ...{ '/r/abc/d%20%2F': '/d%20%2F /r/abc', '/r/a': '/ /r/a', '/r/1bb': '/r/1bb undefined' },
    };
    for (const [path, expected] of Object.entries(stripped))
      assert.equal(await seen(path, 'x-forwarded-prefix'), expected);
    await use({ rewrite: { pattern: '^/old/(.*)', replacement: '/n?w/$1' } }, { addPrefix: '/v 1' });
    assert.equal(await seen('/old/a%20%25?q', 'x-replaced-path'), '/v%201/n%3Fw/a%20%25?q /old/a%20%25');
    assert.equal(await seen('/other', 'x-replaced-path'), '/v%201/other undefined');
    await use({ rewrite: { pattern: '^/old', replacement: '/a/./b/../dav/' } });
    assert.equal(await seen('/old//x/', 'x-replaced-path'), '/a/dav//x/ /old/x/');
    assert.equal(await seen('/old/', 'x-replaced-path'), '/a/dav// /old/');
    await use({ rewrite: { replacement: '/$1' } });
    assert.equal(await seen('/a?q', 'x-replaced-path'), '/$1?q /a');
  });

  it('set headers, for the answers of later steps too', async () => {
    await use(
      { requestHeaders: header('Host', 'inner') },
      { requestHeaders: header('X-Forwarded-Proto', 'https') },
      { responseHeaders: header('A', 'first') },
      { allow: { blocks: ['127.0.0.1/32'] } },
      { responseHeaders: header('A', 'second') },
      { responseHeaders: header('B', 'late') },
    );
    const [allowed, refused] = [await ask(), await ask('/', { from: '127.0.0.7' })];
    const { headers } = receivedIn(allowed);
    assert.deepEqual([headers.host, headers['x-forwarded-proto']], ['inner', 'https']);
    assert.deepEqual([allowed.headers.a, allowed.headers.b], ['first', 'late']);
    assert.deepEqual([refused.status, refused.headers.a, refused.headers.b], [403, 'first', undefined]);
  });

  it('follow CORS', async () => {
    await use({
      cors: {
        ...{ origins: ['http://o'], originPatterns: ['\\.p$'], methods: ['GET', 'PUT'], headers: ['a'] },
        ...{ exposedHeaders: ['c', 'd'], allowsCredentials: true, maxAgeSeconds: 5, addsVary: true },
      },
    });
    const corsOf = async (origin: string, method = 'GET') => {
      const { headers } = await ask('/', {
        method,
        headers: { origin, 'access-control-request-method': 'PUT' },
      });
      const names = ['allow-origin', 'allow-credentials', 'allow-methods', 'max-age', 'expose-headers'];
      return [...names.map((name) => headers[`access-control-${name}`]), headers.vary].join('|');
    };
    assert.equal(await corsOf('http://o'), 'http://o|true|||c,d|Origin');
    assert.equal(await corsOf('http://x'), '|true|||c,d|Origin');
    assert.equal(await corsOf('http://a.p', 'OPTIONS'), 'http://a.p|true|GET,PUT|5||');
  });

  it('compress answers, and limit bodies with and without a length', async () => {
    await apply(
      routedState({
        tiny: [{ steps: [{ maxBodyBytes: 1 }] }],
        shop: [{ steps: [{ compress: true }, { maxBodyBytes: 50_000 }] }],
        vast: [{ steps: [{ maxBodyBytes: 1e12 }] }],
      }),
    );
    const { headers, body } = await ask('/large', { headers: { 'accept-encoding': 'gzip' } });
    assert.deepEqual([headers['content-encoding'], body.length < 20_000], ['gzip', true]);
    assert.equal((await ask('/large')).body.length, 200_000);
    const start = 'POST / HTTP/1.1\r\nHost: shop.example\r\nConnection: close\r\n';
    const statusFor = async (text: string) => (await host.send(`${start}${text}`)).split(' ')[1];
    const chunks = (size: number) =>
      `Transfer-Encoding: chunked\r\n\r\n${size.toString(16)}\r\n${'x'.repeat(size)}\r\n0\r\n\r\n`;
    assert.equal((await ask('/', { method: 'POST', body: 'x'.repeat(50_000) })).status, 200);
    assert.equal((await ask('/', { host: 'tiny.example', method: 'POST', body: 'xx' })).status, 413);
    assert.equal(await statusFor(chunks(50_000)), '200');
    assert.equal(await statusFor(chunks(50_001)), '413');
  });

  it('let a burst pass, which routes with one counter share', async () => {
    const route = (path: string, counter: string) => ({
      matches: [match('shop.example', { path })],
      steps: [{ rate: { perSecond: 1 / 3_600, burst: 3, counter } }],
    });
    await apply(routedState({ shop: [route('/a', 'one'), route('/b', 'one'), route('/c', 'two')] }));
    const statuses = [];
    for (const path of ['/a', '/b', '/a', '/b', '/a', '/c']) statuses.push((await ask(path)).status);
    assert.deepEqual(statuses, [200, 200, 200, 429, 429, 200]);
    assert.equal((await ask('/a', { from: '127.0.0.7' })).status, 200);
  });

  it('ask for the passwords of each step', async () => {
    const passwordHash = `{SHA}${createHash('sha1').update('pw').digest('base64')}`;
    const users = (...names: readonly string[]) => names.map((name) => ({ name, passwordHash }));
    await use(
      { password: { users: users('ann', 'bob'), realm: 'outer' } },
      { password: { users: users('ann'), realm: 'a "b"', removesHeader: true, userHeader: 'X-User' } },
    );
    const login = (name: string) =>
      ask('/', {
        headers: { authorization: `Basic ${btoa(`${name}:pw`)}`, 'x-user': 'root', X_User: 'root' },
      });
    for (const _ of ['checked', 'remembered']) {
      const { headers } = receivedIn(await login('ann'));
      assert.deepEqual(
        [headers['x-user'], headers.x_user, headers.authorization],
        ['ann', undefined, undefined],
      );
      assert.equal((await login('bob')).headers['www-authenticate'], 'Basic realm="a \\"b\\""');
    }
  });

  const useLogin = (login: LoginStep, addresses = ['127.0.0.2', '127.0.0.3']) => {
    const state = routedState({ shop: [{ steps: [{ responseHeaders: header('A', '1') }, { login }] }] });
    const tasks = addresses.map((address, slot) => task('sso', slot, address));
    return apply({ ...state, backends: [...state.backends, ...tasks] });
  };

  it('count the questions to a login service for its tasks, and for no site', async () => {
    await useLogin(LOGIN, ['127.0.0.2']);
    await ask();
    await ask('/', { headers: { cookie: 'user=ann' } });
    const workers = connectWorkers(masterSocketPath({ folder: join(folder, 'web') } as never));
    const activity = await workers.activityOfLogins(['sso']);
    assert.deepEqual(
      [...activity.values()].map(({ requests, responses }) => [requests, responses]),
      [[2, 2]],
    );
    const counts = await eventually('the records', () => {
      const read = createAccessCounts();
      read.add(readFileSync(join(folder, 'access.log'), 'utf8'));
      return read.lastAnswers(questionsKey('sso'))[0]?.requests === 2 ? read : undefined;
    });
    assert.ok(counts.read().every(({ service }) => service !== 'sso'));
  });

  it('give the client the refusal of a login service', async () => {
    await useLogin(LOGIN);
    const forged = { 'x-forwarded-uri': '/public', 'x-skep-login': 'other', accept: 'a' };
    const answer = await ask('/a?b', { method: 'POST', body: 'text', headers: forged, from: '127.0.0.9' });
    assert.deepEqual(
      [answer.status, answer.headers.location, answer.headers['set-cookie'], answer.headers.a],
      [302, 'https://login.example/', ['a=1', 'b=2'], '1'],
    );
    const { url, headers } = receivedIn(answer);
    const forwarded = ['method', 'proto', 'host', 'uri', 'for'].map((name) => headers[`x-forwarded-${name}`]);
    assert.deepEqual(
      [url, headers.host, headers.accept, ...forwarded],
      ['/verify?rd=1', 'sso:9091', 'a', 'POST', 'http', 'shop.example', '/a?b', '127.0.0.9'],
    );
    const large = await ask('/', { headers: { size: '100000' } });
    assert.deepEqual([large.status, large.body], [302, '']);
    await useLogin({ ...LOGIN, requestHeaders: ['Cookie'] });
    assert.equal(receivedIn(await ask('/', { headers: forged })).headers.accept, undefined);
  });

  it('do not let the client tell a login service another address or method', async () => {
    await useLogin(LOGIN);
    const names = ['x-original-url', 'x_original_url', 'x-original-uri', 'x-original-method'];
    const { headers } = receivedIn(
      await ask('/', { headers: Object.fromEntries(names.map((name) => [name, '/public'])) }),
    );
    assert.deepEqual(
      names.filter((name) => name in headers),
      [],
    );
  });

  it('replace a request header in all its spellings', async () => {
    await use({ requestHeaders: header('X-Ten.ant', 'shop') });
    const { headers } = receivedIn(
      await ask('/', { headers: { 'X_Ten.ant': 'other', 'X-TenXant': 'kept' } }),
    );
    assert.deepEqual(
      [headers['x-ten.ant'], headers['x_ten.ant'], headers['x-tenxant']],
      ['shop', undefined, 'kept'],
    );
  });

  it('give tasks the headers of a login service, and never those of the client', async () => {
    await useLogin(LOGIN);
    const forged = ['remote-user', 'remote_user', 'remote-groups', 'x-auth-role'];
    const headers = { cookie: 'user=ann', ...Object.fromEntries(forged.map((name) => [name, 'root'])) };
    const askedTasks = new Set<string | undefined>();
    for (let count = 0; count < 4; count++) {
      const answer = await ask('/', { method: 'POST', body: 'x'.repeat(100_000), headers });
      const received = receivedIn(answer).headers;
      assert.deepEqual(
        [...forged, 'secret'].flatMap((name) => received[name] ?? []),
        ['ann'],
      );
      assert.deepEqual(answer.headers['set-cookie'], ['session=new; Path=/']);
      askedTasks.add(received['x-auth-by']);
    }
    assert.deepEqual(askedTasks, new Set(['127.0.0.2', '127.0.0.3']));
  });

  it('serve nothing while the login service has no task, refuses connections or is silent', async () => {
    const headers = { cookie: 'user=ann' };
    await useLogin(LOGIN, []);
    assert.equal((await ask('/', { headers })).status, 503);
    await useLogin(LOGIN, ['127.0.0.4', '127.0.0.5']);
    assert.equal((await ask('/', { headers })).status, 503);
    await useLogin({ ...LOGIN, path: '/held', target: { ...LOGIN.target, responseTimeoutMs: 50 } });
    assert.equal((await ask('/', { headers })).status, 503);
  });

  it('replace the answers of tasks and logins with error pages, unless there is none', async () => {
    const usePages = (path: string, steps: readonly WebStep[], serviceId = 'sso') => {
      const statuses = [
        { first: 302, last: 302, replacement: 401 },
        { first: 200, last: 399 },
      ];
      const errorPage = { serviceId, target: LOGIN.target, statuses, path };
      const state = routedState({
        shop: [{ steps: [{ responseHeaders: header('A', '1') }, { errorPage }, ...steps] }],
      });
      return apply({ ...state, backends: [...state.backends, task('sso', 0, '127.0.0.3')] });
    };
    await usePages('/{status}/{originalStatus}?rd={url}', [{ login: LOGIN }]);
    const page = await ask('/a?b=%20', { method: 'POST', body: 'text', headers: { accept: 'a' } });
    const { url, headers } = receivedIn(page);
    assert.deepEqual(
      [page.status, page.headers.a, url, headers.host, headers.accept],
      [401, '1', '/401/302?rd=http%3A%2F%2Fshop.example%2Fa%3Fb%3D%2520', 'shop.example', 'a'],
    );
    await usePages('/verify?{status}', []);
    const large = await ask();
    assert.deepEqual([large.status, receivedIn(large).url], [200, '/verify?200']);
    assert.equal((await ask('/', { method: 'HEAD' })).body, '');
    assert.equal(receivedIn(await ask('/own', { headers: { size: '100000' } })).url, '/own');
    await usePages('/', [{ login: LOGIN }], 'gone');
    assert.equal((await ask()).status, 302);
  });

  it('set some headers only for HTTPS', async () => {
    const matches = [match('shop.example'), match('shop.example', { scheme: 'https' })];
    const steps = [{ responseHeaders: { ...header('A', '1'), needsHttps: true } }];
    await apply(routedState({ shop: [{ matches, steps }] }));
    assert.deepEqual(
      [(await ask()).headers.a, (await ask('/', { scheme: 'https' })).headers.a],
      [undefined, '1'],
    );
  });

  it('give the cookie of a task its SameSite', async () => {
    await apply(
      routedState({ shop: [{ target: { ...LOGIN.target, stickyCookie: 'c', cookieSameSite: 'Strict' } }] }),
    );
    assert.match(String((await ask()).headers['set-cookie']), /; SameSite=Strict$/);
  });

  it('wake a login service that has scaled to zero', async () => {
    const login = { ...LOGIN, sleeps: true };
    await useLogin(login, []);
    const state = routedState({ shop: [{ steps: [{ responseHeaders: header('A', '1') }, { login }] }] });
    const awake = { ...state, backends: [...state.backends, task('sso', 0, '127.0.0.2')] };
    const [needed, answer] = await host.wake(
      { scheme: 'http', host: 'shop.example', headers: { cookie: 'user=ann' } },
      awake,
    );
    assert.deepEqual([needed, answer?.status], ['sso', 200]);
  });

  it('reach tasks over HTTPS and h2c, also those added without a reload', async () => {
    const state = routedState({
      tls: [{ target: { port: HTTPS_PORT, protocol: 'https' } }],
      h2c: [{ target: { port: H2C_PORT, protocol: 'h2c' } }],
    });
    await apply({ ...state, backends: [] });
    await apply(state);
    assert.equal(outcomeOf(await ask('/', { host: 'tls.example' })), 'tls/0');
    assert.equal(receivedIn(await ask('/', { host: 'h2c.example' })).httpVersion, '2.0');
  });

  it('never get the requests for the dashboard', async () => {
    const matches = [match('ui.example', { scheme: 'https', path: '/a', priority: 1e18 })];
    const dashboard = { host: 'ui.example', addresses: ['127.0.0.2'], port: HTTPS_PORT, proxyKey: 'key' };
    await apply({ ...routedState({ shop: [{ matches }] }), dashboard });
    assert.equal(await redirectOf('/a', { host: 'ui.example' }), '308 https://ui.example/a');
    assert.equal(outcomeOf(await ask('/a', { scheme: 'https', host: 'ui.example' })), '');
  });

  it("reach the dashboard only at a manager with a certificate of the dashboard's root", async () => {
    const now = { nowMs: Date.now(), random: systemRandom };
    const newRoot = () => createRootAuthority({ ...now, commonName: 'dashboard' });
    const [first, second] = [await newRoot(), await newRoot()];
    const servers = [
      ['127.0.0.4', first, DASHBOARD_SERVER_NAME],
      ['127.0.0.5', second, DASHBOARD_SERVER_NAME],
      ['127.0.0.6', first, 'other.example'],
    ] as const;
    for (const [address, authority, name] of servers) {
      const { keyPem, certificatePem } = await certifyDockerServer({ authority }, { ...now, hosts: [name] });
      await host.serve(address, HTTPS_PORT, 'https', `${keyPem.trim()}\n${certificatePem}`);
    }
    const statuses = [];
    for (const { certificatePem: rootPem } of [first, second]) {
      for (const [address] of servers) {
        const dashboard = {
          host: 'ui.example',
          addresses: [address],
          port: HTTPS_PORT,
          proxyKey: 'key',
          rootPem,
        };
        await apply({ ...routedState({}), dashboard });
        statuses.push((await ask('/', { scheme: 'https', host: 'ui.example' })).status);
      }
    }
    assert.deepEqual(statuses, [200, 503, 503, 503, 200, 503]);
  });

  it("see the client behind the swarm's trusted proxies, and only their X-Forwarded-User", async () => {
    const steps = [
      { https: { status: 308, needsCertificate: false } },
      { allow: { blocks: ['8.8.8.8/32'] } },
    ];
    const state = routedState({
      shop: [{ steps, matches: [match('shop.example', { scheme: 'https' })] }],
      open: [{}],
    });
    const headers = {
      ...{ 'x-forwarded-for': '8.8.8.8', 'x-forwarded-proto': 'https', 'x-forwarded-user': 'ann' },
      ...{ x_forwarded_for: 'forged', 'x-forwarded-prefix': '/forged' },
    };
    const forwarded = async (request: Partial<WebRequest>) => {
      const received = receivedIn(await ask('/', { headers, from: '127.0.0.8', ...request })).headers;
      const names = ['x-forwarded-port', 'x-forwarded-user', 'x_forwarded_for', 'x-forwarded-prefix'];
      return names.flatMap((name) => received[name] ?? []);
    };
    await apply(state);
    assert.deepEqual(await forwarded({ host: 'open.example:81' }), ['81']);
    await apply({ ...state, trustedProxies: ['127.0.0.8/32'] });
    assert.deepEqual(await forwarded({}), ['443', 'ann']);
    await apply(state);
    assert.equal((await ask('/', { headers, from: '127.0.0.8' })).status, 404);
  });
});
