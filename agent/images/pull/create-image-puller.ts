import { createReadStream } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { LayerPhase, Platform } from '../../../lib/domain/image.ts';
import { invalidArgument, SkepError } from '../../../lib/errors.ts';
import { formatReference, type ImageReference, parseReference } from '../../../lib/images/image-reference.ts';
import type { Clock, Random } from '../../../lib/seams.ts';
import { createSlots } from '../../../platform/slots.ts';
import { throwIfCancelled } from '../../../registry/cancellation.ts';
import { DOCKER_CONFIG, DOCKER_LAYER } from '../../../registry/core/manifest.ts';
import type { BlobDescriptor, RegistryClient } from '../../../registry/registry-client.ts';
import type { ImageExchange, StoredLayer } from '../store/image-exchange.ts';
import { candidatesOf, isForeignLayer, originalManifest, planManifest } from './core/push-plan.ts';
import type { ImagePuller, PulledImage, PushedImage, PushRequest, TransferOptions } from './image-puller.ts';
import { machinePlatform } from './machine-platform.ts';
import { pullImage } from './pull-image.ts';
import { createSharedDownloads } from './shared-downloads.ts';

export interface ImagePullerDependencies {
  readonly client: RegistryClient;
  readonly exchange: ImageExchange;
  readonly clock: Clock;
  readonly random: Random;
  /** The platform to pull for; this machine's by default. */
  readonly machine?: Platform;
}

export interface CountingPuller extends ImagePuller {
  /** Returns the bytes of layers that were received since the start. */
  receivedBytes(): number;
}

export function createImagePuller(dependencies: ImagePullerDependencies): CountingPuller {
  const { client, exchange, clock, random, machine = machinePlatform() } = dependencies;
  const downloads = createSharedDownloads({ client, clock, random, folder: exchange.downloadFolder });
  const pulling = { client, exchange, downloads, machine };
  return {
    receivedBytes: downloads.receivedBytes,
    pull: async (request, options) => pullImage(pulling, parseReference(request.reference), request, options),
    async pullAll(request, options) {
      const reference = parseReference(request.reference);
      const { login } = request;
      const pulled: PulledImage[] = [];
      for (const tag of await client.tags(reference, { login, signal: options.signal })) {
        pulled.push(await pullImage(pulling, { ...reference, tag, digest: null }, request, options));
      }
      return pulled;
    },
    async push(request, options) {
      const reference = parseReference(request.reference);
      if (reference.digest !== null) {
        throw invalidArgument(`cannot push ${request.reference}: a digest cannot be pushed`, {
          help: 'specify a tag',
        });
      }
      return pushImage({ client, exchange, random }, { reference, request, options });
    },
  };
}

/** Concurrent uploads of one push. */
const MAX_UPLOADS = 3;
const READ_BYTES = 256 * 1024;
const NAME_BYTES = 8;

type PushDependencies = Pick<ImagePullerDependencies, 'client' | 'exchange' | 'random'>;

interface Push {
  readonly reference: ImageReference;
  readonly request: PushRequest;
  readonly options: TransferOptions;
}

type ReportProgress = (phase: LayerPhase, currentBytes: number, totalBytes: number, message?: string) => void;

/** Returns the blob if the registry has it, or can mount it from another repository; null when it must be uploaded. */
async function findBlob(
  { client }: PushDependencies,
  layer: StoredLayer,
  original: BlobDescriptor | undefined,
  { reference, request, options }: Push,
): Promise<BlobDescriptor | null> {
  const call = { login: request.login, signal: options.signal };
  for (const { blob, mountFrom } of candidatesOf(layer, original, reference)) {
    if (await client.hasBlob(reference, blob.digest, call)) return blob;
    if (mountFrom === '') continue;
    if (await client.mountBlob(reference, blob.digest, { ...call, from: mountFrom })) return blob;
  }
  return null;
}

/** Reads a file from `fromByte`, and calls `onBytes` with the offset after each piece. */
async function* readCounted(
  path: string,
  fromByte: number,
  onBytes: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  let bytes = fromByte;
  for await (const piece of createReadStream(path, { start: fromByte, highWaterMark: READ_BYTES })) {
    bytes += (piece as Uint8Array).length;
    onBytes(bytes);
    yield piece as Uint8Array;
  }
}

