import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { connect } from 'node:net';
import { describe, it } from 'node:test';
import { startLocalNode } from '../daemon/local-node.ts';
import { fuzz } from '../fuzz/fuzz.ts';
import type { FuzzTarget } from '../fuzz/target.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { eventually } from '../harness/eventually.ts';
import { ask } from './docker-client.ts';

const SEED = 17;
const RUNS = 1_000;
const MIN_ANSWERS = 40;
/** All of these requests return immediately. */
const TIMEOUT_MS = 20_000;
const skip = process.getuid?.() === 0 ? false : 'needs root';

/** Returns a request in its raw form. */
function request(head: string, body: unknown = undefined, more = ''): Uint8Array {
  const text = body === undefined ? '' : JSON.stringify(body);
  const length =
    body === undefined ? '' : `Content-Type: application/json\r\nContent-Length: ${text.length}\r\n`;
  return Buffer.from(`${head} HTTP/1.1\r\nHost: docker\r\n${more}${length}\r\n${text}`);
}

const UPGRADE = 'Connection: Upgrade\r\nUpgrade: tcp\r\n';
const FILTERS = encodeURIComponent('{"label":["a=b"],"status":{"exited":true}}');

/** These requests change nothing and need no other server. The same is true for nearly all variations. */
const SEEDS: readonly Uint8Array[] = [
  request(`GET /v1.47/containers/json?all=1&limit=2&filters=${FILTERS}`),
  request('GET /v1.24/images/json?filters={"dangling":["true"]}'),
  request('GET /events?since=1&until=2.5&filters={"type":["container"]}'),
  request('GET /containers/nosuch/logs?stdout=1&tail=5&since=2026-01-01T00:00:00Z'),
  request('GET /containers/nosuch/stats?stream=0&one-shot=1'),
  request('HEAD /containers/nosuch/archive?path=%2Ftmp'),
  request('GET /images/nosuch:1/json'),
  request('GET /system/df?type=image'),
  request('GET /services?filters={"mode":["global"]}&status=true'),
  request('POST /containers/create?name=odd&platform=linux%2Famd64', {
    Image: 'nosuch',
    Cmd: ['sh'],
    Env: ['A=b'],
    ExposedPorts: { '80/tcp': {} },
    Healthcheck: { Test: ['CMD', 'true'], Interval: 1_000_000_000 },
    HostConfig: {
      Binds: ['/a:/b:ro'],
      Memory: 6_000_000,
      PortBindings: { '80/tcp': [{ HostPort: '8080' }] },
    },
    NetworkingConfig: { EndpointsConfig: { bridge: { Aliases: ['x'] } } },
  }),
  request(
    'POST /services/create',
    { Name: 'odd', TaskTemplate: { ContainerSpec: { Image: 'nosuch' } } },
    'X-Registry-Auth: e30=\r\n',
  ),
  request('POST /containers/nosuch/attach?stream=1&stdin=1&detachKeys=ctrl-p', undefined, UPGRADE),
  request('POST /exec/nosuch/start', { Detach: false, Tty: true }, UPGRADE),
  request('POST /containers/nosuch/resize?h=24&w=80'),
  request('POST /containers/nosuch/update', { Memory: 6_000_000_000, RestartPolicy: { Name: 'no' } }),
  Buffer.concat([
    request('PUT /containers/nosuch/archive?path=/', undefined, 'Transfer-Encoding: chunked\r\n'),
    Buffer.from('5\r\nwaxed\r\n0\r\n\r\n'),
  ]),
  Buffer.concat([
    request('POST /images/load?quiet=1', undefined, 'Content-Length: 20\r\n'),
    Buffer.alloc(10),
  ]),
];
const WORDS = [
  ...[
    '{"',
    '":',
    '[',
    ']',
    'null',
    '-1',
    '1e999',
    '9223372036854775808',
    '"\\ud800"',
    '__proto__',
    'constructor',
  ],
  ...[
    '/v1.23/',
    '/v1.99/',
    '/v1.',
    '%00',
    '%zz',
    '%2e%2e%2f',
    '?',
    '&',
    '=',
    '\r\n',
    '\0',
    '\n',
    ' HTTP/1.0',
  ],
  ...[
    'Content-Length: 99999999999\r\n',
    'Transfer-Encoding: chunked\r\n',
    'Expect: 100-continue\r\n',
    'Upgrade: h2c\r\n',
  ],
];

/** Sends the bytes, closes that side, and returns the complete response. */
function exchange(socketPath: string, input: Uint8Array): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ path: socketPath, allowHalfOpen: true });
    const pieces: Buffer[] = [];
    socket.setTimeout(TIMEOUT_MS, () => socket.destroy(new Error('no end of the connection')));
    socket.on('data', (piece: Buffer) => pieces.push(piece));
    // The daemon can close the connection before it has read everything.
    socket.on('error', (error) => ('code' in error ? undefined : reject(error)));
    socket.on('close', () => resolve(Buffer.concat(pieces).toString('latin1')));
    socket.end(input);
  });
}

/** Summarizes the response. Throws unless it is a success or an error with a message. */
function summarize(text: string): string {
  if (text === '') return 'closed';
  const [head = '', body = ''] = text.split('\r\n\r\n');
  const status = Number(/^HTTP\/1\.1 (\d{3}) /.exec(head)?.[1]);
  if (status < 300) return String(status);
  assert.ok((status >= 400 && status < 500) || status === 501 || status === 503, text);
  // The response to HEAD has no body.
  if (body === '') return String(status);
  const { message } = JSON.parse(body) as { readonly message: unknown };
  assert.ok(typeof message === 'string' && message.length > 0, text);
  return `${status} ${message.replaceAll(/"[^"]*"|'[^']*'|\d+/g, '').slice(0, 60)}`;
}

describe("random requests to Docker's API", { skip }, () => {
  const node = duringSuite(startLocalNode);

  const stored = () =>
    Promise.all(
      ['/containers/json?all=1', '/images/json', '/volumes', '/networks'].map(
        async (path) => (await ask(node.dockerSocket, 'GET', path)).text,
      ),
    );

  it('get a valid response, store nothing, and leave no connections', async () => {
    const { pid } = await node.local().info({});
    const descriptors = () => readdirSync(`/proc/${pid}/fd`).length;
    const [before, opened] = [await stored(), descriptors()];
    const target: FuzzTarget = {
      name: 'docker-request',
      seeds: SEEDS,
      words: WORDS,
      run: async (input) => summarize(await exchange(node.dockerSocket, input)),
    };
    const { finding, answers } = await fuzz(target, { seed: SEED, runs: RUNS, isOver: () => false });
    assert.equal(
      finding,
      null,
      `${finding?.error.message}\n${Buffer.from(finding?.input ?? '').toString('latin1')}`,
    );
    assert.ok(answers >= MIN_ANSWERS, `${answers} different answers`);
    assert.deepEqual(await stored(), before);
    assert.equal((await node.local().info({})).pid, pid);
    await eventually('the end of all connections', () => descriptors() <= opened + 2);
  });
});
