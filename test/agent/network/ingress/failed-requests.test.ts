import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { extname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, before, describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { createAccessCounts } from '../../../../agent/network/ingress/core/access-counts.ts';
import { masterSocketPath } from '../../../../agent/network/ingress/haproxy-process.ts';
import { connectWorkers } from '../../../../agent/network/ingress/workers.ts';
import type { LoginStep, WebStep, WebTarget } from '../../../../lib/domain/objects.ts';
import { eventually } from '../../../cluster/test-cluster.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { type IngressHost, startIngressHost } from './ingress-namespace.ts';
import { match, routedState, skip } from './sites.ts';

const GRPC = ['--http2', '-H', 'Content-Type: application/grpc'];

function site(name: string, target: Partial<WebTarget> = {}, steps: readonly WebStep[] = []) {
  const matches = [match(name, { scheme: 'https' })];
  return { [name]: [{ matches, steps, target: { port: 8080, protocol: 'http' as const, ...target } }] };
}

const DEAD_LOGIN: LoginStep = {
  serviceId: 'login',
  target: { port: 8080, protocol: 'http' },
  host: '',
  path: '/',
  requestHeaders: [],
  responseHeaders: [],
  cookies: [],
};
const SITES = routedState({
  ...site('pay'),
  ...site('filtered', {}, [{ compress: true }, { maxBodyBytes: 1e9 }]),
  ...site('hasty', { responseTimeoutMs: 200 }),
  ...site('left'),
  ...site('interim'),
  ...site('locked', {}, [{ login: DEAD_LOGIN }]),
  ...site('early'),
  ...site('reused'),
  ...site('upload'),
  ...site('stalled', { responseTimeoutMs: 200 }),
  ...site('sticky', { stickyCookie: 'task' }),
  ...site('stream', { port: 8081 }),
  ...site('patient', { waitsForClient: true }),
  ...site('compressed', {}, [{ compress: true }]),
  ...site('unread', { port: 8081 }),
  ...site('h2c', { port: 8081, protocol: 'h2c' }),
  ...site('grpc', { port: 8081 }),
  ...site('canary', { port: 8081 }),
});
const PACED = routedState(site('paced', {}, [{ rate: { perSecond: 2, burst: 1, counter: '' } }]));
const STATE = { ...SITES, judgedGrpcServices: ['canary'] };

describe('a request that its task fails', { skip }, () => {
  const folder = makeFolder();
  const large = join(folder, 'large');
  const huge = join(folder, 'huge');
  /** More than the sockets to a task hold. curl may show no status if HAProxy cancels the rest after its answer. */
  const hugeBody = ['-X', 'POST', '-T', huge];
  let host: IngressHost;
  let task: ChildProcess;

  before(async () => {
    writeFileSync(large, Buffer.alloc(900_000));
    writeFileSync(huge, Buffer.alloc(30_000_000));
    host = startIngressHost(folder);
    await host.apply(SITES);
    assert.deepEqual([await host.apply(STATE), await host.problems()], [[], []]);
    const script = fileURLToPath(new URL(`./failing-task${extname(import.meta.url)}`, import.meta.url));
    task = host.run(process.execPath, ...process.execArgv, script, '127.0.0.2');
    await once(task.stdout ?? assert.fail(), 'data');
  });
  after(async () => {
    task?.stdin?.end();
    await host?.close();
  });

  const curl = (...words: readonly string[]) => text(host.run('curl', ...words).stdout ?? assert.fail());
  const options = (name: string) => ['-sk', '--noproxy', '*', '-H', `Host: ${name}`, '-o', '/dev/null'];
  const received = () => curl('-s', '--noproxy', '*', 'http://127.0.0.2:8080/count');

  /** Sends a POST over connections that were used before. Returns its status, and how often the task got it. */
  async function post(name: string, path: string, protocol: readonly string[], body = ['-d', 'x']) {
    const common = [...options(name), ...protocol];
    const second = [...common, ...body, '-w', '%{http_code}', `https://127.0.0.1${path}`];
    return `${await curl(...common, 'https://127.0.0.1/', '--next', ...second)} ${await received()}`;
  }

  /** Waits for this many POSTs of a service in the access log, and returns their counts. */
  async function counted(name: string, posts: number) {
    const lines = () =>
      readFileSync(join(folder, 'access.log'), 'utf8')
        .split('\n')
        .filter((line) => line.includes(`"service":"${name}"`) && line.includes('"POST"'));
    await eventually('the requests are logged', async () =>
      lines().length >= posts ? '' : `has ${lines()}`,
    );
    const counts = createAccessCounts();
    counts.judge([name]);
    counts.countTasks([name], 0);
    counts.add(lines().join('\n'));
    const [ofTask] =
      counts
        .readTasks(() => true)
        .get(name)
        ?.tasks.values() ?? [];
    return { failures: ofTask?.errors, ...Object.fromEntries(counts.read()[0]?.errors ?? []) };
  }

  /** Like `post`, with a short body that follows its headers after a pause. */
  async function postSlowly(name: string, path: string, flags: readonly string[]) {
    const common = [...options(name), ...flags];
    const body = ['-X', 'POST', '-T', '-', '-H', 'Content-Length: 2', '-H', 'Transfer-Encoding:'];
    const second = [...common, ...body, '-w', '%{http_code}', `https://127.0.0.1${path}`];
    const script = '(sleep 1; echo x) | curl "$@"';
    const client = host.run('sh', '-c', script, 'sh', ...common, 'https://127.0.0.1/', '--next', ...second);
    return `${await text(client.stdout ?? assert.fail())} ${await received()}`;
  }

  it('includes one whose login service fails, for alerts but not for the tasks', async () => {
    assert.equal(await post('locked', '/', []), '503 0');
    await counted('locked', 1);
    const counts = createAccessCounts();
    counts.countTasks(['locked'], 0);
    counts.add(readFileSync(join(folder, 'access.log'), 'utf8'));
    assert.deepEqual(counts.read().find(({ service }) => service === 'locked')?.outcomes, {
      failures: 2,
      successes: 0,
    });
    assert.equal(counts.readTasks(() => true).get('locked')?.tasks.size, 0);
  });

  it('does not take the next request for the rest of its body after an early answer', async () => {
    const upload = ['--limit-rate', '500k', '--data-binary', `@${large}`];
    for (const method of ['POST', 'PUT', 'POST', 'PUT']) {
      assert.match(await post('early', '/early', ['--http2'], ['-X', method, ...upload]), /^413 /);
      const next = ['-d', 'x', '-w', '%{http_code}', 'https://127.0.0.1/'];
      assert.deepEqual([await curl(...options('early'), ...next), await received()], ['200', '1']);
    }
  });

  it('shares connections to the task if its body is short', async () => {
    const request = ['-sk', '--noproxy', '*', '-H', 'Host: reused', '--http2', '-d', 'x'];
    const ports = (await curl(...request, ...Array(20).fill('https://127.0.0.1/port'))).trim().split(' ');
    assert.ok(new Set(ports).size < ports.length / 2, String(ports));
  });

  it('is not one whose body arrives after a rate has delayed it', async (test) => {
    // With a rate, HAProxy 2.6 has only one thread.
    await host.apply(PACED);
    test.after(() => host.apply(STATE));
    const common = [...options('paced'), '--http2', '-H', 'Expect: 100-continue', '-d', 'x'];
    const statuses = await curl(...common, '--rate', '3/s', '-w', '%{http_code} ', 'https://127.0.0.1/[1-4]');
    await received();
    assert.match(statuses, /^200 (?:200 |429 ){3}$/);
  });

  for (const protocol of ['--http1.1', '--http2']) {
    it(`gets the status 502 if its short body is late, with ${protocol}`, async () => {
      assert.equal(await postSlowly('pay', '/unread', [protocol, '-H', 'Expect:']), '502 1');
    });

    it(`gets the status 502 and is not repeated, with ${protocol}`, async () => {
      for (const name of ['pay', 'filtered', 'h2c'])
        for (const path of ['/close', '/reset'])
          assert.equal(await post(name, path, [protocol]), '502 1', `${name}${path}`);
    });

    it(`is not repeated during its upload, with ${protocol}`, async () => {
      for (const name of ['pay', 'filtered', 'sticky', 'h2c'])
        for (const header of ['Expect:', 'Expect: 100-continue', 'Transfer-Encoding: chunked']) {
          const result = await post(name, '/unread', [protocol], [...hugeBody, '-H', header]);
          assert.match(result, / 1$/, `${name}, ${header}: ${result}`);
        }
    });

    it(`is not repeated during its answer, with ${protocol}`, async () => {
      for (const name of ['pay', 'filtered'])
        assert.match(await post(name, '/begun', [protocol]), / 1$/, name);
    });

    it(`is not repeated after an interim answer, with ${protocol}`, async () => {
      const expecting = ['-d', 'x', '-H', 'Expect: 100-continue', '--expect100-timeout', '600'];
      assert.equal(await post('pay', '/hints', [protocol]), '200 1');
      assert.equal(await post('pay', '/', [protocol], expecting), '200 1');
      assert.equal(await post('pay', '/hints', [protocol], hugeBody), '200 1');
      const expected = protocol === '--http2' ? /^502 1$/ : / 1$/;
      assert.match(await post('pay', '/hints/close', [protocol]), expected);
      assert.match(await post('pay', '/close', [protocol], expecting), expected);
    });
  }

  it('is not repeated with gRPC, and counts as a failure', async () => {
    for (const path of ['/close', '/reset']) assert.equal(await post('grpc', path, GRPC), '502 1');
    assert.deepEqual(await counted('grpc', 2), { failures: 2, answer: 2 });
  });

  it('counts as a failure during an upload or a stream of gRPC', async () => {
    assert.match(await post('upload', '/unread', ['--http2'], hugeBody), /^(?:502|000) 1$/);
    assert.deepEqual(await counted('upload', 1), { failures: 1, answer: 1 });
    assert.match(await post('stream', '/unread', GRPC, hugeBody), /^(?:502|000) 1$/);
    assert.deepEqual(await counted('stream', 1), { failures: 1, answer: 1 });
  });

  it('gets the status 504 if the task stops reading its upload', async () => {
    assert.match(await post('stalled', '/stalled', ['--http2'], hugeBody), /^(?:504|000) 1$/);
    assert.deepEqual(await counted('stalled', 1), { failures: 1, timeout: 1 });
  });

  it('is not a whole upload, which gets the same cookie as other requests', async () => {
    const request = [...options('sticky'), '-w', '%{http_code} %header{set-cookie}', 'https://127.0.0.1/%61'];
    const answer = await curl(...request, '--data-binary', `@${large}`);
    assert.deepEqual([answer, await received()], [await curl(...request), '1']);
    assert.match(answer, /^200 task=/);
  });

  it('ends and is logged behind a filter', async () => {
    assert.equal(await post('compressed', '/close', ['--http2']), '502 1');
    assert.deepEqual(await counted('compressed', 1), { failures: 1, answer: 1 });
  });

  it('does not count for a canary while the status of gRPC is not read', async () => {
    assert.equal(await post('unread', '/trailers/13', GRPC), '200 1');
    assert.deepEqual(await counted('unread', 1), { failures: undefined });
  });

  it('is not caused by the filter of a script under load', async () => {
    const parallel = ['-Z', '--http1.1', '-m', '120', '--fail-early', '-w', '%{http_code}'];
    assert.equal(
      await curl(...options('filtered'), ...parallel, 'https://127.0.0.1/[1-4000]'),
      '200'.repeat(4_000),
    );
  });

  it('is not repeated if the task answers its upload early and closes', async () => {
    const results: string[] = [];
    for (let sent = 0; sent < 20; sent++)
      results.push(await post('pay', '/refused', ['--http2'], ['--data-binary', `@${large}`]));
    // The reset of the connection can overtake the answer.
    for (const result of results) assert.match(result, /^(?:403|502|000) 1$/);
    assert.ok(results.includes('403 1'), String(results));
  });

  it('is not repeated among many uploads', async () => {
    const parallel = ['-Z', '--http1.1', '-m', '120', '-H', 'Transfer-Encoding: chunked', '-d', 'x'];
    await curl(...options('pay'), ...parallel, 'https://127.0.0.1/{port,close}#[1-300]');
    assert.equal(await received(), '600');
  });

  it('gets the status 504 after the timeout', async () => {
    for (const protocol of ['--http1.1', '--http2'])
      assert.equal(await post('hasty', '/silent', [protocol]), '504 1');
    assert.deepEqual(await counted('hasty', 2), { failures: 2, timeout: 2 });
  });

  it('is not one that its client has left', async () => {
    for (const protocol of ['--http1.1', '--http2']) {
      const upload = [protocol, '--limit-rate', '1k', '--data-binary', `@${large}`];
      const client = host.run('curl', ...options('left'), ...upload, 'https://127.0.0.1/silent');
      await eventually('the task has the request', async () => ((await received()) === '1' ? '' : 'no'));
      client.kill();
    }
    assert.deepEqual(await counted('left', 2), { failures: 0, client: 2 });
  });

  it('ends with its client if there is no timeout', async () => {
    const client = host.run('curl', ...options('patient'), '--http2', '-d', 'x', 'https://127.0.0.1/silent');
    await eventually('the task has the request', async () => ((await received()) === '1' ? '' : 'no'));
    client.kill();
    assert.deepEqual(await counted('patient', 1), { failures: 0, client: 1 });
  });

  it('counts against a canary by the status of gRPC, and if that is missing', async () => {
    const good = ['/trailers/0', '/trailers/0/0', '/trailers/0/500', '/trailers/5', '/headers/16'];
    const bad = ['/trailers/13', '/trailers/2/500', '/headers/14', '/trailers/x"', '/none'];
    for (const path of good) assert.equal(await post('canary', path, GRPC), '200 1');
    assert.equal((await counted('canary', good.length)).failures, 0);
    for (const path of bad) assert.equal(await post('canary', path, GRPC), '200 1');
    assert.equal((await counted('canary', good.length + bad.length)).failures, bad.length);
  });

  it('has no answer after early hints, unlike one that switches the protocol', async () => {
    const workers = connectWorkers(masterSocketPath({ folder: join(folder, 'web') } as never));
    const countsAfter = async (status: string, path: string, ...words: readonly string[]) => {
      const request = ['--http1.1', '-m2', '-D-', ...words, `https://127.0.0.1${path}`];
      assert.ok((await curl(...options('interim'), ...request)).startsWith(`HTTP/1.1 ${status}`));
      const [task] = (await workers.activityOfServices(new Set(['interim']))).values();
      return [task?.requests, task?.responses];
    };
    assert.deepEqual(await countsAfter('103', '/hints/silent'), [1, 0]);
    assert.deepEqual(await countsAfter('103', '/hints'), [2, 1]);
    assert.deepEqual(await countsAfter('101', '/', '-HConnection: Upgrade', '-HUpgrade: chat'), [3, 2]);
  });

  for (const [name, value] of [
    ['content-length', '0'],
    ['transfer-encoding', 'chunked'],
  ] as const)
    it(`gets the status 502 from a worker before a reload, with ${name}`, async () => {
      await host.apply(STATE);
      const request = { scheme: 'https', host: 'pay', keepsConnection: true } as const;
      const cut = { ...request, method: 'POST', path: '/close', headers: { [name]: value } };
      const sleeping = { ...STATE, balancers: STATE.balancers.map((one) => ({ ...one, sleeps: true })) };
      await host.ask(request);
      await host.apply(sleeping);
      assert.deepEqual([(await host.ask(cut)).status, await received()], [502, '1']);
      await host.ask(request);
      await host.apply({ ...sleeping, backends: [] });
      const reloaded = { ...sleeping, trustedProxies: ['127.0.0.8/32'] };
      const [, answer] = await host.wake(cut, { ...reloaded, backends: [] }, reloaded);
      assert.deepEqual([answer?.status, await received()], [502, '1']);
    });
});
