import type { Node, NodeDescription } from '../../lib/domain/objects.ts';
import { describeError, notFound, SkepError } from '../../lib/errors.ts';
import { newId } from '../../lib/identifiers.ts';
import { hostOfPeer } from '../../lib/network/ip-address.ts';
import type { Clock, Log, Random } from '../../lib/seams.ts';
import type { Wakeup } from '../../lib/time/timing.ts';
import type { ClusterRoots, ManagerAddress, SessionRequest } from '../../proto/messages.ts';
import type { Call } from '../../proto/method.ts';
import type { Store } from '../store/store.ts';
import {
  beginTerm,
  checkNodes,
  DISCONNECTED_AFTER_MS,
  heartbeatPeriodMs,
  shiftTerm,
} from './core/liveness.ts';
import {
  closeSession,
  createSessionTable,
  openSession,
  recordProbe,
  type SessionTable,
  skipTime,
} from './core/session-table.ts';

export interface CallingNode {
  readonly nodeId: string;
  /** `address:port` of the connection. */
  readonly address: string;
  /** Aborted when the node cancels the call or its connection breaks. */
  readonly signal: AbortSignal;
}

export function callingNodeOf(call: Call): CallingNode {
  return { nodeId: call.caller.nodeId, address: call.peerAddress, signal: call.signal };
}

export interface DispatcherOptions {
  readonly store: Store;
  /** The node of this manager. */
  readonly nodeId: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** The addresses of all managers, including this one. */
  readonly managers: () => readonly ManagerAddress[];
  /** Reports whether a node's machine is reachable, even if its agent is not. If absent, only heartbeats count. */
  readonly isMachineAnswering?: (node: Node) => Promise<boolean>;
  /** The root certificates that agents must trust. If absent, agents keep the roots that they got when they joined. */
  readonly roots?: () => ClusterRoots | undefined;
}

export interface OpenSession {
  readonly id: string;
  readonly nodeId: string;
  /** The last description that the node sent. */
  description: NodeDescription;
  /** When the last heartbeat arrived. Unlike the time in the table, a stalled leader does not move it. */
  beatAtMs?: number;
  readonly streams: Set<Wakeup>;
  /** The newest assignment stream; it replaces an older one. */
  assignments: Wakeup | undefined;
  /** The network state versions to confirm, by the sequence number of the message. */
  readonly unconfirmed: Map<number, number>;
  /** Why the session ended. Its streams throw this error. */
  ended: SkepError | undefined;
}

/** The sessions of a leader. Changed only by the functions of this file. */
export interface OpenSessions {
  readonly table: SessionTable;
  readonly byNode: Map<string, OpenSession>;
  /** Why no more sessions are accepted. */
  stopped: SkepError | undefined;
}

export function createOpenSessions(): OpenSessions {
  return { table: createSessionTable(), byNode: new Map(), stopped: undefined };
}

/** Ends a session: its streams wake up and throw the reason. */
export function endSession(sessions: OpenSessions, session: OpenSession, reason: SkepError): void {
  session.ended = reason;
  closeSession(sessions.table, session);
  if (sessions.byNode.get(session.nodeId) === session) sessions.byNode.delete(session.nodeId);
  for (const stream of session.streams) stream.wake();
}

export function endAllSessions(sessions: OpenSessions, reason: SkepError): void {
  sessions.stopped = reason;
  for (const session of [...sessions.byNode.values()]) endSession(sessions, session, reason);
}

/** Throws when sessions are no longer accepted. */
export function requireRunning(sessions: OpenSessions): void {
  if (sessions.stopped !== undefined) throw sessions.stopped;
}

/** Throws NOT_FOUND when the current session of the node is a different one or missing. */
export function requireOpenSession(sessions: OpenSessions, nodeId: string, sessionId: string): OpenSession {
  requireRunning(sessions);
  const session = sessions.byNode.get(nodeId);
  if (session?.id === sessionId) return session;
  throw notFound(`node ${nodeId} has no session "${sessionId}" with this manager`, {
    help: 'the agent opens a new session automatically',
  });
}

const SESSIONS_PER_TURN = 4;

/**
 * Returns a function that waits until a node may register. Only a few do so in each turn of the event loop, and the
 * calls of open sessions come in between. So the busier the leader is, the slower it lets nodes in.
 */
export function createAdmission(clock: Clock): () => Promise<void> {
  const waiting: (() => void)[] = [];
  let admitted = 0;
  function nextTurn(): void {
    const next = waiting.splice(0, SESSIONS_PER_TURN);
    admitted = next.length;
    if (admitted > 0) clock.schedule(0, nextTurn);
    for (const resume of next) resume();
  }
  return async () => {
    if (admitted === SESSIONS_PER_TURN) return new Promise((resume) => waiting.push(resume));
    if (admitted++ === 0) clock.schedule(0, nextTurn);
  };
}

