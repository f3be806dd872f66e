import { mkdir, readFile, rmdir, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { SkepError, systemCodeOf } from '../../../lib/errors.ts';
import { pathExists } from '../../../platform/files.ts';
import { groupIn, groupPathOf, type JoinedGroup, type LimitWrite, planLimitChange } from './change-plan.ts';
import type { CgroupLayout } from './core/cgroup-plan.ts';
import type { LimitsChange } from './executor.ts';
import { findDevices } from './node-devices.ts';

/** Moving processes to another group takes several rounds, because they may fork meanwhile. */
const MOVE_ROUNDS = 100;
const REASONS: Readonly<Record<string, string>> = {
  EBUSY: 'current usage is higher',
  EINVAL: 'the kernel refuses the value',
  ERANGE: 'the kernel refuses the value',
  ENOENT: 'the kernel has no such limit',
};

async function writeValue(path: string, value: string): Promise<void> {
  await writeFile(path, value, { flag: 'r+' });
}

async function writeLimit({ path, value, fallback }: LimitWrite): Promise<void> {
  try {
    await writeValue(path, value);
  } catch (thrown) {
    if (fallback === undefined || systemCodeOf(thrown) !== 'ENOENT') throw thrown;
    await writeValue(fallback.path, fallback.value);
  }
}

interface RefusedWrite {
  readonly write: LimitWrite;
  readonly thrown: unknown;
}

/** Writes the limits and returns the required ones that were refused. Retries, as order matters (memory, swap). */
async function writeLimits(writes: readonly LimitWrite[]): Promise<readonly RefusedWrite[]> {
  let remaining = writes;
  for (;;) {
    const refused: RefusedWrite[] = [];
    for (const write of remaining)
      await writeLimit(write).catch((thrown: unknown) => refused.push({ write, thrown }));
    if (refused.length === 0 || refused.length === remaining.length)
      return refused.filter(({ write }) => !write.isOptional);
    remaining = refused.map(({ write }) => write);
  }
}

/** Copies the CPUs and memory nodes of the parent group level by level, because a new cpuset group has none. */
async function inheritProcessors({ mountPoint, folder }: JoinedGroup): Promise<void> {
  const names = folder.slice(mountPoint.length + 1).split('/');
  for (let depth = 1; depth <= names.length; depth++) {
    const parent = [mountPoint, ...names.slice(0, depth - 1)].join('/');
    const group = `${parent}/${names[depth - 1]}`;
    for (const file of ['cpuset.cpus', 'cpuset.mems']) {
      if ((await readFile(`${group}/${file}`, 'utf8')).trim() !== '') continue;
      await writeValue(`${group}/${file}`, (await readFile(`${parent}/${file}`, 'utf8')).trim());
    }
  }
}

/** Moves all processes of a container into its new group in another hierarchy. */
async function moveProcesses(from: string, to: string): Promise<void> {
  const moved = new Set<string>();
  for (let round = 0; round < MOVE_ROUNDS; round++) {
    const listed = (await readFile(`${from}/cgroup.procs`, 'utf8')).split('\n');
    const remaining = listed.filter((pid) => pid !== '' && !moved.has(pid));
    if (remaining.length === 0) return;
    for (const pid of remaining) {
      moved.add(pid);
      await writeValue(`${to}/cgroup.procs`, pid).catch((thrown: unknown) => {
        // The process has ended.
        if (systemCodeOf(thrown) !== 'ESRCH') throw thrown;
      });
    }
  }
}

/**
 * Changes the limits of a running container and returns its join paths: the files that a process writes to join its
 * control groups. If the kernel refuses a value, restores the old limits and throws FAILED_PRECONDITION.
 */
export async function changeLimits(
  layout: CgroupLayout,
  id: string,
  joinPaths: readonly string[],
  change: LimitsChange,
): Promise<readonly string[]> {
  const { before, after } = change;
  const { blockNumbers } = await findDevices({ id, ...after });
  const { joins, writes } = planLimitChange(layout, joinPaths, change, blockNumbers);
  for (const group of joins) {
    await mkdir(group.folder, { recursive: true });
    if (group.isCpuset) await inheritProcessors(group);
  }
  const [refused] = await writeLimits(writes);
  if (refused !== undefined) {
    const undo = planLimitChange(layout, joinPaths, { before: after, after: before }, blockNumbers);
    await writeLimits(undo.writes);
    for (const { folder } of joins) await rmdir(folder).catch(() => undefined);
    const code = systemCodeOf(refused.thrown);
    const reason = REASONS[code] ?? code;
    throw new SkepError('FAILED_PRECONDITION', `cannot ${refused.write.name} on this node: ${reason}`, {
      cause: refused.thrown,
    });
  }
  const [first = ''] = joinPaths;
  for (const { folder } of joins) await moveProcesses(dirname(first), folder);
  return [...joinPaths, ...joins.map(({ joinPath }) => joinPath)];
}

/** Returns the version 1 groups that a container may have entered after its start; the keeper does not know them. */
function additionalGroups(layout: CgroupLayout, path: string): readonly JoinedGroup[] {
  if (layout.version === 2) return [];
  return (layout.additional ?? []).map((hierarchy) => groupIn(hierarchy, path));
}

/**
 * Returns the join paths of the cgroup v2 group that the container's main process is in now. `processGroups` is the text
 * of /proc/PID/cgroup. If systemd in the container has delegated controllers to subgroups, the kernel accepts no more
 * processes in the container's own group.
 */
export function groupOfFirstProcess(
  id: string,
  joinPaths: readonly string[],
  processGroups: string,
): readonly string[] {
  const [, below] = /^0::(.*)$/m.exec(processGroups)?.[1]?.split(`/${id}/`) ?? [];
  if (below === undefined) return joinPaths;
  return joinPaths.map((file) => `${dirname(file)}/${below}/cgroup.procs`);
}

/** Returns the join paths of a running container, including those of groups that were added after its start. */
export async function currentJoinPaths(
  layout: CgroupLayout,
  joinPaths: readonly string[],
): Promise<readonly string[]> {
  const existing = [...joinPaths];
  for (const { joinPath } of additionalGroups(layout, groupPathOf(layout, joinPaths))) {
    if (!existing.includes(joinPath) && (await pathExists(joinPath))) existing.push(joinPath);
  }
  return existing;
}

/** Removes the groups that a container at `path` got after its start, once its processes have ended. */
export async function removeAdditionalGroups(layout: CgroupLayout, path: string): Promise<void> {
  for (const { folder } of additionalGroups(layout, path)) await rmdir(folder).catch(() => undefined);
}