/** Compresses a layer to a temporary file, and uploads it unless the registry has the same blob. */
async function sendLayer(
  { client, exchange, random }: PushDependencies,
  diffId: string,
  { reference, request, options }: Push,
  report: ReportProgress,
): Promise<BlobDescriptor> {
  const { signal } = options;
  const suffix = Buffer.from(random.bytes(NAME_BYTES)).toString('hex');
  const path = join(exchange.downloadFolder, `${diffId.slice('sha256:'.length)}.${suffix}.push`);
  try {
    report('waiting', 0, 0, 'compressing');
    const blob = { mediaType: DOCKER_LAYER, ...(await exchange.writeLayer(diffId, path, signal)) };
    if (await client.hasBlob(reference, blob.digest, { login: request.login, signal })) return blob;
    report('pushing', 0, blob.sizeBytes);
    await client.uploadBlob(reference, blob, {
      login: request.login,
      signal,
      open: (fromByte) => readCounted(path, fromByte, (bytes) => report('pushing', bytes, blob.sizeBytes)),
      onRetry: (message) => report('pushing', 0, blob.sizeBytes, message),
    });
    return blob;
  } finally {
    await rm(path, { force: true });
  }
}

async function pushLayer(
  dependencies: PushDependencies,
  diffId: string,
  original: BlobDescriptor | undefined,
  push: Push,
): Promise<BlobDescriptor> {
  const { exchange } = dependencies;
  const { reference, options } = push;
  throwIfCancelled(options.signal);
  const layer = exchange.layer(diffId);
  if (layer === null) {
    throw new SkepError(
      'DATA_LOSS',
      `layer ${diffId} of ${formatReference(reference)} is missing on this node`,
      { help: 'pull, load or build the image again' },
    );
  }
  const report: ReportProgress = (phase, currentBytes, totalBytes, message = '') =>
    options.onProgress({ layer: diffId, phase, currentBytes, totalBytes, message });
  if (original !== undefined && isForeignLayer(original)) {
    report('present', original.sizeBytes, original.sizeBytes, 'skipped foreign layer');
    return original;
  }
  const found = await findBlob(dependencies, layer, original, push);
  const blob = found ?? (await sendLayer(dependencies, diffId, push, report));
  report(found === null ? 'done' : 'present', blob.sizeBytes, blob.sizeBytes);
  await exchange.rememberBlob(diffId, { ...blob, repository: `${reference.domain}/${reference.path}` });
  return blob;
}

/** Uploads each layer once, several at a time. The first failure stops the others. */
async function pushLayers(
  dependencies: PushDependencies,
  diffIds: readonly string[],
  original: readonly BlobDescriptor[],
  push: Push,
): Promise<readonly BlobDescriptor[]> {
  const stop = new AbortController();
  const signal = AbortSignal.any([push.options.signal, stop.signal]);
  const cancellablePush: Push = { ...push, options: { ...push.options, signal } };
  const slots = createSlots(MAX_UPLOADS);
  const uploads = new Map<string, Promise<BlobDescriptor>>();
  const blobs = diffIds.map((diffId, index) => {
    const start = () => pushLayer(dependencies, diffId, original[index], cancellablePush);
    const upload = uploads.get(diffId) ?? slots.run(start, signal);
    uploads.set(diffId, upload);
    return upload;
  });
  await Promise.all(blobs.map((blob) => blob.catch((error: unknown) => stop.abort(error))));
  throwIfCancelled(push.options.signal);
  if (stop.signal.aborted) throw stop.signal.reason;
  return Promise.all(blobs);
}

async function* streamOf(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes;
}

/** Pushes the layers, the configuration and the manifest of an image that is protected from removal. */
async function pushContent(dependencies: PushDependencies, push: Push): Promise<PushedImage> {
  const { client, exchange } = dependencies;
  const { reference, request, options } = push;
  const documents = await exchange.documents(formatReference(reference));
  const original = originalManifest(documents);
  const call = { login: request.login, signal: options.signal };
  const layers = await pushLayers(dependencies, documents.diffIds, original?.layers ?? [], push);
  const { documentBytes, id } = documents;
  const config: BlobDescriptor = {
    mediaType: DOCKER_CONFIG,
    digest: id,
    sizeBytes: documentBytes.length,
  };
  if (!(await client.hasBlob(reference, id, call))) {
    await client.uploadBlob(reference, config, {
      ...call,
      open: (fromByte) => streamOf(documentBytes.subarray(fromByte)),
    });
  }
  const manifest = planManifest(config, layers, original);
  const digest = await client.putManifest(reference, manifest, call);
  return { digest, sizeBytes: manifest.bytes.length };
}

/** Pushes an image under its own name. Throws NOT_FOUND when the node does not have it. */
async function pushImage(dependencies: PushDependencies, push: Push): Promise<PushedImage> {
  const { id } = await dependencies.exchange.documents(formatReference(push.reference));
  const release = dependencies.exchange.hold(id);
  try {
    return await pushContent(dependencies, push);
  } finally {
    release();
  }
}
