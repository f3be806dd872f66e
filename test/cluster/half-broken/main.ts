// Breaks a part of a server under requests: `node dist/test/cluster/half-broken/main.js [--minutes N] [ROW…]`.
// Each row has a swarm of its own. `--minutes` is the length of the harmless faults. Slow requests are only printed.

import assert from 'node:assert/strict';
import { readFile, readlink } from 'node:fs/promises';
import { parseArgs } from 'node:util';
import { signalProcess } from '../../../agent/network/ingress/haproxy-process.ts';
import { readPids } from '../../../platform/host-facts/port-holders.ts';
import { hostPaths } from '../../../playground/core/names.ts';
import { cutHostPartly, freezeHost, killHost, pauseHost, thawHost } from '../../../playground/playground.ts';
import { buildFor } from '../gaps.ts';
import { bringUp, containersOf, formatContainer, pause, type TestCluster, tasksOf } from '../test-cluster.ts';
import { delayHost } from './delay.ts';
import { type Scene, startScene } from './scene.ts';
import type { Attempt } from './visitor.ts';

const SETTLE_MS = 10_000;
const SLOW_MS = 900;
/** Long enough for a message, and for a second one that must not come. */
const FAULT_MS = 110_000;

interface Row {
  /** A fault of the control plane costs no request, and a harmless one causes no election or restart either. */
  readonly kind: 'control' | 'traffic' | 'harmless';
  readonly cause: (cluster: TestCluster, untilMs: number) => Promise<unknown>;
  /** Matches the kind and summary of the only message. */
  readonly message?: RegExp;
  readonly mayFail?: Attempt['kind'];
  /** The share of requests that may fail, because TCP itself needs more than their time for some. */
  readonly lostShare?: number;
  readonly timeoutMs?: number;
}

async function freezeTask(cluster: TestCluster): Promise<void> {
  const ids = (await tasksOf(cluster, 'web')).map(({ id }) => id);
  const container = (await containersOf(cluster)).find(({ id, host }) => ids.includes(id) && host === 'h3');
  const pid = container?.pid ?? assert.fail();
  // The server is a child of the first process.
  const namespaceOf = (one: number) => readlink(`/proc/${one}/ns/pid`);
  const namespace = await namespaceOf(pid);
  assert.notEqual(namespace, await namespaceOf(process.pid));
  for (const other of await readPids())
    if ((await namespaceOf(other).catch(() => '')) === namespace) signalProcess(other, 'SIGSTOP');
}

function losePackets(lossPercent: number): Row['cause'] {
  return async ({ name, hosts }) => {
    for (const host of hosts)
      for (const peer of hosts.filter((other) => other > host))
        await cutHostPartly(name, host, { peer, lossPercent });
  };
}

async function pauseDisk({ name }: TestCluster, untilMs: number): Promise<void> {
  while (Date.now() < untilMs) {
    await freezeHost(name, 'h1');
    await pause(2_000);
    await thawHost(name, 'h1');
    await pause(15_000);
  }
}

async function keepBuilding(cluster: TestCluster, untilMs: number): Promise<void> {
  while (Date.now() < untilMs) await buildFor(cluster, 'h1', 60_000);
}

const ROWS: Readonly<Record<string, Row>> = {
  'db-daemon-killed': { kind: 'control', cause: ({ name }) => killHost(name, 'h5'), message: /h5/ },
  'db-daemon-paused': { kind: 'control', cause: ({ name }) => pauseHost(name, 'h5'), message: /h5/ },
  'app-daemon-killed': { kind: 'control', cause: ({ name }) => killHost(name, 'h4'), message: /h4/ },
  'link-to-leader': {
    kind: 'control',
    cause: ({ name }) => cutHostPartly(name, 'h5', { peer: 'h1' }),
    message: /h1.*h5|h5.*h1/,
  },
  'leader-port': {
    kind: 'control',
    cause: ({ name }) => cutHostPartly(name, 'h1', { direction: 'inbound', port: 2377 }),
  },
  'leader-disk': { kind: 'control', cause: ({ name }) => freezeHost(name, 'h1'), message: /disk.*h1/ },
  'worker-disk': { kind: 'control', cause: ({ name }) => freezeHost(name, 'h4'), message: /disk.*h4/ },
  link: {
    kind: 'traffic',
    cause: ({ name }) => cutHostPartly(name, 'h4', { peer: 'h3' }),
    message: /h3.*h4|h4.*h3/,
  },
  overlay: {
    kind: 'traffic',
    cause: ({ name }) => cutHostPartly(name, 'h3', { direction: 'inbound', port: 4789 }),
    message: /h3/,
  },
  'frozen-task': { kind: 'traffic', cause: freezeTask, message: /web/, mayFail: 'port' },
  // After a lost SYN, TCP waits 3 s for the next lost packet.
  'loss-2': { kind: 'harmless', cause: losePackets(2), timeoutMs: 15_000 },
  'loss-10': { kind: 'harmless', cause: losePackets(10), lostShare: 0.01 },
  'delay-80': { kind: 'harmless', cause: ({ name }) => delayHost(name, 'h5', 80) },
  'delay-320': { kind: 'harmless', cause: ({ name }) => delayHost(name, 'h5', 320) },
  'disk-pauses': { kind: 'harmless', cause: pauseDisk },
  build: { kind: 'harmless', cause: keepBuilding },
};

