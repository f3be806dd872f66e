import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { describe, it } from 'node:test';
import {
  beginStop,
  type DrainObservation,
  MAX_ACCEPT_WAIT_MS,
  MAX_WITHDRAWAL_WAIT_MS,
  nextDrainStep,
  TRANSIT_MS,
} from '../../../../agent/swarm/worker/core/drain-step.ts';
import {
  hasIncoming,
  hasUnaccepted,
  listeningPorts,
  readOpenSockets,
} from '../../../../agent/swarm/worker/open-connections.ts';
import { eventually } from '../../../harness/eventually.ts';

const BEGUN_MS = 10_000;
const stopStarted = beginStop(true, BEGUN_MS);
const withdrawn = { ...stopStarted, withdrawnAtMs: BEGUN_MS };

function step(change: Partial<DrainObservation>) {
  return nextDrainStep({
    spec: { drainMs: 5_000 },
    stop: stopStarted,
    withdrawn: false,
    nowMs: BEGUN_MS,
    ...change,
  });
}

describe('the drain of a task', () => {
  it('does not start before all nodes have stopped sending to the task', () => {
    const untilMs = BEGUN_MS + MAX_WITHDRAWAL_WAIT_MS;
    assert.deepEqual(step({}), { kind: 'wait', untilMs });
    assert.deepEqual(step({ spec: { drainMs: 0 }, nowMs: untilMs - 1 }), { kind: 'wait', untilMs });
    assert.deepEqual(step({ withdrawn: true }), { kind: 'recordWithdrawal', isConfirmed: true });
  });

  it('waits a limited time for a node that does not respond', () => {
    const nowMs = BEGUN_MS + MAX_WITHDRAWAL_WAIT_MS;
    assert.deepEqual(step({ nowMs }), { kind: 'recordWithdrawal', isConfirmed: false });
  });

  it('waits for packets in transit, even if the drain time is zero', () => {
    const spec = { drainMs: 0 };
    assert.deepEqual(step({ spec, stop: withdrawn }), { kind: 'wait', untilMs: BEGUN_MS + TRANSIT_MS });
    const nowMs = BEGUN_MS + TRANSIT_MS;
    assert.deepEqual(step({ spec, stop: withdrawn, nowMs }), { kind: 'checkConnections' });
    const lastCheck = { atMs: nowMs, isConnected: true, isWaiting: false };
    assert.deepEqual(step({ spec, stop: { ...withdrawn, lastCheck }, nowMs }), { kind: 'drained' });
  });

  it('waits until the program has accepted queued connections, unless it accepts none', () => {
    for (const drainMs of [0, 5_000]) {
      const endMs = BEGUN_MS + Math.max(drainMs, TRANSIT_MS);
      const at = (nowMs: number, atMs: number, isWaiting: boolean) => {
        const stop = { ...withdrawn, lastCheck: { atMs, isConnected: true, isWaiting } };
        return step({ spec: { drainMs }, stop, nowMs });
      };
      assert.deepEqual(at(endMs, endMs - 1, false), { kind: 'checkConnections' }, 'the last check is old');
      assert.deepEqual(at(endMs, endMs, true), { kind: 'wait', untilMs: endMs + 250 });
      assert.deepEqual(at(endMs + 250, endMs, true), { kind: 'checkConnections' });
      assert.deepEqual(at(endMs + 250, endMs + 250, false), { kind: 'drained' });
      assert.deepEqual(at(endMs + MAX_ACCEPT_WAIT_MS, endMs + 4_900, true), { kind: 'drained' });
    }
  });

  it('ends early without connections, but not while clients can have the address from DNS', () => {
    const lastCheck = { atMs: BEGUN_MS + 1_000, isConnected: false, isWaiting: false };
    const early = { ...withdrawn, lastCheck: { ...lastCheck, atMs: BEGUN_MS + TRANSIT_MS } };
    assert.deepEqual(step({ stop: early, nowMs: BEGUN_MS + 999 }), {
      kind: 'wait',
      untilMs: BEGUN_MS + 1_000,
    });
    assert.deepEqual(step({ stop: early, nowMs: BEGUN_MS + 1_000 }), { kind: 'checkConnections' });
    assert.deepEqual(step({ stop: { ...withdrawn, lastCheck }, nowMs: BEGUN_MS + 1_000 }), {
      kind: 'drained',
    });
  });

  it('ends after the packets in transit if no client can connect to the program', () => {
    const nowMs = BEGUN_MS + TRANSIT_MS;
    assert.deepEqual(step({ stop: withdrawn }), { kind: 'wait', untilMs: nowMs });
    assert.deepEqual(step({ stop: withdrawn, nowMs }), { kind: 'checkConnections' });
    const lastCheck = { atMs: nowMs, isConnected: false, isWaiting: false, servesNobody: true };
    assert.deepEqual(step({ stop: { ...withdrawn, lastCheck }, nowMs }), { kind: 'drained' });
  });

  it('lasts for the complete drain time while clients are connected', () => {
    const stop = { ...withdrawn, lastCheck: { atMs: BEGUN_MS + 4_900, isConnected: true, isWaiting: false } };
    assert.deepEqual(step({ stop, nowMs: BEGUN_MS + 4_900 }), { kind: 'wait', untilMs: BEGUN_MS + 5_000 });
    assert.deepEqual(step({ stop, nowMs: BEGUN_MS + 5_000 }), { kind: 'checkConnections' });
    const last = { ...withdrawn, lastCheck: { atMs: BEGUN_MS + 5_000, isConnected: true, isWaiting: false } };
    assert.deepEqual(step({ stop: last, nowMs: BEGUN_MS + 5_000 }), { kind: 'drained' });
    const early = {
      ...withdrawn,
      lastCheck: { atMs: BEGUN_MS + 1_000, isConnected: true, isWaiting: false },
    };
    assert.deepEqual(step({ stop: early, nowMs: BEGUN_MS + 1_250 }), { kind: 'checkConnections' });
  });

  it('is skipped for a task that is not reachable', () => {
    assert.deepEqual(step({ stop: beginStop(false, BEGUN_MS) }), { kind: 'drained' });
  });
});

