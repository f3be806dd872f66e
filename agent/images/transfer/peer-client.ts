import { ensureError, SkepError } from '../../../lib/errors.ts';
import type { LayerPart } from '../store/image-exchange.ts';
import { type ConnectionPool, type ConnectionPoolOptions, createConnectionPool } from './connection-pool.ts';
import {
  type Answer,
  type AnswerHead,
  imagePath,
  LEAVE_PATH,
  MAX_DOCUMENT_BYTES,
  MAX_ERROR_BYTES,
  partPath,
  RETRY_AFTER_HEADER,
  type ReachAnswer,
  reachPath,
  readError,
  readReachAnswer,
  SESSION_PATH,
  TAR_BYTES_HEADER,
} from './core/wire.ts';
import type { ImageSource } from './image-fetcher.ts';
import type { PartBuffers } from './part-cache.ts';

/** Compression makes incompressible data slightly larger. */
const COMPRESSION_SLACK_BYTES = 64 * 1024;
const MAX_RETRY_AFTER_MS = 10_000;

/** A node that has no free capacity. */
export interface BusySource {
  readonly kind: 'busy';
  readonly retryAfterMs: number;
  readonly reason: SkepError;
}

export interface ReceivedPart {
  readonly kind: 'part';
  /** The content, in a buffer taken from the caller's `PartBuffers`. */
  readonly bytes: Uint8Array;
  /** The size of the whole layer according to the source. */
  readonly tarBytes: number;
}

export interface PeerClient {
  /**
   * Returns the description of an image, which is not verified yet. Throws NOT_FOUND when the node does not have the
   * image, and RESOURCE_EXHAUSTED when the node will have it soon.
   */
  image(source: ImageSource, reference: string, signal: AbortSignal): Promise<Uint8Array>;
  part(
    source: ImageSource,
    diffId: string,
    part: LayerPart,
    buffers: PartBuffers,
    signal: AbortSignal,
  ): Promise<ReceivedPart | BusySource>;
  /** Tells the node that the fetch is over, so that it can serve others. */
  leave(source: ImageSource, signal: AbortSignal): Promise<void>;
  /** Asks `source` to connect to ports of this node. Throws NOT_FOUND when it runs an earlier version of Skep. */
  reach(source: ImageSource, ports: readonly number[], signal: AbortSignal): Promise<ReachAnswer>;
  /** False also if the node does not answer, or runs an earlier version of Skep. */
  hasSession(source: ImageSource, signal: AbortSignal): Promise<boolean>;
  close(): void;
}

export type PeerClientOptions = ConnectionPoolOptions;

interface BoundedRequest {
  readonly source: ImageSource;
  readonly path: string;
  /** The limit for a successful answer. */
  readonly maxBytes: number;
  /** The buffers for a successful answer. */
  readonly buffers: PartBuffers;
  readonly signal: AbortSignal;
}

const NEW_BUFFERS: PartBuffers = {
  take: (byteLength) => Buffer.allocUnsafe(byteLength),
  giveBack: () => undefined,
  forget: () => undefined,
};

function retryAfterMs({ headers }: AnswerHead): number {
  const delayMs = Number(headers.get(RETRY_AFTER_HEADER) ?? Number.NaN);
  return Number.isFinite(delayMs) ? Math.min(Math.max(delayMs, 0), MAX_RETRY_AFTER_MS) : MAX_RETRY_AFTER_MS;
}

/** Sends a request and returns a successful answer. All failures become errors with a code. */
async function exchange(pool: ConnectionPool, request: BoundedRequest): Promise<Answer | BusySource> {
  const { source, path, maxBytes, buffers, signal } = request;
  const allocate = ({ status, bodyBytes }: AnswerHead): Uint8Array => {
    const isSuccess = status === 200;
    if (bodyBytes > (isSuccess ? maxBytes : MAX_ERROR_BYTES))
      throw new SkepError('DATA_LOSS', 'the response is larger than requested');
    return (isSuccess ? buffers : NEW_BUFFERS).take(bodyBytes);
  };
  try {
    // `giveBack` ignores the buffer of an error answer.
    const answer = await pool.ask(source, { path, allocate, release: buffers.giveBack, signal });
    const { status } = answer.head;
    if (status === 200) return answer;
    const reason = readError(status, new TextDecoder().decode(answer.body));
    if (status === 503) return { kind: 'busy', retryAfterMs: retryAfterMs(answer.head), reason };
    throw reason;
  } catch (thrown) {
    signal.throwIfAborted();
    if (thrown instanceof SkepError) throw thrown;
    const { message } = ensureError(thrown);
    throw new SkepError('UNAVAILABLE', message || 'the connection failed', { cause: thrown });
  }
}

/** Returns the body of a successful answer in a new buffer. A busy source counts as an error. */
async function fetchBody(
  pool: ConnectionPool,
  request: Omit<BoundedRequest, 'buffers'>,
): Promise<Uint8Array> {
  const answer = await exchange(pool, { ...request, buffers: NEW_BUFFERS });
  if ('body' in answer) return answer.body;
  throw answer.reason;
}

export function createPeerClient(options: PeerClientOptions): PeerClient {
  const pool = createConnectionPool(options);
  return {
    image: async (source, reference, signal) =>
      fetchBody(pool, { source, path: imagePath(reference), maxBytes: MAX_DOCUMENT_BYTES, signal }),
    async part(source, diffId, part, buffers, signal) {
      const wantedBytes = part.toByte - part.fromByte;
      const maxBytes = wantedBytes + wantedBytes / 64 + COMPRESSION_SLACK_BYTES;
      const path = partPath(diffId, part);
      const answer = await exchange(pool, { source, path, maxBytes, buffers, signal });
      if (!('body' in answer)) return answer;
      const tarBytes = Number(answer.head.headers.get(TAR_BYTES_HEADER) ?? Number.NaN);
      return { kind: 'part', bytes: answer.body, tarBytes };
    },
    async leave(source, signal) {
      await exchange(pool, { source, path: LEAVE_PATH, maxBytes: 0, buffers: NEW_BUFFERS, signal });
    },
    async reach(source, ports, signal) {
      const request = { source, path: reachPath(ports), maxBytes: MAX_ERROR_BYTES, signal };
      return readReachAnswer(await fetchBody(pool, request));
    },
    hasSession: (source, signal) =>
      fetchBody(pool, { source, path: SESSION_PATH, maxBytes: 0, signal }).then(
        () => true,
        () => false,
      ),
    close: pool.close,
  };
}
