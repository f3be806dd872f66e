import type { Task } from '../../lib/domain/objects.ts';
import { hasCode, SkepError } from '../../lib/errors.ts';
import type { ToLeader } from '../../manager/calls/to-leader.ts';
import type { Replica } from '../../manager/store/replica.ts';
import { findTaskOfContainer } from '../../manager/tunnel/core/find-task.ts';
import type {
  ContainerStatsMessage,
  ContainerStatsRequest,
  CopyToRequest,
  StreamInput,
  TunnelFrame,
  TunnelTarget,
} from '../../proto/messages.ts';
import { type Call, endSource, type Handlers } from '../../proto/rpc.ts';
import { containerMethods } from '../../proto/services.ts';
import { BLANK_FRAME, END_FRAME, framesOf, messagesOf, piecesOf } from '../../proto/tunnel-frames.ts';
import { ConnectionError } from '../../proto/wire-error.ts';
import type { Membership } from '../cluster/membership.ts';

export type Containers = Handlers<typeof containerMethods>;

export type CallNode = (
  target: TunnelTarget,
  requests: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
) => AsyncIterable<Uint8Array>;

/** What this node can reach on other nodes: a manager reaches the containers of tasks, and a worker nothing. */
export type RemoteContainers =
  | { readonly kind: 'nothing'; readonly help: string }
  | {
      readonly kind: 'tasks';
      readonly nodeId: string;
      readonly replica: Pick<Replica, 'readBarrier' | 'store'>;
      readonly callNode: CallNode;
    };

type MethodName = keyof typeof containerMethods;
type Method = (typeof containerMethods)[MethodName];
type AnyCall = (request: unknown, call: Call) => unknown;
type Location =
  | { readonly kind: 'local'; readonly reference: string }
  | {
      readonly kind: 'remote';
      readonly reference: string;
      readonly nodeId: string;
      readonly callNode: CallNode;
    };

export function remoteContainersOf(membership: Membership): RemoteContainers {
  const active = membership.active();
  if (active === null) return { kind: 'nothing', help: '' };
  const { manager, state } = active;
  if (manager !== null) {
    const callNode: CallNode = (target, requests, signal) => openTunnel(manager, target, requests, signal);
    return { kind: 'tasks', nodeId: state.nodeId, replica: manager.replica, callNode };
  }
  const managers = state.managers.map(({ address }) => address).join(', ');
  const reason =
    state.role === 'manager'
      ? 'the manager on this node is not running, so only containers of this node are available'
      : 'this node is a worker and only has its own containers';
  return { kind: 'nothing', help: `${reason}; managers can access the containers of all nodes: ${managers}` };
}

/**
 * Returns the container handlers for users. Calls for a container on this node are handled locally. A manager forwards
 * calls for the container of a task to the task's node. `create` and `list` are never forwarded.
 */
export function routeContainers(local: Containers, remoteContainers: () => RemoteContainers): Containers {
  const entries = Object.entries(containerMethods).map(([key, method]) => {
    const name = key as MethodName;
    return [name, route({ local, remoteContainers }, name, method)];
  });
  return Object.fromEntries(entries) as Containers;
}

interface Router {
  readonly local: Containers;
  readonly remoteContainers: () => RemoteContainers;
}

function route(router: Router, name: MethodName, method: Method): unknown {
  const callLocal = router.local[name] as AnyCall;
  if (name === 'create' || name === 'list') return callLocal;
  if (name === 'stats') return (request: ContainerStatsRequest, call: Call) => stats(router, request, call);
  switch (method.kind) {
    case 'unary':
      return (request: ContainerRequest, call: Call) => handleUnary(router, name, request, call);
    case 'serverStream':
      return (request: ContainerRequest, call: Call) => handleServerStream(router, name, request, call);
    case 'clientStream':
      return async (requests: AsyncIterable<unknown>, call: Call) => {
        const { location, locatedRequests } = await locateForStream(router, requests, call);
        if (location.kind === 'local') return callLocal(locatedRequests, call);
        return singleResponse(callOtherNode(location, name, locatedRequests, call.signal));
      };
    case 'bidi':
      return async function* (requests: AsyncIterable<unknown>, call: Call) {
        const { location, locatedRequests } = await locateForStream(router, requests, call);
        if (location.kind === 'local') yield* callLocal(locatedRequests, call) as AsyncIterable<unknown>;
        else yield* callOtherNode(location, name, locatedRequests, call.signal);
      };
  }
}

interface ContainerRequest {
  readonly reference: string;
}

