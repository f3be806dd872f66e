// The cost of health checks of many containers, and their effect on the start of other containers.
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { healthCheck } from '../test/samples/container.ts';
import { processorTimeOf, residentBytes } from './memory/processes.ts';
import { inOwnNetwork } from './own-network.ts';
import { makeRootfs, packRootfs } from './rootfs.ts';
import { type SkepNode, startSkepNode } from './skep-node.ts';
import { summarize, timed } from './statistics.ts';

const CONTAINERS = Number(process.env.SKEP_BENCH_HEALTH_CONTAINERS ?? 1000);
const STARTS_AT_ONCE = 20;
/** No checks for comparison, Docker's default, and a shorter interval. */
const INTERVALS_MS = [0, 30_000, 10_000];
const SETTLE_MS = 10_000;
/** Twice the longest interval. */
const MEASURE_MS = 60_000;
const TIMED_STARTS = 40;
const PAUSE_BETWEEN_STARTS_MS = 100;

function percent(seconds: number, elapsedMs: number): string {
  return ((seconds / elapsedMs) * 100_000).toFixed(1);
}

async function startAll(node: SkepNode, intervalMs: number): Promise<void> {
  const health = healthCheck({ intervalMs });
  for (let count = 0; count < CONTAINERS; count += STARTS_AT_ONCE) {
    await Promise.all(
      Array.from({ length: STARTS_AT_ONCE }, () =>
        node.start(['/bin/sleep', '1000000'], intervalMs === 0 ? undefined : health),
      ),
    );
  }
}

async function measure(folder: string, tar: Uint8Array, intervalMs: number): Promise<void> {
  const node = await startSkepNode(folder, tar);
  try {
    await startAll(node, intervalMs);
    await sleep(SETTLE_MS);
    const pids = [node.daemonPid, node.keeperPid];
    const before = await Promise.all(pids.map(processorTimeOf));
    const elapsedMs = await timed(() => sleep(MEASURE_MS));
    const after = await Promise.all(pids.map(processorTimeOf));
    const [daemon, keeper, programs] = [
      (after[0]?.own ?? 0) - (before[0]?.own ?? 0),
      (after[1]?.own ?? 0) - (before[1]?.own ?? 0),
      (after[1]?.children ?? 0) - (before[1]?.children ?? 0),
    ].map((seconds) => percent(seconds, elapsedMs));
    const resident = await Promise.all(pids.map(residentBytes));
    const starts: number[] = [];
    for (let index = 0; index < TIMED_STARTS; index++) {
      starts.push(await timed(() => node.run(['/bin/true'])));
      await sleep(PAUSE_BETWEEN_STARTS_MS);
    }
    const [daemonMegabytes, keeperMegabytes] = resident.map((bytes) => (bytes / 1e6).toFixed(0));
    const title = intervalMs === 0 ? 'no checks' : `every ${intervalMs / 1000} s`;
    console.log(
      `  ${title.padEnd(12)} processor, % of one core: daemon ${daemon}, keeper ${keeper}, checks ${programs}; ` +
        `memory, MB: ${daemonMegabytes} + ${keeperMegabytes}; start of another container, ms: ${summarize(starts)}`,
    );
  } finally {
    await node.close();
  }
}

/** Prints the processor time and memory for health checks of 1,000 containers, and the duration of another container. */
export async function benchHealth(): Promise<void> {
  await inOwnNetwork('health', async (folder) => {
    const tar = packRootfs(await makeRootfs(folder));
    console.log(`health checks of ${CONTAINERS} containers`);
    for (const intervalMs of INTERVALS_MS) {
      const nodeFolder = join(folder, String(intervalMs));
      await mkdir(nodeFolder);
      await measure(nodeFolder, tar, intervalMs);
    }
  });
}
