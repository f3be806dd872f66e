import assert from 'node:assert/strict';
import { type ChildProcess, execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import {
  IDLE_PHASE_MS,
  KEY_PERIOD_MS,
  keyDelayMs,
} from '../../../../agent/network/encryption/core/encryption-names.ts';
import {
  getDevice,
  keyText,
  parseDevice,
  setDevice,
} from '../../../../agent/network/encryption/core/wireguard-codec.ts';
import { createEncryption, type Encryption } from '../../../../agent/network/encryption/encryption.ts';
import { sendAll } from '../../../../agent/network/kernel-port.ts';
import { nftProgram } from '../../../../agent/network/mesh/nft-command.ts';
import { getFamily, parseFamily } from '../../../../agent/network/netlink/core/generic-netlink.ts';
import type { NetworkState } from '../../../../lib/domain/assignment.ts';
import type { Clock } from '../../../../lib/seams.ts';
import { projectRoot } from '../../../../platform/project.ts';
import { eventually } from '../../../harness/eventually.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { skipWithoutWireguard } from '../../../harness/wireguard.ts';
import {
  backendOf,
  createOverlay,
  fetchPage,
  inside,
  NETWORKS,
  networkStateOf,
  skipReason,
  type TestHost,
  type TestOverlay,
  type TestTask,
} from '../overlay-hosts.ts';

const SECRET = { kind: 'network', id: 'secret', name: 'secret', subnet: '10.77.3.0/24' } as const;
const DATA_PATH_PORT = 4789;
const MARKER = 'this-must-not-be-read';

const skip = skipReason() || skipWithoutWireguard();

describe('an encrypted network on a kernel with WireGuard', { skip }, () => {
  let overlay: TestOverlay;
  let folder: string;
  let wire: string;
  let one: TestTask;
  let two: TestTask;
  let offsetMs = 0;
  const encryptions = new Map<TestHost, Encryption>();
  const clock: Clock = {
    nowMs: () => Date.now() + offsetMs,
    schedule: (delayMs, callback) => {
      const timer = setTimeout(callback, delayMs);
      return () => clearTimeout(timer);
    },
  };

  const open = (host: TestHost): Encryption => {
    const encryption = createEncryption({
      facts: { nodeId: host.nodeId, dataPathAddress: host.address, dataPathPort: DATA_PATH_PORT },
      send: host.send,
      clock,
      overlayApplied: host.network.applied,
      log: (level, message, fields) =>
        host.logged.push(`${level} ${message} ${JSON.stringify(fields ?? {})}`),
      runNft: nftProgram(['nsenter', `--net=/run/netns/${host.namespace}`, 'nft']),
    });
    encryptions.set(host, encryption);
    return encryption;
  };
  /** Only two hosts, because the emulator is slow. */
  const hosts = (): readonly TestHost[] => overlay.hosts.slice(0, 2);
  const of = (host: TestHost): Encryption => encryptions.get(host) ?? assert.fail('no encryption');
  const networkState = (): NetworkState => {
    const plain = networkStateOf(
      overlay,
      [],
      [one, two].filter(Boolean).map((task) => backendOf(task, 'web')),
    );
    const peers = plain.peers.map((peer, place) => ({
      ...peer,
      encryptionKeys: place < 2 ? of(overlay.hosts[place] ?? overlay.hosts[0]).keys() : [],
    }));
    return {
      ...plain,
      peers,
      networks: [...NETWORKS, { ...SECRET, internal: false, ingress: false, encrypted: true }],
    };
  };
  /** Sends the keys of all nodes to every node, like the managers. */
  const distribute = async (): Promise<void> => {
    const given = networkState();
    for (const host of hosts()) {
      host.network.apply(given);
      of(host).apply(given);
    }
    for (const host of hosts()) {
      await host.network.applied();
      await of(host).applied();
    }
  };
  const routeOf = (host: TestHost, address: string): Promise<string> =>
    inside(host.namespace, 'ip', 'route', 'get', address);
  const ask = (task: TestTask, address: string, query = ''): Promise<string> =>
    fetchPage(task.namespace, `http://${address}/cgi-bin/who${query}`, 15);
  const usesDevice = async (over: string): Promise<boolean> =>
    (await routeOf(overlay.hosts[0], '10.77.3.12')).includes(over) &&
    (await routeOf(overlay.hosts[1], '10.77.3.11')).includes(over);

  before(async () => {
    overlay = createOverlay();
    folder = makeFolder();
    wire = join(folder, 'wire');
    execFileSync('gcc', ['-O1', '-o', wire, join(projectRoot(), 'test/agent/network/wire.c')]);
    // The time is in the middle of a key period, so that no keys change.
    offsetMs = KEY_PERIOD_MS / 2 - (Date.now() % KEY_PERIOD_MS);
    for (const host of hosts()) await open(host).applied();
    await distribute();
    one = await overlay.addTask(overlay.hosts[0], 'one', { secret: '10.77.3.11', front: '10.77.1.11' });
    two = await overlay.addTask(overlay.hosts[1], 'two', { secret: '10.77.3.12', front: '10.77.1.12' });
    await distribute();
    await overlay.serve(two, 80);
  });
  after(async () => {
    for (const encryption of encryptions.values()) await encryption.close();
    overlay?.remove();
  });

  /** Returns all packets on the network interface of a host during an action. */
  async function capture(host: TestHost, act: () => Promise<void>): Promise<Buffer> {
    const reader: ChildProcess = overlay.start(host.namespace, [wire, 'read', 'eth0']);
    const parts: Buffer[] = [];
    reader.stdout?.on('data', (part: Buffer) => parts.push(part));
    await eventually('the first packet', async () => parts.length > 0);
    await act();
    await new Promise((resolve) => setTimeout(resolve, 500));
    reader.kill('SIGKILL');
    return Buffer.concat(parts);
  }

  it('cannot be read on the wire, unlike another network', async () => {
    const plain = await capture(overlay.hosts[1], async () => {
      assert.equal(await ask(one, '10.77.1.12', `?${MARKER}`), 'two 10.77.1.11');
    });
    assert.ok(plain.includes(MARKER), 'the capture has no readable packets');
    const secret = await capture(overlay.hosts[1], async () => {
      assert.equal(await ask(one, '10.77.3.12', `?${MARKER}`), 'two 10.77.3.11');
    });
    assert.ok(!secret.includes(MARKER));
    // The ports 4790 and 4791 are those of the two devices.
    const ports = [0x12b6, 0x12b7].map((port) => Buffer.from([port >> 8, port & 255, port >> 8, port & 255]));
    assert.ok(ports.some((pair) => secret.includes(pair)));
  });

  it('uses the preferred device after both nodes have a handshake there', async () => {
    await eventually(
      'a route through one device',
      async () => (await usesDevice('skep-wg0')) || (await usesDevice('skep-wg1')),
    );
    await eventually('the preferred device', async () => {
      await Promise.all(hosts().map((host) => of(host).compare()));
      const period = Math.floor(clock.nowMs() / KEY_PERIOD_MS);
      return usesDevice(`skep-wg${period % 2}`);
    });
  });

  it('forwards packets up to the MTU, and reports the MTU to tasks', async () => {
    assert.match(await routeOf({ ...overlay.hosts[0], namespace: one.namespace }, '10.77.3.12'), /mtu 1420/);
    const send = (bytes: number) => inside(one.namespace, wire, 'send', '10.77.3.12', '9001', String(bytes));
    const received = await capture({ ...overlay.hosts[1], namespace: two.namespace }, () =>
      send(1420 - 28).then(() => undefined),
    );
    assert.ok(received.includes('U'.repeat(1420 - 28)));
    await assert.rejects(send(1420 - 27), /Message too long/);
    // Larger datagrams are fragmented, and a stream has full segments.
    await inside(one.namespace, 'busybox', 'ping', '-c', '1', '-W', '10', '-s', '8000', '10.77.3.12');
    writeFileSync(join(folder, 'million'), 'x'.repeat(1_000_000));
    overlay.start(two.namespace, ['busybox', 'httpd', '-f', '-p', '8081', '-h', folder]);
    await eventually('the end of a long stream', async () => {
      const page = await fetchPage(one.namespace, 'http://10.77.3.12:8081/million', 15);
      return page.length === 1_000_000;
    });
  });

  it('works while the nodes send through different devices, as when their clocks differ', async () => {
    const [host] = overlay.hosts;
    const other = (await usesDevice('skep-wg0')) ? 'skep-wg1' : 'skep-wg0';
    await inside(host.namespace, 'ip', 'route', 'replace', '10.77.3.12/32', 'dev', other, 'proto', '84');
    await inside(one.namespace, 'busybox', 'ping', '-c', '1', '-W', '10', '10.77.3.12');
    await of(host).compare();
  });

  it('loses no packets during a key change, and then uses the new keys', async () => {
    const before = hosts().map((host) => of(host).keys());
    const from = (await usesDevice('skep-wg0')) ? 'skep-wg0' : 'skep-wg1';
    const other = from === 'skep-wg0' ? 'skep-wg1' : 'skep-wg0';
    const ping = overlay.start(one.namespace, ['busybox', 'ping', '-i', '0.05', '10.77.3.12']);
    const lines: string[] = [];
    ping.stdout?.on('data', (data) => lines.push(String(data)));
    const ended = new Promise((resolve) => ping.once('close', resolve));
    // The nodes change their keys at different times, and others receive these later.
    offsetMs += KEY_PERIOD_MS - (clock.nowMs() % KEY_PERIOD_MS);
    for (const host of hosts()) {
      offsetMs += Math.max(0, keyDelayMs(host.nodeId) + 1_000 - (clock.nowMs() % KEY_PERIOD_MS));
      await of(host).compare();
      await new Promise((resolve) => setTimeout(resolve, 500));
      await distribute();
    }
    assert.ok(await usesDevice(from), 'the device with new keys is not used yet');
    offsetMs += IDLE_PHASE_MS;
    await eventually('the use of the new keys', async () => {
      await Promise.all(hosts().map((host) => of(host).compare()));
      return usesDevice(other);
    });
    await new Promise((resolve) => setTimeout(resolve, 1_000));
    ping.kill('SIGINT');
    await ended;
    const received = [...lines.join('').matchAll(/seq=(\d+)/g)].map(([, number]) => Number(number));
    assert.ok(received.length > 10, lines.join(''));
    // Only until the last response, as later packets were in transit when ping was stopped.
    assert.deepEqual(
      received,
      Array.from(received, (_, place) => place),
    );
    hosts().forEach((host, place) => {
      const [newest, older] = of(host).keys();
      assert.ok(!before[place]?.some(({ publicKey }) => publicKey === newest?.publicKey));
      assert.ok(before[place]?.some(({ publicKey }) => publicKey === older?.publicKey));
    });
  });

  it('continues with the same keys when the daemon restarts', async () => {
    const [host] = overlay.hosts;
    const keys = of(host).keys();
    await of(host).close();
    await open(host).applied();
    assert.deepEqual(of(host).keys(), keys);
    assert.equal(await ask(one, '10.77.3.12'), 'two 10.77.3.11');
    await distribute();
    assert.deepEqual(of(host).keys(), keys);
    assert.equal(await ask(one, '10.77.3.12'), 'two 10.77.3.11');
  });

  it('reads all peers of a large swarm, and removes those of unknown nodes', async () => {
    const [host] = overlay.hosts;
    const family =
      parseFamily((await sendAll(host.send, [getFamily('wireguard')]))[0]?.messages ?? []) ?? assert.fail();
    const countPeers = async () =>
      parseDevice((await sendAll(host.send, [getDevice(family, 'skep-wg0')]))[0]?.messages ?? [])?.peers
        .length;
    const additions = Array.from({ length: 200 }, (_, place) => {
      const allowed = Array.from({ length: 50 }, (_, task) => `10.78.${place}.${task}/32`);
      return setDevice(family, 'skep-wg0', { peers: [{ publicKey: keyText(randomBytes(32)), allowed }] });
    });
    await sendAll(host.send, additions);
    assert.equal(await countPeers(), 201);
    await of(host).compare();
    assert.equal(await countPeers(), 1);
  });

  it('refuses unencrypted packets, and repairs its configuration', async () => {
    const [sender, receiver] = overlay.hosts;
    const run = (host: TestHost, command: string) => inside(host.namespace, ...command.split(' '));
    const ping = () => inside(one.namespace, 'busybox', 'ping', '-c', '1', '-W', '3', '10.77.3.12');
    await run(sender, 'nft delete table inet skep_encryption');
    await run(sender, 'ip route replace 10.77.3.12/32 via 10.255.0.2 dev skep0 onlink');
    await assert.rejects(ping(), 'the receiver accepted an unencrypted packet');
    await run(receiver, 'nft delete table inet skep_encryption');
    await run(receiver, 'ip route replace 10.77.3.11/32 via 10.255.0.1 dev skep0 onlink');
    await ping();
    for (const host of [sender, receiver]) await of(host).compare();
    assert.ok((await usesDevice('skep-wg0')) || (await usesDevice('skep-wg1')));
    assert.equal(await ask(one, '10.77.3.12'), 'two 10.77.3.11');
    await run(sender, 'ip route replace 10.77.3.12/32 via 10.255.0.2 dev skep0 onlink');
    await assert.rejects(ping(), 'the sender sent an unencrypted packet');
    await run(sender, 'ip link delete skep-wg0');
    await of(sender).compare();
    await distribute();
    await eventually('the deleted device', async () => (await ask(one, '10.77.3.12')).startsWith('two'));
  });

  it('is unreachable if a node has no key, and never uses unencrypted packets', async () => {
    const given = networkState();
    const peers = given.peers.map((peer) =>
      peer.id === 'node2' ? { ...peer, encryptionKeys: undefined } : peer,
    ) as NetworkState['peers'];
    const [host] = overlay.hosts;
    host.network.apply({ ...given, peers });
    of(host).apply({ ...given, peers });
    await host.network.applied();
    await of(host).compare();
    await assert.rejects(routeOf(host, '10.77.3.12'), /Permission denied|prohibited/);
    await distribute();
    await eventually('a response', async () => (await ask(one, '10.77.3.12')).startsWith('two'));
  });

  it('removes all devices, tables and routes', async () => {
    const [host] = overlay.hosts;
    await of(host).removeAll();
    assert.doesNotMatch(await inside(host.namespace, 'ip', 'link'), /skep-wg/);
    assert.doesNotMatch(await inside(host.namespace, 'nft', 'list', 'tables'), /skep_encryption/);
    assert.doesNotMatch(await inside(host.namespace, 'ip', 'route'), /10\.77\.3\.12/);
  });
});
