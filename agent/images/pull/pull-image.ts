import { rm } from 'node:fs/promises';
import { imageMessage, type LayerPhase, type Platform } from '../../../lib/domain/image.ts';
import { hasCode, ignoreNotFound, invalidArgument, SkepError } from '../../../lib/errors.ts';
import { digestOf } from '../../../lib/images/digest.ts';
import { formatReference, type ImageReference, repositoryOf } from '../../../lib/images/image-reference.ts';
import { basePlatform, platformRank } from '../../../lib/images/platform.ts';
import { createSlots } from '../../../platform/slots.ts';
import { throwIfCancelled } from '../../../registry/cancellation.ts';
import {
  choosePlatform,
  MAX_INDEX_DEPTH,
  type Manifest,
  parseManifest,
  requireUsableLayers,
} from '../../../registry/core/manifest.ts';
import type {
  BlobDescriptor,
  FetchedManifest,
  RegistryCall,
  RegistryClient,
} from '../../../registry/registry-client.ts';
import { MAX_DOCUMENT_BYTES, parseImageDocument } from '../store/image-config.ts';
import type { ImageExchange } from '../store/image-exchange.ts';
import type { ImageIntake } from '../store/image-intake.ts';
import { checkPlatform, type LayerPair, layersToFetch, namesOf, pairLayers } from './core/pull-plan.ts';
import type { PulledImage, PullRequest, TransferOptions } from './image-puller.ts';
import type { SharedDownloads } from './shared-downloads.ts';

/** The maximum number of concurrent downloads in one pull. */
const MAX_DOWNLOADS = 3;
const MAX_UNPACKS = 2;
const MAX_DOCUMENT_TRIES = 3;

export interface PullDependencies {
  readonly client: RegistryClient;
  readonly exchange: ImageExchange;
  readonly downloads: SharedDownloads;
  readonly machine: Platform;
}

interface ResolvedManifest {
  readonly image: Extract<Manifest, { kind: 'image' }>;
  /** The digest that the reference resolved to. */
  readonly digest: string;
  /** The image's manifest, then the indexes that led to it. */
  readonly manifests: readonly FetchedManifest[];
}

/**
 * Returns the stored manifests of a tag by their digests, and the digest that the tag has now. Registries count a GET of
 * a manifest towards their limits, but not a HEAD.
 */
async function storedManifests(
  { client, exchange }: PullDependencies,
  reference: ImageReference,
  call: RegistryCall,
) {
  if (reference.digest !== null) return undefined;
  const stored = await exchange.documents(formatReference(reference)).catch(ignoreNotFound);
  if (stored === undefined || stored.manifests.length === 0) return undefined;
  const digest = await client.resolve(reference, call).catch((thrown: unknown) => {
    throwIfCancelled(call.signal);
    if (hasCode(thrown, 'UNAVAILABLE') || hasCode(thrown, 'RESOURCE_EXHAUSTED')) throw thrown;
    // The answer to a GET says why.
    return undefined;
  });
  if (digest === undefined) return undefined;
  return { digest, byDigest: new Map(stored.manifests.map((bytes) => [digestOf(bytes), bytes])) };
}

/** Returns the platform to take from an index: an emulated one only if there is none for the machine. */
function platformToPull(
  { entries }: Extract<Manifest, { kind: 'index' }>,
  machine: Platform,
  runnable: readonly string[],
): Platform {
  const offered = entries.flatMap(({ platform }) => platform ?? []);
  if (offered.length < entries.length || offered.some((one) => platformRank(machine, one) !== undefined))
    return machine;
  const emulated = runnable.slice(1).flatMap((name) => offered.filter((one) => basePlatform(one) === name));
  return emulated[0] ?? machine;
}

