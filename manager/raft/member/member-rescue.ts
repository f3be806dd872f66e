import { mkdir, readdir } from 'node:fs/promises';
import { SkepError } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import { encodeConfChange } from '../core/confchange.ts';
import type { MemberId } from '../core/entry.ts';
import { encodeBatch } from '../core/log-records.ts';
import { encodeSegmentHeader } from '../core/log-segment.ts';
import type { HardState } from '../core/message.ts';
import { type LogEntry, SEGMENT_NAME, segmentFile } from '../disk-log.ts';
import { createSealer, newSalt } from '../seal.ts';
import { SNAPSHOT_NAME, writeSnapshot } from '../snapshot-file.ts';
import { putFile } from '../unfinished-file.ts';
import { planSingleVoter, singleVoter } from './core/rescue-plan.ts';
import { type MemberData, openMemberData } from './member-data.ts';
import type { ChangeContext } from './member-requests.ts';
import type { MemberSettings } from './thread-messages.ts';

const HELP_EMPTY = 'create a new cluster or restore a backup';

export interface RescueOptions {
  readonly folder: string;
  readonly key: MemberSettings['key'];
  readonly id: MemberId;
  /** The `host:port` at which the member will listen for others. */
  readonly address: string;
  readonly commonName?: string;
  readonly log: Log;
}

export interface Rescued {
  /** The index of the last entry. All entries up to this one now count as committed. */
  readonly lastIndex: number;
  readonly removed: readonly MemberId[];
}

/**
 * Makes a stopped member the only voter of its cluster, after a permanent loss of the quorum. All entries of its log
 * then count as committed: some may never have been committed, but others may be the only copy of acknowledged data.
 * The other members must not start again with their data. The change is atomic, because it consists of one new file,
 * and can be repeated. Throws like openMemberData, and FAILED_PRECONDITION for an empty folder or the data of another
 * member.
 */
export async function forceSingleVoter(options: RescueOptions): Promise<Rescued> {
  const { folder, key, id, log } = options;
  await checkFolderExists(folder);
  const data = await openMemberData({ folder, key, id, peers: {} }, log);
  await data.snapshot?.close();
  // The new entries are not appended to this log, but written to a new segment.
  await data.diskLog.close();
  const lastIndex = data.storage.lastIndex();
  if (lastIndex === 0) {
    throw new SkepError('FAILED_PRECONDITION', `${folder} contains no data of a manager`, {
      help: HELP_EMPTY,
    });
  }
  const entries = data.storage.entries(data.appliedIndex + 1, lastIndex + 1, Number.POSITIVE_INFINITY) ?? [];
  const { changes, removed } = planSingleVoter({ confState: data.confState, entries, id });
  const term = highestTerm(data) + 1;
  const context = Buffer.from(JSON.stringify(contextOf(options)));
  const newEntries = changes.map((change, position): LogEntry => {
    const isLast = position === changes.length - 1;
    const payload = encodeConfChange(isLast ? { ...change, context } : change);
    return { index: lastIndex + 1 + position, term, payload, type: 'EntryConfChangeV2' };
  });
  const commit = lastIndex + newEntries.length;
  await addSegment(options, lastIndex, newEntries, { term, vote: id, commit });
  return { lastIndex: commit, removed };
}

export interface SeedOptions {
  /** Created if missing; must not contain a member's data. */
  readonly folder: string;
  readonly key: MemberSettings['key'];
  readonly id: MemberId;
  readonly address: string;
  readonly commonName?: string;
  /** The index of the log at which the new cluster starts. No object of the state has a higher version. */
  readonly index: number;
  /** The state, as returned by `MemberOptions.snapshot`. */
  readonly parts: Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
}

/**
 * Restores a backup: creates the folder of the only voter of a new cluster, with the given state. A crash leaves the
 * folder without data. Throws FAILED_PRECONDITION when the folder already contains data, and any error from reading the
 * parts.
 */
export async function seedMember(options: SeedOptions): Promise<void> {
  const { folder, key, id, index, parts } = options;
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const names = await readdir(folder);
  if (names.some((name) => SEGMENT_NAME.test(name) || SNAPSHOT_NAME.test(name))) {
    throw new SkepError('FAILED_PRECONDITION', `${folder} already contains the data of a manager`, {
      help: 'remove this node from its cluster first',
    });
  }
  const { memberId, address } = contextOf(options);
  const description = { confState: singleVoter(id), addresses: { [memberId]: address }, hasState: true };
  // The origin `received` means that the log begins after the snapshot.
  const head = { index: Math.max(1, index), term: 1, origin: 'received', description } as const;
  await writeSnapshot(folder, key, head, parts);
}

function contextOf({ id, address, commonName }: RescueOptions | SeedOptions): ChangeContext {
  return { memberId: id, address: { address, ...(commonName === undefined ? {} : { commonName }) } };
}

/** Throws when the folder is missing, because openMemberData would create it. */
async function checkFolderExists(folder: string): Promise<void> {
  await readdir(folder).catch((cause: unknown) => {
    throw new SkepError('FAILED_PRECONDITION', `cannot read the data folder ${folder}`, {
      help: HELP_EMPTY,
      cause,
    });
  });
}

function highestTerm({ storage }: MemberData): number {
  const lastTerm = storage.term(storage.lastIndex()) ?? 0;
  return Math.max(storage.initialState().hardState.term, lastTerm, storage.snapshot()?.term ?? 0);
}

/** Adds a segment to the log. The file gets its name when it is complete, so a crash leaves all of it or nothing. */
async function addSegment(
  { folder, key }: RescueOptions,
  lastIndex: number,
  entries: readonly LogEntry[],
  hardState: HardState,
): Promise<void> {
  let number = lastIndex;
  for (const name of await readdir(folder)) {
    number = Math.max(number, Number(SEGMENT_NAME.exec(name)?.[1] ?? 0));
  }
  number++;
  const sealer = createSealer(key, newSalt());
  const { salt, keyCheck } = sealer;
  await putFile(segmentFile(folder, number), [
    encodeSegmentHeader({ salt, keyCheck, firstIndex: lastIndex + 1 }),
    encodeBatch(sealer, lastIndex, entries),
    // The hard state needs its own batch: it is written before the entries of its batch, and cannot commit them.
    encodeBatch(sealer, lastIndex + entries.length, [], hardState),
  ]);
}
