// Which container the kernel kills when the node has no memory left (docs/decisions/0064-stack-limits.md).

import type { TaskSpec } from '../../../lib/domain/objects.ts';
import { mainContainerOf, mainReservations } from '../../../lib/services/sidecars.ts';

/** A score counts like so many thousandths of the node's memory (proc_pid_oom_score_adj(5)). */
export const HIGHEST_SCORE = 1_000;
/** Leaves room above it for the containers that users want to go first. */
const UNRESERVED_SCORE = 700;
const RESERVED_SCORE = 500;

/** Returns `oom_score_adj`. A positive setting is the part of the way to the highest score, so it never protects. */
export function killScore(
  spec: Pick<TaskSpec, 'container' | 'reservations' | 'sidecars'>,
  nodeMemoryBytes = Infinity,
  usedBytes = 0,
): number {
  const { oomScoreAdj = 0 } = mainContainerOf(spec);
  if (oomScoreAdj < 0) return oomScoreAdj;
  const { memoryBytes: reservedBytes = 0 } = mainReservations(spec);
  const isWithin = reservedBytes > 0 && usedBytes <= reservedBytes;
  // With this discount, the kernel compares by how much processes exceed their reservations.
  const discount = Math.ceil((HIGHEST_SCORE * reservedBytes) / nodeMemoryBytes);
  const base = isWithin ? Math.max(1, RESERVED_SCORE - discount) : UNRESERVED_SCORE;
  return base + Math.ceil(((HIGHEST_SCORE - base) * oomScoreAdj) / HIGHEST_SCORE);
}
