import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { tryOr } from '../../../lib/errors.ts';
import { readHierarchies } from '../../../playground/cgroup.ts';
import { hostPaths } from '../../../playground/core/names.ts';
import type { TestCluster } from '../test-cluster.ts';

export const DATA_FOLDER = '/var/lib/postgresql/data';
const OVERLAP_POLL_MS = 100;

/** A process of a test host, with its PID on the machine. */
export interface HostProcess {
  readonly pid: number;
  readonly words: readonly string[];
}

/** A container with PostgreSQL. */
export interface Server {
  readonly pid: number;
  /** Identifies the folder with its data, whatever name this has. */
  readonly folder: string;
  readonly processes: () => readonly HostProcess[];
}

/** What the kernel says about the test hosts. Synchronous, because some steps are over within moments. */
export interface Processes {
  /** Returns the processes of a host outside its containers. */
  programsOn(host: string): readonly HostProcess[];
  serversOn(host: string): readonly Server[];
  /** Returns a server that runs on the folder that a host has for a volume. */
  serverOf(host: string, volume: string): Server | undefined;
}

/** Returns an empty text if the file has vanished, as those of a process can at any time. */
export function textOf(path: string): string {
  return tryOr(() => readFileSync(path, 'utf8'), '');
}

function subgroupsOf(group: string): readonly string[] {
  const entries = tryOr(() => readdirSync(group, { withFileTypes: true }), []);
  return entries.filter((entry) => entry.isDirectory()).map(({ name }) => join(group, name));
}

function pidsIn(group: string): readonly number[] {
  return textOf(join(group, 'cgroup.procs')).split('\n').filter(Boolean).map(Number);
}

function processesIn(group: string): readonly HostProcess[] {
  return pidsIn(group).map((pid) => ({ pid, words: textOf(`/proc/${pid}/cmdline`).split('\0') }));
}

function folderAt(path: string): string | undefined {
  const found = tryOr(() => statSync(path), undefined);
  return found && `${found.dev}:${found.ino}`;
}

function serverIn(group: string): readonly Server[] {
  const pid = pidsIn(group).find((one) => textOf(`/proc/${one}/comm`) === 'postgres\n');
  const folder = pid === undefined ? undefined : folderAt(`/proc/${pid}/root${DATA_FOLDER}`);
  return pid === undefined || folder === undefined
    ? []
    : [{ pid, folder, processes: () => processesIn(group) }];
}

export function volumeFolder({ name }: TestCluster, host: string, volume: string): string {
  return join(hostPaths(name, host).data, 'volumes', volume, 'data');
}

export async function observeProcesses(cluster: TestCluster): Promise<Processes> {
  const [hierarchy] = (await readHierarchies()).filter(({ hasCpuset }) => !hasCpuset);
  if (hierarchy === undefined) throw new Error('no control group hierarchy is mounted');
  const root = hierarchy.version === 1 ? '/sys/fs/cgroup/memory' : hierarchy.mountPoint;
  const groupOf = (host: string) => join(root, hostPaths(cluster.name, host).cgroup);
  const serversOn = (host: string) => subgroupsOf(join(groupOf(host), 'containers')).flatMap(serverIn);
  return {
    programsOn: (host) => [groupOf(host), ...subgroupsOf(groupOf(host))].flatMap(processesIn),
    serversOn,
    serverOf(host, volume) {
      const wanted = folderAt(volumeFolder(cluster, host, volume));
      return serversOn(host).find(({ folder }) => folder === wanted);
    },
  };
}

/** Returns how many bytes a process has read or written. */
export function bytesOf({ pid }: HostProcess, counter: 'rchar' | 'wchar'): number {
  return Number(new RegExp(`^${counter}: (\\d+)`, 'm').exec(textOf(`/proc/${pid}/io`))?.[1] ?? 0);
}

export function isFrozen({ pid }: HostProcess): boolean {
  return /^State:\s+T/m.test(textOf(`/proc/${pid}/status`));
}

export function signalAll(processes: readonly HostProcess[], signal: 'SIGSTOP' | 'SIGCONT'): void {
  for (const { pid } of processes) tryOr(() => process.kill(pid, signal), false);
}

/** Calls `report` once for each folder on which two servers run at a time. Returns a function that ends the watch. */
export function watchOverlaps(
  cluster: TestCluster,
  processes: Processes,
  report: (problem: string) => void,
): () => void {
  const reported = new Set<string>();
  const look = (host: string): void => {
    const servers = processes.serversOn(host);
    for (const server of servers) {
      const first = servers.find(({ folder }) => folder === server.folder);
      if (first === undefined || first === server || reported.has(server.folder)) continue;
      // One server may have ended, and the next one started, while the list was made.
      if (textOf(`/proc/${first.pid}/cmdline`) === '') continue;
      reported.add(server.folder);
      const names = readdirSync(join(hostPaths(cluster.name, host).data, 'volumes'));
      const volume = names.find((name) => folderAt(volumeFolder(cluster, host, name)) === server.folder);
      report(`two servers run on volume ${volume} of ${host}`);
    }
  };
  const timer = setInterval(() => cluster.hosts.forEach(look), OVERLAP_POLL_MS);
  return () => clearInterval(timer);
}
