import type { Log } from '../../../lib/seams.ts';
import { type MemberId, NO_DATA, NO_MEMBER } from '../core/entry.ts';
import { createMemoryStorage, type MemoryStorage } from '../core/log/memory-storage.ts';
import { type ConfState, EMPTY_CONF_STATE, EMPTY_HARD_STATE, type HardState } from '../core/message.ts';
import { type DiskLog, type LogEntry, openDiskLog } from '../disk-log.ts';
import type { MemberAddress } from '../snapshot-envelope.ts';
import {
  openNewestSnapshot,
  type SnapshotHead,
  type SnapshotReader,
  writeSnapshot,
} from '../snapshot-file.ts';
import type { MemberSettings } from './thread-messages.ts';

/**
 * The last entry of the first snapshot of a cluster. The origin is `received`, because that allows the log to be
 * missing, for example after a crash before the log was created.
 */
const FIRST_SNAPSHOT = { index: 1, term: 1, origin: 'received' } as const;

export type DataSettings = Pick<
  MemberSettings,
  'folder' | 'key' | 'id' | 'peers' | 'bootstrapVoters' | 'segmentBytes'
>;

/** The content of a member's folder. */
export interface MemberData {
  readonly diskLog: DiskLog;
  /** The content of the log in memory, for the core. */
  readonly storage: MemoryStorage;
  readonly addresses: ReadonlyMap<MemberId, MemberAddress>;
  readonly confState: ConfState;
  /** The index of the snapshot; 0 without one. All later entries must be applied again. */
  readonly appliedIndex: number;
  /** The state of the application at `appliedIndex`. The caller must read the open file to its end and close it. */
  readonly snapshot: SnapshotReader | undefined;
}

/**
 * Opens the snapshot and the log. With an empty folder, the member starts a new cluster if `bootstrapVoters` is set,
 * and otherwise waits for a leader. Throws like openNewestSnapshot and openDiskLog.
 */
export async function openMemberData(settings: DataSettings, log: Log): Promise<MemberData> {
  const { folder, key } = settings;
  let snapshot = await openNewestSnapshot(folder, key);
  if (snapshot === undefined && (await bootstrap(settings))) snapshot = await openNewestSnapshot(folder, key);
  try {
    return await openLogAfter(snapshot, settings, log);
  } catch (thrown) {
    await snapshot?.close();
    throw thrown;
  }
}

async function openLogAfter(
  snapshot: SnapshotReader | undefined,
  settings: DataSettings,
  log: Log,
): Promise<MemberData> {
  const { folder, key, segmentBytes } = settings;
  const entries: LogEntry[] = [];
  const diskLog = await openDiskLog({
    folder,
    key,
    log,
    ...(segmentBytes === undefined ? {} : { segmentBytes }),
    afterIndex: snapshot?.index ?? 0,
    ...(snapshot?.origin === 'received' ? { received: snapshot } : {}),
    replay: (entry) => entries.push(entry),
  });
  await diskLog.removeThrough(snapshot?.index ?? 0);
  const confState = snapshot?.description.confState ?? EMPTY_CONF_STATE;
  const storage = createFilledStorage(snapshot, confState, entries);
  storage.setHardState(hardStateOf(diskLog, snapshot));
  const addresses = new Map<MemberId, MemberAddress>();
  const allAddresses = { ...snapshot?.description.addresses, ...settings.peers };
  for (const [member, address] of Object.entries(allAddresses)) addresses.set(Number(member), address);
  return { diskLog, storage, addresses, confState, appliedIndex: snapshot?.index ?? 0, snapshot };
}

/** Creates the first snapshot, which is the same on every voter. Returns false when this member joins a cluster. */
async function bootstrap(settings: DataSettings): Promise<boolean> {
  const { folder, key, bootstrapVoters, peers } = settings;
  if (bootstrapVoters === undefined) return false;
  const confState = { ...EMPTY_CONF_STATE, voters: [...bootstrapVoters].sort((left, right) => left - right) };
  const description = { confState, addresses: peers, hasState: false };
  await writeSnapshot(folder, key, { ...FIRST_SNAPSHOT, description }, []);
  return true;
}

function createFilledStorage(
  snapshot: SnapshotHead | undefined,
  confState: ConfState,
  entries: readonly LogEntry[],
): MemoryStorage {
  const storage = createMemoryStorage();
  if (snapshot !== undefined) {
    const { index, term } = snapshot;
    storage.applySnapshot({ index, term, confState, data: NO_DATA });
  }
  storage.append(
    entries.map(({ index, term, payload, type }) => ({
      index,
      term,
      type: type ?? 'EntryNormal',
      data: payload,
    })),
  );
  return storage;
}

/** Returns the stored hard state, or creates it from the log and the snapshot if there is none. */
function hardStateOf(diskLog: DiskLog, snapshot: SnapshotHead | undefined): HardState {
  const stored = diskLog.hardState();
  const snapshotIndex = snapshot?.index ?? 0;
  if (stored !== undefined) return { ...stored, commit: Math.max(stored.commit, snapshotIndex) };
  const term = Math.max(diskLog.lastTerm(), snapshot?.term ?? 0);
  if (term === 0) return EMPTY_HARD_STATE;
  return { term, vote: NO_MEMBER, commit: snapshotIndex };
}
