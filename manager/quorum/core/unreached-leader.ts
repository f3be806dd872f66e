// A leader whose port for nodes is closed still leads, because Raft has a port of its own. It would give up all nodes.

import type { ObservedMember, QuorumAction } from './members.ts';

/** After heartbeats have stopped. This ends before the first node is down. */
const PATIENCE_MS = 5_000;
/** For the first heartbeat of a term, or from a manager that has just returned. */
const FIRST_PATIENCE_MS = 45_000;
/** A leader that was paused could not read heartbeats. */
const MAX_STEP_MS = 1_000;

export interface Patience {
  readonly leftMs: number;
  readonly atMs: number;
}

interface Sight {
  readonly members: readonly ObservedMember[];
  readonly ownRaftId: number;
  readonly hearsOthers: boolean;
  readonly nowMs: number;
}

/** Hands the leadership over if no other node sends heartbeats, although another voter answers. */
export function checkReach(
  before: Patience | undefined,
  { members, ownRaftId, hearsOthers, nowMs }: Sight,
): { readonly patience: Patience; readonly actions: readonly QuorumAction[] } {
  const ids = members
    .filter(
      ({ raftId, isVoter, reachability }) => raftId !== ownRaftId && isVoter && reachability === 'reachable',
    )
    .map(({ raftId }) => raftId)
    .sort((one, other) => one - other);
  // In turn, so that two such managers do not keep the leadership between them.
  const raftId = ids.find((id) => id > ownRaftId) ?? ids[0];
  if (before === undefined || raftId === undefined)
    return { patience: { leftMs: FIRST_PATIENCE_MS, atMs: nowMs }, actions: [] };
  const passedMs = Math.min(MAX_STEP_MS, Math.max(0, nowMs - before.atMs));
  const leftMs = hearsOthers ? PATIENCE_MS : before.leftMs - passedMs;
  const transfer = { kind: 'transfer', raftId, reason: 'no other node reaches this manager' } as const;
  return { patience: { leftMs, atMs: nowMs }, actions: leftMs > 0 ? [] : [transfer] };
}
