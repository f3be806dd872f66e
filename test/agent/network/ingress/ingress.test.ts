import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { masterSocketPath } from '../../../../agent/network/ingress/haproxy-process.ts';
import { askHaproxy } from '../../../../agent/network/ingress/runtime-socket.ts';
import { avoidingSilent } from '../../../../agent/network/ingress/task-watch.ts';
import { connectWorkers } from '../../../../agent/network/ingress/workers.ts';
import type { IngressState } from '../../../../lib/domain/assignment.ts';
import { eventually } from '../../../harness/eventually.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { type IngressHost, startIngressHost, type WebRequest } from './ingress-namespace.ts';
import { certificateFor, PORT, skip, stateOf } from './sites.ts';

describe('the ingress of a node', { skip }, () => {
  const folder = makeFolder();
  let host: IngressHost;

  before(async () => {
    host = startIngressHost(folder);
    for (const address of ['127.0.0.2', '127.0.0.3']) await host.serve(address, PORT);
  });
  after(() => host?.close());

  const apply = async (state: IngressState) => assert.deepEqual(await host.apply(state), []);
  const http = (name: string, request: Partial<WebRequest> = {}) =>
    host.ask({ scheme: 'http', host: name, ...request });
  const statusOf = async (name: string, request: Partial<WebRequest> = {}) =>
    (await http(name, request)).status;
  const requestIn = (body: string) =>
    JSON.parse(body) as { address: string; url: string; headers: Record<string, string> };

  it('prefers the longest path, and an exact host to a wildcard', async () => {
    const route = (name: string, path = '') => ({ host: name, path, port: PORT });
    await apply(
      stateOf({
        all: { routes: [route('*.example')] },
        shop: { routes: [route('shop.example')], tasks: ['127.0.0.3'] },
        api: { routes: [{ ...route('shop.example', '/api'), stripPath: true }] },
      }),
    );
    const urlOf = async (name: string, path: string) => {
      const { address, url } = requestIn((await http(name, { path })).body);
      return `${address}${url}`;
    };
    assert.equal(await urlOf('shop.example', '/apis?a=1'), '127.0.0.3/apis?a=1');
    assert.equal(await urlOf('shop.example', '/api/x?a=1'), '127.0.0.2/x?a=1');
    assert.equal(await urlOf('SHOP.example:80', '/api'), '127.0.0.2/');
    assert.equal(await urlOf('other.example', '/api'), '127.0.0.2/api');
    assert.equal(await statusOf('two.levels.example'), 404);
    assert.equal(await statusOf('elsewhere'), 404);
  });

  it('sends the address of the client to tasks, and trusts headers only from trusted load balancers', async () => {
    await apply(stateOf({ shop: {} }));
    const headers = {
      'x-forwarded-for': '9.9.9.9, 8.8.8.8',
      'x-forwarded-proto': 'https',
      forwarded: 'for=7.7.7.7',
    };
    const untrusted = requestIn((await http('shop.example', { headers })).body).headers;
    assert.equal(untrusted['x-forwarded-for'], '127.0.0.1');
    assert.equal(untrusted['x-real-ip'], '127.0.0.1');
    assert.equal(untrusted['x-forwarded-proto'], 'http');
    assert.equal(untrusted.forwarded, undefined);
    const trusted = requestIn((await http('shop.example', { headers, from: '127.0.0.9' })).body).headers;
    assert.equal(trusted['x-forwarded-for'], '8.8.8.8');
    assert.equal(trusted['x-forwarded-proto'], 'https');
  });

  it('never goes past the last entry of X-Forwarded-For that is not a trusted proxy', async () => {
    await apply(stateOf({ shop: {} }));
    for (const [last, client] of [
      ['8.8.8.8:55', '8.8.8.8'],
      ['8.8.8.8, 127.0.0.9', '8.8.8.8'],
      ['2001:db8::1', '2001:db8::1'],
      ['[2001:db8::1]:55', '2001:db8::1'],
      ['unknown', '0.0.0.0'],
      ['[hidden]', '0.0.0.0'],
    ]) {
      const request = { headers: { 'x-forwarded-for': `10.1.1.1, ${last}` }, from: '127.0.0.9' };
      assert.equal(requestIn((await http('shop.example', request)).body).headers['x-real-ip'], client);
    }
  });

  it('redirects to HTTPS if the host has a certificate, and uses a renewed one', async () => {
    assert.equal(await statusOf('shop.example'), 200);
    const first = certificateFor('first', 'shop.example');
    await apply(stateOf({ shop: {} }, [first]));
    const { status, headers } = await http('shop.example', { path: '/a?b=%20' });
    assert.deepEqual([status, headers.location], [308, 'https://shop.example/a?b=%20']);
    assert.equal((await http('shop.example', { scheme: 'https' })).certificate, 'first');
    assert.equal((await http('none.example', { scheme: 'https' })).certificate, 'node');
    await apply(stateOf({ shop: {} }, [certificateFor('second', 'shop.example')]));
    assert.equal((await http('shop.example', { scheme: 'https' })).certificate, 'second');
    await apply(stateOf({ shop: { plainHttp: true } }, [first]));
    assert.equal(await statusOf('shop.example'), 200);
  });

  it('redirects additional hosts to the first route', async () => {
    await apply(stateOf({ shop: { redirects: ['www.shop.example'] } }));
    const { status, headers } = await http('www.shop.example', { path: '/a?b=1' });
    assert.deepEqual([status, headers.location], [308, 'http://shop.example/a?b=1']);
  });

  it('requests a password, and accepts it only over HTTPS', async () => {
    const hashOf = (method: string, password: string) =>
      execFileSync('openssl', ['passwd', method, password], { encoding: 'utf8' }).trim();
    const users = [
      { name: 'ann', passwordHash: hashOf('-6', 'secret') },
      { name: "o'neil, bob", passwordHash: hashOf('-apr1', 'pässword of 26 characters') },
      { name: 'sha', passwordHash: `{SHA}${createHash('sha1').update('a b').digest('base64')}` },
    ];
    await apply(stateOf({ shop: { users } }));
    const login = (text: string) => ({
      scheme: 'https' as const,
      headers: { authorization: `Basic ${Buffer.from(text).toString('base64')}` },
    });
    assert.equal(await statusOf('shop.example'), 308);
    assert.equal(await statusOf('shop.example', { scheme: 'https' }), 401);
    // Correct passwords are cached, wrong ones are not.
    for (const expected of [401, 401])
      assert.equal(await statusOf('shop.example', login('ann:wrong')), expected);
    for (const text of ['ann:secret', "o'neil, bob:pässword of 26 characters", 'sha:a b']) {
      for (const _ of [1, 2]) assert.equal(await statusOf('shop.example', login(text)), 200, text);
    }
    for (const text of ["o'neil, bob:secret", 'sha:secret', 'ann:a b', 'sha:'])
      assert.equal(await statusOf('shop.example', login(text)), 401, text);
  });

  it('refuses addresses that are not allowed, and too many requests', async () => {
    await apply(
      stateOf({
        shop: { allowed: ['127.0.0.7/32'] },
        slow: { rateLimit: 3 / 60 },
        wrong: { allowed: ['x'] },
      }),
    );
    assert.equal(await statusOf('shop.example'), 403);
    assert.equal(await statusOf('shop.example', { from: '127.0.0.7' }), 200);
    assert.equal(await statusOf('wrong.example'), 403);
    const statuses = [];
    for (let count = 0; count < 5; count++) statuses.push(await statusOf('slow.example'));
    assert.deepEqual(statuses, [200, 200, 200, 429, 429]);
    assert.equal(await statusOf('slow.example', { from: '127.0.0.7' }), 200);
  });

  it('sets headers, supports sticky sessions, and shows a maintenance page', async () => {
    const headers = [{ name: 'X-Frame-Options', value: `100% 'safe' "\\ %[src]` }];
    const both = ['127.0.0.2', '127.0.0.3'];
    await apply(
      stateOf({
        shop: { headers, stickyCookie: 'task', tasks: both },
        closed: { maintenance: true, headers },
        none: { tasks: [] },
      }),
    );
    const first = await http('shop.example');
    assert.equal(first.headers['x-frame-options'], headers[0]?.value);
    const cookie = first.headers['set-cookie']?.[0]?.split(';')[0] ?? '';
    assert.match(cookie, /^task=/);
    const { address } = requestIn(first.body);
    for (let count = 0; count < 4; count++) {
      assert.equal(requestIn((await http('shop.example', { headers: { cookie } })).body).address, address);
    }
    const closed = await http('closed.example');
    assert.deepEqual([closed.status, closed.headers['retry-after']], [503, '300']);
    assert.match(closed.body, /maintained/);
    const none = await http('none.example');
    assert.equal(none.status, 503);
    assert.match(none.body, /No task of this service is ready/);
  });

  it('lets a whole minute of requests pass at once, and does not count those that it refuses', async () => {
    await apply(stateOf({ minute: { rateLimit: 20 / 60 } }));
    const statuses = [];
    for (let count = 0; count < 30; count++) statuses.push(await statusOf('minute.example'));
    assert.deepEqual(statuses.slice(0, 21), [...Array(20).fill(200), 429]);
    const socket = masterSocketPath({ folder: join(folder, 'web'), accessLogPath: '', keeperBinaryPath: '' });
    const name = /minute:clients:\w+/.exec(await askHaproxy(socket, '@1 show table;quit\n'))?.[0];
    const table = await askHaproxy(socket, `@1 show table ${name};quit\n`);
    assert.match(table, new RegExp(` gpc0=${statuses.filter((status) => status === 200).length} `));
  });

  it('passes large pages with long headers, and answers with many headers', async () => {
    const headers = ['A', 'B'].map((name) => ({ name, value: 'x'.repeat(3_000) }));
    await apply(
      stateOf({ shop: { headers: [...headers, { name: 'Date', value: '' }], redirects: ['www.example'] } }),
    );
    const large = await http('shop.example', { path: '/large' });
    assert.deepEqual(
      [large.status, large.body.length, large.headers.b?.length, large.headers.date],
      [200, 200_000, 3_000, undefined],
    );
    assert.equal((await http('shop.example', { path: '/cookies' })).headers['set-cookie']?.length, 150);
    assert.equal((await http('www.example')).headers.a?.length, 3_000);
  });

  it('gives sticky services on one host cookies with different names', async () => {
    const at = (path: string) => ({
      routes: [{ host: 'k.example', path, port: PORT }],
      stickyCookie: 'skep',
    });
    await apply(stateOf({ site: at(''), api: at('/api') }));
    const nameAt = async (path: string) =>
      (await http('k.example', { path })).headers['set-cookie']?.[0]?.split('=')[0];
    assert.deepEqual([await nameAt('/'), await nameAt('/api')], ['skep', 'skep-api']);
  });

  it('keeps sessions sticky for tasks that were added without a reload', async () => {
    await apply(stateOf({ cart: { stickyCookie: 'task', tasks: [] } }));
    await apply(stateOf({ cart: { stickyCookie: 'task', tasks: ['127.0.0.2', '127.0.0.3'] } }));
    const first = await http('cart.example');
    const cookie = first.headers['set-cookie']?.[0]?.split(';')[0] ?? '';
    assert.match(cookie, /^task=\w+$/);
    for (let count = 0; count < 4; count++) {
      const { body } = await http('cart.example', { headers: { cookie } });
      assert.equal(requestIn(body).address, requestIn(first.body).address);
    }
  });

  it('leaves a briefly silent task its sticky clients, and gives it no others', async () => {
    const state = stateOf({ cart: { stickyCookie: 'task', tasks: ['127.0.0.2', '127.0.0.3'] } });
    await apply(state);
    const first = await http('cart.example');
    const { address } = requestIn(first.body);
    const silent = state.backends.find(({ attachments }) => attachments[0]?.address === address);
    const isAvoided = (name: string) => name === silent?.taskName;
    const reaches = async (cookie = 'none=1') =>
      requestIn((await http('cart.example', { headers: { cookie } })).body).address === address;
    const cookie = first.headers['set-cookie']?.[0]?.split(';')[0];
    for (const isBrief of [true, false]) {
      await apply(avoidingSilent(state, { isAvoided, keepsClients: () => isBrief }));
      assert.deepEqual([await reaches(cookie), await reaches(), await reaches()], [isBrief, false, false]);
    }
  });

  it('answers ACME challenges before redirects and restrictions', async () => {
    const challenges = [{ kind: 'challenge', id: 'tok-en_1', answer: 'tok-en_1.print' }] as const;
    const closed = { maintenance: true, allowed: ['10.0.0.1/32'] };
    await apply({ ...stateOf({ shop: closed }, [certificateFor('a', 'shop.example')]), challenges });
    const { status, body } = await http('shop.example', { path: '/.well-known/acme-challenge/tok-en_1' });
    assert.deepEqual([status, body], [200, 'tok-en_1.print']);
    assert.equal(await statusOf('shop.example', { path: '/.well-known/acme-challenge/other' }), 308);
  });

  it('uses new tasks without a reload', async () => {
    const workers = () =>
      execFileSync('pgrep', ['-f', join(folder, 'web/master.sock')], { encoding: 'utf8' });
    await apply(stateOf({ shop: {} }));
    const before = workers();
    await apply(stateOf({ shop: { tasks: ['127.0.0.3'] } }));
    for (let count = 0; count < 4; count++) {
      assert.equal(requestIn((await http('shop.example')).body).address, '127.0.0.3');
    }
    assert.equal(workers(), before);
  });

  for (const scheme of ['http', 'https'] as const) {
    it(`gives a connection from before a reload the current tasks and rules (${scheme})`, async () => {
      const kept = (from: string) => http('shop.example', { scheme, from, keepsConnection: true });
      await apply(stateOf({ shop: { tasks: ['127.0.0.2'] } }));
      for (const from of ['127.0.0.5', '127.0.0.6']) await kept(from);
      const allowed = ['127.0.0.5/32'];
      await apply(stateOf({ shop: { tasks: ['127.0.0.2'], allowed }, [scheme]: {} }));
      await apply(stateOf({ shop: { tasks: ['127.0.0.3'], allowed }, [scheme]: {} }));
      const [member, stranger] = [await kept('127.0.0.5'), await kept('127.0.0.6')];
      assert.deepEqual([member.isReused, stranger.isReused, stranger.status], [true, true, 403]);
      const { address, headers } = requestIn(member.body);
      assert.deepEqual(
        [address, headers['x-forwarded-for'], headers['x-forwarded-proto'], member.headers.connection],
        ['127.0.0.3', '127.0.0.5', scheme, 'close'],
      );
    });
  }

  it('starts a new worker after another version of HAProxy was installed', async () => {
    const processes = () =>
      execFileSync('pgrep', ['-f', join(folder, 'web/master.sock')], { encoding: 'utf8' }).split('\n');
    await apply(stateOf({ shop: {} }));
    const before = processes();
    await host.upgrade('2.6.12-2');
    assert.ok(processes().some((pid) => !before.includes(pid)));
    assert.equal(await statusOf('shop.example'), 200);
  });

  it('forwards gRPC streams with their messages and status', async () => {
    await host.serve('127.0.0.4', PORT, 'grpc');
    const certificate = certificateFor('rpc', 'rpc.example');
    await apply(stateOf({ rpc: { tasks: ['127.0.0.4'] } }, [certificate]));
    const call = (...messages: readonly string[]) => host.callGrpc('rpc.example', certificate.pem, messages);
    assert.deepEqual(await call('one', 'two'), ['one', 'two', 'OK OK']);
    assert.deepEqual(await call('one', 'abort'), ['one', 'ABORTED as asked']);
    // As in an update, the next task is added without a reload.
    await host.serve('127.0.0.14', PORT, 'grpc');
    await apply(stateOf({ rpc: { tasks: ['127.0.0.14'] } }, [certificate]));
    assert.deepEqual(await call('three'), ['three', 'OK OK']);
  });

  it('holds a request until the first task of the service is ready', async () => {
    const asleep = stateOf({ shop: { tasks: [] }, other: {} });
    const sleeping = asleep.balancers.map((item) => (item.id === 'shop' ? { ...item, sleeps: true } : item));
    await apply({ ...asleep, balancers: sleeping });
    const awake = { ...stateOf({ shop: {}, other: {} }), balancers: sleeping };
    const [needed, answer] = await host.wake({ scheme: 'http', host: 'shop.example', path: '/a' }, awake);
    assert.equal(needed, 'shop');
    assert.deepEqual([answer?.status, requestIn(answer?.body ?? '{}').url], [200, '/a']);
  });

  it('keeps holding a request during a reload, and runs its steps only once', async () => {
    const withSleeper = (tasks: readonly string[], others = {}): IngressState => {
      const routes = [{ host: 'shop.example', path: '/a', port: PORT, stripPath: true }];
      const state = stateOf({ shop: { tasks, routes }, ...others });
      return { ...state, balancers: state.balancers.map((balancer) => ({ ...balancer, sleeps: true })) };
    };
    await apply(withSleeper([]));
    const request = {
      scheme: 'http',
      host: 'shop.example',
      path: '/a/a/b',
      method: 'POST',
      body: 'text',
    } as const;
    const [, answer] = await host.wake(
      request,
      withSleeper([], { late: {} }),
      withSleeper([], { later: {} }),
      withSleeper(['127.0.0.3']),
    );
    assert.equal(answer?.status, 200);
    const { url, headers } = requestIn(answer?.body ?? '');
    assert.deepEqual(
      [url, headers['x-forwarded-for'], headers['x-skep-backend']],
      ['/a/b', '127.0.0.1', undefined],
    );
  });

  it('counts the open requests of each task', async () => {
    await apply(stateOf({ shop: { tasks: ['127.0.0.2'] }, other: {} }));
    assert.deepEqual(await host.openRequests('shop', 'other.example'), { 'shop.0.127.0.0.2': 0 });
    assert.deepEqual(await host.openRequests('shop', 'shop.example'), { 'shop.0.127.0.0.2': 1 });
  });

  it('counts the open requests of a worker whose state is not cached', async () => {
    await apply(stateOf({ shop: { tasks: ['127.0.0.2'] }, other: {} }));
    const workers = connectWorkers(masterSocketPath({ folder: join(folder, 'web') } as never));
    const open = await workers.activityOfServices(new Set(['shop']));
    assert.ok(open.has('shop.0.127.0.0.2'));
  });

  it('logs each request', async () => {
    await apply(stateOf({ shop: {} }));
    await http('shop.example', { path: '/a%22b"service":"x"' });
    const record = await eventually('the record', () => {
      const lines = readFileSync(join(folder, 'access.log'), 'utf8').trim().split('\n');
      return lines.map((line) => JSON.parse(line)).find(({ path }) => path === '/a%22b"service":"x"');
    });
    const { service, task: name, status, client, method } = record;
    assert.deepEqual(
      [service, name, status, client, method],
      ['shop', 'shop.0.127.0.0.2', 200, '127.0.0.1', 'GET'],
    );
  });

  it('refuses invalid, oversized and incomplete requests', async () => {
    await apply(stateOf({ shop: {} }));
    const start = 'POST / HTTP/1.1\r\nHost: shop.example\r\n';
    const statusFor = async (text: string) => (await host.send(text)).split(' ')[1];
    // HAProxy 3.2 hangs up on two lengths, and has a status for large headers.
    const twoLengths = `${start}Content-Length: 3\r\nContent-Length: 4\r\n\r\nabcd`;
    assert.match(await host.send(twoLengths), /^(HTTP\/1.1 400|$)/);
    assert.equal(await statusFor(`${start}Transfer-Encoding: chunked, x\r\n\r\n0\r\n\r\n`), '400');
    assert.match((await statusFor(`${start}X: ${'x'.repeat(40_000)}\r\n\r\n`)) ?? '', /^(400|431)$/);
    // If both lengths are given, the chunks count, and the rest of the connection is ignored.
    const both = `${start}Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\nGET /hidden HTTP/1.1\r\n\r\n`;
    assert.doesNotMatch(await host.send(both), /hidden/);
    assert.equal(await statusFor(start), '408');
    assert.equal(await statusOf('shop.example'), 200);
  });

  it('stops HAProxy after the last route is removed, and removes its files', async () => {
    await apply(stateOf({}));
    await eventually('the end of HAProxy', () => !existsSync(join(folder, 'web')));
    await apply(stateOf({ shop: {} }));
    assert.equal(await statusOf('shop.example'), 200);
  });
});

describe('the ingress behind a load balancer with the PROXY protocol', { skip }, () => {
  it('sends the reported client address to tasks', async () => {
    const host = startIngressHost(makeFolder(), 'proxy-protocol');
    try {
      await host.serve('127.0.0.2', PORT);
      await host.apply(stateOf({ shop: {} }));
      const request = 'GET / HTTP/1.1\r\nhost: shop.example\r\nconnection: close\r\n\r\n';
      const answer = await host.send(`PROXY TCP4 9.9.9.9 8.8.8.8 1234 80\r\n${request}`);
      assert.match(answer, /"x-forwarded-for":"9\.9\.9\.9"/);
    } finally {
      await host.close();
    }
  });
});
