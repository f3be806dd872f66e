// A node keeps its connections to the managers, and has at most one open question at each. So a manager that is late
// gets less work from it, and never more (docs/decisions/0062-being-late.md).

import type { Clock } from '../../../lib/seams.ts';
import { createDelayedRun } from '../../../lib/time/timing.ts';
import type { LeaderResponse } from '../../../proto/messages.ts';
import type { Connection } from '../../../proto/rpc.ts';
import type { dispatcherMethods } from '../../../proto/services.ts';

/** How long a node waits for a manager whose machine answers. */
export const PATIENCE_MS = 60_000;
/** How long it waits for the machine: enough to send a lost packet again. */
export const MACHINE_TIMEOUT_MS = 2_500;
const UNUSED_MS = 60_000;

export type ManagerClient = Connection<typeof dispatcherMethods>['call'];

export interface ManagerConnection {
  readonly call: ManagerClient;
  /** Makes all calls fail once the manager's machine has not answered for this time; undefined ends that. */
  watch(timeoutMs: number | undefined): void;
  isBroken(): boolean;
  /** Ends the calls under way. */
  close(): void;
}

export interface ManagerLink {
  readonly call: ManagerClient;
  /** Watches the manager's machine until the returned function is called. */
  watch(timeoutMs: number): () => void;
  release(): void;
}

export interface ManagerLinks {
  take(address: string): ManagerLink;
  /** Asks a manager for the leader, or returns the question that it has yet to answer. */
  askForLeader(address: string): Promise<LeaderResponse>;
  /** Later calls get new connections. */
  disconnect(): void;
}

function keep(connection: ManagerConnection, clock: Clock) {
  let [users, watchers] = [0, 0];
  let question: Promise<LeaderResponse> | undefined;
  const expiry = createDelayedRun(clock, () => users === 0 && close());

  function close(): void {
    expiry.close();
    connection.close();
  }
  function watch(timeoutMs: number): () => void {
    if (watchers++ === 0) connection.watch(timeoutMs);
    return () => {
      if (--watchers === 0) connection.watch(undefined);
    };
  }
  function release(): void {
    if (--users === 0) expiry.in(UNUSED_MS);
  }
  function take(): ManagerLink {
    users++;
    return { call: connection.call, watch, release };
  }
  async function ask(): Promise<LeaderResponse> {
    const { call } = take();
    const stopWatching = watch(MACHINE_TIMEOUT_MS);
    try {
      const answer = await call.leader({}, { timeoutMs: PATIENCE_MS });
      // A manager of 0.4.0 or earlier, which knows no relays, goes on answering here after it has been replaced.
      if (!answer.isSelf && answer.canRelay === undefined && users === 1) close();
      return answer;
    } catch (thrown) {
      close();
      throw thrown;
    } finally {
      question = undefined;
      stopWatching();
      release();
    }
  }
  function askForLeader(): Promise<LeaderResponse> {
    question ??= ask();
    return question;
  }
  return { take, askForLeader, close, isBroken: connection.isBroken };
}

export function createManagerLinks(
  connectTo: (address: string) => ManagerConnection,
  clock: Clock,
): ManagerLinks {
  const all = new Map<string, ReturnType<typeof keep>>();
  function to(address: string): ReturnType<typeof keep> {
    const kept = all.get(address);
    if (kept !== undefined && !kept.isBroken()) return kept;
    kept?.close();
    const opened = keep(connectTo(address), clock);
    all.set(address, opened);
    return opened;
  }
  return {
    take: (address) => to(address).take(),
    askForLeader: async (address) => to(address).askForLeader(),
    disconnect() {
      for (const kept of all.values()) kept.close();
      all.clear();
    },
  };
}