/** Handles a unary call. Tries this node first, because that is cheapest. */
async function handleUnary(
  router: Router,
  name: MethodName,
  request: ContainerRequest,
  call: Call,
): Promise<unknown> {
  const callLocal = router.local[name] as AnyCall;
  try {
    return await callLocal(request, call);
  } catch (thrown) {
    const location = await locateAfterError(router, request.reference, thrown, call);
    const locatedRequest = { ...request, reference: location.reference };
    if (location.kind === 'local') return callLocal(locatedRequest, call);
    return singleResponse(callOtherNode(location, name, streamOf(locatedRequest), call.signal));
  }
}

async function* handleServerStream(
  router: Router,
  name: MethodName,
  request: ContainerRequest,
  call: Call,
): AsyncGenerator<unknown> {
  const location = await locate(router, request.reference, call);
  const locatedRequest = { ...request, reference: location.reference };
  if (location.kind === 'remote') yield* callOtherNode(location, name, streamOf(locatedRequest), call.signal);
  else yield* (router.local[name] as AnyCall)(locatedRequest, call) as AsyncIterable<unknown>;
}

/** Locates the container that the first request names. For a task, rewrites that request to use the task's ID. */
async function locateForStream(router: Router, requests: AsyncIterable<unknown>, call: Call) {
  const source = requests[Symbol.asyncIterator]();
  const first = await source.next();
  async function* withFirst(head: readonly unknown[]): AsyncGenerator<unknown> {
    yield* head;
    yield* { [Symbol.asyncIterator]: () => source };
  }
  const reference = first.done === true ? undefined : referenceOf(first.value as FirstRequest);
  // Without a reference, let the local handler report the error.
  if (first.done === true || reference === undefined) {
    const location: Location = { kind: 'local', reference: '' };
    return { location, locatedRequests: withFirst(first.done === true ? [] : [first.value]) };
  }
  const location = await locate(router, reference, call);
  const request = withReference(first.value as FirstRequest, location.reference);
  return { location, locatedRequests: withFirst([request]) };
}

type FirstRequest = Partial<StreamInput> & Partial<CopyToRequest>;

function referenceOf({ attach, exec, header }: FirstRequest): string | undefined {
  return (attach ?? exec ?? header)?.reference;
}

function withReference(first: FirstRequest, reference: string): FirstRequest {
  const { attach, exec, header } = first;
  return {
    ...first,
    ...(attach && { attach: { ...attach, reference } }),
    ...(exec && { exec: { ...exec, reference } }),
    ...(header && { header: { ...header, reference } }),
  };
}

/** Finds a container on this node, or the task with this name. */
async function locate(router: Router, reference: string, call: Call): Promise<Location> {
  try {
    await router.local.inspect({ reference, size: false }, call);
  } catch (thrown) {
    if (hasCode(thrown, 'NOT_FOUND')) return locateTask(router, reference, thrown);
    // Any other error means that the container is here.
  }
  return { kind: 'local', reference };
}

/** Like {@link locate}, after a local call failed. Rethrows the error unless the container is unknown on this node. */
async function locateAfterError(
  router: Router,
  reference: string,
  thrown: unknown,
  call: Call,
): Promise<Location> {
  if (!hasCode(thrown, 'NOT_FOUND')) throw thrown;
  const location = await locate(router, reference, call);
  // The container is here, but something inside it was not found.
  if (location.kind === 'local' && location.reference === reference) throw thrown;
  return location;
}

/** Finds the task with this name. Rethrows `thrown` if there is none, with a hint if this node cannot look up tasks. */
async function locateTask(router: Router, reference: string, thrown: SkepError): Promise<Location> {
  const remote = router.remoteContainers();
  if (remote.kind === 'nothing') {
    if (remote.help === '') throw thrown;
    throw new SkepError('NOT_FOUND', thrown.message, { help: remote.help });
  }
  await remote.replica.readBarrier();
  const task: Task | undefined = findTaskOfContainer(remote.replica.store.view(), reference);
  if (task === undefined) throw thrown;
  if (task.nodeId === remote.nodeId) return { kind: 'local', reference: task.id };
  return { kind: 'remote', reference: task.id, nodeId: task.nodeId, callNode: remote.callNode };
}

async function* callOtherNode(
  { nodeId, callNode }: Extract<Location, { kind: 'remote' }>,
  name: MethodName,
  requests: AsyncIterable<unknown>,
  signal: AbortSignal,
): AsyncGenerator<unknown> {
  const method = containerMethods[name];
  const encode = method.request.encode as (request: unknown) => Uint8Array;
  const encoded = async function* () {
    for await (const request of requests) yield encode(request);
  };
  for await (const answer of callNode({ nodeId, method: method.path }, encoded(), signal)) {
    yield method.response.decode(answer);
  }
}

