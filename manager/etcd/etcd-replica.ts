import { describeError, ensureError, hasCode, SkepError } from '../../lib/errors.ts';
import type { Seams } from '../../lib/seams.ts';
import { pause } from '../../platform/system-clock.ts';
import { createStore } from '../store/memory-store.ts';
import { leaderReplaced, type Replica } from '../store/replica.ts';
import type { WriteGuard } from '../store/store.ts';
import { type Audit, startAudit } from './audit.ts';
import type { EtcdContext } from './context.ts';
import { stopping, tooMany } from './core/etcd-request.ts';
import { createKeyLayout, DEFAULT_PREFIX, decodeHead, encodeHead } from './core/records.ts';
import { createEtcdClient, type EtcdAccess } from './etcd-client.ts';
import { loadNow, startFollower } from './follower.ts';
import { createJournal } from './journal.ts';
import { type Campaign, type LeaderTerm, startCampaign } from './leader-term.ts';
import { load, type Outline, readOutline } from './loader.ts';
import { createProposals, type HeadPosition } from './proposals.ts';
import { createSnapshots, type Snapshots } from './snapshots.ts';

/** A failed leader is replaced when its lease ends: after 4 s, plus up to half a second until etcd notices. */
const LEASE_SECONDS = 4;
const START_TIMEOUT_MS = 15_000;
const START_RETRY_MS = 200;
const DEFAULT_SNAPSHOT_EVERY_ENTRIES = 10_000;
const DEFAULT_SNAPSHOT_EVERY_BYTES = 64 * 1024 * 1024;
const DEFAULT_AUDIT_EVERY_MS = 60_000;
/** The same interval as that of the Kubernetes API server. */
const DEFAULT_COMPACT_EVERY_MS = 5 * 60_000;

export interface EtcdReplicaOptions extends Seams {
  /** `host:port` of each etcd member, see parseStoreAddress. */
  readonly endpoints: readonly string[];
  /** The prefix of all keys; default: `/skep/v1`. */
  readonly prefix?: string;
  /** Absent when etcd needs no authentication. */
  readonly access?: EtcdAccess;
  readonly nodeId: string;
  readonly guard: WriteGuard;
  /** True on the first manager of a new cluster, for which etcd must be empty; otherwise it must contain the log. */
  readonly isFirst: boolean;
  /** Opens the connection; default: createEtcdClient. */
  readonly connect?: typeof createEtcdClient;
  /** A monotonic clock in milliseconds, for leases. */
  readonly monotonicMs?: () => number;
  readonly leaseSeconds?: number;
  /** The leader writes a snapshot after this many entries or bytes, whichever comes first. */
  readonly snapshotEveryEntries?: number;
  readonly snapshotEveryBytes?: number;
  readonly auditEveryMs?: number;
  /** The interval of compactions by the leader; 0 for none, when etcd is compacted externally. */
  readonly compactEveryMs?: number;
}

/**
 * Starts a replica with the state in etcd; resolves once it is loaded. Throws UNAVAILABLE when etcd does not respond
 * within 15 s, DATA_LOSS for missing or damaged data, ALREADY_EXISTS when a new cluster finds another one, and
 * INVALID_ARGUMENT for an invalid prefix.
 */
export async function createEtcdReplica(options: EtcdReplicaOptions): Promise<Replica> {
  const { endpoints, access, clock, log } = options;
  const keys = createKeyLayout(options.prefix ?? DEFAULT_PREFIX);
  const client = await (options.connect ?? createEtcdClient)({ endpoints, ...access });
  const store = createStore({ guard: options.guard, nowMs: clock.nowMs, log });
  const journal = createJournal(store, clock);
  const controller = new AbortController();
  const { signal } = controller;
  const monotonicMs = options.monotonicMs ?? (() => performance.now());
  const context: EtcdContext = { client, keys, journal, clock, monotonicMs, log, signal };
  let loaded: Outline;
  try {
    loaded = await loadAtStart(context, options.isFirst);
  } catch (thrown) {
    client.close();
    throw thrown;
  }

  const proposals = createProposals(context);
  const snapshots = createSnapshots({
    ...context,
    store,
    everyEntries: options.snapshotEveryEntries ?? DEFAULT_SNAPSHOT_EVERY_ENTRIES,
    everyBytes: options.snapshotEveryBytes ?? DEFAULT_SNAPSHOT_EVERY_BYTES,
  });
  const campaign: Campaign = startCampaign({
    ...context,
    nodeId: options.nodeId,
    random: options.random,
    leaseSeconds: options.leaseSeconds ?? LEASE_SECONDS,
    takeOver: async (leaderTerm) => {
      // While a write of an earlier term is in progress, the end of the log may still change.
      await proposals.settled();
      proposals.begin(leaderTerm, await takeOver({ ...context, snapshots }, leaderTerm));
    },
    stepDown: proposals.end,
  });
  campaign.noteLeader(loaded.leader, loaded.revision);
  let audit: Audit | undefined;
  const follower = startFollower(
    {
      ...context,
      campaign,
      onLeader: campaign.noteLeader,
      onForeignChange: (what) => {
        log('error', 'Someone else writes below the prefix of this cluster in etcd.', { what });
        audit?.requestSoon();
      },
    },
    loaded,
  );
  audit = startAudit({
    ...context,
    campaign,
    follower,
    snapshots,
    everyMs: options.auditEveryMs ?? DEFAULT_AUDIT_EVERY_MS,
  });
  journal.onApplied(() => {
    const leaderTerm = campaign.leaderTerm();
    if (leaderTerm !== undefined) snapshots.writeWhenDue(leaderTerm);
  });
  startCompaction(context, campaign, options.compactEveryMs ?? DEFAULT_COMPACT_EVERY_MS);
  const isLeader = (): boolean => campaign.leadership().isLeader;
  store.connect({ propose: proposals.propose, version: journal.index, isLeader });

  return {
    store,
    leadership: campaign.leadership,
    onLeadership: campaign.onLeadership,
    readBarrier: createReadBarrier(context),
    close: async () => {
      if (signal.aborted) return;
      controller.abort();
      await campaign.stopped();
      await proposals.settled();
      journal.close();
      store.close();
      client.close();
    },
  };
}

