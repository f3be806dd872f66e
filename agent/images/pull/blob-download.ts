import { createHash, type Hash } from 'node:crypto';
import { constants } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import type { RegistryLogin } from '../../../lib/domain/image.ts';
import { describeError, hasCode, SkepError } from '../../../lib/errors.ts';
import type { ImageReference } from '../../../lib/images/image-reference.ts';
import type { Clock, Random } from '../../../lib/seams.ts';
import { writeFully } from '../../../platform/files.ts';
import { pauseUnlessCancelled, throwIfCancelled } from '../../../registry/cancellation.ts';
import { pauseMs } from '../../../registry/core/retry-plan.ts';
import type { BlobDescriptor, BlobDownload, RegistryClient } from '../../../registry/registry-client.ts';

/** The number of bytes to buffer before each write. The previous buffer may still be on its way to the disk. */
const WRITE_BYTES = 512 * 1024;
const READ_BYTES = 1024 * 1024;
/** How many connections in a row may fail without delivering new data. */
const MAX_IDLE_FAILURES = 5;
/** A connection that delivers less than this in a minute is replaced. */
const MIN_PROGRESS_BYTES = 64 * 1024;
const PROGRESS_INTERVAL_MS = 60_000;
/** A blob with a wrong digest is downloaded once more, but not from a mirror. */
const MAX_ATTEMPTS = 2;

export interface DownloadDependencies {
  readonly client: RegistryClient;
  readonly clock: Clock;
  readonly random: Random;
  /** The folder of `<hex>.part` files. */
  readonly folder: string;
  /** Called with the size of each received piece, once the piece has been queued for writing. */
  readonly onPiece: (bytes: number) => void;
}

export interface DownloadRequest {
  readonly reference: ImageReference;
  readonly blob: BlobDescriptor;
  readonly login: RegistryLogin | null;
  readonly signal: AbortSignal;
  /** Called with the number of bytes in the file. */
  readonly onBytes: (bytes: number) => void;
  readonly onRetry: (sentence: string) => void;
}

export function partPath(folder: string, digest: string): string {
  return join(folder, `${digest.slice('sha256:'.length)}.part`);
}

/** A partial download and the hash of its content. */
interface Part {
  readonly file: FileHandle;
  hash: Hash;
  bytes: number;
}

function diskError(path: string, error: unknown): SkepError {
  const { code } = error as NodeJS.ErrnoException;
  return code === 'ENOSPC' || code === 'EDQUOT'
    ? new SkepError('RESOURCE_EXHAUSTED', `no space left on the disk of ${path}`, {
        help: 'remove unused images with skep image prune',
        cause: error,
      })
    : new SkepError('UNAVAILABLE', `cannot write ${path}`, { cause: error });
}

async function discardContent(part: Part): Promise<void> {
  await part.file.truncate(0);
  part.hash = createHash('sha256');
  part.bytes = 0;
}

/** Hashes what an earlier attempt left in the file, so that the download can resume. Empties an oversized file. */
async function hashExisting(part: Part, { blob, signal }: DownloadRequest): Promise<void> {
  const { size } = await part.file.stat();
  if (size > blob.sizeBytes) return discardContent(part);
  const buffer = Buffer.allocUnsafe(Math.max(1, Math.min(READ_BYTES, size)));
  while (part.bytes < size) {
    throwIfCancelled(signal);
    const { bytesRead } = await part.file.read(buffer, 0, buffer.length, part.bytes);
    if (bytesRead === 0) break;
    part.hash.update(buffer.subarray(0, bytesRead));
    part.bytes += bytesRead;
  }
}

async function writeAll(file: FileHandle, pieces: readonly Uint8Array[], position: number): Promise<void> {
  const { bytesWritten } = await file.writev(pieces, position);
  const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
  if (bytesWritten === length) return;
  // Short writes are rare. The next write reports the reason.
  await writeFully(file, Buffer.concat(pieces).subarray(bytesWritten), position + bytesWritten);
}

/** Buffers pieces, and writes them while the next ones arrive, with one write at a time. */
function createWriter(part: Part, onPiece: (bytes: number) => void) {
  let buffered: Uint8Array[] = [];
  let bufferedBytes = 0;
  let position = part.bytes;
  let pendingWrite: Promise<void> = Promise.resolve();

  async function flush(): Promise<void> {
    await pendingWrite;
    if (bufferedBytes === 0) return;
    pendingWrite = writeAll(part.file, buffered, position);
    // The next flush reports the error.
    pendingWrite.catch(() => undefined);
    position += bufferedBytes;
    buffered = [];
    bufferedBytes = 0;
  }

  return {
    async add(piece: Uint8Array): Promise<void> {
      part.hash.update(piece);
      part.bytes += piece.length;
      buffered.push(piece);
      bufferedBytes += piece.length;
      if (bufferedBytes >= WRITE_BYTES) await flush();
      onPiece(piece.length);
    },
    async end(): Promise<void> {
      await flush();
      await pendingWrite;
    },
  };
}

