import { SkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import type { Connection } from '../../proto/rpc.ts';
import type { dispatcherMethods } from '../../proto/services.ts';

/** The number of managers to ask at once. */
const MAX_ASKED = 7;
/** After each answer without a leader, the other managers have this much time. */
const OTHERS_MS = 300;

export interface LeaderSearch {
  /** Addresses of the managers to ask. */
  readonly managers: readonly string[];
  /**
   * The manager that was lost last, or an empty text. Other managers still name it as the leader until they elect a new
   * one, so only its own answer counts.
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

/** Throws NOT_LEADER when the managers know no leader, or else the most informative error. */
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
    cancel = clock.schedule(OTHERS_MS, () => rejectNoLeader(error));
    throw error;
  };
  try {
    return await Promise.race([Promise.any(managers.slice(0, MAX_ASKED).map(ask)), noLeader]);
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

/** The order is: the node was removed, managers are electing, a manager cannot be reached. */
function mostInformative(errors: readonly unknown[]): unknown {
  const isLeaderless = (error: unknown) => error instanceof SkepError && error.code === 'NOT_LEADER';
  return errors.find(isNodeRefusal) ?? errors.find(isLeaderless) ?? errors[0];
}
