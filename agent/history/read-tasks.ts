import { open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isSidecar } from '../../lib/services/sidecar-task.ts';
import {
  parseOomKills,
  parseUsage,
  USAGE_FILES,
  type UsageFigures,
  usageFolders,
} from '../standalone/core/usage.ts';
import type { ContainerToRead, UsageReader } from '../standalone/usage-reader.ts';
import type { TaskContainer } from '../swarm/worker/worker.ts';
import type { TaskCounters } from './core/differences.ts';

/** The thread of the usage reader is faster, but a node with few tasks should not pay for its memory all the time. */
const MAX_READ_DIRECTLY = 100;
/** More than the size of memory.stat. */
const FILE_BYTES = 8 * 1024;
const LIMIT_SLACK_BYTES = 256 * 1024;
const UNREAD = { memoryLimit: '', pids: '', blocks: '', network: { receivedBytes: 0, sentBytes: 0 } };

/** Returns the text of a small file; empty if it is gone, because its task has just ended. */
export async function textOf(path: string): Promise<string> {
  const handle = await open(path).catch(() => undefined);
  if (handle === undefined) return '';
  try {
    const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(FILE_BYTES), 0, FILE_BYTES, 0);
    return buffer.toString('latin1', 0, bytesRead);
  } catch {
    return '';
  } finally {
    await handle.close();
  }
}

async function readDirectly(containers: readonly ContainerToRead[]): Promise<readonly UsageFigures[]> {
  const { version, ...roots } = usageFolders(await readFile('/proc/self/mountinfo', 'latin1'), '');
  const figures: UsageFigures[] = [];
  for (const { cgroupPath } of containers) {
    const read = (root: string | undefined, name: string) =>
      root === undefined ? '' : textOf(join(root, cgroupPath, name));
    const [cpu, memory, memoryStat] = await Promise.all([
      read(roots.cpu, USAGE_FILES[version].cpu),
      read(roots.memory, USAGE_FILES[version].memory),
      read(roots.memory, 'memory.stat'),
    ]);
    figures.push(parseUsage({ ...UNREAD, version, cpu, memory, memoryStat }, Infinity));
  }
  return figures;
}

/** Reads the processor time and memory of the main containers that run, by task ID. */
export async function readTaskCounters(
  containers: readonly Pick<TaskContainer, 'task' | 'container'>[],
  cgroupParent: string,
  reader: Pick<UsageReader, 'read'>,
): Promise<ReadonlyMap<string, TaskCounters>> {
  const running = containers.filter(({ task, container }) => container.exit === null && !isSidecar(task));
  if (running.length === 0) return new Map();
  const toRead = running.map(({ task: { id }, container: { pid } }) => ({
    id,
    pid,
    cgroupPath: join(cgroupParent, id),
  }));
  const figures = await (toRead.length > MAX_READ_DIRECTLY
    ? reader.read(toRead, false)
    : readDirectly(toRead));
  return new Map(
    running.map(({ task: { id, serviceId }, container: { startedAtMs } }, index) => {
      const { cpuTimeMs = 0, memoryBytes = 0 } = figures[index] ?? {};
      return [id, { serviceId, startedAtMs, cpuTimeMs, memoryBytes }];
    }),
  );
}

export interface MemoryGroups {
  readonly version: 1 | 2;
  /** The folder with the group of each container. */
  readonly parent: string;
}

export async function findMemoryGroups(cgroupParent: string): Promise<MemoryGroups | undefined> {
  const { version, memory } = usageFolders(await readFile('/proc/self/mountinfo', 'latin1'), '');
  return memory === undefined ? undefined : { version, parent: join(memory, cgroupParent) };
}

/** Does for a running container what `stayed_below_limit` of the keeper does at its end. */
async function stayedBelowLimit(version: 1 | 2, folder: string): Promise<boolean> {
  const read = (name: string) => textOf(join(folder, name));
  if (version === 2) return /^oom 0$/m.test(await read('memory.events'));
  const peakBytes = Number(await read('memory.max_usage_in_bytes'));
  return peakBytes < Number(await read('memory.limit_in_bytes')) - LIMIT_SLACK_BYTES;
}

/** Returns how many processes of a container the kernel has killed for lack of memory. */
export async function readMemoryKills({ version, parent }: MemoryGroups, id: string) {
  const folder = join(parent, id);
  const failures = parseOomKills(await textOf(join(folder, USAGE_FILES[version].oomKills)));
  return { failures, wasNodeFull: failures > 0 && (await stayedBelowLimit(version, folder)) };
}