/** Receives data until the end, or until there is more than expected. */
async function writeContent(
  { onPiece }: DownloadDependencies,
  part: Part,
  { content }: BlobDownload,
  { blob, onBytes }: DownloadRequest,
  path: string,
): Promise<'ended' | 'tooMuch'> {
  const writer = createWriter(part, onPiece);
  try {
    for await (const piece of content) {
      if (part.bytes + piece.length > blob.sizeBytes) return 'tooMuch';
      await writer.add(piece);
      onBytes(part.bytes);
    }
    return 'ended';
  } finally {
    await writer.end().catch((error: unknown) => {
      throw diskError(path, error);
    });
  }
}

/** Aborts connections that deliver almost nothing. */
function watchProgress(clock: Clock, part: Part, giveUp: () => void): () => void {
  let cancel = () => {};
  const check = (before: number) => {
    cancel = clock.schedule(PROGRESS_INTERVAL_MS, () => {
      if (part.bytes - before < MIN_PROGRESS_BYTES) giveUp();
      else check(part.bytes);
    });
  };
  check(part.bytes);
  return () => cancel();
}

type Attempt =
  { readonly kind: 'ended' | 'tooMuch' } | { readonly kind: 'broken'; readonly error: SkepError };

async function attempt(
  dependencies: DownloadDependencies,
  part: Part,
  request: DownloadRequest,
  options: { readonly path: string; readonly withoutMirrors: boolean },
): Promise<Attempt> {
  const { reference, blob, login, onRetry } = request;
  const { client, clock } = dependencies;
  const tooSlow = new AbortController();
  const signal = AbortSignal.any([request.signal, tooSlow.signal]);
  const download = await client.blob(reference, blob, {
    login,
    fromByte: part.bytes,
    withoutMirrors: options.withoutMirrors,
    signal,
    onRetry,
  });
  if (download.firstByte !== part.bytes) await discardContent(part);
  const stopWatching = watchProgress(clock, part, () => tooSlow.abort());
  try {
    return { kind: await writeContent(dependencies, part, download, request, options.path) };
  } catch (error) {
    throwIfCancelled(request.signal);
    if (tooSlow.signal.aborted) {
      const message = `registry ${reference.domain} sent almost no data for a minute`;
      return { kind: 'broken', error: new SkepError('UNAVAILABLE', message) };
    }
    if (hasCode(error, 'UNAVAILABLE')) return { kind: 'broken', error };
    throw error;
  } finally {
    stopWatching();
  }
}

/** Downloads the missing bytes, and resumes after each failure. */
async function downloadRest(
  dependencies: DownloadDependencies,
  part: Part,
  request: DownloadRequest,
  options: { readonly path: string; readonly withoutMirrors: boolean },
): Promise<'ended' | 'tooMuch'> {
  let highestOffset = part.bytes;
  let idleFailures = 0;
  while (part.bytes < request.blob.sizeBytes) {
    const outcome = await attempt(dependencies, part, request, options);
    if (outcome.kind !== 'broken') return outcome.kind;
    // Progress is measured from the highest offset so far, because a registry may start from the beginning each time.
    idleFailures = part.bytes >= highestOffset + MIN_PROGRESS_BYTES ? 0 : idleFailures + 1;
    highestOffset = Math.max(highestOffset, part.bytes);
    if (idleFailures >= MAX_IDLE_FAILURES) throw outcome.error;
    request.onRetry(`${describeError(outcome.error)}; continuing at byte ${part.bytes}`);
    const delayMs = pauseMs(idleFailures + 1, dependencies.random.fraction());
    await pauseUnlessCancelled(dependencies.clock, delayMs, request.signal);
  }
  return 'ended';
}

/** Downloads a blob and returns its path. A partial file stays for a retry. Throws DATA_LOSS for a wrong digest. */
export async function downloadBlob(
  dependencies: DownloadDependencies,
  request: DownloadRequest,
): Promise<string> {
  const { blob, reference, signal } = request;
  const path = partPath(dependencies.folder, blob.digest);
  const file = await open(path, constants.O_RDWR | constants.O_CREAT, 0o600).catch((error: unknown) => {
    throw diskError(path, error);
  });
  try {
    const part: Part = { file, hash: createHash('sha256'), bytes: 0 };
    await hashExisting(part, request);
    request.onBytes(part.bytes);
    for (let tries = 1; ; tries++) {
      throwIfCancelled(signal);
      const outcome = await downloadRest(dependencies, part, request, { path, withoutMirrors: tries > 1 });
      const digest = `sha256:${part.hash.digest('hex')}`;
      if (outcome === 'ended' && part.bytes === blob.sizeBytes && digest === blob.digest) return path;
      const found =
        outcome === 'tooMuch'
          ? `more than ${blob.sizeBytes} bytes`
          : `${part.bytes} bytes with the digest ${digest}`;
      await discardContent(part);
      const message = `registry ${reference.domain} sent ${found} instead of the blob ${blob.digest} with ${blob.sizeBytes} bytes`;
      if (tries >= MAX_ATTEMPTS) {
        throw new SkepError('DATA_LOSS', message, {
          help: 'the registry, or a proxy in front of it, sends changed data',
        });
      }
      request.onRetry(`${message}; downloading it again`);
    }
  } finally {
    await file.close();
  }
}
