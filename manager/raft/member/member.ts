// A member of a Raft cluster, as the main thread uses it. The consensus itself runs in a separate thread (thread.ts).
// The "application" is the code whose state is replicated: in a manager, the store.
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { Worker } from 'node:worker_threads';
import { ensureError, SkepError } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import { notLeading, type Restoration } from '../../store/replica.ts';
import type { Proposer } from '../../store/store.ts';
import type { MemberId } from '../core/entry.ts';
import type { MemberAddress } from '../snapshot-envelope.ts';
import { createRequests, type Requests } from './member-requests.ts';
import { createProposals, type Proposals, stillUnanswered } from './proposals.ts';
import { createReads, type Reads } from './reads.ts';
import { createStateExchange, type StateExchange } from './snapshots.ts';
import {
  type CommittedBatch,
  type DataKeys,
  type FromConsensus,
  fromPlainError,
  type MemberStatus,
  type ThreadData,
  type ToConsensus,
} from './thread-messages.ts';
import type { MemberTls, TransportSettings } from './transport-settings.ts';

const DEFAULT_TICK_MS = 100;
const DEFAULT_SNAPSHOT_EVERY_ENTRIES = 10_000;
const DEFAULT_SNAPSHOT_EVERY_BYTES = 64 * 1024 * 1024;
const DEFAULT_RETAIN_ENTRIES = 5_000;
/** How long a promotion waits for the member to catch up, and how often it tries. */
const PROMOTION_TIMEOUT_MS = 30_000;
const PROMOTION_RETRY_MS = 100;
/** The time limit for the leadership transfer of a leader that stops. */
const HAND_OVER_TIMEOUT_MS = 1_000;

/** The current leader, as far as this member knows. */
export interface Leadership {
  readonly isLeader: boolean;
  /** 0 while no leader is known. */
  readonly leader: MemberId;
  readonly term: number;
}

export interface MemberOptions {
  /** The folder for log and snapshots; created if missing. Only one process may use it. */
  readonly folder: string;
  /**
   * The 32-byte key that encrypts the files. During a key rotation (see keys/), a list of keys, newest first, because
   * some files still use an older one.
   */
  readonly key: Uint8Array | DataKeys;
  /** Positive and never reused in this cluster, even after a removal. */
  readonly id: MemberId;
  /** Addresses by member id, including this member. They override the stored addresses of these members. */
  readonly peers: Readonly<Record<string, MemberAddress>>;
  /** The voters of a new cluster, the same on each of them. Absent on a member that joins. */
  readonly bootstrapVoters?: readonly MemberId[];
  readonly transport: TransportSettings;
  /** Called with every committed entry after the snapshot, in order. */
  readonly apply: (entry: Uint8Array, index: number) => void;
  /**
   * Returns the complete state after the last entry applied before the call, in parts of at most 8 MiB. The parts are
   * requested one by one while more entries are applied, and their memory moves to the other thread.
   */
  readonly snapshot: () => Iterable<Uint8Array>;
  /** Begins to replace the state by the snapshot of entry `index`, which arrives in such parts. */
  readonly restore: (index: number) => Restoration;
  /** Called when this member gains or loses leadership, and when it learns of another leader. */
  readonly onLeadership?: (leadership: Leadership) => void;
  /** Called when the member has stopped because its data or disk is damaged. */
  readonly onFailure?: (error: SkepError) => void;
  readonly log: Log;
  readonly tickMs?: number;
  readonly snapshotEveryEntries?: number;
  readonly snapshotEveryBytes?: number;
  /** The number of entries before a snapshot that stay in memory for members slightly behind. */
  readonly retainEntries?: number;
  readonly segmentBytes?: number;
}