/**
 * Loads the state. The log must be empty for the first manager of a cluster, and must not be empty for any other
 * manager. An unexpected empty log means that etcd was wiped or that the address is wrong.
 */
async function loadAtStart(options: EtcdContext, isFirst: boolean): Promise<Outline> {
  const { clock, monotonicMs, log, signal } = options;
  const untilMs = monotonicMs() + START_TIMEOUT_MS;
  for (;;) {
    try {
      const outline = await loadNow({ ...options, onLeader: () => undefined });
      const isEmpty = outline.headRevision === 0 && outline.lastIndex === 0;
      if (isEmpty === isFirst) return outline;
      if (isFirst) throw clusterExists();
      // The log is empty. Retry until the deadline, because a running manager may be restoring the data.
      if (monotonicMs() >= untilMs) throw missingData();
    } catch (thrown) {
      const error = ensureError(thrown);
      const isTemporary = error instanceof SkepError && TEMPORARY_ERRORS.has(error.code);
      if (!isTemporary || monotonicMs() >= untilMs) throw error;
      log('warn', 'Cannot read the state from etcd yet.', { error: describeError(error) });
    }
    await pause(clock, START_RETRY_MS, signal);
  }
}

/** The errors when etcd does not respond, and when it no longer has the revision that was being read. */
const TEMPORARY_ERRORS: ReadonlySet<string> = new Set(['UNAVAILABLE', 'FAILED_PRECONDITION']);

function clusterExists(): SkepError {
  return new SkepError('ALREADY_EXISTS', 'etcd already contains a cluster below this key prefix', {
    help: 'join that cluster, or delete its keys if they are not needed: etcdctl del --prefix',
  });
}

function missingData(): SkepError {
  return new SkepError('DATA_LOSS', 'etcd contains no data of this cluster', {
    help: 'check the store address; if etcd was emptied, restore it from a backup',
  });
}

/** Lets etcd delete its old history regularly, so that it does not run out of space. `everyMs` is 0 for never. */
function startCompaction(context: EtcdContext, campaign: Campaign, everyMs: number): void {
  const { client, keys, clock, log, signal } = context;
  const run = async (): Promise<void> => {
    let previousRevision = 0;
    while (!signal.aborted) {
      await pause(clock, everyMs, signal);
      if (signal.aborted) return;
      try {
        const { revision } = await readOutline(client, keys);
        if (previousRevision > 0 && campaign.leadership().isLeader) await client.compact(previousRevision);
        previousRevision = revision;
      } catch (thrown) {
        log('debug', 'Cannot compact the history of etcd.', { error: describeError(thrown) });
      }
    }
  };
  if (everyMs > 0) void run();
}

const MAX_WAITING = 4_096;
const TIMEOUT_MS = 10_000;
const RETRY_MS = 100;

/**
 * Returns a function that waits until this manager has applied every change that was acknowledged before the call. Only
 * one request to etcd runs at a time; the callers that arrive during it share the next one.
 */
function createReadBarrier(context: EtcdContext): () => Promise<void> {
  let waiting = 0;
  let running: Promise<unknown> = Promise.resolve();
  let next: Promise<void> | undefined;

  const startNext = async (): Promise<void> => {
    await running;
    next = undefined;
    const confirmation = waitForEndOfLog(context);
    running = confirmation.catch(() => undefined);
    return confirmation;
  };

  return async () => {
    if (context.signal.aborted) throw stopping();
    if (waiting >= MAX_WAITING) throw tooMany('reads', waiting);
    waiting++;
    try {
      next ??= startNext();
      await next;
    } finally {
      waiting--;
    }
  };
}

