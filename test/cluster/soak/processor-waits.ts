import { readdir, readFile } from 'node:fs/promises';
import { inspectHost } from '../../../playground/boot.ts';
import { readHierarchies } from '../../../playground/cgroup.ts';
import { hostPaths } from '../../../playground/core/names.ts';
import type { TrialEvent } from '../network-verdict.ts';
import type { TestCluster } from '../test-cluster.ts';
import { starvations, type Wait } from './starvation.ts';

const INTERVAL_MS = 1_000;

/** Measures how long daemons were ready to run without a processor, because of other load on the machine. */
export interface ProcessorWaits {
  /** Returns the periods in which a host was as unresponsive as a lost one. */
  starvations(): readonly TrialEvent[];
  close(): void;
}

/** Returns how long each thread of a process has waited for a processor (the second number of schedstat). */
async function readThreads(pid: number): Promise<ReadonlyMap<string, number>> {
  const threads = await readdir(`/proc/${pid}/task`).catch(() => []);
  const waits = threads.map(async (thread) => {
    const text = await readFile(`/proc/${pid}/task/${thread}/schedstat`, 'utf8').catch(() => '');
    return [thread, Number(text.split(' ')[1] ?? 0) / 1e6] as const;
  });
  return new Map(await Promise.all(waits));
}

/** Measures every second until it is closed. */
export function watchProcessorWaits(cluster: TestCluster): ProcessorWaits {
  const waits: Wait[] = [];
  const last = new Map<string, { readonly atMs: number; readonly threads: ReadonlyMap<string, number> }>();
  async function sample(host: string): Promise<void> {
    const { daemon } = await inspectHost(await readHierarchies(), hostPaths(cluster.name, host));
    const threads = daemon === undefined ? new Map<string, number>() : await readThreads(daemon.pid);
    const before = last.get(host);
    const atMs = Date.now();
    last.set(host, { atMs, threads });
    const added = [...threads].map(
      ([thread, waitedMs]) => waitedMs - (before?.threads.get(thread) ?? waitedMs),
    );
    waits.push({ host, startMs: before?.atMs ?? atMs, endMs: atMs, waitedMs: Math.max(0, ...added) });
  }
  let isClosed = false;
  async function watch(): Promise<void> {
    while (!isClosed) {
      await Promise.all(cluster.hosts.map((host) => sample(host).catch(() => undefined)));
      await new Promise((resolve) => setTimeout(resolve, INTERVAL_MS));
    }
  }
  void watch();
  return {
    starvations: () => starvations(waits),
    close() {
      isClosed = true;
    },
  };
}
