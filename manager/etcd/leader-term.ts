import { describeError, hasCode } from '../../lib/errors.ts';
import type { Random } from '../../lib/seams.ts';
import { pause, untilAborted } from '../../platform/system-clock.ts';
import type { ReplicaLeadership } from '../store/replica.ts';
import type { EtcdContext } from './context.ts';
import type { KeyValue } from './core/etcd-request.ts';
import type { EtcdClient } from './etcd-client.ts';

/** The renewal interval of a lease: short enough that several renewals can fail before the lease expires. */
const RENEW_EVERY_MS = 1_000;
const RENEW_TIMEOUT_MS = 1_000;
const RENEW_RETRY_MS = 200;
/** This manager stops leading this long before its lease ends in etcd, so that there are never two leaders. */
const LEASE_MARGIN_MS = 500;
/** The time limit for revoking a lease. Revoking lets another manager become leader before the lease would expire. */
const REVOKE_TIMEOUT_MS = 1_000;

/** The period during which this manager holds the key `leader` in etcd. */
export interface LeaderTerm {
  /** The revision at which the key was created. It is higher for each new term. */
  readonly term: number;
  /** Returns false as soon as the lease may have ended according to the local clock, even if etcd does not respond. */
  isLeading(): boolean;
  /** Ends the term. Only the first call counts. */
  lose(reason: string): void;
  /** Aborted when the term ends. */
  readonly over: AbortSignal;
  /** Returns why the term ended; empty while it lasts. */
  reason(): string;
}

interface Lease {
  readonly id: string;
  /** When this manager stops leading, in monotonic time. Counted from before the request for the lease was sent. */
  readonly untilMs: number;
}

async function grantLease({ client, monotonicMs }: EtcdContext, ttlSeconds: number): Promise<Lease> {
  const sentAtMs = monotonicMs();
  const { id, ttlMs } = await client.grantLease(ttlSeconds);
  return { id, untilMs: sentAtMs + ttlMs - LEASE_MARGIN_MS };
}

/** Revokes a lease, so that etcd removes the key `leader`. If that fails, the lease expires. */
async function revokeLease(client: EtcdClient, id: string): Promise<void> {
  await client.revokeLease(id, REVOKE_TIMEOUT_MS).catch(() => undefined);
}

/** Starts a term, which ends when its lease cannot be renewed or `lose` is called. */
function beginLeaderTerm(options: EtcdContext, lease: Lease, term: number): LeaderTerm {
  const controller = new AbortController();
  const over = controller.signal;
  let { untilMs } = lease;
  let reason = '';
  const lose = (why: string): void => {
    if (over.aborted) return;
    reason = why;
    controller.abort();
  };
  const keepRenewing = async (): Promise<void> => {
    const { client, clock, monotonicMs, log } = options;
    let delayMs = RENEW_EVERY_MS;
    for (;;) {
      await pause(clock, Math.max(0, Math.min(delayMs, untilMs - monotonicMs())), over);
      const sentAtMs = monotonicMs();
      if (over.aborted) return;
      if (sentAtMs >= untilMs) return lose('its lease could not be renewed in time');
      try {
        const ttlMs = await client.renewLease(lease.id, Math.min(RENEW_TIMEOUT_MS, untilMs - sentAtMs));
        if (ttlMs === 0) return lose('its lease has ended');
        untilMs = sentAtMs + ttlMs - LEASE_MARGIN_MS;
        delayMs = RENEW_EVERY_MS;
      } catch (thrown) {
        if (hasCode(thrown, 'NOT_FOUND')) return lose('its lease has ended');
        if (!over.aborted && delayMs === RENEW_EVERY_MS) {
          log('warn', 'Cannot renew a lease; retrying.', { error: describeError(thrown) });
        }
        delayMs = RENEW_RETRY_MS;
      }
    }
  };
  void keepRenewing();
  return {
    term,
    isLeading: () => !over.aborted && options.monotonicMs() < untilMs,
    lose,
    over,
    reason: () => reason,
  };
}

const MIN_RETRY_MS = 100;
const MAX_RETRY_MS = 2_000;

interface CampaignOptions extends EtcdContext {
  readonly nodeId: string;
  readonly random: Random;
  readonly leaseSeconds: number;
  /** Prepares this manager as the leader. If the promise rejects, the term ends without being announced. */
  readonly takeOver: (leaderTerm: LeaderTerm) => Promise<void>;
  /** Stops all writes. Called at the end of a term, before the listeners. */
  readonly stepDown: () => void;
}

/** The key that the leader holds; its value is the node ID. */
type LeaderKey = Pick<KeyValue, 'value' | 'createRevision'>;

export interface Campaign {
  leadership(): ReplicaLeadership;
  onLeadership(listener: (leadership: ReplicaLeadership) => void): () => void;
  /** Returns the current term of this manager, also while it still prepares; undefined when it has none. */
  leaderTerm(): LeaderTerm | undefined;
  /** Records who held the key `leader` at a revision; undefined for nobody. */
  noteLeader(key: LeaderKey | undefined, revision: number): void;
  /** Returns the highest revision that was recorded. */
  knownRevision(): number;
  /** Forgets all revisions and ends the term of this manager, because etcd went back to an older revision. */
  forgetRevisions(): void;
  /** Resolves when `signal` was aborted, the term has ended, and the lease was revoked. */
  stopped(): Promise<void>;
}