/** Opens a session and ends an earlier one of the same node. */
export function admitNode(
  sessions: OpenSessions,
  options: DispatcherOptions,
  caller: CallingNode,
  { description, isRelayed = false }: SessionRequest,
): OpenSession {
  const { nodeId } = caller;
  const id = newId(options.random);
  const previous = sessions.byNode.get(nodeId);
  if (previous !== undefined) {
    const address = hostOfPeer(caller.address);
    options.log('warn', 'A node opened a new session, which replaces the earlier one.', { nodeId, address });
    const message = `node ${nodeId} opened another session from ${address}`;
    endSession(sessions, previous, new SkepError('CONFLICT', message));
  }
  const periodMs = heartbeatPeriodMs(options.store.view());
  openSession(sessions.table, { id, nodeId, isRelayed }, { seenAtMs: options.clock.nowMs(), periodMs });
  const session: OpenSession = {
    id,
    nodeId,
    description,
    streams: new Set(),
    assignments: undefined,
    unconfirmed: new Map(),
    ended: undefined,
  };
  sessions.byNode.set(nodeId, session);
  return session;
}

/** Removes and returns the network state version confirmed by a sequence number; 0 for none. */
export function takeConfirmedVersion(session: OpenSession, sequence: number): number {
  let version = 0;
  for (const [messageSequence, messageVersion] of session.unconfirmed) {
    if (messageSequence > sequence) continue;
    version = Math.max(version, messageVersion);
    session.unconfirmed.delete(messageSequence);
  }
  return version;
}

/** Tries to connect to a node's machine; records and returns whether it answers. */
export async function probeMachine(
  sessions: OpenSessions,
  options: DispatcherOptions,
  nodeId: string,
): Promise<boolean> {
  const node = options.store.view().nodes.get(nodeId);
  if (node === undefined) return true;
  const triedAtMs = options.clock.nowMs();
  const isAnswering = node.status.address !== '' && (await options.isMachineAnswering?.(node)) === true;
  recordProbe(sessions.table, nodeId, { isAnswering, triedAtMs });
  return isAnswering;
}

/** Checks at least once per heartbeat period which nodes have gone down or come back. */
export function startLivenessCheck(
  sessions: OpenSessions,
  options: DispatcherOptions,
  startedAtMs: number,
): () => void {
  const { store, clock, log } = options;
  let cancel: () => void = () => undefined;
  let term = beginTerm(store.view(), options.nodeId, startedAtMs);
  let isOnTime = (): boolean => true;
  const probing = new Set<string>();

  const probeSuspect = async (nodeId: string): Promise<void> => {
    if (probing.has(nodeId)) return;
    probing.add(nodeId);
    const isAnswering = await probeMachine(sessions, options, nodeId);
    probing.delete(nodeId);
    // If the clock was set meanwhile, the timer has to notice that first.
    if (isAnswering || sessions.stopped !== undefined || !isOnTime()) return;
    cancel();
    check();
  };

  const check = (): void => {
    const nowMs = clock.nowMs();
    const checked = term;
    const decision = checkNodes(store.view(), sessions.table, checked, nowMs);
    if (term.doubt === undefined && decision.doubt !== undefined)
      log('debug', 'Many nodes are late; those whose machines answer get more time.');
    term = { ...term, doubt: decision.doubt };
    for (const nodeId of decision.expired) {
      log('warn', 'A node missed its heartbeats.', { nodeId });
      const session = sessions.byNode.get(nodeId);
      if (session === undefined) continue;
      endSession(
        sessions,
        session,
        new SkepError('DEADLINE_EXCEEDED', `node ${nodeId} missed its heartbeats`),
      );
    }
    if (decision.changes.length > 0) {
      store
        .update((view) => checkNodes(view, sessions.table, checked, nowMs).changes)
        .catch((thrown: unknown) => {
          log('warn', 'Cannot store the state of nodes.', { reason: describeError(thrown) });
        });
    }
    for (const nodeId of decision.suspects) void probeSuspect(nodeId);
    schedule(decision.nextAtMs);
  };

  const schedule = (nextAtMs: number | undefined): void => {
    const periodMs = heartbeatPeriodMs(store.view());
    const nowMs = clock.nowMs();
    sessions.table.checkedAtMs = nowMs;
    const delayMs = Math.max(1, Math.min(periodMs, (nextAtMs ?? Number.POSITIVE_INFINITY) - nowMs));
    isOnTime = () => clock.nowMs() >= nowMs && clock.nowMs() <= nowMs + delayMs + periodMs;
    cancel = clock.schedule(delayMs, () => {
      const lateByMs = clock.nowMs() - (nowMs + delayMs);
      if (Math.abs(lateByMs) <= periodMs) return check();
      // If this process was stalled, heartbeats may be waiting unread. Postpone the check, or nodes would seem silent.
      skipTime(sessions.table, lateByMs, clock.nowMs());
      term = shiftTerm(term, lateByMs);
      schedule(undefined);
    });
  };

  schedule(startedAtMs + DISCONNECTED_AFTER_MS);
  return () => cancel();
}
