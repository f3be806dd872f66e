import { hasCode, SkepError } from '../../../lib/errors.ts';
import type { Clock } from '../../../lib/seams.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { SessionMessage } from '../../../proto/messages.ts';
import type { Connection } from '../../../proto/rpc.ts';
import type { dispatcherMethods } from '../../../proto/services.ts';

/** The number of managers to ask at once. */
const MAX_MANAGERS_ASKED = 7;
/** When a manager knows no leader, how long to keep waiting for the answers of the other managers. */
const OTHER_ANSWERS_TIMEOUT_MS = 300;
const DIRECT_RETRY_MS = 5_000;

/** The timeouts and pauses of a search for the leader suit clusters up to this size, with the default heartbeat. */
const USUAL_NODES = 100;
const USUAL_HEARTBEAT_MS = 1_000;

/**
 * Returns the factor for the timeouts and pauses of a search for the leader. Each question is a new TLS connection. If
 * a thousand nodes ask as often as a hundred, the managers answer too late, and all nodes keep asking. The factor grows
 * no faster than the heartbeat period, so that a node still finds the leader before it counts as down.
 */
export function searchSlowdown({
  nodeCount = 0,
  heartbeatPeriodMs,
}: Pick<SessionMessage, 'nodeCount' | 'heartbeatPeriodMs'>): number {
  return Math.max(1, Math.min(nodeCount / USUAL_NODES, heartbeatPeriodMs / USUAL_HEARTBEAT_MS));
}

export interface LeaderSearch {
  /** Addresses of the managers to ask. */
  readonly managers: readonly string[];
  /**
   * The manager of the last lost session; empty = none. The other managers keep naming it as the leader until they
   * elect a new one, so it counts as the leader only if it says so itself.
   */
  readonly lost: string;
  readonly connectTo: (address: string) => Connection<typeof dispatcherMethods>;
  readonly timeoutMs: number;
  readonly clock: Clock;
  /** Called for each manager that still follows the lost one, and can pass a session on to it. */
  readonly onRelay?: (address: string) => void;
}

/** Returns the managers to ask after a session was lost, including the lost one, which comes first. */
export function managersToAsk(known: readonly string[], lost: string): readonly string[] {
  return [...new Set(lost === '' ? known : [lost, ...known])];
}

/** Returns the leader's address. Throws NOT_LEADER if the managers know none, or else the most informative error. */
export async function findLeader(search: LeaderSearch, signal: AbortSignal): Promise<string> {
  const { managers, lost, connectTo, timeoutMs, clock } = search;
  const ended = new AbortController();
  let cancel = (): void => undefined;
  let rejectNoLeader: (reason: SkepError) => void = () => undefined;
  const noLeader = new Promise<never>((_, reject) => {
    rejectNoLeader = reject;
  });
  const ask = async (address: string): Promise<string> => {
    const connection = connectTo(address);
    try {
      const settings = { timeoutMs, signal: AbortSignal.any([signal, ended.signal]) };
      const leader = await connection.call.leader({}, settings);
      if (leader.isSelf) return address;
      if (leader.address !== '' && leader.address !== lost) return leader.address;
      if (leader.canRelay === true) search.onRelay?.(address);
    } finally {
      connection.close();
    }
    const error = new SkepError('NOT_LEADER', 'the managers have no leader');
    cancel();
    cancel = clock.schedule(OTHER_ANSWERS_TIMEOUT_MS, () => rejectNoLeader(error));
    throw error;
  };
  try {
    return await Promise.race([Promise.any(managers.slice(0, MAX_MANAGERS_ASKED).map(ask)), noLeader]);
  } catch (thrown) {
    throw thrown instanceof AggregateError ? mostInformative(thrown.errors) : thrown;
  } finally {
    cancel();
    ended.abort();
  }
}

/** The way to the leader. */
export interface Route {
  readonly leader: string;
  /** The manager that the node connects to: the leader, or a follower that passes the calls on. */
  readonly via: string;
}

export function directRoute(leader: string): Route {
  return { leader, via: leader };
}

/** Returns a function like {@link findLeader}. If only followers reach the leader twice in a row, they take turns as relays. */
export function createRouteSearch(): (search: LeaderSearch, signal: AbortSignal) => Promise<Route> {
  let misses = 0;
  return async (search, signal) => {
    const relays: string[] = [];
    try {
      const leader = await findLeader({ ...search, onRelay: (address) => relays.push(address) }, signal);
      misses = 0;
      return directRoute(leader);
    } catch (thrown) {
      misses = relays.length === 0 ? 0 : misses + 1;
      const via = relays.sort()[misses % relays.length];
      if (misses < 2 || via === undefined) throw thrown;
      return { leader: search.lost, via };
    }
  };
}

/** Resolves with the address of the lost leader once it answers directly; with null if the signal aborts. */
export async function untilReachable(
  search: Omit<LeaderSearch, 'managers'>,
  signal: AbortSignal,
): Promise<string | null> {
  for (;;) {
    await pause(search.clock, DIRECT_RETRY_MS, signal);
    if (signal.aborted) return null;
    const leader = await findLeader({ ...search, managers: [search.lost] }, signal).catch(() => null);
    if (leader !== null) return leader;
  }
}

/** A manager refuses a node whose certificate is invalid, or that was removed from the cluster. */
export function isNodeRefusal(thrown: unknown): thrown is SkepError {
  return thrown instanceof SkepError && ['UNAUTHENTICATED', 'PERMISSION_DENIED'].includes(thrown.code);
}

/** Prefers a refusal of this node, then an election in progress, then an unreachable manager. */
function mostInformative(errors: readonly unknown[]): unknown {
  const isLeaderless = (error: unknown) => hasCode(error, 'NOT_LEADER');
  return errors.find(isNodeRefusal) ?? errors.find(isLeaderless) ?? errors[0];
}
