import type { DiskFault } from '../../lib/domain/objects.ts';
import type { Clock } from '../../lib/seams.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { findProblems } from '../../manager/operations/alerts/core/problems.ts';
import { activeSilences } from '../../manager/operations/alerts/core/silence-rules.ts';
import type { Store } from '../../manager/store/store.ts';
import type { ProblemRow, ServerMessage } from '../protocol.ts';

/** Changes of the store within this time cause one new list. */
const COALESCE_MS = 2_000;
const RETRY_MS = 10_000;
/** A manager without a leader sees no changes, so it has to ask whether it still has one. */
const CONFIRM_PERIOD_MS = 5_000;
/** Timers cannot wait for weeks. */
const LONGEST_WAIT_MS = 24 * 3_600_000;

export interface ProblemReader {
  /** Returns the problems that the page's visitor may see. */
  readonly list: () => Promise<readonly ProblemRow[]>;
  /** Rejects if the manager cannot reach a leader. */
  readonly confirm: () => Promise<unknown>;
  readonly send: (text: string) => void;
}

export type ProblemFeed = ReturnType<typeof createProblemFeed>;

/**
 * Sends the list of problems to pages with the same rights, whenever it changes. It only makes the list after a change
 * of the store or of this node's disk, and when a problem or the end of a silence is due. Without pages it does nothing.
 */
export function createProblemFeed(
  store: Pick<Store, 'view' | 'watch'>,
  clock: Clock,
  diskFault?: () => DiskFault | undefined,
) {
  /** The last message of each page. */
  const readers = new Map<ProblemReader, string>();
  let unwatch: (() => void) | undefined;
  let timer: { readonly atMs: number; readonly cancel: () => void } | undefined;
  let newest = 0;
  let listedFault: DiskFault['kind'] | undefined;

  const refreshIn = (delayMs: number): void => {
    const atMs = clock.nowMs() + delayMs;
    if (readers.size === 0 || (timer !== undefined && timer.atMs <= atMs)) return;
    timer?.cancel();
    timer = { atMs, cancel: clock.schedule(delayMs, () => void refresh()) };
  };

  const untilDueMs = (): number => {
    const [view, nowMs] = [store.view(), clock.nowMs()];
    const ends = activeSilences(view, nowMs).map(({ untilMs }) => untilMs);
    return Math.min(findProblems(view, nowMs).changesAtMs, nowMs + LONGEST_WAIT_MS, ...ends) - nowMs;
  };

  const refresh = async (): Promise<void> => {
    timer = undefined;
    const [first] = readers.keys();
    if (first === undefined) return;
    const own = ++newest;
    listedFault = diskFault?.()?.kind;
    let message: ServerMessage = { kind: 'problems' };
    try {
      refreshIn(untilDueMs());
      message = { kind: 'problems', problems: await first.list() };
    } catch {
      refreshIn(RETRY_MS);
    }
    if (own === newest) publish(message);
  };

  const confirm = async (): Promise<void> => {
    if (diskFault?.()?.kind !== listedFault) refreshIn(0);
    const [first] = readers.keys();
    await first?.confirm().catch(() => {
      publish({ kind: 'problems' });
      refreshIn(RETRY_MS);
    });
  };

  const follow = (): (() => void) => {
    const stops = [
      store.watch(() => refreshIn(COALESCE_MS)),
      runPeriodically(clock, CONFIRM_PERIOD_MS, confirm),
    ];
    return () => {
      for (const stop of stops) stop();
    };
  };

  const publish = (message: ServerMessage): void => {
    const text = JSON.stringify(message);
    for (const [reader, sent] of readers) {
      if (sent === text) continue;
      readers.set(reader, text);
      reader.send(text);
    }
  };

  return {
    /** Returns a function that removes the page. */
    add(reader: ProblemReader): () => void {
      readers.set(reader, '');
      unwatch ??= follow();
      refreshIn(0);
      return () => {
        readers.delete(reader);
        if (readers.size > 0) return;
        unwatch?.();
        timer?.cancel();
        [unwatch, timer] = [undefined, undefined];
      };
    },
  };
}
