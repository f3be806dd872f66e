import { hasCode, SkepError } from '../../../lib/errors.ts';
import type { Clock } from '../../../lib/seams.ts';
import type { SessionMessage } from '../../../proto/messages.ts';
import type { Connection } from '../../../proto/rpc.ts';
import type { dispatcherMethods } from '../../../proto/services.ts';

/** The number of managers to ask at once. */
const MAX_MANAGERS_ASKED = 7;
/** When a manager knows no leader, how long to keep waiting for the answers of the other managers. */
const OTHER_ANSWERS_TIMEOUT_MS = 300;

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

/** A manager refuses a node whose certificate is invalid, or that was removed from the cluster. */
export function isNodeRefusal(thrown: unknown): thrown is SkepError {
  return thrown instanceof SkepError && ['UNAUTHENTICATED', 'PERMISSION_DENIED'].includes(thrown.code);
}

/** Prefers a refusal of this node, then an election in progress, then an unreachable manager. */
function mostInformative(errors: readonly unknown[]): unknown {
  const isLeaderless = (error: unknown) => hasCode(error, 'NOT_LEADER');
  return errors.find(isNodeRefusal) ?? errors.find(isLeaderless) ?? errors[0];
}