/** Wraps a single request in a stream. */
export async function* streamOf<Request>(request: Request): AsyncGenerator<Request> {
  yield request;
}

/** Returns the single response of a call. Reads the stream to its end, so that the sender is not interrupted. */
export async function singleResponse<Answer>(answers: AsyncIterable<Answer>): Promise<Answer> {
  let last: { readonly answer: Answer } | undefined;
  for await (const answer of answers) last = { answer };
  if (last === undefined) throw new SkepError('INTERNAL', 'the node did not answer');
  return last.answer;
}

/** Returns the usage of containers on several nodes as one stream. */
async function* stats(router: Router, request: ContainerStatsRequest, call: Call): AsyncGenerator<unknown> {
  const { references, ...statsOptions } = request;
  if (references.length === 0) {
    yield* router.local.stats(request, call);
    return;
  }
  const locations = await Promise.all(references.map((reference) => locate(router, reference, call)));
  const groups = new Map<string, { readonly location: Location; readonly references: string[] }>();
  for (const location of locations) {
    const key = location.kind === 'local' ? '' : location.nodeId;
    const group = groups.get(key) ?? { location, references: [] };
    group.references.push(location.reference);
    groups.set(key, group);
  }
  const sources = [...groups.values()].map(({ location, references: ofNode }) => {
    const groupRequest: ContainerStatsRequest = { references: ofNode, ...statsOptions };
    if (location.kind === 'local') return router.local.stats(groupRequest, call);
    return callOtherNode(location, 'stats', streamOf(groupRequest), call.signal) as ReturnType<
      Containers['stats']
    >;
  });
  const [first, ...others] = sources;
  if (first !== undefined && others.length === 0) yield* first;
  else yield* mergeStats(sources);
}

type StatsStream = AsyncIterable<ContainerStatsMessage>;

/** The latest message of one node's stream. `isFresh` is true until the message has been sent to the client. */
interface NodeStats {
  latest: ContainerStatsMessage | undefined;
  isFresh: boolean;
}

/**
 * Merges the stats streams of several nodes. Sends a message when every node has new values, or when one node reports
 * again before that, so that slow nodes do not delay the others. Ends with the last stream, and throws the first error.
 */
export async function* mergeStats(sources: readonly StatsStream[]): AsyncGenerator<ContainerStatsMessage> {
  const iterators = sources.map((source) => source[Symbol.asyncIterator]());
  const parts = new Map<number, NodeStats>(
    iterators.map((_, index) => [index, { latest: undefined, isFresh: false }]),
  );
  const readNext = (sourceIndex: number) => {
    const reading = (async () => ({ sourceIndex, result: await iterators[sourceIndex]?.next() }))();
    // The promise may reject when nobody awaits it any more.
    reading.catch(() => undefined);
    return reading;
  };
  const pending = new Map(iterators.map((_, index) => [index, readNext(index)]));
  try {
    while (pending.size > 0) {
      const { sourceIndex, result } = await Promise.race(pending.values());
      if (result === undefined || result.done === true) {
        pending.delete(sourceIndex);
        const part = parts.get(sourceIndex);
        // When a stream ends, keep its last values only if they have not been sent yet.
        if (part?.isFresh !== true) parts.delete(sourceIndex);
        if (isRoundComplete(parts, pending)) yield finishRound(parts, pending);
        continue;
      }
      const part = parts.get(sourceIndex);
      if (part?.isFresh === true) yield finishRound(parts, pending);
      parts.set(sourceIndex, { latest: result.value, isFresh: true });
      pending.set(sourceIndex, readNext(sourceIndex));
      if (isRoundComplete(parts, pending)) yield finishRound(parts, pending);
    }
  } finally {
    for (const iterator of iterators) endSource(iterator);
  }
}

type Pending = ReadonlyMap<number, unknown>;

/** Reports whether every connected node has new values. */
function isRoundComplete(parts: ReadonlyMap<number, NodeStats>, pending: Pending): boolean {
  const isAnyFresh = [...parts.values()].some(({ isFresh }) => isFresh);
  return isAnyFresh && [...pending.keys()].every((sourceIndex) => parts.get(sourceIndex)?.isFresh === true);
}

