// Unlike the reader for `stats`, this needs no thread, which would take memory on every node all the time.

import { open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isSidecar } from '../../../lib/services/sidecar-task.ts';
import { parseUsage, USAGE_FILES, usageFolders } from '../../containers/standalone/core/usage.ts';
import type { TaskContainer } from '../worker/worker.ts';
import type { TaskCounters } from './core/differences.ts';

/** More than the size of memory.stat. */
const FILE_BYTES = 8 * 1024;
const UNREAD = { memoryLimit: '', pids: '', blocks: '', network: { receivedBytes: 0, sentBytes: 0 } };

/** Returns the text of a small file; empty if it is gone, because its task has just ended. */
async function textOf(path: string): Promise<string> {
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

/** Reads the processor time and memory of the main containers that run, by task ID. */
export async function readTaskCounters(
  containers: readonly Pick<TaskContainer, 'task' | 'container'>[],
  cgroupParent: string,
): Promise<ReadonlyMap<string, TaskCounters>> {
  const counters = new Map<string, TaskCounters>();
  const running = containers.filter(({ task, container }) => container.exit === null && !isSidecar(task));
  if (running.length === 0) return counters;
  const { version, ...roots } = usageFolders(await readFile('/proc/self/mountinfo', 'latin1'), '');
  for (const { task, container } of running) {
    const read = (root: string | undefined, name: string) =>
      root === undefined ? '' : textOf(join(root, cgroupParent, task.id, name));
    const [cpu, memory, memoryStat] = await Promise.all([
      read(roots.cpu, USAGE_FILES[version].cpu),
      read(roots.memory, USAGE_FILES[version].memory),
      read(roots.memory, 'memory.stat'),
    ]);
    const { cpuTimeMs, memoryBytes } = parseUsage({ ...UNREAD, version, cpu, memory, memoryStat }, Infinity);
    counters.set(task.id, {
      serviceId: task.serviceId,
      startedAtMs: container.startedAtMs,
      cpuTimeMs,
      memoryBytes,
    });
  }
  return counters;
}
