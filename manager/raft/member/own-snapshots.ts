import { ensureError } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import { type EntryId, type MemberId, NO_DATA } from '../core/entry.ts';
import type { MemoryStorage } from '../core/log/memory-storage.ts';
import type { ConfState } from '../core/message.ts';
import type { RaftState } from '../core/state.ts';
import type { DiskLog } from '../disk-log.ts';
import type { MemberAddress } from '../snapshot-envelope.ts';
import {
  createSnapshot,
  publishSnapshot,
  type SnapshotWriter,
  type StagedSnapshot,
} from '../snapshot-file.ts';
import type { MemberSettings } from './thread-messages.ts';

/** After a snapshot, this much of the log before it stays in memory, for members that are slightly behind. */
const MAX_RETAINED_BYTES = 16 * 1024 * 1024;
/** The higher limit that applies while an active member is further behind, such as one receiving a snapshot. */
const MAX_RETAINED_BYTES_IF_NEEDED = 64 * 1024 * 1024;

export interface OwnSnapshotsOptions {
  readonly settings: Pick<
    MemberSettings,
    'folder' | 'key' | 'snapshotEveryEntries' | 'snapshotEveryBytes' | 'retainEntries'
  >;
  readonly diskLog: Pick<DiskLog, 'removeThrough'>;
  readonly storage: MemoryStorage;
  readonly log: Log;
  /** Asks the application for its state, whose parts are then passed to `add`, followed by `end`. */
  readonly requestState: () => void;
  /** Called when a part is written or discarded, so that the application can send another one. */
  readonly onPartDone: () => void;
  readonly startSegment: () => void;
  /** See lowestMatch in this file. */
  readonly lowestMatch: () => number;
}

/** The last entry in a snapshot, with the members of the cluster after that entry. */
export interface SnapshotPoint extends EntryId {
  readonly confState: ConfState;
  readonly addresses: ReadonlyMap<MemberId, MemberAddress>;
}

/**
 * Takes snapshots of this member's state when the log has grown, and coordinates them with snapshots from the leader.
 */
export interface OwnSnapshots {
  /** Counts entries that were passed to the application since the last snapshot. */
  count(entries: number, bytes: number): void;
  /** Makes a snapshot due, however small the log is. */
  request(): void;
  /** Like `request`, but also if the latest snapshot has the same index: the new one replaces it. */
  requestReplacement(): void;
  isDue(): boolean;
  /** Reports whether the due snapshot may have the same index as the latest one. */
  mayReplaceLatest(): boolean;
  /** Starts a snapshot at this point by asking the application for its state. */
  begin(point: SnapshotPoint): void;
  add(part: Uint8Array): void;
  /** Completes the snapshot after its last part. */
  end(): void;
  /** Publishes a snapshot received from the leader, which cancels a local one in progress. */
  saveReceived(staged: StagedSnapshot): Promise<void>;
  stop(): Promise<void>;
}

interface SnapshotInProgress {
  readonly point: SnapshotPoint;
  /** How many entries before the snapshot stay in memory, and how many at most if an active member needs them. */
  readonly retained: number;
  readonly maxRetained: number;
  readonly writer: Promise<SnapshotWriter>;
  /** True when it will not be published, because a newer one arrived or its file cannot be written. */
  isCancelled: boolean;
}

