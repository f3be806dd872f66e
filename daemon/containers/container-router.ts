import type { Task } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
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
import type { ToLeader } from '../control/to-leader.ts';

export type Containers = Handlers<typeof containerMethods>;

export type CallNode = (
  target: TunnelTarget,
  requests: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
) => AsyncIterable<Uint8Array>;

/** The access of a node to containers on other nodes. */
export type RemoteContainers =
  | { readonly kind: 'nothing'; readonly help: string }
  | {
      readonly kind: 'tasks';
      readonly nodeId: string;
      readonly replica: Pick<Replica, 'readBarrier' | 'store'>;
      readonly callNode: CallNode;
    };

type Name = keyof typeof containerMethods;
type Method = (typeof containerMethods)[Name];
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
  const why =
    state.role === 'manager'
      ? 'the manager on this node is not running, so only containers of this node are available'
      : 'this node is a worker and only has its own containers';
  return { kind: 'nothing', help: `${why}; managers can access the containers of all nodes: ${managers}` };
}

/**
 * Returns the container calls for users. Containers of this node are handled here; on a manager, those of tasks are
 * handled on their node. `create` and `list` concern only this node.
 */
export function routeContainers(local: Containers, remoteContainers: () => RemoteContainers): Containers {
  const entries = Object.entries(containerMethods).map(([key, method]) => {
    const name = key as Name;
    return [name, route({ local, remoteContainers }, name, method)];
  });
  return Object.fromEntries(entries) as Containers;
}

interface Router {
  readonly local: Containers;
  readonly remoteContainers: () => RemoteContainers;
}

function route(router: Router, name: Name, method: Method): unknown {
  const callHere = router.local[name] as AnyCall;
  if (name === 'create' || name === 'list') return callHere;
  if (name === 'stats') return (request: ContainerStatsRequest, call: Call) => stats(router, request, call);
  switch (method.kind) {
    case 'unary':
      return (request: Referring, call: Call) => answerOne(router, name, request, call);
    case 'serverStream':
      return (request: Referring, call: Call) => answerMany(router, name, request, call);
    case 'clientStream':
      return async (requests: AsyncIterable<unknown>, call: Call) => {
        const { location, locatedRequests } = await locateForStream(router, requests, call);
        if (location.kind === 'local') return callHere(locatedRequests, call);
        return lastOf(callOtherNode(location, name, locatedRequests, call.signal));
      };
    case 'bidi':
      return async function* (requests: AsyncIterable<unknown>, call: Call) {
        const { location, locatedRequests } = await locateForStream(router, requests, call);
        if (location.kind === 'local') yield* callHere(locatedRequests, call) as AsyncIterable<unknown>;
        else yield* callOtherNode(location, name, locatedRequests, call.signal);
      };
  }
}

interface Referring {
  readonly reference: string;
}

/** Asks this node first, because that costs least. */
async function answerOne(router: Router, name: Name, request: Referring, call: Call): Promise<unknown> {
  const callHere = router.local[name] as AnyCall;
  try {
    return await callHere(request, call);
  } catch (thrown) {
    const location = await locateAfterError(router, request.reference, thrown, call);
    const locatedRequest = { ...request, reference: location.reference };
    if (location.kind === 'local') return callHere(locatedRequest, call);
    return lastOf(callOtherNode(location, name, only(locatedRequest), call.signal));
  }
}

async function* answerMany(
  router: Router,
  name: Name,
  request: Referring,
  call: Call,
): AsyncGenerator<unknown> {
  const location = await locate(router, request.reference, call);
  const locatedRequest = { ...request, reference: location.reference };
  if (location.kind === 'remote') yield* callOtherNode(location, name, only(locatedRequest), call.signal);
  else yield* (router.local[name] as AnyCall)(locatedRequest, call) as AsyncIterable<unknown>;
}

/** Returns the location of the container in the first request, and the requests with its ID there. */
async function locateForStream(router: Router, requests: AsyncIterable<unknown>, call: Call) {
  const source = requests[Symbol.asyncIterator]();
  const first = await source.next();
  const withFirst = (head: readonly unknown[]): AsyncIterable<unknown> =>
    (async function* () {
      yield* head;
      yield* { [Symbol.asyncIterator]: () => source };
    })();
  const reference = first.done === true ? undefined : referenceOf(first.value as FirstRequest);
  // The node's own handler describes a missing reference best.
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
    if (isNotFound(thrown)) return locateTask(router, reference, thrown);
    // Any other error means that the container is here.
  }
  return { kind: 'local', reference };
}

