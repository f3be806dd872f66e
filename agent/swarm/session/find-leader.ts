import { setMaxListeners } from 'node:events';
import { SkepError } from '../../../lib/errors.ts';
import type { Clock, Random } from '../../../lib/seams.ts';
import { nextPauseMs, type RetryPauses, runPeriodically } from '../../../lib/time/timing.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { LeaderResponse } from '../../../proto/messages.ts';
import type { ManagerLink, ManagerLinks } from './manager-links.ts';

const MAX_MANAGERS_ASKED = 7;
export const PAUSES: RetryPauses = { firstMs: 100, longestMs: 2_000 };
/** The pause between two questions during an election, which takes about a second. Later, pauses grow. */
const ELECTION_PAUSE_MS = 300;
const SHARE_OF_WAIT = 0.1;
/** Usually the first manager is the leader, and the others need no connection. */
const HEAD_START_MS = 50;
const LIST_PERIOD_MS = 1_000;
/** A follower that is behind refuses a new node, so a refusal waits for the other answers. */
const OTHER_ANSWERS_TIMEOUT_MS = 1_000;
/** How long followers have to name a leader that this node cannot reach, or that is only late, to become relays. */
const UNREACHABLE_LEADER_MS = 1_000;
const LATE_LEADER_MS = 8_000;
const DIRECT_RETRY_MS = 5_000;

export interface LeaderSearch {
  /** Returns the addresses to ask, the likely leader first. */
  readonly managers: () => readonly string[];
  readonly ownManager?: string | undefined;
  readonly links: ManagerLinks;
  readonly clock: Clock;
  readonly random: Random;
}

/** The way to the leader. */
export interface Route {
  readonly leader: string;
  /** The manager that the node connects to: the leader, or a follower that passes the calls on. */
  readonly via: string;
}

interface Listener {
  readonly onAnswer: (answer: LeaderResponse) => void;
  readonly onFailure?: (thrown: unknown) => void;
}

/** Keeps nodes that have failed together from returning together. */
export function jittered(random: Random, pauseMs: number): number {
  return Math.round(pauseMs * (1 - random.fraction() / 2));
}

/** Asks one manager again and again. The slower it answers, the longer it is left alone. */
async function keepAsking(
  { links, clock, random }: LeaderSearch,
  address: string,
  { onAnswer, onFailure }: Listener,
  signal: AbortSignal,
): Promise<void> {
  let [pauseMs, waitedMs] = [0, 0];
  while (!signal.aborted) {
    const askedAtMs = clock.nowMs();
    try {
      const answer = await links.askForLeader(address);
      if (!signal.aborted) onAnswer(answer);
      const longestMs = Math.max(ELECTION_PAUSE_MS, waitedMs * SHARE_OF_WAIT);
      pauseMs = Math.max(nextPauseMs({ ...PAUSES, longestMs }, pauseMs), clock.nowMs() - askedAtMs);
    } catch (thrown) {
      if (!signal.aborted) onFailure?.(thrown);
      pauseMs = nextPauseMs(PAUSES, pauseMs);
    }
    pauseMs = Math.min(PAUSES.longestMs, pauseMs);
    waitedMs += pauseMs;
    await pause(clock, jittered(random, pauseMs), signal);
  }
}

/** Returns a controller for the questions to all managers; Node.js warns of a leak above ten listeners. */
function createEnd(): AbortController {
  const end = new AbortController();
  setMaxListeners(0, end.signal);
  return end;
}

/**
 * Asks until a manager says that it leads, or a follower can relay. Throws if the managers refuse this node, or the
 * signal aborts. `onFailure` hears why the search goes on.
 */
