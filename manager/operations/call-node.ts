import { hasCode, SkepError } from '../../lib/errors.ts';
import { isRecord } from '../../lib/text/json-fields.ts';
import { pause } from '../../platform/system-clock.ts';
import type { NodeProgress } from '../../proto/backup-messages.ts';
import type { Caller, Storage, TunnelFrame } from '../../proto/messages.ts';
import type { ServerStreamMethod, UnaryMethod } from '../../proto/method.ts';
import { swarmCopiesMethods, volumeCopiesMethods } from '../../proto/services.ts';
import { BLANK_FRAME, END_FRAME, messagesOf, piecesOf } from '../../proto/tunnel-frames.ts';
import { requireOwnStorage } from '../rules/swarm/recovery.ts';
import type { Store } from '../store/store.ts';
import type { TunnelBroker } from '../tunnel/tunnel-broker.ts';
import type { RunnerOptions } from './runner.ts';

/** The caller of what the leader asks of nodes, also for a user, whose permission the gate has checked before. */
const THE_LEADER: Caller = { kind: 'system', name: 'the leader', nodeId: '' };

const RETRY_PAUSES_MS = [2_000, 4_000, 6_000];

/** The way to the nodes, and the state that decides what they may be asked. */
export type Tunnels = Pick<TunnelBroker, 'open'> & Pick<Store, 'view'>;

/** What operations need that call nodes. */
export interface NodeCallOptions extends RunnerOptions {
  readonly tunnels: Tunnels;
}

export interface CalledNode {
  readonly tunnels: Tunnels;
  readonly nodeId: string;
  readonly signal: AbortSignal;
}

/** The methods that leave a storage of backups as it is. Any other counts as a change. */
const READS_STORAGE: ReadonlySet<string> = new Set(
  [
    volumeCopiesMethods.checkRestore,
    volumeCopiesMethods.findBackups,
    volumeCopiesMethods.readKeyFiles,
    volumeCopiesMethods.readStoredFile,
    volumeCopiesMethods.restoreVolume,
    swarmCopiesMethods.listRepository,
    swarmCopiesMethods.readSavedFile,
    swarmCopiesMethods.restoreImage,
  ].map(({ path }) => path),
);

function isStorage(value: unknown): value is Storage {
  return isRecord(value) && 'to' in value && 'key' in value;
}

/** Only nodes open storages, so this is where a rehearsal is kept from changing those of the old swarm. */
function requireAllowedAccess(tunnels: Tunnels, methodPath: string, request: unknown): void {
  if (READS_STORAGE.has(methodPath) || !isRecord(request)) return;
  if (methodPath === volumeCopiesMethods.pairKeys.path && request.copy !== undefined) return;
  for (const { to, path, volume } of [request, ...Object.values(request)].filter(isStorage))
    requireOwnStorage(tunnels.view(), to, path === undefined ? volume : undefined);
}

/** Calls a method of a node from the leader, and returns its answers. */
export function callNode<Request, Response>(
  node: CalledNode,
  method: ServerStreamMethod<Request, Response> | UnaryMethod<Request, Response>,
  request: Request,
): AsyncGenerator<Response, void> {
  return streamToNode(node, method, [request]);
}

/** Like {@link callNode}, for any number of requests. Only the first may name a storage. */
export async function* streamToNode<Request, Response>(
  { tunnels, nodeId, signal }: CalledNode,
  method: Pick<UnaryMethod<Request, Response>, 'path' | 'request' | 'response'>,
  requests: Iterable<Request>,
): AsyncGenerator<Response, void> {
  const pending = requests[Symbol.iterator]();
  const first = pending.next();
  requireAllowedAccess(tunnels, method.path, first.value);
  const frames = async function* (): AsyncGenerator<TunnelFrame> {
    yield { ...BLANK_FRAME, target: { nodeId, method: method.path, caller: THE_LEADER } };
    for (let next = first; next.done !== true; next = pending.next())
      yield* piecesOf(method.request.encode(next.value));
    yield END_FRAME;
  };
  for await (const answer of messagesOf(tunnels.open(frames(), signal))) yield method.response.decode(answer);
}

/** Like {@link callNode}, for a single answer. */
export async function askNode<Request, Response>(
  node: CalledNode,
  method: ServerStreamMethod<Request, Response> | UnaryMethod<Request, Response>,
  request: Request,
): Promise<Response> {
  for await (const answer of callNode(node, method, request)) return answer;
  throw new SkepError('INTERNAL', 'the node did not answer');
}

/** Returns the last message of a long call to a node. */
export async function resultOf(
  messages: AsyncIterable<NodeProgress>,
  onProgress?: (progress: NodeProgress) => void,
): Promise<NodeProgress> {
  for await (const message of messages) {
    if (message.done) return message;
    onProgress?.(message);
  }
  throw new SkepError('UNAVAILABLE', 'the node ended the copy before it was complete');
}

/** Repeats `work` after each of the pauses, as long as the connection to its node is lost. */
export async function withRetries<Result>(
  { clock, signal }: Pick<RunnerOptions, 'clock'> & Pick<CalledNode, 'signal'>,
  work: () => Promise<Result>,
  pausesMs: readonly number[] = RETRY_PAUSES_MS,
): Promise<Result> {
  for (const pauseMs of pausesMs) {
    try {
      return await work();
    } catch (thrown) {
      if (!hasCode(thrown, 'UNAVAILABLE') || signal.aborted) throw thrown;
      await pause(clock, pauseMs, signal);
    }
  }
  return work();
}
