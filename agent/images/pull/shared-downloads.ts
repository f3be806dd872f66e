import { link, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { SkepError } from '../../../lib/errors.ts';
import { createSlots } from '../../../platform/slots.ts';
import { throwIfCancelled, unlessCancelled } from '../../../registry/cancellation.ts';
import { type DownloadDependencies, type DownloadRequest, downloadBlob } from './blob-download.ts';

const MAX_NODE_DOWNLOADS = 6;
const NAME_BYTES = 8;

/** The number of bytes to receive between two garbage collections. */
const COLLECT_BYTES = 4 << 20;

/**
 * Returns a function that takes the size of each downloaded piece and regularly runs the garbage collector. On its own,
 * V8 collects only when the small buffer objects fill its young generation, by which time they hold about 40 MB. Does
 * nothing without --expose-gc.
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

interface ActiveDownload {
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
  const downloads = new Map<string, ActiveDownload>();

  function start(request: DownloadRequest): ActiveDownload {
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
            onRetry: (message) => {
              for (const listener of listeners) listener.onRetry(message);
            },
          },
        ),
      controller.signal,
    );
    done.catch(() => undefined);
    const download: ActiveDownload = { done, listeners, controller, waiters: 0, closing: null };
    downloads.set(request.blob.digest, download);
    return download;
  }

  /** The last caller cleans up: a complete file is removed, a partial one stays for the next attempt. */
  function leave(digest: string, download: ActiveDownload): void {
    download.waiters -= 1;
    if (download.waiters > 0) return;
    download.controller.abort();
    download.closing = download.done
      .then(
        (path) => rm(path, { force: true }),
        () => undefined,
      )
      .catch(() => undefined)
      .then(() => {
        downloads.delete(digest);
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

  async function waitFor(download: ActiveDownload, request: DownloadRequest): Promise<string> {
    download.waiters += 1;
    download.listeners.add(request);
    try {
      return await linkForCaller(await unlessCancelled(download.done, request.signal), request.blob.digest);
    } finally {
      download.listeners.delete(request);
      leave(request.blob.digest, download);
    }
  }

  return {
    receivedBytes: () => receivedBytes,
    async fetch(request) {
      const { digest } = request.blob;
      for (;;) {
        throwIfCancelled(request.signal);
        const existing = downloads.get(digest);
        if (existing === undefined) return waitFor(start(request), request);
        if (existing.closing !== null) {
          await existing.closing;
          continue;
        }
        try {
          return await waitFor(existing, request);
        } catch {
          // The failed download used another caller's login and registry, so retry with those of this request.
          throwIfCancelled(request.signal);
        }
      }
    },
  };
}