export function createOwnSnapshots(options: OwnSnapshotsOptions): OwnSnapshots {
  const { settings } = options;
  let entries = 0;
  let bytes = 0;
  let isRequested = false;
  let isReplacementRequested = false;
  let current: SnapshotInProgress | undefined;
  /** Resolves when all earlier steps of the current snapshot are done. */
  let writing: Promise<void> = Promise.resolve();

  const retention = (): Pick<SnapshotInProgress, 'retained' | 'maxRetained'> => {
    // A requested snapshot may follow too few entries to estimate their average size, so retain no entries.
    if (isRequested || isReplacementRequested) return { retained: 0, maxRetained: 0 };
    const averageBytes = Math.max(1, bytes / Math.max(1, entries));
    const retained = Math.min(settings.retainEntries, Math.floor(MAX_RETAINED_BYTES / averageBytes));
    return {
      retained,
      maxRetained: Math.max(retained, Math.floor(MAX_RETAINED_BYTES_IF_NEEDED / averageBytes)),
    };
  };
  /** Runs `step` after all earlier steps. An error cancels the snapshot, but the member continues. */
  const enqueue = (
    snapshot: SnapshotInProgress,
    step: (writer: SnapshotWriter) => Promise<void>,
  ): Promise<void> => {
    const earlierSteps = writing;
    const runStep = async (): Promise<void> => {
      await earlierSteps;
      if (snapshot.isCancelled) return;
      try {
        await step(await snapshot.writer);
      } catch (thrown) {
        await discard(snapshot);
        options.log('error', 'Cannot write a snapshot; the log keeps growing.', {
          index: snapshot.point.index,
          error: ensureError(thrown).message,
        });
      }
    };
    writing = runStep();
    return writing;
  };
  const finish = async (snapshot: SnapshotInProgress): Promise<void> => {
    await enqueue(snapshot, async (writer) => {
      const staged = await writer.finish();
      await (snapshot.isCancelled ? staged.discard() : publish(options, snapshot, staged));
    });
    current = undefined;
  };
  const cancelCurrent = async (): Promise<void> => {
    const snapshot = current;
    if (snapshot === undefined || snapshot.isCancelled) return;
    snapshot.isCancelled = true;
    await writing;
    await discard(snapshot);
  };

  return {
    count: (moreEntries, moreBytes) => {
      entries += moreEntries;
      bytes += moreBytes;
    },
    request: () => {
      isRequested = true;
    },
    requestReplacement: () => {
      isReplacementRequested = true;
    },
    mayReplaceLatest: () => isReplacementRequested,
    isDue: () =>
      current === undefined &&
      (isRequested ||
        isReplacementRequested ||
        entries >= settings.snapshotEveryEntries ||
        bytes >= settings.snapshotEveryBytes),
    begin: (point) => {
      current = { point, ...retention(), writer: openWriter(options, point), isCancelled: false };
      // The first step reports an error from opening the file.
      current.writer.catch(() => undefined);
      entries = 0;
      bytes = 0;
      isRequested = false;
      isReplacementRequested = false;
      options.startSegment();
      options.requestState();
    },
    add: (part) => {
      if (current !== undefined) void enqueue(current, (writer) => writer.add(part)).then(options.onPartDone);
    },
    end: () => {
      if (current !== undefined) void finish(current);
    },
    saveReceived: async (staged) => {
      await cancelCurrent();
      await publishSnapshot(settings.folder, staged);
    },
    stop: cancelCurrent,
  };
}

function openWriter({ settings }: OwnSnapshotsOptions, point: SnapshotPoint): Promise<SnapshotWriter> {
  const { index, term, confState } = point;
  const addresses = Object.fromEntries([...point.addresses].map(([id, address]) => [String(id), address]));
  const description = { confState, addresses, hasState: true };
  return createSnapshot(settings.folder, settings.key, { index, term, origin: 'own', description });
}

async function discard(snapshot: SnapshotInProgress): Promise<void> {
  snapshot.isCancelled = true;
  await snapshot.writer.then((writer) => writer.discard()).catch(() => undefined);
}

/** Publishes a snapshot, and removes the part of the log that the snapshot makes unnecessary. */
async function publish(
  options: OwnSnapshotsOptions,
  snapshot: SnapshotInProgress,
  staged: StagedSnapshot,
): Promise<void> {
  const { storage } = options;
  const { index, confState } = snapshot.point;
  const latestIndex = (): number => storage.snapshot()?.index ?? 0;
  // A snapshot from the leader may have overtaken this one.
  if (index < latestIndex()) return staged.discard();
  await publishSnapshot(options.settings.folder, staged);
  if (index < latestIndex()) return;
  if (index > latestIndex()) storage.createSnapshot(index, confState, NO_DATA);
  const lowestNeeded = Math.min(index - snapshot.retained, options.lowestMatch());
  const compactIndex = Math.max(lowestNeeded, index - snapshot.maxRetained);
  if (compactIndex >= storage.firstIndex()) storage.compact(compactIndex);
  await options.diskLog.removeThrough(index);
}

/**
 * Returns the index up to which every active member has the log, or will have it after the snapshot that it is
 * receiving. Infinity unless this member is the leader.
 */
export function lowestMatch(state: RaftState): number {
  if (state.role !== 'StateLeader') return Number.POSITIVE_INFINITY;
  let lowest = Number.POSITIVE_INFINITY;
  for (const [id, progress] of state.tracker.progress) {
    // A member in StateProbe may never return. If it does, it can get a snapshot.
    if (id === state.settings.id || !progress.isRecentlyActive || progress.state === 'StateProbe') continue;
    lowest = Math.min(lowest, Math.max(progress.match, progress.pendingSnapshot));
  }
  return lowest;
}