/** Tries to become leader whenever nobody holds the key `leader`. */
export function startCampaign(options: CampaignOptions): Campaign {
  const { client, keys, nodeId, clock, random, log, signal } = options;
  const listeners = new Set<(leadership: ReplicaLeadership) => void>();
  let holder: { readonly nodeId: string; readonly term: number } | undefined;
  let knownRevision = -1;
  let lastTerm = 0;
  let leaderTerm: LeaderTerm | undefined;
  let isAnnounced = false;
  let wake = (): void => undefined;

  const leadership = (): ReplicaLeadership => {
    const isLeader = isAnnounced && leaderTerm?.isLeading() === true;
    if (isLeader) return { isLeader, leaderId: nodeId, term: lastTerm };
    return {
      isLeader,
      leaderId: holder === undefined || holder.nodeId === nodeId ? null : holder.nodeId,
      term: lastTerm,
    };
  };
  let lastLeadership = leadership();
  const notifyListeners = (): void => {
    const { isLeader, leaderId, term } = lastLeadership;
    const current = leadership();
    if (current.isLeader === isLeader && current.leaderId === leaderId && current.term === term) return;
    lastLeadership = current;
    for (const listener of [...listeners]) {
      try {
        listener(current);
      } catch (thrown) {
        log('error', 'A leadership listener failed.', { error: describeError(thrown) });
      }
    }
  };

  const noteLeader = (key: LeaderKey | undefined, revision: number): void => {
    if (revision < knownRevision) return;
    knownRevision = revision;
    holder =
      key === undefined ? undefined : { nodeId: Buffer.from(key.value).toString(), term: key.createRevision };
    lastTerm = Math.max(lastTerm, holder?.term ?? 0);
    if (leaderTerm !== undefined && revision >= leaderTerm.term && holder?.term !== leaderTerm.term) {
      leaderTerm.lose('it no longer holds the leader key');
    }
    notifyListeners();
    if (holder === undefined) wake();
  };

  /** Resolves when nobody holds the key, as far as this manager knows. */
  const untilKeyIsFree = (): Promise<void> =>
    new Promise((resolve) => {
      if (signal.aborted || (holder === undefined && knownRevision >= 0)) resolve();
      else wake = resolve;
    });
  signal.addEventListener('abort', () => {
    wake();
    leaderTerm?.lose('this manager stops');
  });

  const run = async (): Promise<void> => {
    let retryMs = MIN_RETRY_MS;
    for (;;) {
      await untilKeyIsFree();
      if (signal.aborted) return;
      try {
        const hasLed = await campaign();
        if (hasLed) retryMs = MIN_RETRY_MS;
        else await pause(clock, MIN_RETRY_MS, signal);
      } catch (thrown) {
        // Log an unavailable etcd only once.
        if (retryMs === MIN_RETRY_MS) {
          log('warn', 'A campaign for leadership failed; retrying.', { error: describeError(thrown) });
        }
        // Random, so that managers do not retry together.
        await pause(clock, retryMs * (0.5 + random.fraction()), signal);
        retryMs = Math.min(MAX_RETRY_MS, retryMs * 2);
      }
    }
  };

  /** Tries to take the key `leader`. Returns false if another manager has it, or true after this term has ended. */
  const campaign = async (): Promise<boolean> => {
    const lease = await grantLease(options, options.leaseSeconds);
    try {
      const answer = await client.transact({
        conditions: [{ what: 'created', key: keys.leader, revision: 0 }],
        steps: [{ kind: 'put', key: keys.leader, value: Buffer.from(nodeId), lease: lease.id }],
        otherwise: [{ kind: 'get', key: keys.leader }],
      });
      if (!answer.succeeded) {
        noteLeader(answer.found[0], answer.revision);
        return false;
      }
      await lead(beginLeaderTerm(options, lease, answer.revision));
      return true;
    } finally {
      // If the answer was lost, this manager may hold the key. etcd removes the key together with the lease.
      await revokeLease(client, lease.id);
    }
  };

  const lead = async (currentTerm: LeaderTerm): Promise<void> => {
    leaderTerm = currentTerm;
    if (signal.aborted) currentTerm.lose('this manager stops');
    const over = untilAborted(currentTerm.over);
    currentTerm.over.addEventListener('abort', () => {
      options.stepDown();
      if (isAnnounced)
        log('info', 'This manager is no longer the leader.', {
          term: currentTerm.term,
          because: currentTerm.reason(),
        });
      isAnnounced = false;
      notifyListeners();
    });
    try {
      noteLeader({ value: Buffer.from(nodeId), createRevision: currentTerm.term }, currentTerm.term);
      await options.takeOver(currentTerm);
      if (currentTerm.isLeading()) {
        isAnnounced = true;
        log('info', 'This manager is the leader.', { term: currentTerm.term });
        notifyListeners();
      }
      await over;
    } finally {
      currentTerm.lose('it could not take over');
      leaderTerm = undefined;
    }
  };

  const running = run();
  return {
    leadership,
    onLeadership: (listener) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    leaderTerm: () => leaderTerm,
    noteLeader,
    knownRevision: () => knownRevision,
    forgetRevisions: () => {
      leaderTerm?.lose('etcd went back to an older revision');
      knownRevision = -1;
      lastTerm = 0;
    },
    stopped: () => running,
  };
}
