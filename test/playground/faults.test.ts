import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { describe, it } from 'node:test';
import { inspectHost, isInside, parseStatus } from '../../playground/boot.ts';
import { readHierarchies } from '../../playground/cgroup.ts';
import { hostPaths } from '../../playground/core/names.ts';
import * as playground from '../../playground/playground.ts';
import { parseCuts } from '../../playground/wires.ts';
import {
  eventually,
  PLACEHOLDER,
  reaches,
  remains,
  runsOf,
  skip,
  withPlayground,
} from './test-playground.ts';

/** Listens for datagrams, and prints how many have arrived when its input ends. */
const LISTEN = `
  let received = 0;
  const socket = require('dgram').createSocket('udp4');
  socket.on('message', () => received++);
  socket.bind(7001, () => console.log('ready'));
  const report = () => { console.log(received); process.exit(); };
  process.stdin.on('end', () => setTimeout(() => setTimeout(report, 20), 20)).resume();
`;
const SEND = `
  const socket = require('dgram').createSocket('udp4');
  const send = (left) => left === 0 ? socket.close() : socket.send('x', 7001, process.argv[1], () => send(left - 1));
  send(10);
`;

/** Returns whether datagrams arrive, without the need for a response. */
async function delivers(name: string, from: string, to: string): Promise<boolean> {
  const listener = await playground.spawnInHost(name, to, ['node', '-e', LISTEN]);
  assert.ok(listener.stdout !== null && listener.stdin !== null);
  const lines = createInterface({ input: listener.stdout })[Symbol.asyncIterator]();
  assert.equal((await lines.next()).value, 'ready');
  const sent = await playground.execInHost(name, from, ['node', '-e', SEND, to]);
  assert.equal(sent.exitCode, 0, sent.stderr);
  listener.stdin.end();
  const { value } = await lines.next();
  assert.match(value ?? '', /^\d+$/);
  return Number(value) > 0;
}

/** Adds a permanent ARP entry, because hosts cannot resolve addresses through a disconnected link. */
async function addArpEntry(name: string, host: string, other: string): Promise<void> {
  const shown = await playground.execInHost(name, other, ['ip', '-j', 'addr', 'show', 'eth0']);
  const [{ address, addr_info: addresses }] = JSON.parse(shown.stdout);
  const neighbour = [addresses[0].local, 'lladdr', address, 'dev', 'eth0', 'nud', 'permanent'];
  await playground.execInHost(name, host, ['ip', 'neigh', 'replace', ...neighbour]);
}

async function daemonOf(name: string, host: string) {
  return (await inspectHost(await readHierarchies(), hostPaths(name, host))).daemon;
}

async function stateOf(name: string, host: string): Promise<string> {
  return (await playground.status(name)).hosts.find((candidate) => candidate.host === host)?.state ?? '';
}

