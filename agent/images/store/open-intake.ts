import { rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { SkepError } from '../../../lib/errors.ts';
import { parseReference } from '../../../lib/images/image-reference.ts';
import { addImages } from './add-images.ts';
import type { ImageIntake, LayerBlob, ReceivedImage } from './image-intake.ts';
import type { Image } from './image-store.ts';
import type { StoreCore } from './store-core.ts';

/** An `ImageIntake` with the extra methods that importing, loading and deriving images need. */
export interface OpenIntake extends ImageIntake {
  /** Like `add`, for a layer whose digest is unknown. Returns the digest. */
  addUnknown(bytes: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<string>;
  /** Adds the images that `make` returns. `make` runs inside `runSerially`, so the store cannot change meanwhile. */
  finishAll(make: () => Promise<readonly ReceivedImage[]>): Promise<readonly Image[]>;
}

async function discardContent(core: StoreCore, { content }: LayerBlob, error: unknown): Promise<void> {
  if (content.kind === 'stream') {
    // Do not wait, because the source may not respond.
    content.bytes[Symbol.asyncIterator]()
      .return?.()
      .catch(() => undefined);
    return;
  }
  // Keep a download after a cancellation or a full disk: it is still valid, and the next attempt can use it.
  const keepsFile =
    error instanceof SkepError &&
    ['CANCELLED', 'RESOURCE_EXHAUSTED'].includes(error.code) &&
    dirname(content.path) === core.disk.downloads;
  if (!keepsFile) await rm(content.path, { force: true });
}

/** Returns the repository of each `nginx@sha256:…` in the form `docker.io/library/nginx`, as stored for blobs. */
function repositoriesOf(digests: readonly string[]): ReadonlySet<string> {
  return new Set(
    digests.map((digest) => {
      const { domain, path } = parseReference(digest);
      return `${domain}/${path}`;
    }),
  );
}

async function rememberBlobs(
  core: StoreCore,
  blobs: readonly LayerBlob[],
  image: ReceivedImage,
): Promise<void> {
  for (const repository of repositoriesOf(image.digests)) {
    for (const { diffId, descriptor } of blobs) {
      if (descriptor !== undefined) await core.layerStore.remember(diffId, { ...descriptor, repository });
    }
  }
}

/** Opens an intake; calls `onEnd` once, when it ends. */
export function openIntake(core: StoreCore, onEnd: () => void): OpenIntake {
  const { layerStore } = core;
  const releases = new Map<string, () => void>();
  const blobs: LayerBlob[] = [];
  let hasEnded = false;
  const requireOpen = (): void => {
    if (hasEnded) throw new SkepError('FAILED_PRECONDITION', 'this image intake has ended');
  };
  const keep = (diffId: string, release: () => void): void => {
    if (hasEnded || releases.has(diffId)) release();
    else releases.set(diffId, release);
  };
  const end = async (): Promise<void> => {
    if (hasEnded) return;
    hasEnded = true;
    const claimed = [...releases.keys()];
    for (const release of releases.values()) release();
    onEnd();
    await core.dropUnneeded(claimed);
  };
  const finishAll = async (
    make: () => Promise<readonly ReceivedImage[]>,
    mayDefer: boolean,
  ): Promise<readonly Image[]> => {
    requireOpen();
    try {
      await layerStore.sync([...releases.keys()], mayDefer);
      return await core.runSerially(async () => addImages(core, await make()));
    } finally {
      await end();
    }
  };
  return {
    missing: (diffIds) => {
      requireOpen();
      return diffIds.filter((diffId) => {
        if (layerStore.facts(diffId) === undefined) return true;
        if (!releases.has(diffId)) releases.set(diffId, layerStore.claim(diffId));
        return false;
      });
    },
    add: async (blob, onBytes, signal) => {
      requireOpen();
      const { content: source, diffId } = blob;
      let failure: unknown = null;
      try {
        // The digest of a file was already checked.
        const inputDigest = source.kind === 'stream' ? (blob.descriptor?.digest ?? null) : null;
        const arriving = { source, diffId, inputDigest, onBytes, signal };
        const { release, wasRead } = await layerStore.receive(arriving);
        keep(diffId, release);
        if (hasEnded) await core.dropUnneeded([diffId]);
        // Remember the blob only if its bytes were read, because only that proves that it contains the layer.
        else if (wasRead) blobs.push(blob);
      } catch (error) {
        failure = error;
        throw error;
      } finally {
        await discardContent(core, blob, failure);
      }
    },
    addUnknown: async (bytes, signal) => {
      const onBytes = (): void => undefined;
      const { diffId, release } = await layerStore.receive({
        source: { kind: 'stream', bytes },
        diffId: null,
        inputDigest: null,
        onBytes,
        signal,
      });
      keep(diffId, release);
      return diffId;
    },
    finish: async (image) => {
      const [added] = await finishAll(async () => [image], image.canBeFetchedAgain === true);
      if (added === undefined) throw new SkepError('INTERNAL', 'an image is missing from the store');
      await rememberBlobs(core, blobs, image);
      return added;
    },
    finishAll: (make) => finishAll(make, false),
    abandon: end,
  };
}
