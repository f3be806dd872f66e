import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { projectRoot } from '../../platform/project.ts';
import { requireCommand } from '../../playground/command.ts';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { execInHost, killHost, spawnInHost, startHost, stopHost } from '../../playground/playground.ts';
import {
  ask,
  awaitUp,
  bringUp,
  eventually,
  nodeOf,
  pause,
  requireSkep,
  type TestCluster,
} from '../cluster/test-cluster.ts';
import { skipWithoutWireguard } from '../harness/wireguard.ts';

const MARKER = 'this-must-not-be-read';
const DOMAIN = 'web.example';
const LARGE_BYTES = 300_000;
const TIMEOUT_MS = 300_000;

describe('a swarm that encrypts all traffic between its nodes', { skip: skipWithoutWireguard() }, () => {
  let cluster: TestCluster;
  let wire: string;

  const manage = (line: string) => requireSkep(cluster, 'h1', ...line.split(' '));
  const addressOf = (host: string) => cluster.state.hosts.find((each) => each.host === host)?.address ?? '';
  async function shell(host: string, script: string): Promise<string> {
    const ended = await execInHost(cluster.name, host, ['sh', '-c', script], { timeoutMs: TIMEOUT_MS });
    assert.equal(ended.exitCode, 0, `${script}: ${ended.stderr}`);
    return ended.stdout;
  }
  const dropOnWorker = (rule: string) =>
    shell(
      'h2',
      `nft 'add table inet own; add chain inet own input { type filter hook input priority 0; }; add rule inet own input ${rule} drop'`,
    );
  const stage = () => ask(cluster, async (call) => (await call.getCluster({})).encryptionStage ?? 'off');
  const untilStage = (wanted: string) =>
    eventually(`the stage ${wanted} on all nodes`, async () => {
      const nodes = await Promise.all(cluster.hosts.map((host) => nodeOf(cluster, host)));
      const reports = nodes.map(({ description }) => description?.encryption);
      return reports.every((report) => (report?.stage ?? 'off') === wanted) ? '' : JSON.stringify(reports);
    });
  const unreachedOf = async (host: string) =>
    (await nodeOf(cluster, host)).description?.encryption?.unreachedNodeIds;

  /** Sends a request with the marker through the manager to the task on the worker, which answers with it. */
  async function requestByHttps(): Promise<void> {
    const url = `--resolve ${DOMAIN}:443:${addressOf('h1')} https://${DOMAIN}/marker?${MARKER}`;
    assert.equal(await shell(CLIENT_HOST, `curl -sSfk -m 60 ${url}`), MARKER);
  }
  async function download(): Promise<void> {
    const bytes = await shell(CLIENT_HOST, `curl -sSf -m 60 ${addressOf('h1')}:8080/large | wc -c`);
    assert.equal(Number(bytes), LARGE_BYTES);
  }
  const untilServed = () => eventually('an answer of the task', () => requestByHttps().then(() => ''));

  /** Returns the Ethernet frames of the worker's link during an action. */
  async function capture(act: () => Promise<unknown>): Promise<Buffer> {
    const reader = await spawnInHost(cluster.name, 'h2', [
      'sh',
      '-c',
      `echo $$ >/run/wire; exec ${wire} read eth0`,
    ]);
    const parts: Buffer[] = [];
    reader.stdout?.on('data', (part: Buffer) => parts.push(part));
    const closed = once(reader, 'close');
    await eventually('the capture runs', async () => (parts.length > 0 ? '' : 'no output'));
    try {
      await act();
      // The reader has all packets of the action when it has this later one.
      await eventually('the end of the capture', async () => {
        await shell('h2', `${wire} send ${addressOf('h1')} 9 100`);
        return Buffer.concat(parts).includes('U'.repeat(100)) ? '' : 'no last packet';
      });
    } finally {
      await shell('h2', 'kill $(cat /run/wire)');
      await closed;
    }
    return Buffer.concat(parts);
  }

  /** Reports whether a packet between the two nodes has this protocol and destination port. */
  function hasPacketTo(frames: Buffer, protocol: 'tcp' | 'udp', port: number): boolean {
    const bytesOf = (...hosts: string[]) =>
      Buffer.from(hosts.flatMap((host) => addressOf(host).split('.').map(Number)));
    // The addresses end an IPv4 header of 20 bytes, whose tenth is the protocol.
    return [bytesOf('h1', 'h2'), bytesOf('h2', 'h1')].some((pair) => {
      for (let at = frames.indexOf(pair); at >= 0; at = frames.indexOf(pair, at + 1))
        if (frames[at - 3] === { tcp: 6, udp: 17 }[protocol] && frames.readUInt16BE(at + 10) === port)
          return true;
      return false;
    });
  }

  /**
   * Sends up to 120 requests a second during an action, to the published port and by HTTPS. Returns what `hey` reports.
   * More clients at once would overflow the queue of the task's server.
   */
  async function underLoad(act: () => Promise<unknown>): Promise<readonly string[]> {
    const targets = [
      `http://${addressOf('h1')}:8080/marker`,
      `-host ${DOMAIN} https://${addressOf('h1')}/marker`,
    ];
    const clients = await Promise.all(
      targets.map(async (target, place) => {
        const script = `echo $$ >/run/hey${place}; exec hey -z 1h -c 4 -q 15 -t 60 ${target}`;
        const child = await spawnInHost(cluster.name, CLIENT_HOST, ['sh', '-c', script]);
        const parts: Buffer[] = [];
        child.stdout?.on('data', (part: Buffer) => parts.push(part));
        return { output: once(child, 'close').then(() => Buffer.concat(parts).toString()) };
      }),
    );
    try {
      await pause(5_000);
      await act();
      await pause(5_000);
    } finally {
      await shell(CLIENT_HOST, 'kill -INT $(cat /run/hey0 /run/hey1)');
    }
    return Promise.all(clients.map(({ output }) => output));
  }
  function assertAllAnswered(reports: readonly string[], say: (text: string) => void): void {
    for (const report of reports) {
      say(report.match(/(Slowest:|Requests\/sec:|\[200\]).*/g)?.join(', ') ?? '');
      assert.deepEqual(
        report.match(/^ +\[\d+\]\t.*/gm)?.map((line) => /\d+/.exec(line)?.[0]),
        ['200'],
        report,
      );
    }
  }

  before(async () => {
    cluster = await bringUp('encrypted', {
      managers: 1,
      workers: 1,
      daemonOptions: ['--dashboard', '0.0.0.0:8443'],
    });
    wire = join(cluster.folder, 'wire');
    execFileSync('gcc', ['-O1', '-o', wire, join(projectRoot(), 'test/agent/network/wire.c')]);
    const site = join(cluster.folder, 'site');
    mkdirSync(site);
    writeFileSync(join(site, 'marker'), MARKER);
    writeFileSync(join(site, 'large'), 'x'.repeat(LARGE_BYTES));
    await manage(
      `service create -d --name web --constraint node.hostname==h2 --domain ${DOMAIN}:80 --publish 8080:80 ` +
        `--mount type=bind,source=${site},target=/site hello-web:1 httpd -f -p 80 -h /site`,
    );
    await awaitUp(cluster, 'web', 1);
    await untilServed();
  });
  after(() => cluster?.close());

  it('starts from a swarm in which a request by HTTPS can be read between the nodes', async () => {
    const frames = await capture(requestByHttps);
    assert.ok(frames.includes(MARKER));
    assert.ok(hasPacketTo(frames, 'udp', 4789));
  });

  for (const [what, rule] of [
    ['the ports of WireGuard', 'udp dport { 4790, 4791 }'],
    ['the packets inside WireGuard', 'iifname "skep-wg*"'],
  ] as const) {
    it(`does not switch while a firewall drops ${what}, and names the node`, async () => {
      await dropOnWorker(rule);
      await manage('swarm update --encrypt --detach');
      await untilStage('accepted');
      await pause(15_000);
      assert.equal(await stage(), 'accepted');
      assert.deepEqual(await unreachedOf('h2'), [(await nodeOf(cluster, 'h1')).id]);
      await requestByHttps();
      await manage('swarm update --encrypt=false --detach');
      await untilStage('off');
      await shell('h2', 'nft delete table inet own');
    });
  }

  it('is switched on under load, and no request fails', async (test) => {
    const reports = await underLoad(async () => {
      await manage('swarm update --encrypt --detach');
      await untilStage('required');
    });
    assertAllAnswered(reports, (text) => test.diagnostic(text));
  });

  it('hides requests, and delivers full segments of a task that started before', async () => {
    const frames = await capture(() => requestByHttps().then(download));
    assert.ok(frames.length > LARGE_BYTES);
    assert.ok(!frames.includes(MARKER) && !frames.includes('x'.repeat(100)));
    assert.ok(!hasPacketTo(frames, 'udp', 4789));
  });

  it('works while the nodes send through different devices, as when their clocks differ', async () => {
    const route = (await shell('h2', 'ip route show proto 84')).trim();
    await shell('h2', `ip route replace ${route.replace(/wg(\d)/, (_, id) => `wg${1 - id}`)} proto 84`);
    await shell('h2', `ping -c 1 -W 5 ${(await nodeOf(cluster, 'h1')).routerAddress}`);
  });

  it('hides the copy of an image and the move of a volume', async () => {
    const root = join(cluster.folder, 'root');
    mkdirSync(root);
    writeFileSync(join(root, 'marker'), MARKER);
    const archive = join(cluster.folder, 'marked.tar');
    await requireCommand(['cp', join(cluster.folder, 'hello-web-1.tar'), archive]);
    await requireCommand(['tar', '-C', root, '-rf', archive, 'marker']);
    await manage(`image import ${archive} marked:1`);
    await manage('volume create data --node h1');
    const mount = '--mount source=data,target=/data --stop-grace-period 0s';
    await manage(`service create -d --name db ${mount} marked:1 sleep 100000`);
    await awaitUp(cluster, 'db', 1);
    await manage('exec db.1 busybox cp /marker /data/marker');
    const frames = await capture(async () => {
      await manage('service move db --to h2 --detach');
      const worker = (await nodeOf(cluster, 'h2')).id;
      await eventually('the task on the worker', async () =>
        (await awaitUp(cluster, 'db', 1))[0]?.nodeId === worker
          ? ''
          : await manage('service ps --no-trunc db'),
      );
    });
    assert.equal(await manage('exec db.1 cat /marker /data/marker'), MARKER + MARKER);
    assert.ok(!frames.includes(MARKER));
    assert.ok(!hasPacketTo(frames, 'tcp', 7946));
    await manage('service rm db');
  });

  it('passes requests for the domain of the dashboard inside WireGuard', async () => {
    await shell('h1', 'echo a-long-enough-password | skep dashboard user add admin --role operator');
    await manage('swarm update --dashboard-domain skep.example');
    const request = `curl -sSk --resolve skep.example:443:${addressOf('h2')} https://skep.example/ | grep -q 'Log in'`;
    const frames = await capture(() => eventually('the page', () => shell(CLIENT_HOST, request)));
    assert.ok(!hasPacketTo(frames, 'tcp', 8443));
  });

  it('accepts neither plain packets of the overlay nor transfers from outside', async () => {
    const counter = 'add table ip count; add chain ip count input { type filter hook input priority 10; }';
    const rules = ['udp dport 4789 iifname eth0', 'tcp dport 7946 iifname eth0', 'udp dport 9'];
    await shell(
      'h2',
      `nft '${[counter, ...rules.map((rule) => `add rule ip count input ${rule} counter`)].join('; ')}'`,
    );
    const worker = addressOf('h2');
    await shell(
      'h1',
      `${wire} send ${worker} 4789 100; ! curl -sm 3 ${worker}:7946 && ${wire} send ${worker} 9 100`,
    );
    const counts = (await shell('h2', 'nft list table ip count')).match(/packets \d+/g);
    assert.deepEqual(counts, ['packets 0', 'packets 0', 'packets 1']);
  });

  it('stays encrypted without its daemons and without its rules', async () => {
    const frames = await capture(async () => {
      await killHost(cluster.name, 'h2');
      await requestByHttps();
      await shell('h2', 'nft flush ruleset');
      await shell(
        'h2',
        `ping -c 1 -W 30 -p ${Buffer.from('pinged').toString('hex')} ${(await nodeOf(cluster, 'h1')).routerAddress}`,
      );
      await startHost(cluster.name, 'h2');
      await eventually('the rules', () => shell('h2', 'nft list table inet skep_encryption >/dev/null'));
      await untilServed();
    });
    assert.ok(!frames.includes('pinged'));
    assert.ok(!frames.includes(MARKER) && !hasPacketTo(frames, 'udp', 4789));
  });

  it('restores WireGuard devices that another program has deleted', async () => {
    const frames = await capture(async () => {
      await shell('h2', 'ip link delete skep-wg0; ip link delete skep-wg1');
      await untilServed();
    });
    assert.ok(!frames.includes(MARKER) && !hasPacketTo(frames, 'udp', 4789));
  });

  it('reaches a node again after a power failure, with new keys', async () => {
    await stopHost(cluster.name, 'h2');
    await startHost(cluster.name, 'h2');
    const frames = await capture(untilServed);
    assert.ok(!frames.includes(MARKER) && !hasPacketTo(frames, 'udp', 4789));
  });

  it('is switched off under load, and leaves nothing behind', async (test) => {
    const reports = await underLoad(async () => {
      await manage('swarm update --encrypt=false --detach');
      await untilStage('off');
    });
    assertAllAnswered(reports, (text) => test.diagnostic(text));
    await download();
    for (const host of cluster.hosts)
      assert.doesNotMatch(await shell(host, 'ip address; ip route; nft list tables'), /247\.83|skep_/);
  });
});
