import { createHash } from 'node:crypto';
import { describeError, hasCode } from '../../lib/errors.ts';
import { pause } from '../../platform/system-clock.ts';
import type { ReplicatedStore } from '../store/memory-store.ts';
import { leaderReplaced } from '../store/replica.ts';
import type { EtcdContext } from './context.ts';
import type { Operation } from './core/etcd-request.ts';
import { encodeReference, numberInKey, type SnapshotReference } from './core/records.ts';
import type { LeaderTerm } from './leader-term.ts';

/** The number of entries that are deleted at once. A deletion blocks all other writes to etcd. */
const ENTRIES_PER_DELETION = 1_000;
/** The number of attempts for each chunk of a snapshot. */
const MAX_ATTEMPTS = 10;
const RETRY_MS = 500;
const PAUSE_AFTER_FAILURE_MS = 30_000;

interface SnapshotsOptions extends Omit<EtcdContext, 'signal'> {
  readonly store: Pick<ReplicatedStore, 'snapshot'>;
  readonly everyEntries: number;
  readonly everyBytes: number;
}

export type Snapshots = ReturnType<typeof createSnapshots>;

/** Writes the snapshots of the leader. Each write requires that this manager still holds the key `leader`. */
export function createSnapshots(options: SnapshotsOptions) {
  const { journal, monotonicMs, log } = options;
  let nextId = 1;
  let notBeforeMs = 0;
  let writing: Promise<number> | undefined;

  const write = async (leaderTerm: LeaderTerm): Promise<number> => {
    // IDs increase with every snapshot of every leader and are never reused.
    const id = `${numberInKey(leaderTerm.term)}-${numberInKey(nextId++)}`;
    const reference = await writeSnapshot(options, leaderTerm, id);
    journal.noteSnapshot(reference);
    log('info', 'Wrote a snapshot of the state to etcd.', {
      index: reference.index,
      bytes: reference.bytes,
    });
    return reference.index;
  };
  const writeNext = (leaderTerm: LeaderTerm): Promise<number> => {
    const next = (writing ?? Promise.resolve(0))
      .catch(() => 0)
      .then(() => write(leaderTerm))
      .finally(() => {
        if (writing === next) writing = undefined;
      });
    writing = next;
    return next;
  };

  return {
    /**
     * Writes a snapshot and resolves with its index. Rejects with NOT_LEADER after the end of the term, and with
     * UNAVAILABLE if etcd does not respond.
     */
    write: writeNext,
    /** Writes a snapshot in the background when enough entries were applied. */
    writeWhenDue: (leaderTerm: LeaderTerm) => {
      if (writing !== undefined || !leaderTerm.isLeading() || monotonicMs() < notBeforeMs) return;
      const { entries, bytes } = journal.sinceSnapshot();
      if (entries < options.everyEntries && bytes < options.everyBytes) return;
      writeNext(leaderTerm).catch((thrown: unknown) => {
        if (leaderTerm.over.aborted) return;
        notBeforeMs = monotonicMs() + PAUSE_AFTER_FAILURE_MS;
        log('warn', 'Cannot write a snapshot to etcd; the log keeps growing.', {
          error: describeError(thrown),
        });
      });
    },
  };
}

async function writeSnapshot(
  options: SnapshotsOptions,
  leaderTerm: LeaderTerm,
  id: string,
): Promise<SnapshotReference> {
  const { keys, journal } = options;
  const previousIndex = journal.snapshotIndex();
  const index = journal.index();
  const parts = options.store.snapshot();
  const hash = createHash('sha256');
  let chunks = 0;
  let bytes = 0;
  // Each part is encoded when it is needed. It has 256 KiB plus at most one object, below the 1.5 MiB that etcd
  // accepts.
  for (const value of parts) {
    hash.update(value);
    bytes += value.byteLength;
    await writeAsLeader(options, leaderTerm, [{ kind: 'put', key: keys.chunk(id, chunks++), value }]);
  }
  const reference = { index, id, chunks, bytes, sha256: hash.digest('hex') };
  await writeAsLeader(options, leaderTerm, [
    { kind: 'put', key: keys.latest, value: encodeReference(reference) },
  ]);
  await deleteReplaced(options, leaderTerm, previousIndex, reference);
  return reference;
}

/**
 * Deletes the entries and snapshots that the new snapshot replaces, oldest first. Slow managers still get the entries
 * from the history of etcd.
 */
async function deleteReplaced(
  options: SnapshotsOptions,
  leaderTerm: LeaderTerm,
  previousIndex: number,
  { index, id }: SnapshotReference,
): Promise<void> {
  const { keys } = options;
  // Start at 0, because an interrupted deletion may have left entries from before the previous snapshot.
  let first = 0;
  let last = previousIndex;
  do {
    last = Math.min(last + ENTRIES_PER_DELETION, index);
    await writeAsLeader(options, leaderTerm, [{ kind: 'delete', ...keys.entries(first, last) }]);
    first = last + 1;
  } while (last < index);
  await writeAsLeader(options, leaderTerm, [{ kind: 'delete', ...keys.snapshotsBefore(id) }]);
}

/** Makes a change as the leader. The change may run twice, because it is repeated when etcd does not respond. */
async function writeAsLeader(
  options: SnapshotsOptions,
  leaderTerm: LeaderTerm,
  steps: readonly Operation[],
): Promise<void> {
  const { client, keys, clock } = options;
  for (let attempt = 1; ; attempt++) {
    if (!leaderTerm.isLeading()) throw leaderReplaced();
    try {
      const conditions = [{ what: 'created', key: keys.leader, revision: leaderTerm.term }] as const;
      const { succeeded } = await client.transact({ conditions, steps });
      if (!succeeded) throw leaderReplaced();
      return;
    } catch (thrown) {
      if (!hasCode(thrown, 'UNAVAILABLE') || attempt >= MAX_ATTEMPTS) throw thrown;
    }
    await pause(clock, RETRY_MS, leaderTerm.over);
  }
}