/** Returns a table like /proc/net/tcp on a little-endian machine. Port 80 is 0050. */
function tcpTable(
  ...rows: readonly [local: string, peer: string, state: string, received?: string][]
): string {
  const lines = rows.map(
    ([local, peer, state, received = '00000000'], row) =>
      `  ${row}: ${local} ${peer} ${state} 00000000:${received}`,
  );
  return ['  sl  local_address rem_address   st tx_queue rx_queue', ...lines, ''].join('\n');
}

const LISTENING = ['00000000:0050', '00000000:0000', '0A'] as const;

describe('the ports of a container', () => {
  it('are those on which a program accepts connections from other hosts', () => {
    const tcp = tcpTable(
      [...LISTENING],
      ['0100007F:1F90', '00000000:0000', '0A'],
      ['0200000A:1F91', '0900000A:D431', '01'],
    );
    const tcp6 = tcpTable(
      [`${'0'.repeat(32)}:0BB8`, `${'0'.repeat(32)}:0000`, '0A'],
      [`${'0'.repeat(24)}01000000:0BB9`, `${'0'.repeat(32)}:0000`, '0A'],
    );
    assert.deepEqual([...listeningPorts([tcp, tcp6])], [80, 3_000]);
    assert.deepEqual([...listeningPorts(['', ''])], []);
  });
});