async function resolveManifest(
  dependencies: PullDependencies,
  reference: ImageReference,
  { login, platform, runnable = [] }: PullRequest,
  { signal, onProgress }: TransferOptions,
): Promise<ResolvedManifest> {
  const onRetry = (message: string) => onProgress(imageMessage(message));
  const { client, machine } = dependencies;
  const call = { login, signal, onRetry };
  const stored = await storedManifests(dependencies, reference, call);
  const manifests: FetchedManifest[] = [];
  let wanted = reference;
  for (let depth = 0; depth <= MAX_INDEX_DEPTH; depth++) {
    const bytes = stored?.byDigest.get(wanted.digest ?? stored.digest);
    const fetched =
      bytes === undefined
        ? await client.manifest(wanted, call)
        : { bytes, digest: digestOf(bytes), mediaType: '' };
    manifests.unshift(fetched);
    const what = formatReference(wanted);
    const manifest = parseManifest(fetched.bytes, fetched.mediaType, what);
    if (manifest.kind === 'image') {
      requireUsableLayers(manifest.layers, what);
      return { image: manifest, digest: manifests.at(-1)?.digest ?? fetched.digest, manifests };
    }
    const { digest } = choosePlatform(
      manifest.entries,
      platform ?? platformToPull(manifest, machine, runnable),
      what,
    );
    wanted = { ...reference, tag: null, digest };
  }
  throw invalidArgument(
    `${formatReference(reference)}: image indexes are nested more than ${MAX_INDEX_DEPTH} deep`,
  );
}

async function readDocument(
  content: AsyncIterable<Uint8Array>,
  blob: BlobDescriptor,
  what: string,
): Promise<Uint8Array> {
  const pieces: Uint8Array[] = [];
  let length = 0;
  for await (const piece of content) {
    length += piece.length;
    if (length > blob.sizeBytes) break;
    pieces.push(piece);
  }
  const bytes = Buffer.concat(pieces);
  const digest = digestOf(bytes);
  if (digest === blob.digest) return bytes;
  throw new SkepError(
    'DATA_LOSS',
    `the configuration of ${what} has the digest ${digest}, not ${blob.digest}`,
    { help: 'the registry, or a proxy in front of it, sends changed data' },
  );
}

/** Downloads the configuration document. Retries go to the registry itself, not to its mirrors. */
async function fetchDocument(
  { client }: PullDependencies,
  reference: ImageReference,
  blob: BlobDescriptor,
  { login }: PullRequest,
  { signal }: TransferOptions,
): Promise<Uint8Array> {
  const what = formatReference(reference);
  if (blob.sizeBytes > MAX_DOCUMENT_BYTES) {
    throw new SkepError(
      'RESOURCE_EXHAUSTED',
      `the configuration of ${what} has ${blob.sizeBytes} bytes, the limit is ${MAX_DOCUMENT_BYTES}`,
    );
  }
  for (let tries = 1; ; tries++) {
    try {
      const withoutMirrors = tries > 1;
      const { content } = await client.blob(reference, blob, { login, fromByte: 0, withoutMirrors, signal });
      return await readDocument(content, blob, what);
    } catch (error) {
      throwIfCancelled(signal);
      const isTemporary = error instanceof SkepError && ['UNAVAILABLE', 'DATA_LOSS'].includes(error.code);
      if (!isTemporary || tries >= MAX_DOCUMENT_TRIES) throw error;
    }
  }
}

function progressReporter({ blob }: LayerPair, onProgress: TransferOptions['onProgress']) {
  return (phase: LayerPhase, currentBytes: number, message = '') =>
    onProgress({ layer: blob.digest, phase, currentBytes, totalBytes: blob.sizeBytes, message });
}

/** Downloads and unpacks layers. The first failure cancels the others, and is thrown once they have all ended. */
async function fetchLayers(
  { downloads }: PullDependencies,
  intake: ImageIntake,
  layers: readonly LayerPair[],
  { reference, request, options }: Pull,
): Promise<void> {
  const stop = new AbortController();
  const signal = AbortSignal.any([options.signal, stop.signal]);
  const downloadSlots = createSlots(MAX_DOWNLOADS);
  const unpackSlots = createSlots(MAX_UNPACKS);

  async function fetchLayer(layer: LayerPair): Promise<void> {
    const { blob, diffId } = layer;
    const report = progressReporter(layer, options.onProgress);
    report('waiting', 0);
    const path = await downloadSlots.run(async () => {
      // Another pull may have added the layer in the meantime.
      if (intake.missing([diffId]).length === 0) return null;
      return downloads.fetch({
        reference,
        blob,
        login: request.login,
        signal,
        onBytes: (bytes) => report('downloading', bytes),
        onRetry: (message) => report('downloading', 0, message),
      });
    }, signal);
    if (path === null) return report('present', blob.sizeBytes);
    try {
      await unpackSlots.run(async () => {
        report('unpacking', 0);
        const content = { kind: 'file', path } as const;
        await intake.add(
          { diffId, descriptor: blob, content },
          (bytes) => report('unpacking', bytes),
          signal,
        );
      }, signal);
    } finally {
      // The intake removes files that it has used. After an earlier failure the file is still there.
      await rm(path, { force: true });
    }
    report('done', blob.sizeBytes);
  }

  await Promise.all(layers.map((layer) => fetchLayer(layer).catch((error: unknown) => stop.abort(error))));
  throwIfCancelled(options.signal);
  if (stop.signal.aborted) throw stop.signal.reason;
}

