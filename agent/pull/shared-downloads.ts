import { link, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { SkepError } from '../../lib/errors.ts';
import { createSlots } from '../../platform/slots.ts';
import { throwIfCancelled, unlessCancelled } from '../../registry/cancellation.ts';
import { type DownloadDependencies, type DownloadRequest, downloadBlob } from './blob-download.ts';

const MAX_NODE_DOWNLOADS = 6;
const NAME_BYTES = 8;

/** Bytes received between two collections. */
const COLLECT_BYTES = 4 << 20;

/**
 * Returns a function that frees written pieces of downloads; call it with the size of each. V8 would wait until its
 * young generation is full of the small objects for them, by which time some 40 MB gather. Without --expose-gc it does
 * nothing.
 */
function createPieceCollector(): (bytes: number) => void {
  let uncollectedBytes = 0;
  return (bytes) => {
    uncollectedBytes += bytes;
    if (uncollectedBytes < COLLECT_BYTES) return;
    uncollectedBytes = 0;
    globalThis.gc?.({ type: 'minor' });
  };
}

export interface SharedDownloads {
  /** Returns the path of a verified file. The caller owns the file, and removes it. */
  fetch(request: DownloadRequest): Promise<string>;
  receivedBytes(): number;
}

interface Flight {
  readonly done: Promise<string>;
  readonly listeners: Set<DownloadRequest>;
  readonly controller: AbortController;
  waiters: number;
  /** Set when no caller is left. Resolves when the file can be opened again. */
  closing: Promise<void> | null;
}

/** Pulls that need the same blob share one request, and each gets its own file. */
export function createSharedDownloads(dependencies: Omit<DownloadDependencies, 'onPiece'>): SharedDownloads {
  const { folder, random } = dependencies;
  const collectPieces = createPieceCollector();
  let receivedBytes = 0;
  const onPiece = (bytes: number): void => {
    receivedBytes += bytes;
    collectPieces(bytes);
  };
  const slots = createSlots(MAX_NODE_DOWNLOADS);
  const flights = new Map<string, Flight>();

  function start(request: DownloadRequest): Flight {
    const controller = new AbortController();
    const listeners = new Set<DownloadRequest>();
    const done = slots.run(
      () =>
        downloadBlob(
          { ...dependencies, onPiece },
          {
            ...request,
            signal: controller.signal,
            onBytes: (bytes) => {
              for (const listener of listeners) listener.onBytes(bytes);
            },
            onRetry: (sentence) => {
              for (const listener of listeners) listener.onRetry(sentence);
            },
          },
        ),
      controller.signal,
    );
    done.catch(() => undefined);
    const flight: Flight = { done, listeners, controller, waiters: 0, closing: null };
    flights.set(request.blob.digest, flight);
    return flight;
  }

  /** The last caller cleans up: a complete file is removed, a partial one stays for the next attempt. */
  function leave(digest: string, flight: Flight): void {
    flight.waiters -= 1;
    if (flight.waiters > 0) return;
    flight.controller.abort();
    flight.closing = flight.done
      .then(
        (path) => rm(path, { force: true }),
        () => undefined,
      )
      .catch(() => undefined)
      .then(() => {
        flights.delete(digest);
      });
  }

  /** Creates a hard link, because each caller removes its file. */
  async function linkForCaller(path: string, digest: string): Promise<string> {
    const suffix = Buffer.from(random.bytes(NAME_BYTES)).toString('hex');
    const linkPath = join(folder, `${digest.slice('sha256:'.length)}.${suffix}.layer`);
    await link(path, linkPath).catch((error: unknown) => {
      throw new SkepError('UNAVAILABLE', `cannot create ${linkPath}`, { cause: error });
    });
    return linkPath;
  }

  async function waitFor(flight: Flight, request: DownloadRequest): Promise<string> {
    flight.waiters += 1;
    flight.listeners.add(request);
    try {
      return await linkForCaller(await unlessCancelled(flight.done, request.signal), request.blob.digest);
    } finally {
      flight.listeners.delete(request);
      leave(request.blob.digest, flight);
    }
  }

  return {
    receivedBytes: () => receivedBytes,
    async fetch(request) {
      const { digest } = request.blob;
      for (;;) {
        throwIfCancelled(request.signal);
        const existing = flights.get(digest);
        if (existing === undefined) return waitFor(start(request), request);
        if (existing.closing !== null) {
          await existing.closing;
          continue;
        }
        try {
          return await waitFor(existing, request);
        } catch {
          // The download used the login and registry of another caller. The next round uses those of this request.
          throwIfCancelled(request.signal);
        }
      }
    },
  };
}
