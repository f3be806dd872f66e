import { type MemberId, NO_MEMBER } from '../../core/entry.ts';
import type { RawNode } from '../../core/raw-node.ts';
import type { RaftState } from '../../core/state.ts';

/** Twice the pause that must cause no election. Counted in ticks, so the time of a paused process does not count. */
const HANGING_MS = 4_000;

interface WatchedMember {
  readonly core: RaftState;
  readonly node: RawNode;
  readonly writes: { currentWrite(): number | undefined };
}

/**
 * Returns the function for each tick that notices a write that hangs. A leader hands over only if the others have
 * committed without it for that long, which proves that they form a quorum and have better disks.
 */
export function watchDisk(
  { core, node, writes }: WatchedMember,
  tickMs: number,
  onChange: (isHanging: boolean) => void,
): () => void {
  let write: number | undefined;
  let waitedMs = 0;
  let overtakenMs = 0;
  let attempts = 0;
  return () => {
    const isWaiting = write !== undefined && write === writes.currentWrite();
    write = writes.currentWrite();
    waitedMs = isWaiting ? waitedMs + tickMs : 0;
    overtakenMs = isWaiting && isOvertaken(core) ? overtakenMs + tickMs : 0;
    const isHanging = waitedMs >= HANGING_MS;
    if (isHanging !== core.isDiskHanging) {
      node.reportDisk(isHanging);
      onChange(isHanging);
    }
    if (overtakenMs < HANGING_MS || core.leadTransferee !== NO_MEMBER) return;
    // They take turns, because one may have failed since its last write.
    const successors = successorsOf(core);
    const next = successors[attempts++ % successors.length];
    if (next !== undefined) node.transferLeader(next);
  };
}

function isOvertaken({ role, log }: RaftState): boolean {
  return role === 'StateLeader' && log.committed >= log.unstable.offset;
}

function successorsOf({ tracker, settings, log }: RaftState): readonly MemberId[] {
  return [...tracker.progress]
    .filter(([id, { isLearner, match }]) => id !== settings.id && !isLearner && match >= log.committed)
    .map(([id]) => id);
}
