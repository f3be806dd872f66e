import { nodeName, quorumOf } from '../../lib/cluster/nodes.ts';
import { hasCode, SkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import {
  type Call,
  type CallSettings,
  type Connection,
  connect,
  dropCalls,
  type RpcClient,
  type RunningCalls,
} from '../../proto/rpc.ts';
import { certificateAuthorityMethods, controlMethods, managersMethods } from '../../proto/services.ts';
import { tunnelMethods } from '../../proto/tunnel-services.ts';
import { ConnectionError } from '../../proto/wire-error.ts';
import { type CallingNode, callingNodeOf } from '../dispatcher/open-sessions.ts';
import type { Leading } from '../leading.ts';
import { notLeading, type Replica } from '../store/replica.ts';
import type { RelayOptions } from './relay.ts';

/** How long a request waits for a leader: several elections, but less than the timeout of a call. */
const LEADER_WAIT_MS = 10_000;
/** The interval of retries when the known leader does not answer. */
const RETRY_MS = 100;
/** How long a replaced leader may still answer. One that is reachable does so at once, often with NOT_LEADER. */
export const LATE_ANSWER_MS = 5_000;

const FORWARDED_METHODS = {
  ...controlMethods,
  ...certificateAuthorityMethods,
  ...managersMethods,
  ...tunnelMethods,
} as const;

export type LeaderCalls = RpcClient<typeof FORWARDED_METHODS>;

/** Marks calls that a manager forwarded, so that they are not forwarded again. */
const FORWARDED_HEADER = 'skep-forwarded';

type Local<T> = (leading: Leading) => Promise<T>;
type Remote<T> = (calls: LeaderCalls, settings: CallSettings) => Promise<T>;

export interface ToLeader {
  /** Like `run`, for an incoming call; `headers` selects the headers to forward. A call is forwarded at most once. */
  answer<T>(
    call: Call,
    local: Local<T>,
    remote: Remote<T>,
    headers?: (call: Call) => CallSettings['headers'],
  ): Promise<T>;
  /**
   * Calls `local` if this manager is the leader, or else `remote` with a connection to the leader. Waits for a leader,
   * and retries if the leader lost leadership without changing anything. Throws NOT_LEADER if there is no leader for
   * LEADER_WAIT_MS, and rethrows the errors of `local` and `remote`.
   */
  run<T>(local: Local<T>, remote: Remote<T>): Promise<T>;
  isLeading(): boolean;
  /** Throws NOT_LEADER. */
  requireLeading(): Leading;
  /** Returns the host:port of the leader's API, which may be this manager's; empty without a known leader. */
  leaderAddress(): string;
  close(): void;
}

export interface ToLeaderOptions extends RelayOptions {
  readonly leading: () => Leading | null;
}

export function createToLeader(options: ToLeaderOptions): ToLeader {
  const { replica, credentials, onRenewal, leading, clock } = options;
  let connection: (Connection<typeof FORWARDED_METHODS> & { readonly address: string }) | undefined;
  const forwarded = trackForwardedCalls(clock);
  const disconnect = (): void => {
    connection?.close();
    connection = undefined;
  };
  const unwatch = onRenewal(disconnect);
  // After a partition, TCP may wait as long again before it retransmits, so an older connection is not reused.
  let hasLeaderChanged = false;
  const unwatchLeader = replica.onLeadership(() => {
    hasLeaderChanged = true;
    forwarded.setLeader(leaderAddress());
  });

  const callsTo = (address: string): LeaderCalls => {
    if (connection?.address !== address || hasLeaderChanged) {
      hasLeaderChanged = false;
      disconnect();
      connection = {
        address,
        ...connect(FORWARDED_METHODS, address, credentials(), {}, forwarded.callsTo(address)),
      };
    }
    return connection.call;
  };
  const leaderAddress = (): string => {
    const { leaderId } = replica.leadership();
    return (leaderId !== null && replica.store.view().nodes.get(leaderId)?.manager?.address) || '';
  };
  const requireLeading = (): Leading => {
    const current = leading();
    if (current !== null) return current;
    throw notLeading();
  };

  const run = async <T>(local: Local<T>, remote: Remote<T>): Promise<T> => {
    const deadlineMs = clock.nowMs() + LEADER_WAIT_MS;
    let lastError: SkepError | undefined;
    for (;;) {
      const isLastAttempt = clock.nowMs() >= deadlineMs;
      let usedConnection: typeof connection;
      try {
        const current = leading();
        if (current !== null) return await whileLeading(replica, () => local(current));
        const address = leaderAddress();
        if (address !== '' && !replica.leadership().isLeader) {
          const calls = callsTo(address);
          usedConnection = connection;
          return await remote(calls, { headers: { [FORWARDED_HEADER]: '1' } }).catch((thrown: unknown) => {
            throw withUpgradeHint(withUnknownOutcome(thrown), replica);
          });
        }
      } catch (thrown) {
        if (!changedNothing(thrown)) throw thrown;
        lastError = thrown;
        // Retry with a new connection, because the failed connection would back off before it reconnects.
        if (thrown instanceof ConnectionError && connection === usedConnection) disconnect();
      }
      // One slow attempt can use up all the time, so the last one starts after the deadline.
      if (isLastAttempt) throw noLeaderError(replica, lastError);
      await waitForLeaderChange(replica, clock);
    }
  };

  return {
    async answer(call, local, remote, headers) {
      if (call.header(FORWARDED_HEADER) !== undefined) {
        return whileLeading(replica, async () => local(requireLeading()));
      }
      const callHeaders = headers?.(call);
      return run(local, (calls, settings) =>
        remote(calls, { signal: call.signal, headers: { ...callHeaders, ...settings.headers } }),
      );
    },
    run,
    isLeading: () => leading() !== null,
    requireLeading,
    leaderAddress,
    close() {
      unwatch();
      unwatchLeader();
      forwarded.close();
      disconnect();
    },
  };
}

/** Drops the calls to a replaced leader, because a connection to one that is cut off or frozen stays open. */
function trackForwardedCalls(clock: Clock) {
  const callsByAddress = new Map<string, RunningCalls>();
  const timers = new Map<string, () => void>();
  return {
    callsTo(address: string): RunningCalls {
      const running = callsByAddress.get(address) ?? new Set();
      callsByAddress.set(address, running);
      return running;
    },
    setLeader(leaderAddress: string): void {
      timers.get(leaderAddress)?.();
      timers.delete(leaderAddress);
      for (const [address, running] of callsByAddress) {
        if (address === leaderAddress || timers.has(address)) continue;
        const drop = (): void => {
          timers.delete(address);
          dropCalls(running, 'no answer');
        };
        timers.set(address, clock.schedule(LATE_ANSWER_MS, drop));
      }
    },
    close(): void {
      for (const cancel of timers.values()) cancel();
    },
  };
}

/** Errors that cannot be caused by stale state, so that `whileLeading` rethrows them without a leadership check. */
const STATE_INDEPENDENT_ERRORS: ReadonlySet<string> = new Set([
  'NOT_LEADER',
  'UNAVAILABLE',
  'DEADLINE_EXCEEDED',
  'CANCELLED',
]);

/**
 * Runs a request on the leader. A partitioned leader briefly works with stale state. Its commits are safe, but it may
 * reject a request wrongly, so an error is returned only if this manager is still the leader afterwards. Otherwise
 * throws NOT_LEADER, and the request is retried on the new leader.
 */
async function whileLeading<T>(replica: Replica, handle: () => Promise<T>): Promise<T> {
  const { term } = replica.leadership();
  try {
    return await handle();
  } catch (thrown) {
    if (!(thrown instanceof SkepError) || STATE_INDEPENDENT_ERRORS.has(thrown.code)) throw thrown;
    await replica.readBarrier();
    const now = replica.leadership();
    if (now.isLeader && now.term === term) throw thrown;
    throw new SkepError('NOT_LEADER', 'this manager is no longer the leader; nothing was changed', {
      cause: thrown,
    });
  }
}

/** Tells the user that the result is unknown after the leader was lost during a request. */
function withUnknownOutcome(thrown: unknown): unknown {
  if (!(thrown instanceof ConnectionError) || !thrown.wasSent) return thrown;
  return new SkepError('UNAVAILABLE', 'the leader was lost; it is unknown whether the change was made', {
    help: 'check whether the change was made, then try again',
    cause: thrown,
  });
}

/** Explains an UNIMPLEMENTED error: during an upgrade, the leader may be older than this manager. */
function withUpgradeHint(thrown: unknown, { store, leadership }: Replica): unknown {
  if (!hasCode(thrown, 'UNIMPLEMENTED')) return thrown;
  const leader = store.view().nodes.get(leadership().leaderId ?? '');
  const name = leader === undefined ? '' : ` "${nodeName(leader)}"`;
  return new SkepError(
    'FAILED_PRECONDITION',
    `the leader${name} runs an earlier version of Skep, which does not support this; nothing was changed`,
    { help: 'upgrade all managers first; skep system upgrade --plan shows the order', cause: thrown },
  );
}

/** Reports whether a request can safely be repeated. */
function changedNothing(thrown: unknown): thrown is SkepError {
  if (thrown instanceof ConnectionError) return !thrown.wasSent;
  return hasCode(thrown, 'NOT_LEADER');
}

/** Resolves when the leader changes, or after a short time. */
function waitForLeaderChange(replica: Replica, clock: Clock): Promise<void> {
  return new Promise((resolve) => {
    const finish = (): void => {
      cancel();
      unwatch();
      resolve();
    };
    const cancel = clock.schedule(RETRY_MS, finish);
    const unwatch = replica.onLeadership(finish);
  });
}

/** Returns the error for a swarm without a quorum, or for a leader that this manager cannot reach. */
function noLeaderError({ store, leadership }: Replica, lastError: SkepError | undefined): SkepError {
  const { leaderId } = leadership();
  if (leaderId !== null && lastError !== undefined) {
    const leader = store.view().nodes.get(leaderId);
    return new SkepError(
      'NOT_LEADER',
      `cannot reach the leader ${leader?.description?.hostname ?? leaderId}; nothing was changed: ${lastError.message}`,
      { help: 'try again, or send the request to that manager', cause: lastError },
    );
  }
  const managers = [...store.view().nodes.values()].filter(({ manager }) => manager !== undefined).length;
  return new SkepError(
    'NOT_LEADER',
    `the swarm has no leader; nothing was changed: ${quorumOf(managers)} of its ${managers} managers must be running and connected`,
    {
      help: 'skep info shows the state of this manager; if managers are lost permanently, see docs/operate/managers.md',
    },
  );
}

/** Returns the calling node. Throws unless it has this session with this leader. */
export function requireSession(
  toLeader: Pick<ToLeader, 'requireLeading'>,
  sessionId: string,
  call: Call,
): CallingNode {
  toLeader.requireLeading().dispatcher.requireSession(call.caller.nodeId, sessionId);
  return callingNodeOf(call);
}