function finishRound(parts: Map<number, NodeStats>, pending: Pending): ContainerStatsMessage {
  const containers = [...parts.values()].flatMap(({ latest }) => latest?.containers ?? []);
  for (const [sourceIndex, part] of [...parts]) {
    part.isFresh = false;
    if (!pending.has(sourceIndex)) parts.delete(sourceIndex);
  }
  return { containers };
}

interface TunnelOpenerDependencies {
  readonly toLeader: ToLeader;
  readonly replica: Replica;
}

type OpenTunnel = (frames: AsyncIterable<TunnelFrame>) => AsyncIterable<TunnelFrame>;

/**
 * Calls a method of a node through the leader, with encoded requests and responses. Waits for a leader if there is
 * none. A call that has started is never retried. Throws the node's errors, or UNAVAILABLE if the leader or node is
 * lost.
 */
export async function* openTunnel(
  { toLeader, replica }: TunnelOpenerDependencies,
  target: TunnelTarget,
  requests: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const source = watchFailure(requests);
  const abort = new AbortController();
  const cancel = () => abort.abort();
  signal.addEventListener('abort', cancel, { once: true });
  if (signal.aborted) cancel();
  let unwatch = (): void => undefined;
  try {
    const first = await source.next();
    const begin = (open: OpenTunnel) => beginTunnel(target, first, source, abort.signal, open);
    const { leaderId } = replica.leadership();
    const answers = await toLeader.run(
      (leading) => begin((frames) => leading.tunnels.open(frames, abort.signal)),
      (calls) => begin((frames) => calls.openTunnel(frames, { signal: abort.signal })),
    );
    const initialLeaderId = leaderId ?? replica.leadership().leaderId;
    // Abort when the leader changes: a connection to a dead leader stays open long after a new leader is elected.
    unwatch = replica.onLeadership((now) => {
      if (now.leaderId !== initialLeaderId) abort.abort();
    });
    yield* messagesOf(answers);
  } catch (thrown) {
    const failure = source.failure();
    if (failure !== undefined) throw failure.thrown;
    if (signal.aborted) throw thrown;
    const wasCutOff = thrown instanceof ConnectionError && thrown.wasSent;
    if (abort.signal.aborted || wasCutOff) throw leaderLost(thrown);
    throw thrown;
  } finally {
    unwatch();
    signal.removeEventListener('abort', cancel);
    abort.abort();
    endSource(source);
  }
}

function leaderLost(cause: unknown): SkepError {
  return new SkepError(
    'UNAVAILABLE',
    'the connection to the container was lost, because the leader changed or failed',
    {
      help: 'check whether the request was carried out, then try again',
      cause,
    },
  );
}

/** Records an error of the request stream, because the tunnel would report it only as a closed connection. */
function watchFailure(requests: AsyncIterable<Uint8Array>) {
  const source = requests[Symbol.asyncIterator]();
  let failure: { readonly thrown: unknown } | undefined;
  return {
    next: async () => {
      try {
        return await source.next();
      } catch (thrown) {
        failure = { thrown };
        throw thrown;
      }
    },
    return: async () => (await source.return?.()) ?? { done: true as const, value: undefined },
    failure: () => failure,
  };
}

/**
 * Opens a tunnel, and resolves with its responses once the node has accepted it. Until then only the first request is
 * sent, so that the call can be retried if the leader refuses it.
 */
async function beginTunnel(
  target: TunnelTarget,
  first: IteratorResult<Uint8Array>,
  source: AsyncIterator<Uint8Array>,
  signal: AbortSignal,
  open: OpenTunnel,
): Promise<AsyncIterable<TunnelFrame>> {
  let resolveAccepted: (isAccepted: boolean) => void = () => undefined;
  const accepted = new Promise<boolean>((resolve) => {
    resolveAccepted = resolve;
  });
  const frames = async function* (): AsyncGenerator<TunnelFrame> {
    yield { ...BLANK_FRAME, target };
    if (first.done === true) {
      yield END_FRAME;
      return;
    }
    yield* piecesOf(first.value);
    // Closing this generator must not close `source`, because the call may be retried with another leader.
    if (await accepted) yield* framesOf({ [Symbol.asyncIterator]: () => ({ next: () => source.next() }) });
  };
  if (signal.aborted) throw new SkepError('CANCELLED', 'the call was cancelled');
  const answers = open(frames())[Symbol.asyncIterator]();
  try {
    const head = await answers.next();
    if (head.done === true || !head.value.accepted) {
      throw new SkepError('UNAVAILABLE', 'the leader did not confirm the connection to the node');
    }
    resolveAccepted(true);
  } finally {
    resolveAccepted(false);
  }
  return { [Symbol.asyncIterator]: () => answers };
}
