import { type ImageOrigin, imageMessage } from '../../../lib/domain/image.ts';
import { SkepError, toSkepError } from '../../../lib/errors.ts';
import { parseReference, repositoryOf } from '../../../lib/images/image-reference.ts';
import { formatPlatform } from '../../../lib/images/platform.ts';
import type { Seams } from '../../../lib/seams.ts';
import { createSlots } from '../../../platform/slots.ts';
import { pauseUnlessCancelled } from '../../../registry/cancellation.ts';
import { parseImageDocument } from '../store/image-config.ts';
import type { ImageExchange, PartCompression } from '../store/image-exchange.ts';
import type { Image } from '../store/image-store.ts';
import { type OfferedImage, type OfferedLayer, readAnswer } from './core/wire.ts';
import { fetchLayers } from './fetch-layers.ts';
import type { FetchRequest, ImageFetcher, ImageSource } from './image-fetcher.ts';
import { createPartBuffers, type PartBuffers } from './part-cache.ts';
import type { PeerClient } from './peer-client.ts';

const FETCHES_AT_ONCE = 4;
/** The pause before a node that is still preparing an image is asked again. */
const RETRY_PAUSE_MS = 1_000;
const MAX_PREPARE_WAIT_MS = 30 * 60_000;
/** Unused buffers are kept this long for the next fetch. */
const KEEP_BUFFERS_MS = 10_000;

export interface FetcherOptions extends Seams {
  readonly exchange: ImageExchange;
  readonly client: PeerClient;
  readonly locate: (wanted: {
    readonly digest: string;
    readonly reference: string;
  }) => Promise<readonly ImageSource[]>;
  readonly compression: PartCompression;
}

type FetchOptions = Parameters<ImageFetcher['fetch']>[1];

/** The description of an image, from the first source that has it, and the sources to fetch its layers from. */
interface Offer {
  readonly image: OfferedImage;
  readonly sources: readonly ImageSource[];
}

interface Refusal {
  readonly source: ImageSource;
  readonly error: SkepError;
}

/** Asks the sources in turn until one has the image; otherwise returns the error of each source. */
async function findOffer(
  client: PeerClient,
  { sources, accepts, isMeant }: FetchRequest,
  wanted: string,
  signal: AbortSignal,
): Promise<Offer | readonly Refusal[]> {
  const refusals: Refusal[] = [];
  for (const [index, source] of sources.entries()) {
    signal.throwIfAborted();
    try {
      const image = readAnswer(await client.image(source, wanted, signal), wanted);
      if (isMeant?.(image) === false) throw new SkepError('NOT_FOUND', 'its copy is from another repository');
      const document = parseImageDocument(image.documentBytes);
      if (accepts?.(document) === false)
        throw new SkepError('FAILED_PRECONDITION', `its copy is for ${formatPlatform(document)}`);
      return { image, sources: sources.slice(index) };
    } catch (thrown) {
      signal.throwIfAborted();
      refusals.push({ source, error: toSkepError(thrown) });
    }
  }
  return refusals;
}

function formatRefusals(refusals: readonly Refusal[]): string {
  return refusals.map(({ source, error }) => `${source.hostname}: ${error.message}`).join('; ');
}

/** Repeats `findOffer` while a node is still preparing the image. The error contains each node's reason. */
async function waitForOffer(
  { client, clock }: FetcherOptions,
  request: FetchRequest,
  { onProgress, signal }: FetchOptions,
): Promise<Offer> {
  const wanted = request.digest || request.reference;
  const giveUpAtMs = clock.nowMs() + MAX_PREPARE_WAIT_MS;
  for (;;) {
    const answer = await findOffer(client, request, wanted, signal);
    if ('image' in answer) return answer;
    const preparing = answer.filter(({ error }) => error.code === 'RESOURCE_EXHAUSTED');
    if (preparing.length === 0 || clock.nowMs() >= giveUpAtMs) {
      const isGone = answer.every(({ error }) => error.code === 'NOT_FOUND');
      const code = isGone ? 'NOT_FOUND' : 'UNAVAILABLE';
      throw new SkepError(code, `cannot get image ${wanted} from other nodes: ${formatRefusals(answer)}`);
    }
    onProgress(imageMessage(formatRefusals(preparing)));
    await pauseUnlessCancelled(clock, RETRY_PAUSE_MS, signal);
  }
}