/** Like {@link locate}, after this node refused a call. Throws that error unless the container is unknown here. */
async function locateAfterError(
  router: Router,
  reference: string,
  thrown: unknown,
  call: Call,
): Promise<Location> {
  if (!isNotFound(thrown)) throw thrown;
  const location = await locate(router, reference, call);
  // The container is here, but something inside it was not found.
  if (location.kind === 'local' && location.reference === reference) throw thrown;
  return location;
}

function isNotFound(thrown: unknown): thrown is SkepError {
  return thrown instanceof SkepError && thrown.code === 'NOT_FOUND';
}

/** Throws `thrown` with a hint when no task has this name either. */
async function locateTask(router: Router, reference: string, thrown: SkepError): Promise<Location> {
  const known = router.remoteContainers();
  if (known.kind === 'nothing') {
    if (known.help === '') throw thrown;
    throw new SkepError('NOT_FOUND', thrown.message, { help: known.help });
  }
  await known.replica.readBarrier();
  const task: Task | undefined = findTaskOfContainer(known.replica.store.view(), reference);
  if (task === undefined) throw thrown;
  if (task.nodeId === known.nodeId) return { kind: 'local', reference: task.id };
  return { kind: 'remote', reference: task.id, nodeId: task.nodeId, callNode: known.callNode };
}

async function* callOtherNode(
  { nodeId, callNode }: Extract<Location, { kind: 'remote' }>,
  name: Name,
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

/** Returns the requests of a call with a single one. */
export async function* only<Request>(request: Request): AsyncGenerator<Request> {
  yield request;
}

/** Returns the only answer of a call, and reads to the end so that the other side is not interrupted. */
export async function lastOf<Answer>(answers: AsyncIterable<Answer>): Promise<Answer> {
  let last: { readonly answer: Answer } | undefined;
  for await (const answer of answers) last = { answer };
  if (last === undefined) throw new SkepError('INTERNAL', 'the node did not answer');
  return last.answer;
}

/** Returns the usage of containers on several nodes as one stream. */
async function* stats(router: Router, request: ContainerStatsRequest, call: Call): AsyncGenerator<unknown> {
  const { references, ...how } = request;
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
    const groupRequest: ContainerStatsRequest = { references: ofNode, ...how };
    if (location.kind === 'local') return router.local.stats(groupRequest, call);
    return callOtherNode(location, 'stats', only(groupRequest), call.signal) as ReturnType<
      Containers['stats']
    >;
  });
  const [first, ...others] = sources;
  if (first !== undefined && others.length === 0) yield* first;
  else yield* mergeStats(sources);
}

type Source = AsyncIterable<ContainerStatsMessage>;

/** The latest message of one node's stream, and whether it was passed on. */
interface Part {
  latest: ContainerStatsMessage | undefined;
  isFresh: boolean;
}

/**
 * Merges the streams of several nodes: a message is sent when every node has new values, or one has them twice, so that
 * slow nodes do not delay others. Ends with the last stream, and throws the first error.
 */
export async function* mergeStats(sources: readonly Source[]): AsyncGenerator<ContainerStatsMessage> {
  const iterators = sources.map((source) => source[Symbol.asyncIterator]());
  const parts = new Map<number, Part>(
    iterators.map((_, index) => [index, { latest: undefined, isFresh: false }]),
  );
  const take = (place: number) => {
    const taken = (async () => ({ place, result: await iterators[place]?.next() }))();
    // This promise may reject after all callers have left.
    taken.catch(() => undefined);
    return taken;
  };
  const pending = new Map(iterators.map((_, index) => [index, take(index)]));
  try {
    while (pending.size > 0) {
      const { place, result } = await Promise.race(pending.values());
      if (result === undefined || result.done === true) {
        pending.delete(place);
        const part = parts.get(place);
        // The last values of a node are shown once.
        if (part?.isFresh !== true) parts.delete(place);
        if (isRoundComplete(parts, pending)) yield closeRound(parts, pending);
        continue;
      }
      const part = parts.get(place);
      if (part?.isFresh === true) yield closeRound(parts, pending);
      parts.set(place, { latest: result.value, isFresh: true });
      pending.set(place, take(place));
      if (isRoundComplete(parts, pending)) yield closeRound(parts, pending);
    }
  } finally {
    for (const iterator of iterators) endSource(iterator);
  }
}

