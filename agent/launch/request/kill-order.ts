// Which container the kernel kills when the node has no memory left (docs/decisions/0064-stack-limits.md).

import type { TaskSpec } from '../../../lib/domain/objects.ts';
import { mainContainerOf, mainReservations } from '../../../lib/services/sidecars.ts';

/** A score counts like so many thousandths of the node's memory (proc_pid_oom_score_adj(5)). */
const HIGHEST_SCORE = 1_000;
const RESERVED_SCORE = 500;

/** Returns `oom_score_adj`. A positive setting only adds to it, because deployers may choose that. */
export function killScore(
  spec: Pick<TaskSpec, 'container' | 'reservations' | 'sidecars'>,
  nodeMemoryBytes = Infinity,
  usedBytes = 0,
): number {
  const { oomScoreAdj = 0 } = mainContainerOf(spec);
  if (oomScoreAdj < 0) return oomScoreAdj;
  const { memoryBytes: reservedBytes = 0 } = mainReservations(spec);
  if (reservedBytes === 0 || usedBytes > reservedBytes) return HIGHEST_SCORE;
  // With this discount, the kernel compares by how much processes exceed their reservations.
  const discount = Math.ceil((HIGHEST_SCORE * reservedBytes) / nodeMemoryBytes);
  return Math.min(HIGHEST_SCORE, Math.max(1, RESERVED_SCORE - discount) + oomScoreAdj);
}
