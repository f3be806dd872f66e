import { writeFile } from 'node:fs/promises';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import type { TaskSpec } from '../../lib/domain/objects.ts';
import { mainReservations } from '../../lib/services/sidecars.ts';
import { textOrNull } from '../../platform/host-facts/text-or-null.ts';
import { killScore } from '../launch/request/kill-order.ts';
import { type MemoryGroups, textOf } from './read-tasks.ts';

/** The lines of memory.stat with what the kernel cannot free without a kill. */
const HELD_MEMORY = { 1: /^total_(?:rss|shmem) (\d+)$/gm, 2: /^(?:anon|shmem) (\d+)$/gm };

async function heldBytes(version: 1 | 2, folder: string): Promise<number> {
  const lines = (await textOf(join(folder, 'memory.stat'))).matchAll(HELD_MEMORY[version]);
  return [...lines].reduce((sum, [, bytes]) => sum + Number(bytes), 0);
}

interface Ranked {
  readonly id: string;
  readonly spec: Pick<TaskSpec, 'container' | 'limits' | 'reservations' | 'sidecars'>;
}

/**
 * Corrects the place of containers in the order of kills. The kernel compares single processes, so it does not see that many
 * small ones exceed a reservation. This also ranks those that an earlier release has started.
 */
export async function rankTasks(
  { version, parent }: MemoryGroups,
  running: readonly Ranked[],
): Promise<void> {
  for (const { id, spec } of running) {
    const folder = join(parent, id);
    const pids = (await textOrNull(join(folder, 'cgroup.procs')))?.match(/\d+/g) ?? [];
    if (pids.length === 0) continue;
    const { memoryBytes: reservedBytes = 0 } = mainReservations(spec);
    const mayExceed = reservedBytes > 0 && reservedBytes < (spec.limits.memoryBytes ?? Infinity);
    const score = killScore(spec, totalmem(), mayExceed ? await heldBytes(version, folder) : 0);
    if (score < 0 || score === Number(await textOf(`/proc/${pids[0]}/oom_score_adj`))) continue;
    // A process may have ended since.
    for (const pid of pids)
      await writeFile(`/proc/${pid}/oom_score_adj`, String(score)).catch(() => undefined);
  }
}