/** Waits until this manager has applied all entries that are in the log now. Throws UNAVAILABLE on a timeout. */
async function waitForEndOfLog(options: EtcdContext): Promise<void> {
  const { journal, monotonicMs } = options;
  const untilMs = monotonicMs() + TIMEOUT_MS;
  const index = await readHeadIndex(options, untilMs);
  await journal.reached(index, Math.max(1, untilMs - monotonicMs()));
}

async function readHeadIndex(options: EtcdContext, untilMs: number): Promise<number> {
  const { client, keys, clock, monotonicMs, signal } = options;
  for (;;) {
    try {
      const { found } = await client.transact({ conditions: [], steps: [{ kind: 'get', key: keys.head }] });
      return found[0] === undefined ? 0 : decodeHead(found[0].value).index;
    } catch (thrown) {
      const error = ensureError(thrown);
      if (signal.aborted) throw stopping();
      if (monotonicMs() >= untilMs || !hasCode(error, 'UNAVAILABLE')) {
        throw new SkepError('UNAVAILABLE', 'etcd did not confirm a read', {
          help: 'check that a majority of its members is up and reachable from here',
          cause: error,
        });
      }
    }
    await pause(clock, RETRY_MS, signal);
  }
}

/**
 * A leader that cannot read the whole log gives up and waits this long, so that a manager with all data becomes leader.
 */
const PAUSE_AFTER_DATA_LOSS_MS = 3_000;

interface TakeOverOptions extends EtcdContext {
  readonly snapshots: Snapshots;
}

/**
 * Prepares a new leader: reads all entries of earlier leaders, which can no longer write, and writes its term to
 * `head`. Resolves with `head`. Throws when the term ends, and throws DATA_LOSS when entries that may have been
 * acknowledged are missing.
 */
async function takeOver(options: TakeOverOptions, leaderTerm: LeaderTerm): Promise<HeadPosition> {
  const { clock, log, signal } = options;
  for (;;) {
    try {
      const head = await tryTakeOver(options, leaderTerm);
      if (head !== undefined) return head;
    } catch (thrown) {
      const code = thrown instanceof SkepError ? thrown.code : 'INTERNAL';
      if (code === 'DATA_LOSS') {
        leaderTerm.lose('it cannot read the whole log');
        await pause(clock, PAUSE_AFTER_DATA_LOSS_MS, signal);
      }
      // FAILED_PRECONDITION: etcd no longer has the revision that was being read.
      if (code !== 'UNAVAILABLE' && code !== 'FAILED_PRECONDITION') throw thrown;
      log('warn', 'Cannot read the log yet.', { error: describeError(thrown) });
    }
    if (!leaderTerm.isLeading()) throw leaderReplaced();
    await pause(clock, RETRY_MS, leaderTerm.over);
  }
}

/** Returns undefined if the keys have changed in the meantime. */
async function tryTakeOver(
  options: TakeOverOptions,
  leaderTerm: LeaderTerm,
): Promise<HeadPosition | undefined> {
  const { client, keys, journal } = options;
  const outline = await readOutline(client, keys);
  if (outline.leader?.createRevision !== leaderTerm.term) throw leaderReplaced();
  const isBehind = outline.lastIndex < journal.index();
  if (!isBehind) await load(client, keys, journal, outline);
  const index = isBehind ? await restoreFromMemory(options, leaderTerm, outline) : outline.lastIndex;
  if (!outline.isHeadValid) {
    options.log('error', 'The head of the log in etcd is invalid; writing it again.', { index });
  }
  const { succeeded, revision } = await client.transact({
    conditions: [
      { what: 'created', key: keys.leader, revision: leaderTerm.term },
      { what: 'modified', key: keys.head, revision: outline.headRevision },
    ],
    steps: [
      { kind: 'put', key: keys.head, value: encodeHead({ index, term: leaderTerm.term }) },
      // No leader has written entries beyond the end of the log, so any such keys come from another program.
      { kind: 'delete', key: keys.entry(index + 1), end: keys.log.end },
    ],
  });
  return succeeded ? { index, revision } : undefined;
}

/** Writes the state in memory to etcd as a snapshot, because etcd has lost entries. Resolves with its index. */
async function restoreFromMemory(
  { journal, log, snapshots }: TakeOverOptions,
  leaderTerm: LeaderTerm,
  outline: Outline,
): Promise<number> {
  log('error', 'etcd has lost log entries; restoring the state from memory.', {
    etcdIndex: outline.lastIndex,
    index: journal.index(),
  });
  return snapshots.write(leaderTerm);
}
