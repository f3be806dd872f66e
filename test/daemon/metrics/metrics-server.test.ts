import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { readScrapeAccess, type ScrapeAccess, serveMetrics } from '../../../daemon/entrances/open-metrics.ts';
import { certifyDockerServer } from '../../../manager/ca/docker-access.ts';
import { createRootAuthority } from '../../../manager/ca/root-authority.ts';
import { single } from '../../../metrics/family.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { makeFolder } from '../../harness/folder.ts';
import { refusal } from '../../harness/refusal.ts';

const ANSWERS = {
  name: 'a_answers',
  type: 'counter',
  help: 'Answers.',
  labels: [],
  reportedBy: 'node',
} as const;
const OPEN: ScrapeAccess = { tls: null, admits: () => true };
const HOST = '127.0.0.1';
const TOKEN = 'a-token-that-nobody-guesses';
const NO_FILES = { address: HOST, isExplicit: true, certificate: '', key: '', tokenFile: '' };

/** Serves a counter of requests. */
async function serve(test: TestContext, access: ScrapeAccess) {
  let answers = 0;
  const gather = async () => [single(ANSWERS, ++answers)];
  const server = await serveMetrics({
    listen: { host: HOST, port: 0 },
    access,
    gather,
    log: () => undefined,
  });
  test.after(server.close);
  return server;
}

async function tokenFile(test: TestContext, token: string): Promise<string> {
  const file = join(makeFolder(test), 'token');
  await writeFile(file, `${token}\n`);
  return file;
}

describe('the metrics server', () => {
  it('responds in the requested format', async (test) => {
    const { port } = await serve(test, OPEN);
    const url = `http://${HOST}:${port}/metrics`;
    const plain = await fetch(url);
    assert.equal(plain.headers.get('content-type'), 'text/plain; version=0.0.4; charset=utf-8');
    assert.match(await plain.text(), /^a_answers_total 1\n$/m);
    const open = await fetch(url, { headers: { accept: 'application/openmetrics-text; version=1.0.0' } });
    assert.equal(
      open.headers.get('content-type'),
      'application/openmetrics-text; version=1.0.0; charset=utf-8',
    );
    assert.match(await open.text(), /^a_answers_total 2\n# EOF\n$/m);
  });

  it('refuses other paths and methods', async (test) => {
    const { port } = await serve(test, OPEN);
    assert.equal((await fetch(`http://${HOST}:${port}/`)).status, 404);
    assert.equal((await fetch(`http://${HOST}:${port}/metrics`, { method: 'POST' })).status, 405);
  });

  it('refuses requests without the token', async (test) => {
    const access = await readScrapeAccess({ ...NO_FILES, tokenFile: await tokenFile(test, TOKEN) });
    const { port } = await serve(test, access);
    const statusWith = async (authorization?: string) => {
      const headers = authorization === undefined ? {} : { authorization };
      return (await fetch(`http://${HOST}:${port}/metrics`, { headers })).status;
    };
    assert.equal(await statusWith(), 401);
    assert.equal(await statusWith('Bearer another'), 401);
    assert.equal(await statusWith(TOKEN), 401);
    assert.equal(await statusWith(`Bearer ${TOKEN}`), 200);
  });

  it('uses the given certificate', async (test) => {
    const seams = { nowMs: Date.now(), random: systemRandom };
    const authority = await createRootAuthority(seams);
    const made = await certifyDockerServer({ authority }, { ...seams, hosts: ['metrics.example'] });
    const folder = makeFolder(test);
    const [certificate, key] = [join(folder, 'cert.pem'), join(folder, 'key.pem')];
    await Promise.all([writeFile(certificate, made.certificatePem), writeFile(key, made.keyPem)]);
    const { port } = await serve(test, await readScrapeAccess({ ...NO_FILES, certificate, key }));
    const ask = (servername: string) =>
      new Promise<IncomingMessage>((resolve, reject) => {
        const tls = { ca: authority.certificatePem, servername, agent: false } as const;
        request({ host: HOST, port, path: '/metrics', ...tls }, resolve)
          .on('error', reject)
          .end();
      });
    const answer = await ask('metrics.example');
    answer.resume();
    assert.equal(answer.statusCode, 200);
    await assert.rejects(ask('another.example'), /does not match/);
  });

  it('fails with an explanation if the port is in use', async (test) => {
    const { port } = await serve(test, OPEN);
    const again = {
      listen: { host: HOST, port },
      access: OPEN,
      gather: async () => [],
      log: () => undefined,
    };
    await assert.rejects(
      serveMetrics(again),
      refusal('FAILED_PRECONDITION', /cannot serve metrics on .*in use/),
    );
  });
});

describe('the token for metrics', () => {
  it('is refused if it is too short', async (test) => {
    const file = await tokenFile(test, 'secret');
    await assert.rejects(
      readScrapeAccess({ ...NO_FILES, tokenFile: file }),
      refusal('FAILED_PRECONDITION', /6 characters, fewer than 16/),
    );
  });

  it('is named in the error if it cannot be read', async (test) => {
    await assert.rejects(
      readScrapeAccess({ ...NO_FILES, tokenFile: join(makeFolder(test), 'none') }),
      refusal('FAILED_PRECONDITION', /cannot read the file of --metrics-token-file/),
    );
  });
});
