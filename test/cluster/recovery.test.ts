import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { projectRoot } from '../../platform/project.ts';
import { CLIENT_HOST, hostAddress } from '../../playground/core/names.ts';
import { spawnInHost, startHost } from '../../playground/playground.ts';
import { s3Storage, type TestStorage } from '../agent/volumes/storages.ts';
import { runLine } from '../docker-clients/docker-cli.ts';
import { COUNTING, countOn, placeOf } from './counting-service.ts';
import {
  awaitUp,
  bringUp,
  createWeb,
  destroyHost,
  eventually,
  requireSkep,
  skep,
  skip,
  type TestCluster,
  tasksOf,
} from './test-cluster.ts';

function commandsOf(heading: string): readonly string[] {
  const page = readFileSync(join(projectRoot(), 'docs/operate/recovery.md'), 'utf8');
  const chapter = page.split(/^## /m).find((text) => text.startsWith(`${heading}\n`)) ?? '';
  const commands = [...chapter.matchAll(/^ {4}(.+)$/gm)].map(([, command = '']) => command);
  assert.notEqual(commands.length, 0, `the chapter "${heading}" has commands`);
  return commands;
}

describe('the page about recovery', { skip }, () => {
  let cluster: TestCluster;
  let storage: TestStorage;
  /** The last number in the volume before its backup. */
  let savedCount = 0;
  const manage = (...words: string[]) => requireSkep(cluster, 'h1', ...words);

  async function run(host: string, line: string): Promise<string> {
    const { code, output } = await runLine(cluster, host, line, {
      environment: { STORAGE: storage.to },
      timeoutMs: 240_000,
    });
    assert.equal(code, 0, `${line}: ${output}`);
    return output;
  }

  /** Runs the commands of a chapter, and returns their output. */
  async function follow(heading: string, host = 'h1'): Promise<string> {
    const outputs: string[] = [];
    for (const command of commandsOf(heading)) outputs.push(await run(host, command));
    return outputs.join('\n');
  }

  const nodes = async () =>
    (await manage('node', 'ls', '--format', '{{.Hostname}} {{.Status}} {{.ManagerStatus}}'))
      .trim()
      .split('\n')
      .map((line) => line.trim())
      .sort();
  const awaitNodes = (pattern: RegExp) =>
    eventually(`the nodes match ${pattern}`, async () => {
      const text = (await nodes()).join(', ');
      return pattern.test(text) ? '' : text;
    });

  before(async () => {
    cluster = await bringUp('recovery', { managers: 3, workers: 1, replaceAfter: '0s' });
    const folder = join(cluster.folder, 'storage');
    mkdirSync(folder);
    storage = await s3Storage(folder, {
      address: hostAddress(cluster.state.subnet, CLIENT_HOST),
      spawn: (argv) => spawnInHost(cluster.name, CLIENT_HOST, argv),
    });
    const lines = Object.entries(storage.environment).map(([name, value]) => `${name}=${value}\n`);
    writeFileSync(join(cluster.folder, 'keys.env'), lines.join(''));
    await createWeb(cluster, 2);
    await manage('volume', 'create', 'data', '--node', 'h4');
    await manage('service', 'create', '--quiet', '--name', 'db', ...COUNTING);
    savedCount = await countOn(cluster, 'h4');
    assert.notEqual(savedCount, 0);
    await follow('Be prepared');
  });
  after(async () => {
    await cluster?.close();
    await storage?.close();
  });

  it('brings back a service whose new version fails', async () => {
    await manage('service', 'update', '--detach', '--entrypoint', 'cat /missing', 'web');
    await eventually('a task fails', async () =>
      (await tasksOf(cluster, 'web')).some(({ status }) => status.state === 'FAILED') ? '' : 'none has',
    );
    assert.match(await follow('A task'), /non-zero exit \(1\).*can't open '\/missing'/s);
    await awaitUp(cluster, 'web', 2);
  });

  it('brings back the volume of a lost node', async () => {
    await destroyHost(cluster, 'h4');
    await awaitNodes(/h4 Down/);
    assert.match(await follow('A node'), / data +h4 /);
    assert.equal(await placeOf(cluster, 'db'), 'h1');
    assert.ok((await countOn(cluster, 'h1')) >= savedCount);
    assert.equal((await nodes()).length, 3);
  });

  it('brings back a swarm that has lost two of three managers', async () => {
    const [writer] = await awaitUp(cluster, 'db', 1);
    await Promise.all(['h2', 'h3'].map((host) => destroyHost(cluster, host)));
    const joinCommand = (await follow('The quorum')).match(/skep swarm join --token .*/g)?.at(-1) ?? '';
    await startHost(cluster.name, 'h4');
    await run('h4', joinCommand);
    await awaitNodes(/^h1 Ready Leader, h4 Ready Reachable$/);
    await awaitUp(cluster, 'web', 2);
    assert.equal((await awaitUp(cluster, 'db', 1))[0]?.id, writer?.id);
  });

  it('brings back a swarm that has lost all its servers', async () => {
    await Promise.all(['h1', 'h4'].map((host) => destroyHost(cluster, host)));
    await startHost(cluster.name, 'h1');
    await manage('swarm', 'init', '--advertise-addr', hostAddress(cluster.state.subnet, 'h1'));
    assert.match(await follow('Everything'), / db +replicated +1\/1 .* web +replicated +2\/2 /s);
    assert.ok((await countOn(cluster, 'h1')) >= savedCount);
    assert.doesNotMatch((await skep(cluster, 'h1', 'alert', 'ls')).stdout, /rehearsal/);
  });

  it('takes no backup for good in which the own volume of a node has lost its files', async () => {
    const backUp = (...flags: string[]) => skep(cluster, 'h1', 'swarm', 'backup', ...flags);
    const create = (command: string) =>
      manage(
        ...['service', 'create', '--quiet', '--name', 'slots', '--stop-grace-period', '0s'],
        ...['--mount', 'source=slot-{{.Task.Slot}},target=/data', 'hello-web:1', 'sh', '-c', command],
      );
    await manage('service', 'rm', 'db');
    await create('echo row > /data/rows; sleep 1000');
    await manage('swarm', 'backup');
    await run('h1', 'rm /var/lib/skep/volumes/slot-1/data/rows');
    assert.match((await backUp()).stderr, /is incomplete: .* slot-1 has no files, but its last backup/);
    await manage('service', 'rm', 'slots');
    await eventually(
      'the volume is removed',
      async () => (await skep(cluster, 'h1', 'volume', 'rm', 'slot-1')).stderr,
    );
    await create('echo other > /data/rows; sleep 1000');
    assert.match(
      (await backUp()).stderr,
      /is incomplete: .* slot-1: the data that it had on h1 in the last backup is gone/,
    );
    await manage('swarm', 'backup', '--allow-empty');
  });
});