interface Pull {
  readonly reference: ImageReference;
  readonly request: PullRequest;
  readonly options: TransferOptions;
}

/** Some registries deny that a private repository exists. */
const REFUSALS = ['UNAUTHENTICATED', 'PERMISSION_DENIED', 'NOT_FOUND'] as const;

/**
 * Many users also log in for public images. Docker's official ones, without a slash, are always public. If the
 * registry fails to answer, a new image counts as private, and the result for another one is undefined.
 */
async function needsLogin(
  { client }: PullDependencies,
  { reference, request, options }: Pull,
  isNew: boolean,
): Promise<boolean | undefined> {
  if (request.login === null || !repositoryOf(reference).includes('/')) return false;
  try {
    await client.resolve(reference, { login: null, signal: options.signal });
    return false;
  } catch (thrown) {
    throwIfCancelled(options.signal);
    return isNew || REFUSALS.some((code) => hasCode(thrown, code)) ? true : undefined;
  }
}

/** Adds the missing parts of an image to the store, and names it. */
async function addImage(
  dependencies: PullDependencies,
  pull: Pull,
  resolved: ResolvedManifest,
  intake: ImageIntake,
): Promise<PulledImage> {
  const { exchange, machine } = dependencies;
  const { reference, request, options } = pull;
  const what = formatReference(reference);
  const stored = await exchange.documents(resolved.image.config.digest).catch(ignoreNotFound);
  // Anyone who knows the ID of an image can name it in a manifest, so each repository has to show that it has it.
  const documentBytes = stored?.digests.some((known) => known.startsWith(`${repositoryOf(reference)}@`))
    ? stored.documentBytes
    : await fetchDocument(dependencies, reference, resolved.image.config, request, options);
  const document = parseImageDocument(documentBytes);
  const warning = checkPlatform(document, request.platform ?? machine, {
    isExplicit: request.platform !== null,
    what,
  });
  if (request.runnable === undefined && warning !== '') options.onProgress(imageMessage(warning));
  const pairs = pairLayers(document.layers, resolved.image.layers, what);
  const missing = layersToFetch(pairs, intake.missing(document.layers));
  for (const pair of pairs) {
    if (!missing.some(({ diffId }) => diffId === pair.diffId))
      progressReporter(pair, options.onProgress)('present', pair.blob.sizeBytes);
  }
  await fetchLayers(dependencies, intake, missing, pull);
  const previous = await exchange.documents(what).catch(ignoreNotFound);
  const image = await intake.finish({
    documentBytes,
    ...namesOf(reference, resolved.digest),
    manifests: resolved.manifests.map(({ bytes }) => bytes),
    origin: 'registry',
    canBeFetchedAgain: true,
    isPrivate: await needsLogin(dependencies, pull, previous?.id !== resolved.image.config.digest),
  });
  return { image, digest: resolved.digest, isNew: previous?.id !== image.id || missing.length > 0 };
}

/** Pulls an image, which becomes visible only when complete. After an error, partial downloads stay for a retry. */
export async function pullImage(
  dependencies: PullDependencies,
  reference: ImageReference,
  request: PullRequest,
  options: TransferOptions,
): Promise<PulledImage> {
  const resolved = await resolveManifest(dependencies, reference, request, options);
  const intake = dependencies.exchange.openIntake();
  try {
    return await addImage(dependencies, { reference, request, options }, resolved, intake);
  } catch (error) {
    await intake.abandon();
    throw error;
  }
}
