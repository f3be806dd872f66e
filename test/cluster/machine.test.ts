import assert from 'node:assert/strict';
import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { hostAddress, hostPaths } from '../../playground/core/names.ts';
import { execInHost, releaseDaemon } from '../../playground/playground.ts';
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
  tasksOf,
} from './test-cluster.ts';

/** Serves a page, and creates a file when it receives the stop signal. */
const PROGRAM =
  'httpd -f -p 8080 -h /bin & trap "echo stopped > /out/$TASK; sleep 1; exit 0" TERM; while :; do sleep 0.1; done';

interface Row {
  readonly Check: string;
  readonly State: string;
  readonly Found: string;
  readonly Remedy: string;
}

describe('a node of a swarm', { skip }, () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await bringUp('machine', { managers: 3, workers: 0 });
  });

  after(() => cluster?.close());

  const inHost = async (host: string, command: string) => {
    const { exitCode, stderr } = await execInHost(cluster.name, host, ['sh', '-c', command]);
    assert.equal(exitCode, 0, stderr);
  };
  const check = async (host: string) => {
    const { exitCode, stdout } = await skep(cluster, host, 'system', 'check', '--format', 'json');
    const rows = stdout
      .trim()
      .split('\n')
      .map((line): Row => JSON.parse(line));
    return { exitCode, rows, ofNodes: rows.filter(({ Check }) => Check.startsWith('node ')) };
  };

  it('reports open connections to all other nodes', async () => {
    const { exitCode, rows, ofNodes } = await check('h1');
    assert.deepEqual(
      rows.filter(({ State }) => State === 'fails'),
      [],
    );
    assert.equal(exitCode, 0);
    assert.deepEqual(ofNodes.map(({ Check, State }) => `${Check} ${State}`).sort(), [
      'node h2 fine',
      'node h3 fine',
    ]);
    for (const { Found } of ofNodes)
      assert.match(Found, /7946\/tcp, 2377\/tcp, 2378\/tcp, 4789\/udp with 1450/);
  });

  it('reports each port that a firewall blocks, on both nodes', async () => {
    const address = hostAddress(cluster.state.subnet, 'h1');
    const rules = [
      'add table inet closed',
      'add chain inet closed input { type filter hook input priority -400; }',
      `add rule inet closed input ip saddr ${address} tcp dport 7946 drop`,
      `add rule inet closed input ip saddr ${address} udp dport 4789 meta length > 1400 drop`,
    ];
    await inHost('h2', rules.map((rule) => `nft '${rule}'`).join(' && '));
    try {
      const [blocked, blocking] = await Promise.all([check('h1'), check('h2')]);
      assert.equal(blocked.exitCode, 1);
      const failures = (rows: readonly Row[], node: string) =>
        rows
          .filter(({ Check, State }) => Check === `node ${node}` && State === 'fails')
          .map(({ Found }) => Found);
      assert.match(
        failures(blocked.ofNodes, 'h2').join('; '),
        /does not answer on 7946\/tcp.*packets of 1450 bytes/,
      );
      assert.match(failures(blocking.ofNodes, 'h1').join('; '), /cannot reach this node on 7946\/tcp/);
      assert.deepEqual(failures(blocked.ofNodes, 'h3'), []);
    } finally {
      await inHost('h2', 'nft delete table inet closed');
    }
  });

  it('finds two other nodes that lose large packets, and the MTU that would pass', async () => {
    const rules = [
      'add table inet small',
      'add chain inet small input { type filter hook prerouting priority -450; }',
      `add rule inet small input ip saddr ${hostAddress(cluster.state.subnet, 'h2')} ip protocol udp ip length > 1410 drop`,
    ];
    await inHost('h3', rules.map((rule) => `nft '${rule}'`).join(' && '));
    try {
      const { exitCode, rows } = await check('h1');
      const failures = rows.filter(({ State }) => State === 'fails');
      assert.deepEqual([exitCode, failures.map(({ Check }) => Check)], [1, ['nodes h2, h3']]);
      assert.match(failures[0]?.Remedy ?? '', /^ip link set dev eth0 mtu 1400,/);
    } finally {
      await inHost('h3', 'nft delete table inet small');
    }
  });

  it('lists the ports on a public address, and gives the command that closes a database', async () => {
    const publish = ['--publish', '15432:5432', '--replicas', '0'];
    await requireSkep(
      cluster,
      'h1',
      'service',
      'create',
      '--detach',
      '--name',
      'db',
      ...publish,
      'hello-web:1',
    );
    await inHost('h2', 'ip address add 203.0.113.2/32 dev eth0');
    const awaitRows = async (what: string, isExpected: (found: string) => boolean) => {
      let rows: readonly Row[] = [];
      await eventually(what, async () => {
        rows = (await check('h2')).rows.filter(({ Check }) => Check === 'internet');
        const found = rows.map(({ Found }) => Found).join('\n');
        return isExpected(found) ? '' : found;
      });
      return rows;
    };
    try {
      const rows = await awaitRows('the database is listed', (found) => found.includes('service db'));
      assert.ok(rows.some(({ Found }) => Found.startsWith('2377-2378,7946/tcp on 203.0.113.2')));
      const [command = ''] = rows.find(({ State }) => State === 'worse')?.Remedy.split(';') ?? [];
      await requireSkep(cluster, 'h1', ...command.split(' ').slice(1));
      await awaitRows('the database is private', (found) => !found.includes('service db'));
    } finally {
      await inHost('h2', 'ip address del 203.0.113.2/32 dev eth0');
      await requireSkep(cluster, 'h1', 'service', 'rm', 'db');
    }
  });

  it('stops its tasks gracefully, and hands over the leadership', async () => {
    const mount = `type=bind,source=${cluster.folder},target=/out`;
    await requireSkep(
      ...[cluster, 'h1', 'service', 'create', '--quiet', '--name', 'web', '--mode', 'global'],
      ...['--env', 'TASK={{.Task.ID}}', '--mount', mount, '--publish', '8080:8080', 'hello-web:1'],
      ...['sh', '-c', PROGRAM],
    );
    const tasks = await awaitUp(cluster, 'web', 3);
    await requireSkep(
      cluster,
      'h1',
      'run',
      '--detach',
      '--restart',
      'always',
      '--stop-timeout',
      '1',
      'hello-web:1',
      'sleep',
      '1000',
    );
    const { id } = await nodeOf(cluster, 'h1');
    // Prevents the host from restarting the daemon, as systemd does with this exit code.
    await writeFile(join(hostPaths(cluster.name, 'h1').control, 'hold'), '');
    await requireSkep(cluster, 'h1', 'system', 'stop');
    const expected = tasks.filter(({ nodeId }) => nodeId === id).map((task) => task.id);
    const stopped = (await readdir(cluster.folder)).filter((name) => expected.includes(name));
    assert.deepEqual(stopped, expected);
    assert.deepEqual(await containersOn(cluster, 'h1'), []);
    await eventually('another manager leads', async () => {
      const { stdout } = await skep(cluster, 'h2', 'info', '--format', '{{.quorum.leaderId}}');
      const leader = stdout.trim();
      return leader !== '' && leader !== id ? '' : `"${leader}" does`;
    });
  });

  it('runs all containers again after its restart', async () => {
    await releaseDaemon(cluster.name, 'h1');
    await awaitUp(cluster, 'web', 3);
    await eventually('the container of the node runs', async () =>
      (await requireSkep(cluster, 'h1', 'ps', '--format', '{{.Command}}')).includes('sleep 1000')
        ? ''
        : 'it does not',
    );
    assert.ok((await tasksOf(cluster, 'web')).length >= 3);
  });
});
