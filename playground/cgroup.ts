import { mkdir, readdir, readFile, rmdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { SkepError } from '../lib/errors.ts';
import { lastName } from '../lib/text/normalize-path.ts';

export interface Hierarchy {
  readonly mountPoint: string;
  readonly version: 1 | 2;
  /** True when only cgroup v2 is mounted. A group then contains either processes or child groups, never both. */
  readonly pure: boolean;
  readonly hasCpuset: boolean;
}

/** Parses the hierarchies in /proc/self/mountinfo (proc(5)). */
export function parseHierarchies(mountinfo: string): readonly Hierarchy[] {
  const found = mountinfo.split('\n').flatMap((line) => {
    const [left = '', right = ''] = line.split(' - ');
    const mountPoint = left.split(' ')[4] ?? '';
    const [type = '', , options = ''] = right.split(' ');
    if (type !== 'cgroup' && type !== 'cgroup2') return [];
    return [
      { mountPoint, version: type === 'cgroup' ? 1 : 2, hasCpuset: options.split(',').includes('cpuset') },
    ];
  });
  const pure = found.every(({ version }) => version === 2);
  return found.map(({ mountPoint, version, hasCpuset }) => ({
    mountPoint,
    version: version === 1 ? 1 : 2,
    pure,
    hasCpuset: version === 1 && hasCpuset,
  }));
}

export async function readHierarchies(): Promise<readonly Hierarchy[]> {
  const hierarchies = parseHierarchies(await readFile('/proc/self/mountinfo', 'utf8'));
  if (hierarchies.length === 0) {
    throw new SkepError('FAILED_PRECONDITION', 'no cgroup hierarchy is mounted', {
      help: 'the playground needs cgroups v1 or v2 in /sys/fs/cgroup',
    });
  }
  return hierarchies;
}

/** Returns the group for a test host's init and daemon. In pure v2, this is a sibling of the containers' group. */
function processGroup(hierarchy: Hierarchy, cgroup: string): string {
  return join(hierarchy.mountPoint, cgroup, hierarchy.pure ? 'init' : '');
}

/** Returns the files to which a process writes `0` to join a test host's groups. */
export function joinFiles(hierarchies: readonly Hierarchy[], cgroup: string): readonly string[] {
  return hierarchies.map((hierarchy) => join(processGroup(hierarchy, cgroup), 'cgroup.procs'));
}

/** Copies the parent's CPUs and memory nodes to a new cpuset group, which accepts no process without them. */
async function inheritCpuset(group: string): Promise<void> {
  for (const file of ['cpuset.cpus', 'cpuset.mems']) {
    const current = await readFile(join(group, file), 'utf8');
    if (current.trim() !== '') continue;
    await writeFile(join(group, file), await readFile(join(dirname(group), file), 'utf8'));
  }
}

/** Enables all available controllers for the groups below a group. */
async function delegateControllers(group: string): Promise<void> {
  const controllers = (await readFile(join(group, 'cgroup.controllers'), 'utf8')).trim();
  for (const controller of controllers === '' ? [] : controllers.split(' ')) {
    // Errors are ignored: real-time processes can prevent enabling a controller, and containers run without it.
    await writeFile(join(group, 'cgroup.subtree_control'), `+${controller}`).catch(() => undefined);
  }
}

export async function createGroups(hierarchies: readonly Hierarchy[], cgroup: string): Promise<void> {
  for (const hierarchy of hierarchies) {
    let group = hierarchy.mountPoint;
    for (const part of cgroup.split('/')) {
      if (hierarchy.pure) await delegateControllers(group);
      group = join(group, part);
      await mkdir(group, { recursive: true });
      if (hierarchy.hasCpuset) await inheritCpuset(group);
    }
    if (hierarchy.pure) {
      await mkdir(processGroup(hierarchy, cgroup), { recursive: true });
      await delegateControllers(group);
    }
  }
}

/** Gives a group the CPU weight of `processes` processes. One process counts as 1024 in cgroup v1, and 100 in v2. */
export async function setCpuWeight(
  hierarchies: readonly Hierarchy[],
  cgroup: string,
  processes: number,
): Promise<void> {
  for (const { mountPoint, version } of hierarchies) {
    const [file, processWeight] = version === 1 ? ['cpu.shares', 1_024] : ['cpu.weight', 100];
    // Errors are ignored, because the file exists only in the hierarchy with the CPU controller.
    await writeFile(join(mountPoint, cgroup, file), String(processWeight * processes), { flag: 'r+' }).catch(
      () => undefined,
    );
  }
}

async function childGroups(group: string): Promise<readonly string[]> {
  const entries = await readdir(group, { withFileTypes: true }).catch(() => []);
  return entries.filter((entry) => entry.isDirectory()).map((entry) => join(group, entry.name));
}

/** Returns the processes directly in the group. PID 0 means a process outside our PID namespace. */
async function processesIn(group: string): Promise<readonly number[]> {
  const text = await readFile(join(group, 'cgroup.procs'), 'utf8').catch(() => '');
  return text
    .split('\n')
    .filter((line) => line !== '')
    .map(Number);
}

async function processesBelow(group: string): Promise<readonly number[]> {
  const below = await Promise.all((await childGroups(group)).map(processesBelow));
  return [...(await processesIn(group)), ...below.flat()];
}

/**
 * Returns the processes of a test host without its containers. Each process is in the groups of all hierarchies, so the
 * first hierarchy is enough.
 */
export async function hostProcesses(
  [hierarchy]: readonly Hierarchy[],
  cgroup: string,
): Promise<readonly number[]> {
  return hierarchy === undefined ? [] : processesIn(processGroup(hierarchy, cgroup));
}

async function inEach<Found>(
  hierarchies: readonly Hierarchy[],
  cgroup: string,
  find: (group: string) => Promise<readonly Found[]>,
): Promise<readonly Found[]> {
  const lists = hierarchies.map((hierarchy) => find(join(hierarchy.mountPoint, cgroup)));
  return (await Promise.all(lists)).flat();
}

export async function groupProcesses(
  hierarchies: readonly Hierarchy[],
  cgroup: string,
): Promise<readonly number[]> {
  const pids = await inEach(hierarchies, cgroup, processesBelow);
  return [...new Set(pids)].filter((pid) => pid > 0);
}

export async function subgroupNames(
  hierarchies: readonly Hierarchy[],
  cgroup: string,
): Promise<readonly string[]> {
  const groups = await inEach(hierarchies, cgroup, childGroups);
  return [...new Set(groups.map(lastName))];
}

async function removeBelow(group: string): Promise<void> {
  for (const child of await childGroups(group)) await removeBelow(child);
  await rmdir(group).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
  });
}

/** Removes a group and those below it, which must have no processes. */
export async function removeGroups(hierarchies: readonly Hierarchy[], cgroup: string): Promise<void> {
  for (const hierarchy of hierarchies) await removeBelow(join(hierarchy.mountPoint, cgroup));
}

/** Removes a group from every hierarchy where it has no subgroups. */
export async function removeEmptyGroup(hierarchies: readonly Hierarchy[], cgroup: string): Promise<void> {
  for (const hierarchy of hierarchies) {
    await rmdir(join(hierarchy.mountPoint, cgroup)).catch(() => undefined);
  }
}

async function thawBelow(group: string): Promise<void> {
  try {
    await writeFile(join(group, 'freezer.state'), 'THAWED', { flag: 'r+' });
  } catch {
    // Only the hierarchy of the freezer has this file.
    return;
  }
  await Promise.all((await childGroups(group)).map(thawBelow));
}

/** Resumes the paused containers of a test host. In cgroup v1, a killed process does not end while it is frozen. */
export async function thawGroups(hierarchies: readonly Hierarchy[], cgroup: string): Promise<void> {
  await Promise.all(hierarchies.map(({ mountPoint }) => thawBelow(join(mountPoint, cgroup))));
}
