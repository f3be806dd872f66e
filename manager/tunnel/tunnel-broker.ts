import { isSilent } from '../../lib/cluster/nodes.ts';
import { invalidArgument, notFound, SkepError, toSkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import type { TunnelFrame, TunnelOpening, TunnelTarget } from '../../proto/messages.ts';
import { endSource } from '../../proto/rpc.ts';
import { BLANK_FRAME, MAX_PIECE_BYTES } from '../../proto/tunnel-frames.ts';
import {
  type CallingNode,
  type NodeListener,
  type NodeStreams,
  sendToNode,
  stopNodeStreams,
  streamToNode,
} from '../node-streams/node-streams.ts';
import { mayAffect, type Store } from '../store/store.ts';

interface TunnelBrokerOptions {
  readonly store: Store;
  readonly clock: Clock;
  readonly newId: () => string;
}

/**
 * Relays calls from managers to nodes, through tunnels that the nodes open on request. Nothing is buffered: each side
 * is only read when the other one accepts data, so back pressure reaches the sender.
 */
export interface TunnelBroker {
  /** Sends a node its tunnel requests and their cancellations. Replaces the node's earlier stream. */
  listen(caller: CallingNode): AsyncIterable<TunnelOpening>;
  /** The node's end of a tunnel: receives responses and yields requests. */
  serve(answers: AsyncIterable<TunnelFrame>, caller: CallingNode): AsyncIterable<TunnelFrame>;
  /** The caller's end: receives requests and yields responses; the first one confirms the connection to the node. */
  open(requests: AsyncIterable<TunnelFrame>, signal: AbortSignal): AsyncIterable<TunnelFrame>;
  load(): { readonly listeners: number; readonly tunnels: number };
  stop(): void;
}

export function createTunnelBroker(options: TunnelBrokerOptions): TunnelBroker {
  const table: TunnelTable = { ...options, listeners: new Map(), tunnels: new Map(), stopped: undefined };
  const unwatch = options.store.watch((changes) => {
    if (table.tunnels.size > 0 && mayAffect(changes, 'node')) dropUnreachable(table);
  });
  return {
    listen: (caller) =>
      streamToNode(table, caller, {
        subject: 'tunnels',
        onConnected: (listener) => sendWaitingRequests(table, listener),
        onDisconnected: (listener) => endTunnelsOfListener(table, listener),
      }),
    serve: (answers, caller) => serveTunnel(table, answers, caller),
    open: (requests, signal) => openTunnel(table, requests, signal),
    load: () => ({ listeners: table.listeners.size, tunnels: table.tunnels.size }),
    stop() {
      unwatch();
      stopTable(table);
    },
  };
}

/** Runs while one end of a tunnel is connected, and closes the tunnel after it. */
async function* runTunnelEnd(
  table: TunnelTable,
  tunnel: Tunnel,
  { signal, lost }: { readonly signal: AbortSignal; readonly lost: SkepError },
  frames: () => AsyncGenerator<TunnelFrame>,
): AsyncGenerator<TunnelFrame> {
  const onAbort = (): void => endTunnel(table, tunnel, lost);
  signal.addEventListener('abort', onAbort, { once: true });
  try {
    if (signal.aborted) onAbort();
    yield* frames();
  } catch (thrown) {
    endTunnel(table, tunnel, toSkepError(thrown));
    throw thrown;
  } finally {
    signal.removeEventListener('abort', onAbort);
    endTunnel(table, tunnel, lost);
  }
}

async function* openTunnel(
  table: TunnelTable,
  frames: AsyncIterable<TunnelFrame>,
  signal: AbortSignal,
): AsyncGenerator<TunnelFrame> {
  const requests = frames[Symbol.asyncIterator]();
  try {
    const first = await requests.next();
    const target = first.done === true ? undefined : first.value.target;
    if (target === undefined) throw invalidArgument('a tunnel must begin with its target');
    const tunnel = addTunnel(table, target, requests);
    const lost = callerDisconnected();
    yield* runTunnelEnd(table, tunnel, { signal, lost }, async function* () {
      while (tunnel.answers === undefined && tunnel.ended === undefined) await waitForChange(tunnel);
      if (tunnel.answers !== undefined) {
        yield { ...BLANK_FRAME, accepted: true };
        const source = { frames: tunnel.answers, lost: nodeDisconnected(table, target.nodeId) };
        // End the tunnel before the last response is sent, because the caller may stop reading after it.
        yield* relay(tunnel, source, () => endTunnel(table, tunnel, null));
      }
      if (tunnel.ended?.reason) throw tunnel.ended.reason;
    });
  } finally {
    endSource(requests);
  }
}

async function* serveTunnel(
  table: TunnelTable,
  frames: AsyncIterable<TunnelFrame>,
  { nodeId, signal }: CallingNode,
): AsyncGenerator<TunnelFrame> {
  const answers = frames[Symbol.asyncIterator]();
  try {
    const first = await answers.next();
    if (first.done === true) throw invalidArgument('the end of a tunnel must begin with its ID');
    const tunnel = joinTunnel(table, first.value.id, nodeId, answers);
    const lost = nodeDisconnected(table, nodeId);
    yield* runTunnelEnd(table, tunnel, { signal, lost }, async function* () {
      yield* relay(tunnel, { frames: tunnel.requests, lost: callerDisconnected() }, () => undefined);
      // All requests are sent, but the node's responses arrive on this same call, so keep it open.
      while (tunnel.ended === undefined) await waitForChange(tunnel);
      if (tunnel.ended.reason !== null) throw tunnel.ended.reason;
    });
  } finally {
    endSource(answers);
  }
}

function callerDisconnected(): SkepError {
  return new SkepError('CANCELLED', 'the caller disconnected');
}

/** Resolves when the tunnel is connected or ends. */
function waitForChange(tunnel: Tunnel): Promise<void> {
  return new Promise((resolve) => void tunnel.waiting.add(resolve));
}

interface Source {
  readonly frames: AsyncIterator<TunnelFrame>;
  /** The error when the frames stop before the last one. */
  readonly lost: SkepError;
}

/** Passes on frames up to the last one, or until the tunnel ends. `onLast` is called before the last one. */
async function* relay(
  tunnel: Tunnel,
  { frames, lost }: Source,
  onLast: () => void,
): AsyncGenerator<TunnelFrame> {
  for (;;) {
    const next = await nextFrame(tunnel, frames);
    if (next === undefined) return;
    if (next === 'broken' || next.done === true) throw lost;
    const { message, more, end, error } = next.value;
    if (message !== undefined && message.byteLength > MAX_PIECE_BYTES) {
      throw invalidArgument(`a frame exceeds ${MAX_PIECE_BYTES} bytes`);
    }
    const isLast = end || error !== undefined;
    if (isLast) onLast();
    yield { ...BLANK_FRAME, more, end, ...(message && { message }), ...(error && { error }) };
    if (isLast) return;
  }
}

/** Returns undefined when the tunnel ended first. */
function nextFrame(
  tunnel: Tunnel,
  source: AsyncIterator<TunnelFrame>,
): Promise<IteratorResult<TunnelFrame> | 'broken' | undefined> {
  return new Promise((resolve) => {
    if (tunnel.ended !== undefined) return resolve(undefined);
    const giveUp = () => resolve(undefined);
    tunnel.waiting.add(giveUp);
    const finish = (next: IteratorResult<TunnelFrame> | 'broken'): void => {
      tunnel.waiting.delete(giveUp);
      resolve(next);
    };
    source.next().then(finish, () => finish('broken'));
  });
}

/** The maximum number of concurrent tunnels through this leader. */
export const MAX_TUNNELS = 256;
/** How long a tunnel waits for a node that may be reconnecting. */
const CONNECT_TIMEOUT_MS = 3_000;
/** How long a node may take to connect its end. */
const ANSWER_TIMEOUT_MS = 5_000;

type Listener = NodeListener<TunnelOpening>;

/** Why a tunnel ended; null after a normal end. */
interface TunnelEnd {
  readonly reason: SkepError | null;
}

interface Tunnel {
  readonly id: string;
  readonly target: TunnelTarget;
  /** From the caller. */
  readonly requests: AsyncIterator<TunnelFrame>;
  /** From the node, once connected. */
  answers: AsyncIterator<TunnelFrame> | undefined;
  /** The node's listener that received the request. */
  notifiedListener: Listener | undefined;
  ended: TunnelEnd | undefined;
  /** Called once at the next change: the node connected, or the tunnel ended. */
  readonly waiting: Set<() => void>;
  cancelTimer: () => void;
}

/** The state of the broker. The functions of this file keep `listeners` and `tunnels` consistent. */
interface TunnelTable extends TunnelBrokerOptions, NodeStreams<TunnelOpening> {
  readonly tunnels: Map<string, Tunnel>;
}

const TRY_AGAIN = 'try again in a moment';

function nameOf(table: TunnelTable, nodeId: string): string {
  return table.store.view().nodes.get(nodeId)?.description?.hostname || nodeId;
}

function unavailable(message: string, help: string = TRY_AGAIN): SkepError {
  return new SkepError('UNAVAILABLE', message, { help });
}

function nodeDisconnected(table: TunnelTable, nodeId: string): SkepError {
  return unavailable(`the connection to node ${nameOf(table, nodeId)} was lost`);
}

/** Returns why a node is not available for tunnels; undefined if it may be. */
function whyUnreachable(table: TunnelTable, nodeId: string): SkepError | undefined {
  const node = table.store.view().nodes.get(nodeId);
  if (node === undefined) return notFound(`node ${nodeId} was removed from the cluster`);
  if (!isSilent(node)) return undefined;
  return unavailable(`node ${nameOf(table, nodeId)} is ${node.status.state}`, 'skep node ls lists the nodes');
}

/** Adds a tunnel and notifies its node, which then connects. Throws when that is impossible. */
function addTunnel(table: TunnelTable, target: TunnelTarget, requests: AsyncIterator<TunnelFrame>): Tunnel {
  if (table.stopped !== undefined) throw table.stopped;
  const refusal = whyUnreachable(table, target.nodeId);
  if (refusal !== undefined) throw refusal;
  if (table.tunnels.size >= MAX_TUNNELS) {
    throw new SkepError('RESOURCE_EXHAUSTED', `${MAX_TUNNELS} calls to other nodes are already in progress`, {
      help: 'end one of them first, or run the command on the node itself',
    });
  }
  const tunnel: Tunnel = {
    id: table.newId(),
    target,
    requests,
    answers: undefined,
    notifiedListener: undefined,
    ended: undefined,
    waiting: new Set(),
    cancelTimer: () => undefined,
  };
  table.tunnels.set(tunnel.id, tunnel);
  const listener = table.listeners.get(target.nodeId);
  if (listener !== undefined) {
    notifyNode(table, tunnel, listener);
    return tunnel;
  }
  tunnel.cancelTimer = table.clock.schedule(CONNECT_TIMEOUT_MS, () =>
    endTunnel(table, tunnel, unavailable(`node ${nameOf(table, target.nodeId)} is not connected`)),
  );
  return tunnel;
}

function notifyNode(table: TunnelTable, tunnel: Tunnel, listener: Listener): void {
  const { id, target } = tunnel;
  tunnel.cancelTimer();
  tunnel.notifiedListener = listener;
  tunnel.cancelTimer = table.clock.schedule(ANSWER_TIMEOUT_MS, () =>
    endTunnel(table, tunnel, unavailable(`node ${nameOf(table, target.nodeId)} does not respond`)),
  );
  sendToNode(listener, {
    id,
    method: target.method,
    close: false,
    ...(target.caller && { caller: target.caller }),
  });
}

/** Connects the node's end. Throws NOT_FOUND for an unknown tunnel, PERMISSION_DENIED for one of another node. */
function joinTunnel(
  table: TunnelTable,
  id: string,
  nodeId: string,
  answers: AsyncIterator<TunnelFrame>,
): Tunnel {
  const tunnel = table.tunnels.get(id);
  if (tunnel === undefined || tunnel.answers !== undefined) {
    throw notFound(`tunnel "${id}" has ended`);
  }
  if (tunnel.notifiedListener?.nodeId !== nodeId) {
    throw new SkepError('PERMISSION_DENIED', `tunnel "${id}" does not belong to node ${nodeId}`);
  }
  tunnel.cancelTimer();
  tunnel.answers = answers;
  wakeAll(tunnel);
  return tunnel;
}

function wakeAll(tunnel: Tunnel): void {
  const waiting = [...tunnel.waiting];
  tunnel.waiting.clear();
  for (const wake of waiting) wake();
}

/** Removes a tunnel and notifies both ends; has no effect after the end. `reason` is null after a normal end. */
function endTunnel(table: TunnelTable, tunnel: Tunnel, reason: SkepError | null): void {
  if (tunnel.ended !== undefined) return;
  tunnel.ended = { reason };
  tunnel.cancelTimer();
  table.tunnels.delete(tunnel.id);
  if (reason !== null) cancelRequest(table, tunnel);
  wakeAll(tunnel);
}

/** Cancels a request through the node's listener, because a node that is not reading the tunnel would miss its end. */
function cancelRequest(table: TunnelTable, { id, notifiedListener, target }: Tunnel): void {
  if (notifiedListener === undefined || table.listeners.get(target.nodeId) !== notifiedListener) return;
  const position = notifiedListener.outbox.findIndex((message) => message.id === id);
  if (position >= 0) notifiedListener.outbox.splice(position, 1);
  else sendToNode(notifiedListener, { id, method: target.method, close: true });
}

/** Sends waiting tunnel requests to a node that has just connected. */
function sendWaitingRequests(table: TunnelTable, listener: Listener): void {
  for (const tunnel of table.tunnels.values()) {
    if (tunnel.target.nodeId === listener.nodeId && tunnel.notifiedListener === undefined)
      notifyNode(table, tunnel, listener);
  }
}

function endTunnelsOfListener(table: TunnelTable, listener: Listener): void {
  for (const tunnel of [...table.tunnels.values()]) {
    if (tunnel.notifiedListener === listener)
      endTunnel(table, tunnel, nodeDisconnected(table, listener.nodeId));
  }
}

/** Ends the tunnels of nodes that are down or removed. */
function dropUnreachable(table: TunnelTable): void {
  for (const tunnel of [...table.tunnels.values()]) {
    const reason = whyUnreachable(table, tunnel.target.nodeId);
    if (reason !== undefined) endTunnel(table, tunnel, reason);
  }
}

/** Ends all tunnels and prevents new ones. Tunnels that were not connected yet can be reopened at the next leader. */
function stopTable(table: TunnelTable): void {
  const stopped = new SkepError('NOT_LEADER', 'this manager is no longer the leader', { help: TRY_AGAIN });
  for (const tunnel of [...table.tunnels.values()]) {
    const isJoined = tunnel.answers !== undefined;
    endTunnel(
      table,
      tunnel,
      isJoined ? unavailable('the leader changed: the connection was closed') : stopped,
    );
  }
  stopNodeStreams(table, stopped);
}
