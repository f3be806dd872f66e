import assert from 'node:assert/strict';
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { hostPaths } from '../../playground/core/names.ts';
import { execInHost, killDaemon } from '../../playground/playground.ts';
import {
  awaitUp,
  bringUp,
  containersOn,
  eventually,
  nodeOf,
  requireSkep,
  skep,
  skip,
  type TestCluster,
} from './test-cluster.ts';

/** Lists everything of Skep in the kernel of a host. */
const LIST = `
ip -o link show | grep -oE '(skep|skt)[^:@ ]*'
nft list tables | grep skep
for protocol in 83 84; do
  for family in -4 -6; do ip $family route show table all protocol $protocol; done
done
ip rule show | grep 'proto 8[34]'
ip -6 rule show | grep 'proto 8[34]'
ip address show dev lo | grep -E '169.254.1.1|fd53'
iptables -S | grep SKEP
ps -eo args | grep -E '[s]kep-keeper --|/dist/[s]kepd/'
ls /run/skep 2>/dev/null
true
`;

describe('skep system reset', { skip }, () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await bringUp('reset', { managers: 1, workers: 1 });
  });

  after(() => cluster?.close());

  const traces = async (host: string) => (await execInHost(cluster.name, host, ['sh', '-c', LIST])).stdout;
  /** Prevents the host from restarting the daemon, as systemd does with this exit code. */
  const holdDaemon = (host: string) => writeFile(join(hostPaths(cluster.name, host).control, 'hold'), '');
  const dataOf = (host: string) => readdir(hostPaths(cluster.name, host).data);

  it('explains the effect on the swarm, and changes nothing without confirmation', async () => {
    const { stdout, exitCode } = await skep(cluster, 'h1', 'system', 'reset');
    assert.equal(exitCode, 0);
    assert.match(stdout, /only manager: the swarm is lost/);
    assert.match(stdout, /Do you want to continue\? \[y\/N\]/);
    assert.equal((await nodeOf(cluster, 'h1')).status.state, 'ready');
  });

  it('removes everything of a worker except for its volumes, and lists it', async () => {
    // Skep only adds firewall rules if the default policy is to drop packets.
    await execInHost(cluster.name, 'h2', ['iptables', '-P', 'FORWARD', 'DROP']);
    const words = ['--mount', 'source=kept,target=/kept', '--publish', '8080:8080', '--mode', 'global'];
    await requireSkep(
      cluster,
      'h1',
      'service',
      'create',
      '--detach',
      '--name',
      'web',
      ...words,
      'hello-web:1',
    );
    await awaitUp(cluster, 'web', 2);
    await eventually('rules in the firewall', async () =>
      (await traces('h2')).includes('SKEP-FORWARD') ? '' : 'none',
    );
    await holdDaemon('h2');
    const output = await requireSkep(cluster, 'h2', 'system', 'reset', '--force');
    assert.match(output, /left the swarm.*process skepd.*process skep-keeper.*control group.*skep\/image/s);
    assert.equal(await traces('h2'), '');
    assert.deepEqual(await containersOn(cluster, 'h2'), []);
    assert.deepEqual(await dataOf('h2'), ['volumes']);
    assert.ok((await readdir(join(hostPaths(cluster.name, 'h2').data, 'volumes'))).includes('kept'));
  });

  it('removes volumes with --volumes, even without a daemon', async () => {
    const group = `/${hostPaths(cluster.name, 'h2').cgroup}/containers`;
    const rest = ['--volumes', '--force', '--cgroup-parent', group];
    assert.match(
      await requireSkep(cluster, 'h2', 'system', 'reset', ...rest),
      /removed \/var\/lib\/skep\/volumes/,
    );
    assert.deepEqual(await dataOf('h2'), []);
    const again = await requireSkep(cluster, 'h2', 'system', 'reset', ...rest);
    assert.match(again, /Nothing to remove in \/var\/lib\/skep/);
    assert.doesNotMatch(again, /All data/);
  });

  it('removes everything after the daemon was killed', async () => {
    await killDaemon(cluster.name, 'h1', { hold: true });
    assert.equal((await containersOn(cluster, 'h1')).length, 1);
    const group = `/${hostPaths(cluster.name, 'h1').cgroup}/containers`;
    const rest = ['--force', '--volumes', '--cgroup-parent', group];
    const output = await requireSkep(cluster, 'h1', 'system', 'reset', ...rest);
    for (const what of [
      /skep-keeper/,
      /table ip skep/,
      /routing rules/,
      /routes/,
      /link skep0/,
      /address 169/,
    ]) {
      assert.match(output, what);
    }
    assert.deepEqual(await containersOn(cluster, 'h1'), []);
    assert.equal(await traces('h1'), '');
    assert.deepEqual(await dataOf('h1'), []);
  });

  it('keeps the data and reports an error while a process cannot be ended', async () => {
    const { cgroup, data } = hostPaths(cluster.name, 'h1');
    const group = `/${cgroup}/containers`;
    await mkdir(join(data, 'volumes/kept'), { recursive: true });
    const stray = '/sys/fs/cgroup/cpu$1/stray';
    const start = `mkdir -p ${stray} && { sleep 600 >&- 2>&- & } && echo $! >${stray}/cgroup.procs && echo $!`;
    const pid = (await execInHost(cluster.name, 'h1', ['sh', '-c', start, 'sh', group])).stdout.trim();
    const words = ['system', 'reset', '--force', '--volumes', '--cgroup-parent', group];
    const { exitCode, stderr } = await skep(cluster, 'h1', ...words);
    assert.equal(exitCode, 1);
    assert.match(stderr, /still running, so the data was not deleted/);
    assert.deepEqual(await dataOf('h1'), ['volumes']);
    await execInHost(cluster.name, 'h1', ['kill', pid]);
    await requireSkep(cluster, 'h1', ...words);
    assert.deepEqual(await dataOf('h1'), []);
  });

  it('removes the logs of web requests, and leaves other files in their folder', async () => {
    const { cgroup, data } = hostPaths(cluster.name, 'h1');
    const words = ['system', 'reset', '--force', '--cgroup-parent', `/${cgroup}/containers`];
    await mkdir(join(data, 'web'));
    for (const name of ['access.log', 'access.log.1', 'index.html'])
      await writeFile(join(data, 'web', name), '');
    await requireSkep(cluster, 'h1', ...words);
    assert.deepEqual(await readdir(join(data, 'web')), ['index.html']);
    await rm(join(data, 'web/index.html'));
    await requireSkep(cluster, 'h1', ...words);
    assert.deepEqual(await dataOf('h1'), []);
  });
});