export interface Member extends Proposer {
  readonly port: number;
  leadership(): Leadership;
  /**
   * Resolves once everything that any member acknowledged before the call is applied here. Rejects with UNAVAILABLE if
   * no leader confirms the read in time.
   */
  readIndex(): Promise<number>;
  status(): Promise<MemberStatus>;
  /** Lets a leader write an empty entry, so that it notices a hanging disk before a change has to wait for it. */
  compareDisks(): void;
  /** Adds a learner. All membership changes only work on the leader, and resolve once they are applied. */
  addMember(id: MemberId, address: MemberAddress): Promise<void>;
  /** Makes a learner a voter once it has caught up. */
  promote(id: MemberId): Promise<void>;
  demote(id: MemberId): Promise<void>;
  removeMember(id: MemberId): Promise<void>;
  /** Replaces the address at which the other members reach member `id`. */
  announceAddress(id: MemberId, address: MemberAddress): Promise<void>;
  transferLeadership(to: MemberId): Promise<void>;
  /**
   * Encrypts all files with `key`, which may be the current one, by writing them again. Rejects with UNAVAILABLE on a
   * timeout.
   */
  rotateDataKey(key: Uint8Array): Promise<void>;
  /** Replaces the certificate. Connections to other members are reopened, without data loss or election. */
  renew(tls: MemberTls): Promise<void>;
  /** Transfers leadership if possible, then stops. */
  close(): Promise<void>;
}

interface MemberState {
  readonly options: MemberOptions;
  readonly worker: Worker;
  readonly post: (message: ToConsensus) => void;
  readonly proposals: Proposals;
  readonly reads: Reads;
  readonly requests: Requests;
  readonly appliedReports: AppliedReports;
  readonly exchange: StateExchange;
  leadership: Leadership;
  appliedIndex: number;
  failure: SkepError | undefined;
  isDiskHanging: boolean;
  isClosed: boolean;
}

/**
 * Resolves once the snapshot is restored and the member listens. Rejects with UNAVAILABLE if its address is not
 * available.
 */
export async function startMember(options: MemberOptions): Promise<Member> {
  const moduleFile = fileURLToPath(import.meta.url);
  const file = path.join(path.dirname(moduleFile), `thread${path.extname(moduleFile)}`);
  const worker = new Worker(file, { workerData: settingsOf(options), name: 'consensus' });
  const post = (message: ToConsensus, transfer: readonly ArrayBuffer[] = []): void =>
    worker.postMessage(message, transfer);
  const { snapshot, restore } = options;
  const exchange = createStateExchange({
    post,
    snapshot,
    restore,
    onFailure: (thrown) => fail(state, thrown),
  });
  const state: MemberState = {
    options,
    worker,
    post,
    proposals: createProposals(post, () =>
      hangingDiskError(state, 'the change may or may not be made later'),
    ),
    reads: createReads(post),
    requests: createRequests(post),
    appliedReports: createAppliedReports(post),
    exchange,
    leadership: { isLeader: false, leader: 0, term: 0 },
    appliedIndex: 0,
    failure: undefined,
    isDiskHanging: false,
    isClosed: false,
  };
  const port = await new Promise<number>((resolve, reject) => {
    const onError = (thrown: unknown): void => {
      reject(ensureError(thrown));
      fail(state, thrown);
    };
    worker.on('message', (message: FromConsensus) => {
      try {
        if (message.kind === 'started') resolve(message.port);
        else if (message.kind === 'failed') onError(fromPlainError(message.error));
        else receive(state, message);
      } catch (thrown) {
        // The application failed to apply an entry. Without that entry, the state would differ from that of the other
        // members.
        onError(thrown);
      }
    });
    worker.on('error', onError);
    worker.on('exit', () => onError(new SkepError('UNAVAILABLE', 'the consensus thread has ended')));
  });
  return runningMember(state, port);
}

function settingsOf(options: MemberOptions): ThreadData {
  const { folder, key, id, peers, bootstrapVoters, transport, segmentBytes } = options;
  return {
    folder,
    keys: key instanceof Uint8Array ? [key] : key,
    id,
    peers,
    ...(bootstrapVoters === undefined ? {} : { bootstrapVoters }),
    transport,
    tickMs: options.tickMs ?? DEFAULT_TICK_MS,
    snapshotEveryEntries: options.snapshotEveryEntries ?? DEFAULT_SNAPSHOT_EVERY_ENTRIES,
    snapshotEveryBytes: options.snapshotEveryBytes ?? DEFAULT_SNAPSHOT_EVERY_BYTES,
    retainEntries: options.retainEntries ?? DEFAULT_RETAIN_ENTRIES,
    ...(segmentBytes === undefined ? {} : { segmentBytes }),
  };
}

