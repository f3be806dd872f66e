import type { AssignmentItem, AssignmentMessage } from '../../lib/domain/assignment.ts';
import type { Task } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import { createWakeup, type Wakeup } from '../../lib/time/timing.ts';
import type { Store, StoreView } from '../store/store.ts';
import {
  type AssignmentDelta,
  type AssignmentSet,
  completeMessage,
  diffAssignments,
  incrementalMessage,
  itemKey,
  itemsForNode,
  NO_DELTA,
  taskItems,
} from './core/assignment-set.ts';
import type { NetworkStates } from './core/network-state.ts';
import type { DrainTracker } from './drain-tracker.ts';
import type { CallingNode, OpenSession } from './open-sessions.ts';
import { createPacer } from './report-queue.ts';

export interface AssignmentSources {
  readonly networkStates: NetworkStates;
  readonly drains: DrainTracker;
  /** Called for each message of a stream except the first. */
  readonly noteMessage: () => void;
}

/** The tasks of a node as its stream last sent them. */
interface NodeTasks {
  readonly items: AssignmentSet;
  /** Returns the changes since the last call. */
  next(view: StoreView): AssignmentDelta;
}

export function trackNodeTasks(
  firstView: StoreView,
  nodeId: string,
  drains: Pick<DrainTracker, 'version' | 'isWithdrawn'>,
): NodeTasks {
  let previous = firstView.tasksOfNode(nodeId);
  let drainsVersion = drains.version();
  const items = new Map(taskItems(previous, drains.isWithdrawn));
  return {
    items,
    next(view) {
      const current = view.tasksOfNode(nodeId);
      const mayBeWithdrawn = drains.version() !== drainsVersion;
      if (current === previous && !mayBeWithdrawn) return NO_DELTA;
      // The store replaces a task that changes, so the same object at the same position needs no comparison.
      const differs = (_task: Task, index: number) => mayBeWithdrawn || previous[index] !== current[index];
      const before = new Map<string, AssignmentItem>();
      for (const task of previous.filter(differs)) {
        const key = itemKey(task);
        const item = items.get(key);
        if (item !== undefined) before.set(key, item);
        items.delete(key);
      }
      const after = taskItems(current.filter(differs), drains.isWithdrawn);
      for (const [key, item] of after) items.set(key, item);
      previous = current;
      drainsVersion = drains.version();
      return diffAssignments(before, after);
    },
  };
}

/** Sends an agent all its assignments, then the changes to them. A slow agent gets fewer and larger messages. */
export async function* streamAssignments(
  store: Store,
  { networkStates, drains, noteMessage }: AssignmentSources,
  session: OpenSession,
  caller: CallingNode,
): AsyncGenerator<AssignmentMessage> {
  const { nodeId, signal } = caller;
  const stream = createWakeup(signal);
  session.assignments?.wake();
  session.assignments = stream;
  session.streams.add(stream);
  drains.update(store.view());
  const nodeTasks = trackNodeTasks(store.view(), nodeId, drains);
  try {
    let sequence = 1;
    const networkState = networkStates.update(store.view());
    let version = networkStates.version();
    let requestedVersion = 0;
    // The sequence numbers of this stream start again.
    session.unconfirmed.clear();
    /** Decides whether the next message asks the agent to confirm its network state. Each version is requested once. */
    const requestConfirmation = (): boolean => {
      if (drains.awaited() <= requestedVersion) return false;
      requestedVersion = networkStates.version();
      session.unconfirmed.set(sequence, requestedVersion);
      return true;
    };
    const node = store.view().nodes.get(nodeId);
    const items = itemsForNode([...nodeTasks.items.values(), ...networkState.values()], node);
    yield completeMessage(items, sequence, requestConfirmation());
    for (;;) {
      await stream.next();
      if (signal.aborted) return;
      if (session.ended !== undefined) throw session.ended;
      if (session.assignments !== stream) {
        throw new SkepError('CONFLICT', `node ${nodeId} opened another stream of assignments`);
      }
      const view = store.view();
      const { webServer, logFormat } = view.nodes.get(nodeId)?.description ?? {};
      const isUpgraded = webServer !== undefined && logFormat !== node?.description?.logFormat;
      if (isUpgraded || webServer !== node?.description?.webServer) throw webServerChanged(nodeId);
      drains.update(view);
      networkStates.update(view);
      const network = networkStates.deltaFrom(version);
      if (network === undefined) throw tooSlow(nodeId);
      const deltas = [
        nodeTasks.next(view),
        { updates: itemsForNode(network.updates, node), removals: itemsForNode(network.removals, node) },
      ];
      version = networkStates.version();
      const isEmpty = deltas.every((delta) => delta.updates.length + delta.removals.length === 0);
      // Without changes, an agent gets an empty message if it must still confirm its network state.
      if (isEmpty && drains.awaited() <= requestedVersion) continue;
      sequence += 1;
      noteMessage();
      yield incrementalMessage(deltas, sequence, requestConfirmation());
    }
  } finally {
    session.streams.delete(stream);
    if (session.assignments === stream) session.assignments = undefined;
  }
}

