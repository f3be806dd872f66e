import { isSilent } from '../../lib/cluster/nodes.ts';
import type { Node } from '../../lib/domain/objects.ts';
import { newId } from '../../lib/identifiers.ts';
import { encryptionStageOf } from '../../lib/network/node-encryption.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import type { SeenState, SessionRequest } from '../../proto/messages.ts';
import { managersHave } from '../store/core/manager-formats.ts';
import { requireCluster, type StoreView } from '../store/store.ts';
import { heartbeatPeriodMs } from './core/liveness.ts';
import {
  addCopy,
  hasGoneBack,
  isKnownCopy,
  isSameMachine,
  isStranger,
  keepCopies,
  keepsPlace,
  type Machine,
  machineAt,
  machineIsCopy,
  placeIsTaken,
} from './core/machines.ts';
import { isLoopback, reachableAddress, recordContact, requireKnownNode } from './core/session-table.ts';
import { type DispatcherOptions, type OpenSessions, requireRunning } from './open-sessions.ts';

/** A heartbeat that comes this long after the request of another machine was not just on its way: both machines run. */
const OVERLAP_MS = 3_000;
const FORGET_AFTER_MS = 60_000;
const FORGET_PERIOD_MS = 10_000;

/** A machine that asks for the session of a node which another machine has. */
interface Rival {
  /** The session that it has competed with from `sinceMs` on. */
  readonly sessionId: string | undefined;
  readonly sinceMs: number;
  readonly askedAtMs: number;
}

interface Context extends DispatcherOptions {
  readonly sessions: OpenSessions;
  readonly rivals: Map<string, Rival>;
  readonly start: SeenState;
  readonly startedAtMs: number;
}

/** Notices machines that were started from a disk image. */
export interface MachineCheck {
  /** Records the contact. Throws CONFLICT while another machine may be the node, and ALREADY_EXISTS if it is. */
  accept(nodeId: string, address: string, request: SessionRequest): Promise<void>;
  seen(): SeenState;
  /** Removes the copies that ask no more, until the returned function is called. */
  startForgetting(): () => void;
}

export function createMachineCheck(sessions: OpenSessions, options: DispatcherOptions): MachineCheck {
  const { store, clock } = options;
  const start = { leaderId: options.nodeId, termId: newId(options.random), index: store.view().index };
  const context: Context = { ...options, sessions, rivals: new Map(), start, startedAtMs: clock.nowMs() };
  return {
    async accept(nodeId, address, { description, seen }) {
      await takePlace(context, nodeId, machineAt(address, description.runId));
      if (seen === undefined || !hasGoneBack(store.view(), start, seen)) return;
      await store.update((view) => {
        requireRunning(sessions);
        return [{ kind: 'put', object: { ...requireCluster(view), wentBackAtMs: context.startedAtMs } }];
      });
    },
    seen: () => ({ ...start, index: store.view().index }),
    startForgetting: () => runPeriodically(clock, FORGET_PERIOD_MS, () => forgetCopies(context)),
  };
}

function keyOf(nodeId: string, { address, runId }: Machine): string {
  return JSON.stringify([nodeId, address, runId]);
}

/** Silence inside WireGuard proves too little: a leader that has just booted has no peers there yet. */
async function mayBeRunning({ isMachineAnswering }: Context, node: Node): Promise<boolean> {
  return (
    encryptionStageOf(node.description?.encryption?.stage) !== 'off' ||
    (await isMachineAnswering?.(node)) === true
  );
}

async function takePlace(context: Context, nodeId: string, caller: Machine): Promise<void> {
  const { store, sessions, clock } = context;
  const before = requireKnownNode(store.view(), nodeId);
  const machine = { ...caller, address: reachableAddress(before, caller.address) };
  const isOwnAgent = nodeId === context.nodeId && isLoopback(caller.address);
  const isNew = isStranger(before, machine);
  const isAnswering = isNew && !isOwnAgent && (await mayBeRunning(context, before));
  // Nothing waits between the decision and the contact, so that two machines cannot both pass.
  const node = requireKnownNode(store.view(), nodeId);
  if (!isOwnAgent && isTaken(context, node, machine, isAnswering)) return refuse(context, node, machine);
  recordContact(sessions.table, nodeId, {
    seenAtMs: clock.nowMs(),
    periodMs: heartbeatPeriodMs(store.view()),
  });
  if (!isNew || node.copies === undefined) return;
  await store.update((view) =>
    keepCopies(requireKnownNode(view, nodeId), ({ address }) => address !== machine.address),
  );
}

function isTaken(
  { sessions, clock, startedAtMs }: Context,
  node: Node,
  machine: Machine,
  isAnswering: boolean,
): boolean {
  if (isKnownCopy(node, machine)) return true;
  const session = sessions.byNode.get(node.id);
  // A late node keeps its session, but its machine may have rebooted.
  if (session !== undefined && (isStranger(node, machine) ? !isSilent(node) : node.status.state === 'ready'))
    return !isSameMachine(machineAt(node.status.address, session.description.runId), machine);
  const seenAtMs = sessions.table.heartbeats.get(node.id)?.seenAtMs ?? node.status.downSinceMs ?? startedAtMs;
  return isStranger(node, machine) && keepsPlace(clock.nowMs() - seenAtMs, isAnswering);
}

async function refuse(
  { sessions, rivals, store, clock }: Context,
  node: Node,
  machine: Machine,
): Promise<never> {
  const key = keyOf(node.id, machine);
  const sessionId = sessions.byNode.get(node.id)?.id;
  const earlier = rivals.get(key);
  const askedAtMs = clock.nowMs();
  const sinceMs = earlier !== undefined && earlier.sessionId === sessionId ? earlier.sinceMs : askedAtMs;
  rivals.set(key, { sessionId, sinceMs, askedAtMs });
  const beatAtMs = sessions.byNode.get(node.id)?.beatAtMs ?? sinceMs;
  if (beatAtMs < sinceMs + OVERLAP_MS && !isKnownCopy(node, machine)) throw placeIsTaken(node);
  await store.update((view) =>
    managersHave(view, 'nodeCopies') ? addCopy(requireKnownNode(view, node.id), { ...machine, sinceMs }) : [],
  );
  throw machineIsCopy(node);
}

async function forgetCopies({ rivals, store, clock, startedAtMs }: Context): Promise<void> {
  const limitMs = clock.nowMs() - FORGET_AFTER_MS;
  for (const [key, { askedAtMs }] of rivals) if (askedAtMs < limitMs) rivals.delete(key);
  const changes = ({ nodes }: StoreView) =>
    [...nodes.values()].flatMap((node) => keepCopies(node, (copy) => rivals.has(keyOf(node.id, copy))));
  // The next round repeats a write that fails.
  if (startedAtMs < limitMs && changes(store.view()).length > 0)
    await store.update(changes).catch(() => undefined);
}