function runningMember(state: MemberState, port: number): Member {
  const { requests } = state;
  const refuseWhenStopped = (): void => {
    if (state.failure !== undefined) throw state.failure;
    if (state.isClosed) throw stopping();
  };
  const change = async (request: Parameters<Requests['change']>[0]): Promise<void> => {
    refuseWhenStopped();
    await requests.change(request);
  };
  return {
    port,
    leadership: () => state.leadership,
    isLeader: () => state.leadership.isLeader && state.failure === undefined && !state.isClosed,
    version: () => state.appliedIndex,
    requireSettled() {
      if (state.proposals.hasOverdue())
        throw hangingDiskError(state, 'the change was not made') ?? stillUnanswered();
    },
    propose: async (entry) => {
      refuseWhenStopped();
      if (state.leadership.isLeader) return state.proposals.propose(entry);
      throw notLeading();
    },
    readIndex: async () => {
      refuseWhenStopped();
      return state.reads.read().catch((thrown: unknown) => {
        throw hangingDiskError(state, 'its copy of the state may be out of date') ?? thrown;
      });
    },
    compareDisks: () => state.post({ kind: 'compare-disks' }),
    status: async () => {
      refuseWhenStopped();
      return requests.status();
    },
    addMember: (memberId, address) => change({ kind: 'add', memberId, address }),
    removeMember: (memberId) => change({ kind: 'remove', memberId }),
    demote: (memberId) => change({ kind: 'demote', memberId }),
    announceAddress: (memberId, address) => change({ kind: 'announce', memberId, address }),
    promote: (memberId) => promoteWhenCaughtUp(() => change({ kind: 'promote', memberId })),
    transferLeadership: async (to) => {
      refuseWhenStopped();
      await requests.transfer(to);
    },
    rotateDataKey: async (key) => {
      refuseWhenStopped();
      await requests.rotateKey(key);
    },
    renew: async (tls) => {
      refuseWhenStopped();
      await requests.renew(tls);
    },
    close: () => closeMember(state),
  };
}

async function promoteWhenCaughtUp(promote: () => Promise<void>): Promise<void> {
  const untilMs = Date.now() + PROMOTION_TIMEOUT_MS;
  for (;;) {
    try {
      return await promote();
    } catch (thrown) {
      const isBehind = thrown instanceof SkepError && thrown.code === 'FAILED_PRECONDITION';
      if (!isBehind || Date.now() > untilMs) throw thrown;
      await new Promise((resolve) => setTimeout(resolve, PROMOTION_RETRY_MS));
    }
  }
}

async function closeMember(state: MemberState): Promise<void> {
  if (state.isClosed) return;
  const { requests, worker } = state;
  if (state.leadership.isLeader && state.failure === undefined) {
    const timeout = new Promise((resolve) => setTimeout(resolve, HAND_OVER_TIMEOUT_MS).unref());
    // The transfer fails at once if no other member can take over.
    await Promise.race([requests.transfer().catch(() => undefined), timeout]);
  }
  state.isClosed = true;
  if (state.failure === undefined) await requests.close().catch(() => undefined);
  rejectRequests(state, stopping());
  await worker.terminate();
}

function receive(
  state: MemberState,
  message: Exclude<FromConsensus, { readonly kind: 'started' | 'failed' }>,
): void {
  const { options } = state;
  if (state.failure !== undefined) return;
  switch (message.kind) {
    case 'committed':
      applyBatch(state, message);
      return;
    case 'restore-end':
      state.exchange.receive(message);
      state.appliedIndex = message.index;
      state.reads.applied(state.appliedIndex);
      return;
    case 'restore-begin':
    case 'restore-part':
    case 'take-snapshot':
    case 'snapshot-more':
      state.exchange.receive(message);
      return;
    case 'leadership': {
      const { isLeader, leader, term } = message;
      if (term !== state.leadership.term) state.proposals.forgetOverdue();
      state.leadership = { isLeader, leader, term };
      options.onLeadership?.(state.leadership);
      return;
    }
    case 'disk':
      state.isDiskHanging = message.isHanging;
      if (message.isHanging) options.log('warn', 'The disk of this manager hangs.');
      else options.log('info', 'The disk of this manager answers again.');
      return;
    case 'proposals-failed':
      state.proposals.reject(message.proposals, fromPlainError(message.error));
      return;
    case 'read-confirmed':
      state.reads.confirmed(message.readIds, message.index, state.appliedIndex);
      return;
    case 'answer':
      state.requests.answer(message);
      return;
    case 'log':
      options.log(message.level, message.message, message.fields);
  }
}