describe('the incoming connections of a container', () => {
  const none = { tcp6: '', sctp: '' };

  it('are those to a port on which it listens', () => {
    const open = tcpTable([...LISTENING], ['0200000A:0050', '0900000A:D431', '01']);
    assert.equal(hasIncoming({ ...none, tcp: open }), true);
    assert.equal(hasIncoming({ ...none, tcp: tcpTable([...LISTENING]) }), false);
  });

  it('do not include outgoing connections, health checks and closed connections', () => {
    const tcp = tcpTable(
      [...LISTENING],
      ['0200000A:9C40', '0900000A:1538', '01'],
      ['0100007F:0050', '0100007F:D431', '01'],
      ['0200000A:0050', '0900000A:D432', '06'],
    );
    assert.equal(hasIncoming({ ...none, tcp }), false);
  });

  it('include IPv6 and SCTP, and IPv4 connections to IPv6 sockets', () => {
    const tcp6 = (peer: string) =>
      tcpTable(
        [`${'0'.repeat(32)}:0050`, `${'0'.repeat(32)}:0000`, '0A'],
        [`0000000000000000FFFF00000200000A:0050`, `${peer}:D431`, '01'],
      );
    assert.equal(hasIncoming({ ...none, tcp: '', tcp6: tcp6('0000000000000000FFFF00000900000A') }), true);
    assert.equal(hasIncoming({ ...none, tcp: '', tcp6: tcp6('0000000000000000FFFF00000100007F') }), false);
    assert.equal(hasIncoming({ ...none, tcp: '', tcp6: tcp6(`${'0'.repeat(24)}01000000`) }), false);
    const sctp = ' ASSOC     SOCK   STY SST ST HBKT ASSOC-ID\n 13 13 2 1 3 0 1 0 0\n';
    assert.equal(hasIncoming({ tcp: '', tcp6: '', sctp }), true);
  });

  it('are waiting while they are in the queue of a listener, or incomplete', () => {
    const isWaitingIn = (tcp: string) => hasUnaccepted({ tcp, tcp6: '' });
    assert.equal(
      isWaitingIn(tcpTable([...LISTENING], ['0200000A:0050', '0900000A:D431', '01', '0000003E'])),
      false,
    );
    assert.equal(isWaitingIn(tcpTable(['00000000:0050', '00000000:0000', '0A', '00000001'])), true);
    assert.equal(isWaitingIn(tcpTable([...LISTENING], ['0200000A:0050', '0900000A:D431', '03'])), true);
  });

  it('are waiting until a slow program accepts them', async (test) => {
    const program = "const s = require('net').createServer().listen(0, () => console.log(s.address().port))";
    const server = spawn(process.execPath, ['-e', program], { stdio: ['ignore', 'pipe', 'inherit'] });
    test.after(() => server.kill('SIGKILL'));
    const [port] = (await once(server.stdout, 'data')) as [Buffer];
    server.kill('SIGSTOP');
    await eventually('the program to be stopped', async () =>
      / T /.test(await readFile(`/proc/${server.pid}/stat`, 'utf8')),
    );
    const client = connect(Number(port), '127.0.0.1');
    test.after(() => client.destroy());
    await once(client, 'connect');
    const isWaiting = async () => (await readOpenSockets(server.pid ?? 0)).isWaiting;
    assert.equal(await isWaiting(), true);
    server.kill('SIGCONT');
    await eventually('the connection to be accepted', async () => !(await isWaiting()));
  });
});

describe('a container', { skip: process.getuid?.() !== 0 && 'needs root' }, () => {
  /** Connects a client to a server on this port, which then stops listening. */
  const connected = (port: number) => `const server = net.createServer(() => { server.close(); done(); });
    server.listen(${port}, '127.0.0.1', () => net.connect(${port}, '127.0.0.1'))`;
  for (const [what, program, servesNobody] of [
    ['without sockets serves nobody', 'done()', true],
    ['with connections between high ports, as outgoing ones have, serves nobody', connected(40_000), true],
    ['that listens only between two clients may be serving one', connected(80), false],
    [
      'that listens on a high port serves clients',
      `net.createServer().listen(40000, '0.0.0.0', done)`,
      false,
    ],
    ['with a UDP socket serves clients', `dgram.createSocket('udp4').bind(53, done)`, false],
  ] as const) {
    it(what, async (test) => {
      const script = `const done = () => console.log('done'); process.stdin.resume(); ${program}`;
      const shell = 'ip link set lo up && exec "$0" -e "$1"';
      const child = spawn('unshare', ['--net', 'sh', '-c', shell, process.execPath, script]);
      test.after(() => child.kill('SIGKILL'));
      await once(child.stdout, 'data');
      assert.equal((await readOpenSockets(child.pid ?? 0)).servesNobody, servesNobody);
    });
  }
});
