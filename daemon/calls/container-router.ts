import type { Task } from '../../lib/domain/objects.ts';
import { hasCode, SkepError } from '../../lib/errors.ts';
import { openTunnel } from '../../manager/calls/open-tunnel.ts';
import type { Replica } from '../../manager/store/replica.ts';
import { findTaskOfContainer } from '../../manager/tunnel/core/find-task.ts';
import type {
  ContainerStatsRequest,
  CopyToRequest,
  StreamInput,
  TunnelTarget,
} from '../../proto/messages.ts';
import type { Call, Handlers } from '../../proto/rpc.ts';
import { containerMethods } from '../../proto/services.ts';
import type { Membership } from '../cluster/membership.ts';
import { mergeStats } from './merge-stats.ts';

export type Containers = Handlers<typeof containerMethods>;

export type CallNode = (
  target: Required<TunnelTarget>,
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
 * calls for the container of a task to the task's node.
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
  if (method.rule.place === 'here') return callLocal;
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
        return singleResponse(callOtherNode(location, name, locatedRequests, call));
      };
    case 'bidi':
      return async function* (requests: AsyncIterable<unknown>, call: Call) {
        const { location, locatedRequests } = await locateForStream(router, requests, call);
        if (location.kind === 'local') yield* callLocal(locatedRequests, call) as AsyncIterable<unknown>;
        else yield* callOtherNode(location, name, locatedRequests, call);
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
    return singleResponse(callOtherNode(location, name, streamOf(locatedRequest), call));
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
  if (location.kind === 'remote') yield* callOtherNode(location, name, streamOf(locatedRequest), call);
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
  { caller, signal }: Call,
): AsyncGenerator<unknown> {
  const method = containerMethods[name];
  const encode = method.request.encode as (request: unknown) => Uint8Array;
  const encoded = async function* () {
    for await (const request of requests) yield encode(request);
  };
  for await (const answer of callNode({ nodeId, method: method.path, caller }, encoded(), signal)) {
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
    return callOtherNode(location, 'stats', streamOf(groupRequest), call) as ReturnType<Containers['stats']>;
  });
  const [first, ...others] = sources;
  if (first !== undefined && others.length === 0) yield* first;
  else yield* mergeStats(sources);
}