describe('faults of a playground', { skip }, () => {
  it('can drop only some packets of a host', async () => {
    const name = `test-fp-${process.pid}`;
    await withPlayground(name, 1, async () => {
      await playground.cutHostPartly(name, 'h2', { peer: 'h1', direction: 'inbound' });
      await playground.cutHostPartly(name, 'h2', { port: 7002 });
      await playground.cutHostPartly(name, 'h2', { lossPercent: 1 });
      assert.equal(await stateOf(name, 'h2'), 'cut partly');
      assert.ok(!(await delivers(name, 'h1', 'h2')));
      assert.ok(await delivers(name, 'h2', 'h1'));
      assert.ok(await delivers(name, 'client', 'h2'));
      await playground.healHost(name, 'h2');
      assert.ok(await delivers(name, 'h1', 'h2'));
      await assert.rejects(playground.freezeHost(name, 'h2'), /none of its own/);
    });
  });

  it('can freeze the disk of a host, and remove the playground meanwhile', async (test) => {
    const name = `test-fz-${process.pid}`;
    test.after(() => playground.down(name));
    await playground.up({ name, workers: 0, daemon: PLACEHOLDER, isOffline: true, hasDisks: true });
    await playground.freezeHost(name, 'h1');
    assert.equal(await stateOf(name, 'h1'), 'frozen');
    const writer = playground.execInHost(name, 'h1', ['touch', '/var/lib/skep/file']);
    await eventually(async () => {
      const { stdout } = await playground.execInHost(name, 'h1', ['ps', '-o', 'state=', '-C', 'touch']);
      return stdout.includes('D');
    });
    await playground.down(name);
    await writer;
    assert.deepEqual(await remains(name), []);
  });

  it('can disconnect a host in one direction', async () => {
    const name = `test-fa-${process.pid}`;
    await withPlayground(name, 1, async () => {
      assert.ok(await reaches(name, 'client', 'h2'));
      await addArpEntry(name, 'h1', 'h2');
      await addArpEntry(name, 'h2', 'h1');
      for (const direction of ['inbound', 'outbound'] as const) {
        await playground.cutHost(name, 'h2', direction);
        assert.equal(await stateOf(name, 'h2'), `cut ${direction}`);
        assert.equal(await stateOf(name, 'h1'), 'running');
        assert.ok(!(await reaches(name, 'client', 'h2', 1)));
        assert.equal(await delivers(name, 'h1', 'h2'), direction === 'outbound');
        assert.equal(await delivers(name, 'h2', 'h1'), direction === 'inbound');
        await playground.healHost(name, 'h2');
        assert.equal(await stateOf(name, 'h2'), 'running');
        assert.ok(await reaches(name, 'client', 'h2'));
      }
    });
  });

  it('can disconnect both directions, which one heal reconnects', async () => {
    const name = `test-fb-${process.pid}`;
    await withPlayground(name, 1, async () => {
      await playground.cutHost(name, 'h2', 'inbound');
      await playground.cutHost(name, 'h2', 'inbound');
      await playground.cutHost(name, 'h2', 'outbound');
      assert.equal(await stateOf(name, 'h2'), 'cut');
      await playground.cutHost(name, 'h1');
      await playground.healHost(name, 'h2');
      const { hosts } = await playground.status(name);
      assert.deepEqual(
        hosts.map(({ state, faults }) => [state, faults]),
        [
          ['cut', ['cut']],
          ['running', []],
          ['running', []],
        ],
      );
      await playground.healHost(name, 'h1');
      assert.ok(await reaches(name, 'h2', 'h1'));
      // A restarted host is connected again.
      await playground.cutHost(name, 'h2', 'outbound');
      await playground.stopHost(name, 'h2');
      await playground.startHost(name, 'h2');
      assert.equal(await stateOf(name, 'h2'), 'running');
    });
  });

  it('can pause a daemon and resume the same process', async () => {
    const name = `test-fc-${process.pid}`;
    await withPlayground(name, 0, async () => {
      await eventually(async () => (await daemonOf(name, 'h1')) !== undefined);
      const before = await daemonOf(name, 'h1');
      await playground.pauseHost(name, 'h1');
      await eventually(async () => (await stateOf(name, 'h1')) === 'paused');
      await assert.rejects(playground.startHost(name, 'h1'), /is paused/);
      await playground.resumeHost(name, 'h1');
      await eventually(async () => (await stateOf(name, 'h1')) === 'running');
      assert.deepEqual(await daemonOf(name, 'h1'), before);
      await playground.pauseHost(name, 'h1');
      await playground.killHost(name, 'h1');
      assert.equal(await stateOf(name, 'h1'), 'killed');
      await assert.rejects(playground.pauseHost(name, 'h1'), /the daemon of h1 is not running/);
    });
  });

  it('can kill only the daemon, which remains stopped until its host is started', async () => {
    const name = `test-fd-${process.pid}`;
    await withPlayground(name, 0, async () => {
      await eventually(async () => (await runsOf(name, 'h1')) === 1);
      const initPid = (await playground.status(name)).hosts[0]?.pid;
      const children = async () =>
        (await playground.execInHost(name, 'h1', ['pgrep', '-f', '-c', '^sleep 1000'])).stdout;
      assert.equal(await children(), '1\n');
      await playground.killHost(name, 'h1');
      assert.equal(await daemonOf(name, 'h1'), undefined);
      assert.equal(await stateOf(name, 'h1'), 'killed');
      assert.equal(await children(), '1\n');
      await assert.rejects(playground.killHost(name, 'h1'), /the daemon of h1 is not running/);
      await assert.rejects(playground.killHost(name, 'client'), /the daemon of client is not running/);
      await playground.startHost(name, 'h1');
      await eventually(async () => (await runsOf(name, 'h1')) === 2);
      assert.equal((await playground.status(name)).hosts[0]?.pid, initPid);
      assert.equal(await stateOf(name, 'h1'), 'running');
    });
  });

  it('can fill a disk of limited size, whose data survives a restart', async () => {
    const name = `test-fe-${process.pid}`;
    const limited = { dataLimitBytes: 4 * 1024 * 1024 };
    const use = async () => {
      await writeFile(join(hostPaths(name, 'h2').data, 'kept'), 'still here');
      const fill = ['dd', 'if=/dev/zero', 'of=/var/lib/skep/filler', 'bs=64k', 'count=128'];
      const filled = await playground.execInHost(name, 'h2', fill);
      assert.equal(filled.exitCode, 1);
      assert.match(filled.stderr, /No space left on device/);
      const other = await playground.execInHost(name, 'h1', [...fill.slice(0, -1), 'count=32']);
      assert.equal(other.exitCode, 0);
      await playground.stopHost(name, 'h2');
      await playground.startHost(name, 'h2');
      const look = await playground.execInHost(name, 'h2', ['cat', '/var/lib/skep/kept']);
      assert.equal(look.stdout, 'still here');
      await playground.execInHost(name, 'h2', ['rm', '/var/lib/skep/filler']);
      assert.equal((await playground.execInHost(name, 'h2', ['touch', '/var/lib/skep/room'])).exitCode, 0);
      await assert.rejects(
        playground.up({ name, dataLimitBytes: 8 * 1024 * 1024 }),
        /4194304 bytes of data each/,
      );
      // There is exactly one mount for each host with a daemon.
      const mountinfo = await readFile('/proc/self/mountinfo', 'utf8');
      assert.equal(mountinfo.split(`/${name}/`).length - 1, 2);
    };
    await withPlayground(name, 1, use, limited);
  });

  it('end for all daemons when the playground is started again', async () => {
    const name = `test-fg-${process.pid}`;
    await withPlayground(name, 1, async () => {
      for (const host of ['h1', 'h2']) await eventually(async () => (await runsOf(name, host)) === 1);
      await playground.killHost(name, 'h1');
      await playground.pauseHost(name, 'h2');
      await playground.up({ name });
      await eventually(async () => (await runsOf(name, 'h1')) === 2);
      await eventually(async () => (await stateOf(name, 'h2')) === 'running');
      assert.equal(await runsOf(name, 'h2'), 1);
    });
  });

  it('leave nothing behind after the playground is removed', async () => {
    const name = `test-ff-${process.pid}`;
    try {
      await playground.up({
        isOffline: true,
        name,
        managers: 3,
        workers: 0,
        daemon: PLACEHOLDER,
        dataLimitBytes: 2 * 1024 * 1024,
      });
      await eventually(async () => (await daemonOf(name, 'h2')) !== undefined);
      await eventually(async () => (await daemonOf(name, 'h3')) !== undefined);
      await playground.cutHost(name, 'h1', 'inbound');
      await playground.pauseHost(name, 'h2');
      await playground.killHost(name, 'h3');
      const { hosts } = await playground.status(name);
      assert.deepEqual(
        hosts.map(({ role, state }) => [role, state]),
        [
          ['manager', 'cut inbound'],
          ['manager', 'paused'],
          ['manager', 'killed'],
          ['client', 'running'],
        ],
      );
    } finally {
      await playground.down(name);
    }
    assert.deepEqual(await remains(name), []);
  });
});

describe('the state of a host', () => {
  const status = (pids: string, state = 'S (sleeping)') => `Name:\tx\nState:\t${state}\nNSpid:\t${pids}\n`;

  it('is read from the status of its processes', () => {
    assert.deepEqual(parseStatus(status('4711\t12', 'T (stopped)')), {
      pids: [4711, 12],
      state: 'T',
    });
    assert.deepEqual(parseStatus(''), { pids: [], state: '' });
    assert.ok(isInside(parseStatus(status('4711\t1')), 1));
    assert.ok(!isInside(parseStatus(status('1')), 1));
    assert.ok(!isInside(parseStatus(status('4711\t12\t1')), 1));
    assert.ok(!isInside(parseStatus(status('4711\t1', 'Z (zombie)')), 1));
  });

  it('is read from the sets of the firewall', () => {
    const sets = [
      { metainfo: { version: '1.0.6' } },
      { set: { name: 'inbound', elem: ['p1', 'p2'] } },
      { set: { name: 'outbound' } },
    ];
    assert.deepEqual(parseCuts(JSON.stringify({ nftables: sets })), { inbound: ['p1', 'p2'], outbound: [] });
    assert.deepEqual(parseCuts(''), { inbound: [], outbound: [] });
  });
});
