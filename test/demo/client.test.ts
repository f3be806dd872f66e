import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { type LoadSummary, parseAnswer, summarize } from '../../demo/core/answers.ts';
import { shellWord } from '../../demo/screen.ts';
import { projectRoot } from '../../platform/project.ts';
import { requireCommand, runCommand } from '../../playground/command.ts';

describe('responses of the demo service', () => {
  it('are parsed only if they are complete', () => {
    assert.deepEqual(parseAnswer('task=web.1.x node=h2 client=10.0.0.9 version=1\n'), {
      task: 'web.1.x',
      node: 'h2',
      client: '10.0.0.9',
      version: '1',
    });
    for (const text of ['', 'ok', 'task=a node=b client=c', '<html>']) {
      assert.equal(parseAnswer(text), undefined);
    }
  });

  it('are counted by their fields, and failures by reason', () => {
    const answer = { task: 't1', node: 'h1', client: 'c', version: '1' };
    const summary = summarize([
      { kind: 'answered', answer, durationMs: 3 },
      { kind: 'answered', answer: { ...answer, task: 't2' }, durationMs: 1 },
      { kind: 'failed', reason: 'ECONNREFUSED' },
    ]);
    assert.deepEqual(summary, {
      requests: 3,
      failures: 1,
      reasons: { ECONNREFUSED: 1 },
      tasks: { t1: 1, t2: 1 },
      nodes: { h1: 2 },
      clients: { c: 2 },
      versions: { '1': 2 },
      medianMs: 3,
      slowestMs: 3,
    });
  });

  it('are requested with commands that are quoted for a shell', () => {
    assert.deepEqual(['a=b', 'a b', "it's", ''].map(shellWord), ['a=b', "'a b'", "'it'\\''s'", "''"]);
  });
});

describe('the demo client', () => {
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
  const script = fileURLToPath(new URL(`../../demo/client.${extension}`, import.meta.url));

  it('keeps HTTPS connections', async (test) => {
    const folder = await mkdtemp(join(tmpdir(), 'skep-demo-'));
    test.after(() => rm(folder, { recursive: true }));
    const [key, cert] = [join(folder, 'key'), join(folder, 'cert')];
    const create = 'openssl req -x509 -newkey ed25519 -nodes -subj /CN=web.localhost'.split(' ');
    await requireCommand([...create, '-keyout', key, '-out', cert]);
    const server = createTlsServer(
      { key: await readFile(key), cert: await readFile(cert) },
      (request, response) =>
        response.end(`task=t node=n client=${request.headers.connection} version=${request.url}\n`),
    );
    test.after(() => server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const target = `web.localhost=127.0.0.1:${(server.address() as AddressInfo).port}`;
    const client = [process.execPath, ...process.execArgv, script, target, '100', '3'];
    const summary: LoadSummary = JSON.parse(
      await requireCommand(['env', `NODE_EXTRA_CA_CERTS=${cert}`, ...client]),
    );
    assert.deepEqual(summary.clients, { 'keep-alive': 3 });
    const [, query] = Object.keys(summary.versions).join().split('?');
    const page = join(projectRoot(), 'cluster-examples', 'hello-web', 'index.cgi');
    const [head = '', body = ''] = (await requireCommand(['env', `QUERY_STRING=${query}`, 'sh', page])).split(
      '\r\n\r\n',
    );
    assert.ok(head.endsWith(`Content-Length: ${body.length}`), head);
  });

  it('opens a connection for each plain request, and counts failures by reason', async () => {
    let [requests, connections] = [0, 0];
    const server = createServer((_, response) => {
      requests++;
      if (requests % 5 === 0) response.writeHead(503);
      response.end('task=t node=n client=c version=1\n');
    });
    server.on('connection', () => connections++);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', () => resolve()));
    try {
      const { port } = server.address() as AddressInfo;
      const targets = `127.0.0.1:${port}`;
      const command = [process.execPath, ...process.execArgv, script, targets, '500', '20'];
      const { exitCode, stdout, stderr } = await runCommand(command);
      assert.equal(exitCode, 0, stderr);
      const summary: LoadSummary = JSON.parse(stdout);
      assert.equal(summary.requests, 20);
      assert.equal(connections, 20);
      assert.deepEqual(summary.reasons, { [`${targets}: status 503`]: 4 });
      assert.deepEqual(summary.tasks, { t: 16 });
    } finally {
      server.close();
    }
  });
});