export async function findRoute(
  search: LeaderSearch,
  onFailure: (address: string, thrown: unknown) => void,
  signal: AbortSignal,
): Promise<Route> {
  const { clock } = search;
  const ended = createEnd();
  const cleanUps = [() => ended.abort()];
  const states = new Map<string, 'asked' | 'answers' | 'fails'>();
  const namedAtMs = new Map<string, number>();
  const isAccepted = () => [...states.values()].includes('answers');
  const needsRelay = (leader: string): boolean => {
    const sinceMs = namedAtMs.get(leader) ?? clock.nowMs();
    namedAtMs.set(leader, sinceMs);
    const limitMs = states.get(leader) === 'fails' ? UNREACHABLE_LEADER_MS : LATE_LEADER_MS;
    return Math.abs(clock.nowMs() - sinceMs) >= limitMs;
  };
  try {
    return await new Promise<Route>((resolve, reject) => {
      const listenerOf = (via: string): Listener => ({
        onAnswer({ isSelf, address, canRelay }) {
          states.set(via, 'answers');
          if (isSelf) return resolve({ leader: via, via });
          if (address === '')
            return onFailure(via, new SkepError('NOT_LEADER', 'the managers have no leader'));
          ask(address);
          if (canRelay === true && needsRelay(address)) resolve({ leader: address, via });
        },
        onFailure(thrown) {
          states.set(via, 'fails');
          if (isRemoval(thrown)) reject(thrown);
          else if (isNodeRefusal(thrown))
            cleanUps.push(clock.schedule(OTHER_ANSWERS_TIMEOUT_MS, () => isAccepted() || reject(thrown)));
          else onFailure(via, thrown);
        },
      });
      function ask(address: string): void {
        if (states.has(address)) return;
        states.set(address, 'asked');
        void keepAsking(search, address, listenerOf(address), ended.signal);
      }
      const askAll = async () => search.managers().slice(0, MAX_MANAGERS_ASKED).forEach(ask);
      const [first] = search.managers();
      if (first === undefined) throw new SkepError('UNAVAILABLE', 'this node has no manager address');
      signal.throwIfAborted();
      signal.addEventListener('abort', reject);
      cleanUps.push(
        () => signal.removeEventListener('abort', reject),
        clock.schedule(HEAD_START_MS, askAll),
        runPeriodically(clock, LIST_PERIOD_MS, askAll),
      );
      ask(first);
    });
  } finally {
    for (const cleanUp of cleanUps) cleanUp();
  }
}

/** Resolves once the leader of a relayed session answers directly, or the signal aborts. */
export async function untilReachable(
  { links, clock }: LeaderSearch,
  leader: string,
  signal: AbortSignal,
): Promise<void> {
  for (;;) {
    await pause(clock, DIRECT_RETRY_MS, signal);
    if (signal.aborted || (await links.askForLeader(leader).catch(() => undefined)) !== undefined) return;
  }
}

/** After this time without an answer, another manager may be the leader. A slow leader gets twice its last time. */
const LATE_MS = 700;
const MAX_LATE_MS = 3_000;

export type AwaitLeader = <Answer>(answer: Promise<Answer>, machineTimeoutMs: number) => Promise<Answer>;

/**
 * Returns a function that waits for an answer of the leader. While that is late, it watches the connection, and asks
 * the other managers, because a leader that hangs or loses power closes nothing.
 */
export function createLeaderWatch(
  search: LeaderSearch,
  { leader, via }: Route,
  link: ManagerLink,
  onNewLeader: (address: string) => void,
): AwaitLeader {
  const { clock } = search;
  // The others know this node's own manager by another address, and it ends its sessions when it stops leading.
  if (leader === search.ownManager) return (answer) => answer;
  let lateMs = LATE_MS;
  function suspect(machineTimeoutMs: number): () => void {
    const ended = createEnd();
    const sinceMs = clock.nowMs();
    const stopWatching = link.watch(machineTimeoutMs);
    const others = search.managers().filter((address) => address !== leader && address !== via);
    for (const other of others.slice(0, MAX_MANAGERS_ASKED)) {
      const onAnswer = ({ isSelf, address }: LeaderResponse): void => {
        // A manager that has stopped names the last leader that it knew.
        const isOverdue = Math.abs(clock.nowMs() - sinceMs) >= MAX_LATE_MS;
        if (isSelf) onNewLeader(other);
        else if (isOverdue && !['', leader, other].includes(address)) onNewLeader(address);
      };
      void keepAsking(search, other, { onAnswer }, ended.signal);
    }
    // A relay that hangs is still a follower, so nobody would tell.
    const cancel = via === leader ? undefined : clock.schedule(2 * MAX_LATE_MS, () => onNewLeader(leader));
    return () => {
      cancel?.();
      ended.abort();
      stopWatching();
    };
  }
  return async (answer, machineTimeoutMs) => {
    const askedAtMs = clock.nowMs();
    let stop = clock.schedule(lateMs, () => {
      stop = suspect(machineTimeoutMs);
    });
    try {
      return await answer;
    } finally {
      stop();
      lateMs = Math.min(MAX_LATE_MS, Math.max(LATE_MS, lateMs / 2, 2 * (clock.nowMs() - askedAtMs)));
    }
  };
}

/** A manager refuses a node whose certificate is invalid, or that was removed from the cluster. */
export function isNodeRefusal(thrown: unknown): thrown is SkepError {
  return thrown instanceof SkepError && ['UNAUTHENTICATED', 'PERMISSION_DENIED'].includes(thrown.code);
}

/** A user has removed the node in the subject. Other refusals may come from a manager that is behind. */
export function isRemoval(thrown: unknown): thrown is SkepError {
  return isNodeRefusal(thrown) && thrown.subject !== undefined;
}