async function countElections({ name, hosts }: TestCluster): Promise<number> {
  const logs = await Promise.all(hosts.map((host) => readFile(hostPaths(name, host).log, 'utf8')));
  const count = logs.join().split('This manager leads.').length - 1;
  assert.ok(count > 0, 'the logs show the first election');
  return count;
}

/** Prints the figures of a row, and returns what is wrong with them. */
function judge(row: Row, { attempts, messages }: Scene, faultAtMs: number): readonly string[] {
  const counted = attempts.filter(({ kind, atMs }) => {
    const maySettle = kind === 'change' ? row.kind === 'control' : row.kind === 'traffic';
    return atMs >= faultAtMs + (maySettle ? SETTLE_MS : 0);
  });
  const problems = counted.some(({ kind }) => kind === 'change') ? [] : ['no change has ended'];
  for (const [kind, all] of Map.groupBy(counted, (attempt) => attempt.kind)) {
    const failed = all.filter(({ isGood }) => !isGood);
    const slow = all.filter(({ isGood, tookMs }) => isGood && tookMs > SLOW_MS);
    console.log(`  ${kind}: of ${all.length}, ${failed.length} failed and ${slow.length} were slow`);
    const times = failed
      .slice(0, 10)
      .map(({ atMs, tookMs }) => `${Math.round((atMs - faultAtMs) / 1_000)} s (it took ${tookMs} ms)`);
    if (failed.length > all.length * (row.lostShare ?? 0) && kind !== row.mayFail)
      problems.push(`${kind} failed after ${times.join(', ')}`);
  }
  const texts = messages.map(({ name, summary }) => `${name}: ${summary}`);
  for (const text of texts) console.log(`  ${text}`);
  const isTold =
    row.message === undefined ? texts.length === 0 : texts.length === 1 && row.message.test(texts.join());
  return isTold ? problems : [...problems, `expected ${row.message ?? 'no message'}`];
}

async function runRow(row: Row, durationMs: number): Promise<readonly string[]> {
  const cluster = await bringUp('half', { managers: 3, workers: 2, hasDisks: true });
  try {
    const scene = await startScene(cluster, row.timeoutMs);
    const [elections, containers] = [await countElections(cluster), await containersOf(cluster)];
    const faultAtMs = Date.now();
    await Promise.all([row.cause(cluster, faultAtMs + durationMs), pause(durationMs)]).finally(scene.stop);
    const problems = judge(row, scene, faultAtMs);
    if (row.kind !== 'harmless') return problems;
    const running = (await containersOf(cluster)).map(formatContainer);
    const ended = containers.map(formatContainer).filter((container) => !running.includes(container));
    const more = (await countElections(cluster)) - elections;
    return [
      ...problems,
      ...ended.map((container) => `ended: ${container}`),
      ...(more === 0 ? [] : [`${more} elections`]),
    ];
  } finally {
    await cluster.close();
  }
}

const { values, positionals } = parseArgs({
  options: { minutes: { type: 'string', default: '10' } },
  allowPositionals: true,
});
for (const name of positionals.length === 0 ? Object.keys(ROWS) : positionals) {
  const row = ROWS[name] ?? assert.fail(`the rows are ${Object.keys(ROWS).join(', ')}`);
  console.log(name);
  const problems = await runRow(row, row.kind === 'harmless' ? Number(values.minutes) * 60_000 : FAULT_MS);
  for (const problem of problems) console.log(`  WRONG: ${problem}`);
  if (problems.length > 0) process.exitCode = 1;
}
