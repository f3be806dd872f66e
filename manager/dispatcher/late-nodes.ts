import type { Change, Node } from '../../lib/domain/objects.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { pause } from '../../platform/system-clock.ts';
import { managersHave } from '../store/core/manager-formats.ts';
import type { AppliedStates, StoreView } from '../store/store.ts';
import type { DispatcherOptions } from './open-sessions.ts';

/** A call must still end in time if it has waited for a leader before. */
const APPLY_TIMEOUT_MS = 4_000;
const APPLY_POLL_MS = 5;
/** A node is marked if it lacks a state for this long. */
const CHECK_PERIOD_MS = 20_000;

/** Waits until the reachable nodes have the current state. Returns those that took too long, and the absent ones. */
export async function waitForNodes(
  { store, clock }: DispatcherOptions,
  applied: AppliedStates,
): Promise<readonly Node[]> {
  const { index } = store.view();
  const untilMs = clock.nowMs() + APPLY_TIMEOUT_MS;
  while (applied.at(index).behind.length > 0 && clock.nowMs() < untilMs) await pause(clock, APPLY_POLL_MS);
  const { behind, absent } = applied.at(index);
  return [...behind, ...absent].flatMap((id) => store.view().nodes.get(id) ?? []);
}

/** Stores which nodes stay behind, because every manager lists the problems. Returns a function that stops this. */
export function startMarkingLateNodes(
  { store, clock }: DispatcherOptions,
  applied: AppliedStates,
): () => void {
  let askedIndex: number | undefined;
  return runPeriodically(clock, CHECK_PERIOD_MS, async () => {
    const late = askedIndex === undefined ? undefined : new Set(applied.at(askedIndex).behind);
    askedIndex = store.view().index;
    applied.at(askedIndex);
    if (late === undefined) return;
    // The next check repeats a failed write.
    await store
      .update((view) => markNodes(view, late, clock.nowMs() - CHECK_PERIOD_MS))
      .catch(() => undefined);
  });
}

function markNodes(view: StoreView, late: ReadonlySet<string>, sinceMs: number): readonly Change[] {
  if (!managersHave(view, 'lateNodes')) return [];
  return [...view.nodes.values()].flatMap(({ behindSinceMs, ...node }) => {
    if (late.has(node.id) === (behindSinceMs !== undefined)) return [];
    return { kind: 'put', object: late.has(node.id) ? { ...node, behindSinceMs: sinceMs } : node };
  });
}