type Pending = ReadonlyMap<number, unknown>;

/** Reports whether every connected node has new values. */
function isRoundComplete(parts: ReadonlyMap<number, Part>, pending: Pending): boolean {
  const isAnyFresh = [...parts.values()].some(({ isFresh }) => isFresh);
  return isAnyFresh && [...pending.keys()].every((place) => parts.get(place)?.isFresh === true);
}

function closeRound(parts: Map<number, Part>, pending: Pending): ContainerStatsMessage {
  const containers = [...parts.values()].flatMap(({ latest }) => latest?.containers ?? []);
  for (const [place, part] of [...parts]) {
    part.isFresh = false;
    if (!pending.has(place)) parts.delete(place);
  }
  return { containers };
}

interface TunnelOpenerDependencies {
  readonly toLeader: ToLeader;
  readonly replica: Replica;
}

type Open = (frames: AsyncIterable<TunnelFrame>) => AsyncIterable<TunnelFrame>;

/**
 * Calls a method of a node through the leader, with encoded requests and answers. Without a leader it waits. A call
 * that has started is never repeated. Throws the node's errors, or UNAVAILABLE when the leader or the node is lost.
 */
export async function* openTunnel(
  { toLeader, replica }: TunnelOpenerDependencies,
  target: TunnelTarget,
  requests: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const source = watchFailure(requests);
  const abort = new AbortController();
  const giveUp = () => abort.abort();
  signal.addEventListener('abort', giveUp, { once: true });
  if (signal.aborted) giveUp();
  let unwatch = (): void => undefined;
  try {
    const first = await source.next();
    const begin = (open: Open) => beginTunnel(target, first, source, abort.signal, open);
    const { leaderId } = replica.leadership();
    const answers = await toLeader.run(
      (leading) => begin((frames) => leading.tunnels.open(frames, abort.signal)),
      (calls) => begin((frames) => calls.openTunnel(frames, { signal: abort.signal })),
    );
    const followed = leaderId ?? replica.leadership().leaderId;
    // Connections to a lost machine stay open; the other managers notice the loss first.
    unwatch = replica.onLeadership((now) => {
      if (now.leaderId !== followed) abort.abort();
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
    signal.removeEventListener('abort', giveUp);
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

/** Remembers the error of the source, because the other end learns only that the caller is gone. */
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
 * Opens one tunnel. Resolves with its answers when the node has accepted it. Only the first request is sent before
 * that, so that nothing is lost if the leader refuses.
 */
async function beginTunnel(
  target: TunnelTarget,
  first: IteratorResult<Uint8Array>,
  source: AsyncIterator<Uint8Array>,
  signal: AbortSignal,
  open: Open,
): Promise<AsyncIterable<TunnelFrame>> {
  let decide: (isAccepted: boolean) => void = () => undefined;
  const accepted = new Promise<boolean>((resolve) => {
    decide = resolve;
  });
  const frames = async function* (): AsyncGenerator<TunnelFrame> {
    yield { ...BLANK_FRAME, target };
    if (first.done === true) {
      yield END_FRAME;
      return;
    }
    yield* piecesOf(first.value);
    // Closing these frames must not end the source, because another leader may be asked.
    if (await accepted) yield* framesOf({ [Symbol.asyncIterator]: () => ({ next: () => source.next() }) });
  };
  if (signal.aborted) throw new SkepError('CANCELLED', 'the call was cancelled');
  const answers = open(frames())[Symbol.asyncIterator]();
  try {
    const head = await answers.next();
    if (head.done === true || !head.value.accepted) {
      throw new SkepError('UNAVAILABLE', 'the leader did not confirm the connection to the node');
    }
    decide(true);
  } finally {
    decide(false);
  }
  return { [Symbol.asyncIterator]: () => answers };
}
