import { readdir, readFile, readlink, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { inspectHost } from '../../../playground/boot.ts';
import { groupProcesses, type Hierarchy, readHierarchies } from '../../../playground/cgroup.ts';
import { hostPaths } from '../../../playground/core/names.ts';
import { execInHost } from '../../../playground/playground.ts';
import type { TestCluster } from '../test-cluster.ts';
import type { Accounts, HostAccount } from './growth.ts';

interface ProcessAccount {
  readonly memoryKb: number;
  readonly descriptors: number;
}

async function accountOfProcesses(pids: readonly number[]): Promise<ProcessAccount> {
  const accounts = pids.map(async (pid) => ({
    memoryKb: Number(/^VmRSS:\s+(\d+)/m.exec(await readFile(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 0),
    descriptors: (await readdir(`/proc/${pid}/fd`)).length,
  }));
  return (await Promise.all(accounts)).reduce(
    (sum, { memoryKb, descriptors }) => ({
      memoryKb: sum.memoryKb + memoryKb,
      descriptors: sum.descriptors + descriptors,
    }),
    { memoryKb: 0, descriptors: 0 },
  );
}

/** Returns the processes of the keeper. */
async function keepersOf(hierarchies: readonly Hierarchy[], cgroup: string): Promise<readonly number[]> {
  const pids = await groupProcesses(hierarchies, cgroup);
  const found = pids.map(async (pid) => {
    const name = await readFile(`/proc/${pid}/comm`, 'utf8').catch(() => '');
    return /^skep-(keeper|forker)$/.test(name.trim()) ? [pid] : [];
  });
  return (await Promise.all(found)).flat();
}

async function countBelow(folder: string, isCounted: 'folders' | 'files'): Promise<number> {
  // Folders can disappear while they are read.
  const entries = await readdir(folder, { withFileTypes: true }).catch(() => []);
  const counts = entries.map(async (entry) => {
    if (!entry.isDirectory()) return isCounted === 'files' ? 1 : 0;
    return (isCounted === 'folders' ? 1 : 0) + (await countBelow(join(folder, entry.name), isCounted));
  });
  return (await Promise.all(counts)).reduce((sum, count) => sum + count, 0);
}

interface Ruleset {
  readonly nftables: readonly Readonly<Record<string, { readonly elem?: readonly unknown[] }>>[];
}

async function countElements(cluster: TestCluster, host: string): Promise<number> {
  const { stdout, stderr, exitCode } = await execInHost(cluster.name, host, ['nft', '-j', 'list', 'ruleset']);
  if (exitCode !== 0) throw new Error(`${host}: the ruleset cannot be listed: ${stderr}`);
  const { nftables } = JSON.parse(stdout) as Ruleset;
  return nftables.flatMap(Object.values).reduce((sum, { elem }) => sum + (elem?.length ?? 0), 0);
}

/** Counts mounts in all namespaces of these processes. Other mounts existed before the host started. */
async function countMounts(pids: readonly number[]): Promise<number> {
  const namespaces = new Map<string, number>();
  for (const pid of pids) namespaces.set(await readlink(`/proc/${pid}/ns/mnt`), pid);
  const texts = [...namespaces.values()].map((pid) => readFile(`/proc/${pid}/mountinfo`, 'utf8'));
  const points = (await Promise.all(texts))
    .join('')
    .split('\n')
    .map((line) => line.split(' ')[4] ?? '');
  return points.filter((point) => /^(\/var\/lib|\/run)\/skep\//.test(point)).length;
}

async function accountOf(cluster: TestCluster, host: string): Promise<HostAccount> {
  const hierarchies = await readHierarchies();
  const paths = hostPaths(cluster.name, host);
  const { init, daemon } = await inspectHost(hierarchies, paths);
  if (init === undefined || daemon === undefined) throw new Error(`the daemon of ${host} is not running`);
  const keepers = await keepersOf(hierarchies, paths.cgroup);
  const daemonAccount = await accountOfProcesses([daemon.pid]);
  const keeperAccount = await accountOfProcesses(keepers);
  const groups = hierarchies.map(({ mountPoint }) => countBelow(join(mountPoint, paths.cgroup), 'folders'));
  const { blocks, bfree, bsize } = await statfs(paths.data);
  return {
    'daemon memory': daemonAccount.memoryKb,
    'keeper memory': keeperAccount.memoryKb,
    'daemon descriptors': daemonAccount.descriptors,
    'keeper descriptors': keeperAccount.descriptors,
    'nft elements': await countElements(cluster, host),
    mounts: await countMounts([init, daemon.pid, ...keepers]),
    'control groups': (await Promise.all(groups)).reduce((sum, count) => sum + count, 0),
    // The first two lines are headings.
    links: (await readFile(`/proc/${init}/net/dev`, 'utf8')).trim().split('\n').length - 2,
    files: await countBelow(paths.data, 'files'),
    data: ((blocks - bfree) * bsize) / 1024,
  };
}

/** Returns the resources that each host uses now. */
export async function takeAccounts(cluster: TestCluster): Promise<Accounts> {
  const accounts = cluster.hosts.map(async (host) => [host, await accountOf(cluster, host)] as const);
  return new Map(await Promise.all(accounts));
}
