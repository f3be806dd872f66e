// Scrapes of a node with many containers: their duration, and their cost for the daemon.
import { execFile } from 'node:child_process';
import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';

import { residentBytes } from './memory/processes.ts';
import { inOwnNetwork } from './own-network.ts';
import { makeRootfs, packRootfs } from './rootfs.ts';
import { type SkepNode, startSkepNode } from './skep-node.ts';
import { summarize } from './statistics.ts';

const CONTAINERS = 500;
const STARTS_AT_ONCE = 20;
const SCRAPES = 40;
/** Long enough to release temporary memory. */
const SETTLE_MS = 15_000;
const SLEEP = ['/bin/sleep', '1000000'];
const URL = 'http://127.0.0.1:9323/metrics';
const NS_PER_MS = 1e6;
const run = promisify(execFile);

/** Reads the processor time of all threads (the first number in proc_pid_schedstat). */
async function processorMs(pid: number): Promise<number> {
  const threads = await readdir(`/proc/${pid}/task`);
  const texts = await Promise.all(
    threads.map((thread) => readFile(`/proc/${pid}/task/${thread}/schedstat`, 'utf8').catch(() => '0')),
  );
  return texts.reduce((sum, text) => sum + Number.parseInt(text, 10) / NS_PER_MS, 0);
}

interface Scrape {
  readonly ms: number;
  readonly bytes: number;
}

/** Scrapes a node in its network namespace, over a new connection. */
async function scrape(pid: number): Promise<Scrape> {
  const curl = ['curl', '-sS', '--fail', '-o', '/dev/null', '-w', '%{time_total} %{size_download}'];
  const accept = ['-H', 'Accept: application/openmetrics-text'];
  const { stdout } = await run('nsenter', ['-t', String(pid), '-n', ...curl, ...accept, URL]);
  const [seconds = Number.NaN, bytes = Number.NaN] = stdout.split(' ').map(Number);
  return { ms: seconds * 1_000, bytes };
}

/** Starts a node that measures the longest event loop turn of its main thread. */
async function startMeasuredNode(folder: string) {
  const file = join(folder, 'longest-turn');
  const watch = pathToFileURL(join(import.meta.dirname, 'metrics', 'longest-turn.js')).href;
  process.env.NODE_OPTIONS = `--import=${watch}`;
  process.env.SKEP_BENCH_TURNS = file;
  const node = await startSkepNode(folder, packRootfs(await makeRootfs(folder)));
  const longestTurnMs = async (): Promise<number> => {
    await rm(file, { force: true });
    process.kill(node.daemonPid, 'SIGUSR2');
    for (;;) {
      const text = await readFile(file, 'utf8').catch(() => '');
      if (text !== '') return Number(text);
      await sleep(1);
    }
  };
  return { node, longestTurnMs };
}

async function fill(node: SkepNode): Promise<void> {
  for (let count = 0; count < CONTAINERS; count += STARTS_AT_ONCE) {
    await Promise.all(Array.from({ length: STARTS_AT_ONCE }, () => node.start(SLEEP)));
  }
  await sleep(SETTLE_MS);
}

export async function benchMetrics(): Promise<void> {
  await inOwnNetwork('metrics', async (folder) => {
    const { node, longestTurnMs } = await startMeasuredNode(folder);
    try {
      await fill(node);
      const residentBefore = await residentBytes(node.daemonPid);
      const first = await scrape(node.daemonPid);
      const [waitedMs, spentMs, turnsMs]: [number[], number[], number[]] = [[], [], []];
      for (let round = 0; round < SCRAPES; round++) {
        await longestTurnMs();
        const before = await processorMs(node.daemonPid);
        waitedMs.push((await scrape(node.daemonPid)).ms);
        spentMs.push((await processorMs(node.daemonPid)) - before);
        turnsMs.push(await longestTurnMs());
      }
      console.log(
        `a scrape of a node with ${CONTAINERS} containers (${(first.bytes / 1e3).toFixed(0)} KB), ms`,
      );
      console.log(`  duration of the request                ${summarize(waitedMs)}   goal: 50`);
      console.log(`  processor time of the daemon           ${summarize(spentMs)}`);
      console.log(`  longest event loop turn of the daemon  ${summarize(turnsMs)}   goal: 10`);
      const grownBytes = (await residentBytes(node.daemonPid)) - residentBefore;
      console.log(`  duration of the first scrape           ${first.ms.toFixed(1)}`);
      await sleep(SETTLE_MS);
      const keptBytes = (await residentBytes(node.daemonPid)) - residentBefore;
      const [before, grown, kept] = [residentBefore, grownBytes, keptBytes].map((bytes) =>
        (bytes / 1e6).toFixed(1),
      );
      console.log(
        `  memory of the daemon, MB: ${before} before, ${grown} more at the end, ${kept} more after a pause`,
      );
    } finally {
      await node.close();
    }
  });
}
