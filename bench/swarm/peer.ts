import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { groupProcesses, readHierarchies } from '../../playground/cgroup.ts';
import { CGROUP_ROOT, hostPaths } from '../../playground/core/names.ts';

/** More frequent requests would affect the result on two cores. */
const POLL_MS = 20;
export const TIMEOUT_MS = 600_000;

export interface RunningTask {
  readonly host: string;
  readonly image: string;
}

/** A swarm of Skep or Docker on test hosts, which is used with the same commands. */
export interface Peer {
  readonly name: 'skep' | 'docker';
  readonly playground: string;
  readonly hosts: readonly string[];
  /** Two images on every host, which differ in one file. */
  readonly images: readonly [string, string];
  /** Runs a command on the manager. */
  run(...words: readonly string[]): Promise<unknown>;
  /** Returns the number of running tasks of a service. */
  running(service: string): Promise<number>;
  /** Lists the running tasks of a service, except those that are being stopped. */
  tasks(service: string): Promise<readonly RunningTask[]>;
  /** Returns when the last update of a service completed; undefined during an update. */
  updatedAtMs(service: string): Promise<number | undefined>;
  readyHosts(): Promise<number>;
  close(): Promise<void>;
}

/** Calls `count` until it returns at least `wanted`. */
export async function untilCount(
  what: string,
  wanted: number,
  count: () => Promise<number>,
  pollMs = POLL_MS,
): Promise<void> {
  const deadlineMs = Date.now() + TIMEOUT_MS;
  for (;;) {
    const found = await count();
    if (found >= wanted) return;
    if (Date.now() > deadlineMs) throw new Error(`${what}: ${found} of ${wanted}`);
    await sleep(pollMs);
  }
}

/** Waits until all processes of containers have ended. */
export async function untilEmpty({ playground, hosts }: Peer): Promise<void> {
  const hierarchies = await readHierarchies();
  const groups = hosts.map((host) => `${hostPaths(playground, host).cgroup}/containers`);
  await untilCount('hosts without containers', hosts.length, async () => {
    const processes = await Promise.all(groups.map((group) => groupProcesses(hierarchies, group)));
    return processes.filter(({ length }) => length === 0).length;
  });
}

/** Returns the processor time of all hosts of a playground in seconds. */
export async function processorSeconds(playground: string): Promise<number> {
  for (const { mountPoint, version } of await readHierarchies()) {
    const group = join(mountPoint, CGROUP_ROOT, playground);
    const file = version === 1 ? 'cpuacct.usage' : 'cpu.stat';
    const text = await readFile(join(group, file), 'utf8').catch(() => '');
    if (text !== '')
      return version === 1 ? Number(text) / 1e9 : Number(/usage_usec (\d+)/.exec(text)?.[1]) / 1e6;
  }
  return Number.NaN;
}