function withoutDuplicates(layers: readonly OfferedLayer[]): readonly OfferedLayer[] {
  return [...new Map(layers.map((layer) => [layer.diffId, layer])).values()];
}

function originOf(
  { id, localReferences, digests }: OfferedImage,
  { reference, digest }: FetchRequest,
): ImageOrigin {
  if (reference === '') return digests.length === 0 ? 'local' : 'registry';
  if (localReferences.includes(reference)) return 'local';
  // The source of an image that was asked for by its ID may only have it under other names.
  const repository = repositoryOf(parseReference(reference));
  return digest === id && !digests.some((known) => known.startsWith(`${repository}@`)) ? 'local' : 'registry';
}

/** A copy keeps the time at which the user named the original, so that it does not count as newer. */
function namedAtMs({ localReferences, localNamedAtMs }: OfferedImage, reference: string): number {
  return localNamedAtMs[localReferences.indexOf(reference)] ?? 0;
}

async function fetchImage(
  options: FetcherOptions,
  buffers: PartBuffers,
  request: FetchRequest,
  { onProgress, signal }: FetchOptions,
): Promise<Image> {
  const { exchange, client, locate, compression, clock, random, log } = options;
  const { reference } = request;
  const offer = await waitForOffer(options, request, { onProgress, signal });
  const { image } = offer;
  const layers = withoutDuplicates(image.layers);
  const intake = exchange.openIntake();
  try {
    const missing = new Set(intake.missing(layers.map(({ diffId }) => diffId)));
    for (const { diffId, tarBytes } of layers) {
      const isMissing = missing.has(diffId);
      const phase = isMissing ? 'waiting' : 'present';
      const currentBytes = isMissing ? 0 : tarBytes;
      onProgress({ layer: diffId, phase, currentBytes, totalBytes: tarBytes, message: '' });
    }
    const job = {
      imageId: image.id,
      layers: layers.filter(({ diffId }) => missing.has(diffId)),
      sources: offer.sources,
      compression,
      intake,
      buffers,
      // Uses the ID from now on, because the name may move to another image.
      locate: () => locate({ digest: image.id, reference: '' }),
      onProgress,
      clock,
      random,
      log,
    };
    await fetchLayers(job, client, signal);
    return await intake.finish({
      documentBytes: image.documentBytes,
      references: reference === '' ? [] : [reference],
      digests: image.digests,
      manifests: image.manifests,
      privateRepositories: image.privateRepositories,
      origin: originOf(image, request),
      namedAtMs: namedAtMs(image, reference),
      isUnverified: request.isUnverified,
      canBeFetchedAgain: true,
    });
  } catch (thrown) {
    await intake.abandon();
    throw thrown;
  }
}

/** A fetcher that can be closed when no fetch is running. */
export interface ClosableImageFetcher extends ImageFetcher {
  close(): void;
}

export function createImageFetcher(options: FetcherOptions): ClosableImageFetcher {
  const slots = createSlots(FETCHES_AT_ONCE);
  let running = 0;
  const buffers = createPartBuffers();
  let isClosed = false;
  let cancelForget = (): void => undefined;
  return {
    fetch: (request, fetchOptions) =>
      slots.run(async () => {
        running++;
        cancelForget();
        try {
          return await fetchImage(options, buffers, request, fetchOptions);
        } finally {
          running--;
          if (running === 0 && !isClosed)
            cancelForget = options.clock.schedule(KEEP_BUFFERS_MS, buffers.forget);
        }
      }, fetchOptions.signal),
    close() {
      isClosed = true;
      cancelForget();
    },
  };
}
