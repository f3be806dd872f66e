import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rmdir, writeFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { type CgroupLayout, readCgroupLayout } from '../agent/containers/executor/core/cgroup-plan.ts';
import { failedPrecondition, SkepError, systemCodeOf } from '../lib/errors.ts';
import { BUNDLE_CONTROLLERS, type CpusetValues, type LimitWrite } from './core/groups-plan.ts';

/** Reads and changes the node's control groups (cgroups) through the cgroup file system. */

/** How long removal is retried, because a group stays busy for a moment after its last process has ended. */
const REMOVE_TIMEOUT_MS = 2_000;
const FREEZE_TIMEOUT_MS = 5_000;
const POLL_MS = 5;

/** Throws FAILED_PRECONDITION when no control groups are mounted. */
export async function readLayout(): Promise<CgroupLayout> {
  return readCgroupLayout(await readFile('/proc/self/mountinfo', 'utf8'), BUNDLE_CONTROLLERS);
}

/** Creates the ancestors of `path` in the v1 cpuset hierarchy. Each inherits its parent's CPUs and memory nodes. */
export async function prepareCpuset(layout: CgroupLayout, path: string): Promise<CpusetValues> {
  const hierarchies = layout.version === 1 ? layout.hierarchies : [];
  const cpuset = hierarchies.find(({ controllers }) => controllers.includes('cpuset'));
  if (cpuset === undefined) return { cpus: '', mems: '' };
  let folder = cpuset.mountPoint;
  let values = await readCpuset(folder);
  for (const name of path.split('/').slice(1, -1)) {
    folder = `${folder}/${name}`;
    await mkdir(folder, { recursive: true });
    const { cpus, mems } = await readCpuset(folder);
    if (cpus === '') await writeFile(`${folder}/cpuset.cpus`, values.cpus);
    if (mems === '') await writeFile(`${folder}/cpuset.mems`, values.mems);
    values = await readCpuset(folder);
  }
  return values;
}

async function readCpuset(folder: string): Promise<CpusetValues> {
  const cpus = await readFile(`${folder}/cpuset.cpus`, 'utf8');
  const mems = await readFile(`${folder}/cpuset.mems`, 'utf8');
  return { cpus: cpus.trim(), mems: mems.trim() };
}

async function foldersBelow(folder: string): Promise<readonly string[]> {
  const entries = await readdir(folder, { withFileTypes: true }).catch(() => []);
  const below = await Promise.all(
    entries.filter((entry) => entry.isDirectory()).map((entry) => foldersBelow(`${folder}/${entry.name}`)),
  );
  return [...below.flat(), folder];
}

/** Returns the processes in the groups and all groups below, each once. */
export async function processesOf(groupFolders: readonly string[]): Promise<readonly number[]> {
  const pids = new Set<number>();
  for (const top of groupFolders) {
    for (const folder of await foldersBelow(top)) {
      const text = await readFile(`${folder}/cgroup.procs`, 'utf8').catch(() => '');
      for (const line of text.split('\n')) if (Number(line) > 0) pids.add(Number(line));
    }
  }
  return [...pids].sort((left, right) => left - right);
}

async function removeGroup(folder: string): Promise<void> {
  const deadline = performance.now() + REMOVE_TIMEOUT_MS;
  for (;;) {
    try {
      await rmdir(folder);
      return;
    } catch (error) {
      if (systemCodeOf(error) === 'ENOENT') return;
      if (systemCodeOf(error) !== 'EBUSY' || performance.now() > deadline)
        throw failedPrecondition(`cannot remove the control group ${folder}`, {
          cause: error,
        });
    }
    await sleep(POLL_MS);
  }
}

/** Removes the groups and their descendants, but not their parents, which are shared. Idempotent. */
export async function removeGroups(groupFolders: readonly string[]): Promise<void> {
  for (const top of groupFolders) for (const folder of await foldersBelow(top)) await removeGroup(folder);
}

interface Freezer {
  readonly file: string;
  /** The content of the file for frozen and for running processes. */
  readonly frozen: string;
  readonly thawed: string;
  /** The file that reports when freezing is complete. Only in cgroup v2, where `file` just repeats the request. */
  readonly eventsFile?: string;
}

function freezerOf(groupFolders: readonly string[], layout: CgroupLayout): Freezer {
  const [first = ''] = groupFolders;
  if (layout.version === 2)
    return { file: `${first}/cgroup.freeze`, frozen: '1', thawed: '0', eventsFile: `${first}/cgroup.events` };
  const index = layout.hierarchies.findIndex(({ controllers }) => controllers.includes('freezer'));
  const folder = groupFolders[index];
  if (folder === undefined) throw failedPrecondition('the freezer of cgroup v1 is not mounted');
  return { file: `${folder}/freezer.state`, frozen: 'FROZEN', thawed: 'THAWED' };
}

/** Reports whether the groups are frozen or freezing; false without a freezer or a group. */
export async function isFrozen(groupFolders: readonly string[]): Promise<boolean> {
  const layout = await readLayout();
  try {
    const { file } = freezerOf(groupFolders, layout);
    const text = (await readFile(file, 'utf8')).trim();
    return text === '1' || text.startsWith('FR');
  } catch {
    return false;
  }
}

async function hasLine(file: string, line: string): Promise<boolean> {
  return (await readFile(file, 'utf8')).split('\n').includes(line);
}

/** Freezes or thaws the groups. Throws DEADLINE_EXCEEDED if the state does not change in time. */
export async function setFrozen(
  groupFolders: readonly string[],
  freeze: boolean,
  layout?: CgroupLayout,
): Promise<void> {
  const { file, frozen, thawed, eventsFile } = freezerOf(groupFolders, layout ?? (await readLayout()));
  const state = freeze ? frozen : thawed;
  // Thawing does not wait for the events file, which reports `frozen 1` for as long as a parent group is frozen.
  const expected =
    freeze && eventsFile !== undefined ? { file: eventsFile, line: 'frozen 1' } : { file, line: state };
  const deadline = performance.now() + FREEZE_TIMEOUT_MS;
  for (;;) {
    await writeFile(file, state);
    if (await hasLine(expected.file, expected.line)) return;
    if (performance.now() > deadline)
      throw new SkepError('DEADLINE_EXCEEDED', `${expected.file} does not change to ${expected.line}`);
    await sleep(POLL_MS);
  }
}

/** Writes limits. Retries failed writes at the end, because one limit can block another. Throws FAILED_PRECONDITION. */
export async function writeLimits(limits: readonly LimitWrite[]): Promise<void> {
  const refused: LimitWrite[] = [];
  for (const limit of limits) {
    const path = limit.otherPath === undefined || existsSync(limit.path) ? limit.path : limit.otherPath;
    await writeFile(path, limit.text).catch(() => refused.push({ ...limit, path }));
  }
  for (const { path, text, optional } of refused) {
    try {
      await writeFile(path, text);
    } catch (cause) {
      if (!optional)
        throw failedPrecondition(`the kernel refuses the value ${text} for ${path}`, {
          cause,
        });
    }
  }
}
