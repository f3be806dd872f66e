import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { ensureError, SkepError, systemCodeOf } from '../../../lib/errors.ts';
import { joinBytes } from '../../../lib/text/units.ts';
import {
  decodeMessage,
  encodeRequest,
  type Field,
  type KeeperContainer,
  type KeeperFailure,
  MAX_ANSWER_BYTES,
  type RequestKind,
  splitFrames,
} from './protocol.ts';

/** The fields of the answer, or why the keeper refused the request. */
export type KeeperReply = { readonly fields: readonly Field[] } | { readonly refused: KeeperFailure };

/** A single connection to the keeper. It never reconnects; open a new one instead. */
export interface KeeperClient {
  /** Rejects with DEADLINE_EXCEEDED after `timeoutMs`; UNAVAILABLE when the connection ends before the answer. */
  request(kind: RequestKind, fields: readonly Uint8Array[], timeoutMs: number): Promise<KeeperReply>;
  close(): void;
}

export interface KeeperClientEvents {
  onExit(container: KeeperContainer): void;
  /** Called once, when the connection is lost without `close`. */
  onLost(reason: Error): void;
}

/** Maximum number of pending requests on a connection; the agent needs far fewer. */
const MAX_PENDING = 16_384;
const CONNECT_TIMEOUT_MS = 5_000;
const FULL_QUEUE_PAUSE_MS = 5;

interface Pending {
  readonly resolve: (reply: KeeperReply) => void;
  readonly reject: (error: Error) => void;
  readonly timer: NodeJS.Timeout;
}

function trySocket(path: string): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect(path);
    const fail = (cause: Error): void => {
      socket.destroy();
      reject(new SkepError('UNAVAILABLE', `the container keeper does not answer on ${path}`, { cause }));
    };
    socket.setTimeout(CONNECT_TIMEOUT_MS, () => fail(new Error('the connection took too long')));
    socket.once('error', fail);
    socket.once('connect', () => {
      socket.off('error', fail);
      socket.setTimeout(0);
      resolve(socket);
    });
  });
}

/** Reports whether the queue of new connections is full (net.core.somaxconn), which lasts only for a moment. */
function isQueueFull(error: unknown): boolean {
  return error instanceof Error && systemCodeOf(error.cause) === 'EAGAIN';
}

/** Rejects with UNAVAILABLE when no keeper answers. */
export async function openKeeperSocket(path: string): Promise<Socket> {
  const deadline = performance.now() + CONNECT_TIMEOUT_MS;
  for (;;) {
    try {
      return await trySocket(path);
    } catch (error) {
      if (!isQueueFull(error) || performance.now() > deadline) throw error;
    }
    await sleep(FULL_QUEUE_PAUSE_MS);
  }
}

/** Returns a function that collects chunks and passes on complete messages. It throws DATA_LOSS for invalid data. */
export function frameReader(receive: (message: Uint8Array) => void): (chunk: Uint8Array) => void {
  let parts: Uint8Array[] = [];
  let buffered = 0;
  return (chunk) => {
    parts.push(chunk);
    buffered += chunk.length;
    if (buffered > 2 * MAX_ANSWER_BYTES)
      throw new SkepError('DATA_LOSS', 'the keeper sent a frame that is too long');
    const { messages, rest } = splitFrames(parts.length === 1 ? chunk : joinBytes(parts));
    parts = rest.length === 0 ? [] : [rest];
    buffered = rest.length;
    for (const message of messages) receive(message);
  };
}

/** Rejects with UNAVAILABLE when no keeper answers. */
export async function connectKeeper(path: string, events: KeeperClientEvents): Promise<KeeperClient> {
  const socket = await openKeeperSocket(path);
  const pending = new Map<number, Pending>();
  let lastRequest = 0;
  let ended = false;

  const take = (request: number): Pending | undefined => {
    const found = pending.get(request);
    if (found === undefined) return undefined;
    clearTimeout(found.timer);
    pending.delete(request);
    return found;
  };

  const end = (reason: Error, isRequested: boolean): void => {
    if (ended) return;
    ended = true;
    socket.destroy();
    const error = new SkepError('UNAVAILABLE', 'the connection to the keeper ended', { cause: reason });
    for (const request of [...pending.keys()]) take(request)?.reject(error);
    if (!isRequested) events.onLost(error);
  };

  const receive = (bytes: Uint8Array): void => {
    const message = decodeMessage(bytes);
    if (message.kind === 'exit') {
      // Defer the event: the answer to the start may be in the same chunk, and its caller must see that first.
      setImmediate(events.onExit, message.container);
      return;
    }
    // Undefined when the request timed out before this answer.
    const caller = take(message.request);
    if (message.kind === 'ok') caller?.resolve({ fields: message.fields });
    else caller?.resolve({ refused: message.failure });
  };

  const readFrames = frameReader(receive);
  socket.on('data', (chunk: Uint8Array) => {
    try {
      readFrames(chunk);
    } catch (error) {
      end(ensureError(error), false);
    }
  });
  socket.on('error', (error) => end(error, false));
  socket.on('close', () => end(new Error('the keeper closed it'), false));

  return {
    request: (kind, fields, timeoutMs) =>
      new Promise((resolve, reject) => {
        if (ended) throw new SkepError('UNAVAILABLE', 'the connection to the keeper ended');
        if (pending.size >= MAX_PENDING) {
          throw new SkepError(
            'RESOURCE_EXHAUSTED',
            `too many requests to the keeper: ${MAX_PENDING} are pending`,
          );
        }
        lastRequest = lastRequest >= 0xffff_fffe ? 1 : lastRequest + 1;
        const request = lastRequest;
        const frame = encodeRequest(kind, request, fields);
        const timer = setTimeout(() => {
          const text = `the keeper did not answer the ${kind} request within ${timeoutMs} ms`;
          take(request)?.reject(new SkepError('DEADLINE_EXCEEDED', text));
        }, timeoutMs);
        pending.set(request, { resolve, reject, timer });
        socket.write(frame);
      }),
    close: () => end(new Error('closed by the agent'), true),
  };
}
