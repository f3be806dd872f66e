// A refused client keeps trying private ports during updates, restarts and a downgrade, starting from a stack that ran
// on 0.3.0: `node dist/test/cluster/private-ports-run.js`.
import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { after, before, describe, it, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { execInHost, killHost, spawnInHost, startHost, stopHost } from '../../playground/playground.ts';
import { whyNoDocker } from '../docker-clients/docker-cli.ts';
import { eventually, pause, serviceOf, skip } from './test-cluster.ts';
import { compileTraffic, SERVER_PORT, TRAFFIC } from './traffic-program.ts';
import { bringUpRelease, type MixedCluster } from './upgrade/mixed-cluster.ts';
import { buildRelease, PRESENT, type Release, THIRD_RELEASE } from './upgrade/release.ts';

const CLIENT = fileURLToPath(new URL('./insistent-client.js', import.meta.url));
const [LOOPBACK, LISTED, ON_HOST] = [5432, 5433, 5434];

let cluster: MixedCluster;
let earlier: Release;
let program: string;
let client: ChildProcess;
let reports: AsyncIterator<string>;

const addressOf = (name: string) => cluster.state.hosts.find(({ host }) => host === name)?.address ?? '';

async function onManager(...argv: string[]): Promise<{ exitCode: number | null; text: string }> {
  const { exitCode, stdout, stderr } = await execInHost(cluster.name, 'h1', argv, { timeoutMs: 120_000 });
  return { exitCode, text: stdout + stderr };
}

async function succeeds(...argv: string[]): Promise<string> {
  const { exitCode, text } = await onManager(...argv);
  assert.equal(exitCode, 0, text);
  return text;
}

const SKEP = join(PRESENT.root, 'bin', 'skep');

async function report(): Promise<{ attempts: number; answers: readonly string[] }> {
  client.stdin?.write('\n');
  return JSON.parse((await reports.next()).value);
}

function untilServed(host: string, address: string, port: number): Promise<void> {
  return eventually(`${host} reaches ${address}:${port}`, async () => {
    const { stdout } = await execInHost(cluster.name, host, [program, 'tcp', address, String(port)]);
    return stdout.trim() === 'open' ? '' : `it is ${stdout}`;
  });
}

/** Waits until the allowed clients are served, so that a refusal is not merely a service that is down. */
async function assertStillPrivate(t: TestContext, hosts = cluster.hosts): Promise<void> {
  for (const host of hosts) await untilServed(host, '127.0.0.1', LOOPBACK);
  for (const host of hosts)
    for (const port of [LISTED, ON_HOST]) await untilServed('h1', addressOf(host), port);
  await pause(300);
  const { attempts, answers } = await report();
  t.diagnostic(`${attempts} attempts, ${answers.length} answered`);
  assert.ok(attempts > 0);
  assert.deepEqual(answers, []);
}

async function writeStack(name: string, ports: readonly string[]): Promise<string> {
  const file = join(cluster.folder, name);
  const service = {
    image: 'hello-web:1',
    command: [TRAFFIC, 'serve', String(SERVER_PORT)],
    volumes: [`${program}:${TRAFFIC}:ro`],
    stop_grace_period: '0s',
    deploy: { mode: 'global', update_config: { monitor: '1s' } },
    ports: ports.map((port) => JSON.parse(port)),
  };
  await writeFile(file, JSON.stringify({ version: '3.8', services: { db: service } }));
  return file;
}

/** Returns the ports of the stack; `allow` is a further field of those that have no host address. */
function portsWith(allow: string): readonly string[] {
  return ['tcp', 'udp'].flatMap((protocol) => {
    const fields = `"target":${SERVER_PORT},"protocol":"${protocol}"${allow}`;
    return [
      `"127.0.0.1:${LOOPBACK}:${SERVER_PORT}/${protocol}"`,
      `{"published":${LISTED},${fields}}`,
      `{"published":${ON_HOST},"mode":"host",${fields}}`,
    ];
  });
}

describe('a refused client', { skip }, () => {
  let open: string;
  let restricted: string;

  before(async () => {
    earlier = await buildRelease(THIRD_RELEASE);
    cluster = await bringUpRelease('private', { managers: 1, workers: 1 }, earlier);
    program = await compileTraffic(cluster);
    open = await writeStack('open.yml', portsWith(''));
    restricted = await writeStack('private.yml', portsWith(`,"x-allow":["${addressOf('h1')}"]`));
    await cluster.run('h1', 'stack', 'deploy', '-c', open, 'shop');
    const targets = [cluster.hosts.map(addressOf).join(), [LOOPBACK, LISTED, ON_HOST].join()];
    client = await spawnInHost(cluster.name, CLIENT_HOST, [process.execPath, CLIENT, ...targets]);
    assert.ok(client.stdout !== null);
    reports = createInterface({ input: client.stdout })[Symbol.asyncIterator]();
  });
  after(async () => {
    client?.stdin?.end();
    await cluster?.close();
  });

  it('gets through on 0.3.0, and restrictions are refused until the worker is upgraded', async (t) => {
    await untilServed(CLIENT_HOST, addressOf('h2'), LOOPBACK);
    assert.match(
      (await onManager(SKEP, 'stack', 'deploy', '-c', restricted, 'shop')).text,
      /earlier version/,
    );
    await cluster.install('h1', PRESENT);
    await eventually('the refusal', async () => {
      const { text } = await onManager(SKEP, 'stack', 'deploy', '-c', restricted, 'shop');
      return /node "h2" runs an earlier version/.test(text) ? '' : text;
    });
    const { answers } = await report();
    t.diagnostic(`${answers.length} targets answered`);
    assert.ok(answers.includes(`${addressOf('h1')}:${LOOPBACK}/tcp`));
    await cluster.install('h2', PRESENT);
  });

  it('is shut out by a deploy, whose plan says so', async (t) => {
    await eventually('the plan', async () => {
      const { text } = await onManager(SKEP, 'stack', 'diff', '-c', restricted, 'shop');
      return /port 5432\/tcp becomes private/.test(text) ? '' : text;
    });
    assert.match(await succeeds(SKEP, 'stack', 'deploy', '-c', restricted, 'shop'), /becomes private/);
    await eventually('the ports close', async () => {
      await pause(300);
      return (await report()).answers.join();
    });
    assert.match(await succeeds(SKEP, 'service', 'ps', 'shop_db'), /5434->8080\/tcp \(from /);
    await assertStillPrivate(t);
  });

  it('stays out during an update, and one that is rolled back', async (t) => {
    await succeeds(SKEP, 'service', 'update', '--env-add', 'A=1', 'shop_db');
    const failing = ['--entrypoint', '/missing', '--update-failure-action', 'rollback'];
    await onManager(SKEP, 'service', 'update', ...failing, 'shop_db');
    assert.match((await serviceOf(cluster, 'shop_db')).updateStatus?.state ?? '', /^rollback/);
    await assertStillPrivate(t);
  });

  it('stays out during a deploy from the client of 0.3.0', async (t) => {
    const text = await succeeds(join(earlier.root, 'bin', 'skep'), 'stack', 'deploy', '-c', open, 'shop');
    assert.match(text, /only a newer skep/);
    await assertStillPrivate(t);
  });

  it('stays out during changes from Docker', { skip: whyNoDocker() }, async (t) => {
    const again = `published=${LOOPBACK},target=${SERVER_PORT}`;
    await succeeds('docker', 'service', 'update', '--detach', '--publish-add', again, 'shop_db');
    await succeeds('docker', 'stack', 'deploy', '--detach=true', '-c', open, 'shop');
    assert.match(await succeeds('docker', 'service', 'inspect', 'shop_db'), /"Name": "open only to /);
    await assertStillPrivate(t);
  });

  it('stays out during restarts of the daemons', async (t) => {
    for (const host of cluster.hosts) {
      await killHost(cluster.name, host);
      await pause(500);
      await startHost(cluster.name, host);
    }
    await assertStillPrivate(t);
  });

  it('stays out during reboots', async (t) => {
    for (const host of cluster.hosts) {
      await stopHost(cluster.name, host);
      await startHost(cluster.name, host);
    }
    await assertStillPrivate(t);
  });

  it('stays out during a flush of nftables', async (t) => {
    for (const host of cluster.hosts)
      assert.equal((await execInHost(cluster.name, host, ['nft', 'flush', 'ruleset'])).exitCode, 0);
    await assertStillPrivate(t);
    assert.match(await succeeds('nft', 'list', 'table', 'inet', 'skep_guard'), /flags owner/);
  });

  it('stays out when the worker returns to 0.3.0', async (t) => {
    await cluster.install('h2', earlier);
    await eventually('the rules of 0.3.0', async () => {
      const { stdout } = await execInHost(cluster.name, 'h2', ['nft', 'list', 'table', 'ip', 'skep']);
      return stdout.includes('idle_ports') && !stdout.includes('bound_ports') ? '' : 'they are not there';
    });
    await eventually('the end of the guard, which would drop all new connections to tasks', async () => {
      const { stdout } = await execInHost(cluster.name, 'h2', ['nft', 'list', 'tables']);
      return stdout.includes('skep_guard') ? stdout : '';
    });
    await pause(2_000);
    await assertStillPrivate(t, ['h1']);
  });
});
