import { writeFile } from 'node:fs/promises';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import { mainReservations } from '../../lib/services/sidecars.ts';
import { textOrNull } from '../../platform/host-facts/text-or-null.ts';
import { killScore } from '../launch/request/kill-order.ts';
import type { TaskContainer } from '../swarm/worker/worker.ts';
import { type MemoryGroups, textOf } from './read-tasks.ts';

/** The lines of memory.stat with what the kernel cannot free without a kill. */
const HELD_MEMORY = { 1: /^total_(?:rss|shmem) (\d+)$/gm, 2: /^(?:anon|shmem) (\d+)$/gm };

async function heldBytes(version: 1 | 2, folder: string): Promise<number> {
  const lines = (await textOf(join(folder, 'memory.stat'))).matchAll(HELD_MEMORY[version]);
  return [...lines].reduce((sum, [, bytes]) => sum + Number(bytes), 0);
}

/**
 * Corrects the place of tasks in the order of kills. The kernel compares single processes, so it does not see that many
 * small ones exceed a reservation. This also ranks the tasks that an earlier release has started.
 */
export async function rankTasks(
  { version, parent }: MemoryGroups,
  running: readonly Pick<TaskContainer, 'task' | 'container'>[],
): Promise<void> {
  for (const { task, container } of running) {
    const folder = join(parent, task.id);
    const { memoryBytes: reservedBytes = 0 } = mainReservations(task.spec);
    const mayExceed = reservedBytes > 0 && reservedBytes < (task.spec.limits.memoryBytes ?? Infinity);
    const score = killScore(task.spec, totalmem(), mayExceed ? await heldBytes(version, folder) : 0);
    if (score < 0 || score === Number(await textOf(`/proc/${container.pid}/oom_score_adj`))) continue;
    const pids = (await textOrNull(join(folder, 'cgroup.procs')))?.match(/\d+/g) ?? [];
    // A process may have ended since.
    for (const pid of pids)
      await writeFile(`/proc/${pid}/oom_score_adj`, String(score)).catch(() => undefined);
  }
}