function applyBatch(state: MemberState, batch: CommittedBatch): void {
  const { bytes, indexes, ends, proposals, lastIndex } = batch;
  let start = 0;
  for (const [position, index] of indexes.entries()) {
    const end = ends[position] ?? start;
    // Skip entries that a snapshot from the leader has already covered.
    if (index > state.appliedIndex) {
      state.options.apply(bytes.subarray(start, end), index);
      state.appliedIndex = index;
    }
    state.proposals.resolve(proposals[position] ?? 0, index);
    start = end;
  }
  state.appliedIndex = Math.max(state.appliedIndex, lastIndex);
  state.appliedReports.add(bytes.byteLength);
  state.reads.applied(state.appliedIndex);
}

/** Stops the member after its first error. During `close`, the end of the thread is expected. */
function fail(state: MemberState, thrown: unknown): void {
  if (state.failure !== undefined) return;
  if (state.isClosed) return void rejectRequests(state, stopping());
  const failure = new SkepError('UNAVAILABLE', 'this manager accepts no changes after an error', {
    help: 'check its disk and data, then restart this manager',
    cause: thrown,
  });
  const wasLeader = state.leadership.isLeader;
  rejectRequests(state, failure);
  state.options.log('error', 'The consensus stopped; this manager accepts no more changes.', {
    error: ensureError(thrown).message,
  });
  if (wasLeader) state.options.onLeadership?.(state.leadership);
  state.options.onFailure?.(failure);
  void state.worker.terminate();
}

/** Rejects all pending and future requests, unless an earlier failure already has. */
function rejectRequests(state: MemberState, failure: SkepError): void {
  if (state.failure !== undefined) return;
  state.failure = failure;
  state.exchange.stop();
  state.leadership = { ...state.leadership, isLeader: false };
  state.proposals.rejectAll(failure);
  state.reads.rejectAll(failure);
  state.requests.rejectAll(failure);
  state.appliedReports.stop();
}

function hangingDiskError({ isDiskHanging, options }: MemberState, effect: string): SkepError | undefined {
  if (!isDiskHanging) return undefined;
  return new SkepError('UNAVAILABLE', `the disk of the manager hangs: ${effect}`, {
    help: `check the disk of ${options.folder}, or use another manager`,
  });
}

function stopping(): SkepError {
  return new SkepError('UNAVAILABLE', 'this manager is stopping');
}

/** One report covers several batches, because each report wakes the consensus thread. */
const REPORT_DELAY_MS = 10;
/**
 * The size of applied entries that triggers a report, far below the 4 MiB of unreported entries at which the consensus
 * thread stops sending more.
 */
const REPORT_AFTER_BYTES = 512 * 1024;

/** Tells the consensus thread which batches of committed entries are applied. No caller waits for these reports. */
interface AppliedReports {
  /** Adds one applied batch with its size. */
  add(bytes: number): void;
  stop(): void;
}

export function createAppliedReports(post: (message: ToConsensus) => void): AppliedReports {
  let batches = 0;
  let bytes = 0;
  let timer: NodeJS.Timeout | undefined;

  const report = (): void => {
    clearTimeout(timer);
    timer = undefined;
    post({ kind: 'applied', batches });
    batches = 0;
    bytes = 0;
  };

  return {
    add: (moreBytes) => {
      batches++;
      bytes += moreBytes;
      if (bytes >= REPORT_AFTER_BYTES) report();
      else timer ??= setTimeout(report, REPORT_DELAY_MS);
    },
    stop: () => clearTimeout(timer),
  };
}
