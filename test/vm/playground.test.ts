import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { requireCommand } from '../../playground/command.ts';
import { CGROUP_ROOT, hostPaths } from '../../playground/core/names.ts';
import { down, execInHost, up } from '../../playground/playground.ts';
import { buildLayer } from '../agent/containers/executor/test-node.ts';
import { makeFolder } from '../harness/folder.ts';
import { skip } from './version-2.ts';

/** An emulator is about twenty times slower. */
const WAIT_TIMEOUT_MS = 120_000;
const WAIT_POLL_MS = 250;
const WORKER = 'h2';

describe('a playground on a machine with control groups of version 2 only', { skip }, () => {
  const name = `t-v2-${process.pid}`;
  let folder: string;

  async function skep(host: string, ...words: string[]): Promise<string> {
    const argv = ['skep', ...words];
    const { exitCode, stdout, stderr } = await execInHost(name, host, argv, { timeoutMs: WAIT_TIMEOUT_MS });
    assert.equal(exitCode, 0, `skep ${words.join(' ')}: ${stderr}${stdout}`);
    return stdout;
  }

  const groupOf = (host: string): string => join('/sys/fs/cgroup', hostPaths(name, host).cgroup);
  const containersOf = (host: string): readonly string[] => {
    const parent = join(groupOf(host), 'containers');
    if (!existsSync(parent)) return [];
    const groups = readdirSync(parent, { withFileTypes: true }).filter((entry) => entry.isDirectory());
    return groups.map((entry) => join(parent, entry.name));
  };
  const read = (group: string, file: string): string => readFileSync(join(group, file), 'utf8').trim();

  before(async () => {
    folder = makeFolder();
    await up({ name, isOffline: true, managers: 1, workers: 1 });
    const layer = join(folder, 'layer');
    buildLayer(layer);
    const archive = join(folder, 'busybox.tar');
    await requireCommand(['tar', '-C', layer, '-cf', archive, '.']);
    await skep(WORKER, 'image', 'import', archive, 'busybox:test', '--change', 'CMD ["/bin/sleep", "1000"]');
  });
  after(async () => {
    await down(name);
  });

  it('runs daemons in a separate group from containers', () => {
    for (const host of ['h1', WORKER]) {
      assert.ok(read(join(groupOf(host), 'init'), 'cgroup.procs').split('\n').length >= 2);
      assert.equal(read(groupOf(host), 'cgroup.procs'), '');
      assert.match(read(groupOf(host), 'cgroup.subtree_control'), /cpu.*memory.*pids/);
    }
  });

  it('creates WireGuard devices for encrypted networks on every node', async () => {
    for (const host of ['h1', WORKER]) {
      const { stdout } = await execInHost(name, host, ['ip', 'link'], { timeoutMs: WAIT_TIMEOUT_MS });
      assert.match(stdout, /skep-wg0: .*UP[\s\S]*skep-wg1: .*UP/);
    }
  });

  it('runs a service in a group with its limits', async () => {
    const limits = ['--limit-memory', '32M', '--limit-cpu', '0.5', '--limit-pids', '20'];
    const place = ['--constraint', `node.hostname==${WORKER}`, '--detach'];
    await skep('h1', 'service', 'create', '--name', 'limited', ...limits, ...place, 'busybox:test');
    const deadlineMs = Date.now() + WAIT_TIMEOUT_MS;
    while (!containersOf(WORKER).some((group) => read(group, 'cgroup.procs') !== '')) {
      assert.ok(Date.now() < deadlineMs, await skep('h1', 'service', 'ps', '--no-trunc', 'limited'));
      await new Promise((resolve) => setTimeout(resolve, WAIT_POLL_MS));
    }
    const [group = ''] = containersOf(WORKER);
    assert.equal(read(group, 'memory.max'), String(32 * 1024 * 1024));
    assert.equal(read(group, 'cpu.max'), '50000 100000');
    assert.equal(read(group, 'pids.max'), '20');
    await skep('h1', 'service', 'rm', 'limited');
    while (containersOf(WORKER).length > 0) {
      assert.ok(Date.now() < deadlineMs, 'the group of the removed service still exists');
      await new Promise((resolve) => setTimeout(resolve, WAIT_POLL_MS));
    }
  });

  it('encrypts traffic between tasks of an encrypted network on two nodes', async () => {
    await skep('h1', 'network', 'create', '--driver', 'overlay', '--opt', 'encrypted', 'secret');
    const server = ['httpd', '-f', '-p', '80', '-h', '/etc'];
    for (const [service, host, command] of [
      ['server', 'h1', server],
      ['client', WORKER, ['sleep', '100000']],
    ] as const) {
      const place = ['--network', 'secret', '--constraint', `node.hostname==${host}`, '--detach'];
      await skep('h1', 'service', 'create', '--name', service, ...place, 'busybox:test', ...command);
    }
    const sentBytes = async (): Promise<number> => {
      const argv = ['ip', '-json', '-statistics', 'link', 'show'];
      const { stdout } = await execInHost(name, WORKER, argv, { timeoutMs: WAIT_TIMEOUT_MS });
      const links: { ifname: string; stats64: { tx: { bytes: number } } }[] = JSON.parse(stdout);
      const devices = links.filter(({ ifname }) => ifname.startsWith('skep-wg'));
      return devices.reduce((sum, { stats64 }) => sum + stats64.tx.bytes, 0);
    };
    const request = ['exec', 'client.1', 'wget', '-q', '-O', '-', 'http://server/passwd'];
    const deadlineMs = Date.now() + WAIT_TIMEOUT_MS;
    for (;;) {
      const before = await sentBytes();
      const { stdout, stderr } = await execInHost(name, 'h1', ['skep', ...request], {
        timeoutMs: WAIT_TIMEOUT_MS,
      });
      if (stdout.includes('root:')) {
        assert.ok((await sentBytes()) > before, 'no bytes were sent through WireGuard');
        break;
      }
      assert.ok(
        Date.now() < deadlineMs,
        `${stderr}${await skep('h1', 'service', 'ps', '--no-trunc', 'server', 'client')}`,
      );
      await new Promise((resolve) => setTimeout(resolve, WAIT_POLL_MS));
    }
    await skep('h1', 'service', 'rm', 'server', 'client');
  });

  it('leaves no group behind after `down`', async () => {
    await down(name);
    assert.equal(existsSync(join('/sys/fs/cgroup', CGROUP_ROOT, name)), false);
  });
});
