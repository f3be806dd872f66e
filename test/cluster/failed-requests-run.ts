// Cuts the POSTs of real clients, and runs canaries of gRPC: `node dist/test/cluster/failed-requests-run.js [--haproxy PROGRAM]`.
import assert from 'node:assert/strict';
import { copyFile, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { parseArgs } from 'node:util';
import { isReleasing } from '../../lib/services/release.ts';
import { cutHost, execInHost } from '../../playground/playground.ts';
import { type Browser, openBrowser } from '../dashboard/browser.ts';
import {
  bringUp,
  containersOn,
  eventually,
  isUp,
  requireSkep,
  serviceOf,
  skip,
  type TestCluster,
  tasksOf,
} from './test-cluster.ts';

const { haproxy } = parseArgs({ options: { haproxy: { type: 'string' } } }).values;
const DOMAIN = 'pay.localhost';
const CLIENTS = ['chromium-h1', 'chromium-h2', 'curl-h1', 'curl-h2'];

/** Logs each POST, and answers only those that it gets for the second time. */
const SERVER = `
const fs = require('node:fs');
require('node:http').createServer((request, response) => {
  if (request.method !== 'POST') return response.end('ready');
  if (fs.readFileSync('/program/posts', 'utf8').includes(request.url)) response.end();
  fs.appendFileSync('/program/posts', request.url + '\\n');
}).listen(8080);
require('node:http2').createServer((request, response) => {
  response.setHeader('content-type', 'application/grpc');
  response.addTrailers({ 'grpc-status': process.env.STATUS });
  request.resume().on('end', () => response.end(Buffer.alloc(5)));
}).listen(8081);
process.on('SIGTERM', () => process.exit(0));
`;

describe('requests that their tasks fail', { skip }, () => {
  let cluster: TestCluster;
  let browser: Browser;

  const run = async (...words: string[]) =>
    (await execInHost(cluster.name, 'h1', words, { timeoutMs: 300_000 })).stdout;
  const service = (...words: string[]) => requireSkep(cluster, 'h1', 'service', ...words);
  const curlOptions = (domain: string) => [
    '-sk',
    '--noproxy',
    '*',
    '-o',
    '/dev/null',
    '--resolve',
    `${domain}:443:127.0.0.1`,
  ];
  const mount = (source: string, target: string, mode = ',readonly') => [
    '--mount',
    `type=bind,source=${source},target=${target}${mode}`,
  ];
  const create = (...flags: string[]) =>
    service(
      ...['create', '--drain', '1s', ...flags, ...mount(process.execPath, '/bin/node')],
      // Chromium ends its requests when the addresses of its machine change.
      ...['--constraint', 'node.hostname!=h1'],
      ...mount('/usr/lib/x86_64-linux-gnu', '/lib/x86_64-linux-gnu'),
      ...[...mount('/usr/lib64', '/lib64'), ...mount(cluster.folder, '/program', '')],
      ...['hello-web:1', '/bin/node', '/program/server.cjs'],
    );

  before(async () => {
    cluster = await bringUp('failed', { managers: 1, workers: 2 });
    if (haproxy !== undefined) {
      const copy = join(cluster.folder, 'haproxy');
      await copyFile(haproxy, copy);
      const mounted = await execInHost(cluster.name, 'h1', ['mount', '--bind', copy, '/usr/sbin/haproxy']);
      assert.equal(mounted.exitCode, 0, mounted.stderr);
    }
    console.log((await run('haproxy', '-v')).split('\n')[0]);
    await writeFile(join(cluster.folder, 'server.cjs'), SERVER);
    await writeFile(join(cluster.folder, 'posts'), '');
    await create(
      ...['--name', 'pay', '--domain', `${DOMAIN}:8080`, '--domain-http', '--update-order', 'start-first'],
      ...['--constraint', 'node.hostname==h2'],
    );
    const pid = cluster.state.hosts.find(({ host }) => host === 'h1')?.pid;
    browser = await openBrowser(['nsenter', '-t', String(pid), '-n']);
  });
  after(async () => {
    await browser?.close();
    await cluster?.close();
  });

  async function postWithCurl(protocol: string, path: string): Promise<string> {
    const options = [...curlOptions(DOMAIN), protocol];
    const post = ['-d', 'x', '-w', '%{http_code} %{http_version}', `https://${DOMAIN}${path}`];
    return run('curl', ...options, `https://${DOMAIN}/`, '--next', ...options, ...post);
  }

  /** Chromium uses HTTP/2 for HTTPS, and HTTP/1.1 without it. */
  async function postWithChromium(scheme: string, path: string): Promise<string> {
    const page = await browser.page.context().newPage();
    const session = await page.context().newCDPSession(page);
    await session.send('Security.setIgnoreCertificateErrors', { ignore: true });
    page.on('requestfailed', (request) => console.log(request.url(), request.failure()?.errorText));
    await page.goto(`${scheme}://${DOMAIN}/`);
    const protocol = await page.evaluate("performance.getEntriesByType('navigation')[0].nextHopProtocol");
    const status = await page.evaluate(
      `fetch('${path}', { method: 'POST', body: 'x' }).then(({ status }) => status, String)`,
    );
    return `${status} ${protocol}`;
  }

  /** Each client sends its POST over a connection that it has used before. */
  async function cutPosts(name: string, cut: () => Promise<unknown>): Promise<void> {
    await eventually('the site answers', async () =>
      (await run('curl', ...curlOptions(DOMAIN), '-w', '%{http_code}', `https://${DOMAIN}/`)).replace(
        '200',
        '',
      ),
    );
    const logged = async () =>
      (await readFile(join(cluster.folder, 'posts'), 'utf8'))
        .split('\n')
        .filter((path) => path.startsWith(`/${name}/`));
    const answers = Promise.all([
      postWithChromium('http', `/${name}/chromium-h1`),
      postWithChromium('https', `/${name}/chromium-h2`),
      postWithCurl('--http1.1', `/${name}/curl-h1`),
      postWithCurl('--http2', `/${name}/curl-h2`),
    ]);
    await eventually('the task has all requests', async () =>
      (await logged()).length >= CLIENTS.length ? '' : `has ${await logged()}`,
    );
    await cut();
    const statuses = (await answers).join(', ');
    console.log(`${name}: ${statuses}`);
    assert.deepEqual(
      (await logged()).sort(),
      CLIENTS.map((client) => `/${name}/${client}`),
    );
    assert.match(statuses, /^50[24] http\/1\.1, 50[24] h2, 50[24] 1\.1, 50[24] 2$/);
  }

  it('are logged once after an update', () =>
    cutPosts('update', () => service('update', '--env-add', 'V=2', 'pay')));

  it('are logged once after a crash', () =>
    cutPosts('crash', async () => {
      const [task] = (await tasksOf(cluster, 'pay')).filter(isUp);
      await service('scale', 'pay=2');
      const container = (await containersOn(cluster, 'h2')).find(({ id }) => id === task?.id);
      process.kill(container?.pid ?? assert.fail('the task has no container'), 'SIGKILL');
    }));

  it('withdraw a canary of gRPC, which is promoted without them', async () => {
    const canary = ['--canary', '50%', '--canary-pause', '5s'];
    await create('--name', 'calls', '--domain', 'calls.localhost:8081', '--env', 'STATUS=0', ...canary);
    const calls = ['-d', 'x', '-H', 'Content-Type: application/grpc', 'https://calls.localhost/[1-10]'];
    for (const [status, expected] of [
      [13, 'withdrawn'],
      [5, 'promoted'],
    ]) {
      const earlier = (await serviceOf(cluster, 'calls')).release?.newVersion;
      await service('update', '--detach', '--env-add', `STATUS=${status}`, 'calls');
      await eventually('the update ends', async () => {
        await run('curl', ...curlOptions('calls.localhost'), ...calls);
        const { release, updateStatus } = await serviceOf(cluster, 'calls');
        return release?.newVersion !== earlier && !isReleasing({ release }) ? '' : `${updateStatus?.message}`;
      });
      assert.equal((await serviceOf(cluster, 'calls')).release?.state, expected);
    }
  });

  it('are logged once after the loss of their node', () =>
    cutPosts('lost', async () => {
      await cutHost(cluster.name, 'h2');
      await service('update', '--detach', '--constraint-rm', 'node.hostname==h2', 'pay');
    }));
});