/** Only nodes with HAProxy get certificates, so installing or removing it requires a new set of assignments, as does an upgrade. */
function webServerChanged(nodeId: string): SkepError {
  return new SkepError('UNAVAILABLE', `node ${nodeId} reported another version of HAProxy or Skep`, {
    help: 'the agent opens another stream automatically',
  });
}

function tooSlow(nodeId: string): SkepError {
  return new SkepError('UNAVAILABLE', `node ${nodeId} has fallen too far behind in reading its assignments`, {
    help: 'the agent opens another stream automatically',
  });
}

/** The number of streams woken in one turn, each of which encodes and sends a message. */
const STREAMS_PER_TURN = 50;
/** The minimum interval between updates to agents, so that related changes are sent together. */
const MIN_GAP_MS = 20;
const MAX_GAP_MS = 1_000;
/**
 * The interval grows by this time for each message of the last round. A message and the resulting report take the
 * leader about 0.3 ms, so with many changes agents get fewer messages and the leader stays responsive.
 */
const GAP_PER_MESSAGE_MS = 1;
/** While changes keep arriving, the interval grows up to this factor, because fewer rounds finish the work sooner. */
const MAX_GAP_FACTOR = 3;
/** A pause of this share of the interval counts as the end of the changes. */
const QUIET_SHARE = 0.2;

/** Returns the interval after a round of `messages`, when the last change came `lastChangeMs` after that round. */
function roundGapMs(messages: number, lastChangeMs: number): number {
  const usualMs = Math.min(MAX_GAP_MS, messages * GAP_PER_MESSAGE_MS);
  const untilQuietMs = Math.min(lastChangeMs + usualMs * QUIET_SHARE, usualMs * MAX_GAP_FACTOR);
  return Math.max(MIN_GAP_MS, usualMs, untilQuietMs);
}

/** Sends changes to agents in rounds, a few agents at a time. */
export interface StreamRounds {
  request(): void;
  /** Called when a stream sends a message. */
  noteMessage(): void;
  stop(): void;
}

/** `selectStreams` is called at the start of each round, and returns the streams to wake. */
export function createStreamRounds(clock: Clock, selectStreams: () => Iterable<Wakeup>): StreamRounds {
  /** The streams that still have to be woken, oldest first. */
  const due = new Set<Wakeup>();
  let messages = 0;
  let startedAtMs = 0;
  let requestedAtMs = 0;
  let cancelTurn: (() => void) | undefined;

  const wakeBatch = (): void => {
    cancelTurn = undefined;
    let woken = 0;
    for (const stream of due) {
      if (woken === STREAMS_PER_TURN) break;
      due.delete(stream);
      stream.wake();
      woken += 1;
    }
    if (due.size > 0) cancelTurn = clock.schedule(0, wakeBatch);
  };
  const gapMs = (): number => roundGapMs(messages, requestedAtMs - startedAtMs);
  const pacer = createPacer(clock, gapMs, () => {
    messages = 0;
    startedAtMs = clock.nowMs();
    for (const stream of selectStreams()) due.add(stream);
    if (cancelTurn === undefined) wakeBatch();
  });

  return {
    request() {
      requestedAtMs = clock.nowMs();
      pacer.request();
    },
    noteMessage: () => {
      messages += 1;
    },
    stop() {
      pacer.stop();
      cancelTurn?.();
      due.clear();
    },
  };
}
