import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { SkepError } from '../../../lib/errors.ts';
import { createSerialQueue } from '../../../platform/slots.ts';
import type {
  ImageDocuments,
  ImageExchange,
  LayerParts,
  PartCompression,
  PartLocation,
} from './image-exchange.ts';
import { assembleLayerToFile, type RecordedLayer } from './layer-assemble.ts';
import { abortReason, type LayerProgram, startLayerProgram } from './layer-program.ts';
import type { OpenIntake } from './open-intake.ts';
import type { StoreCore } from './store-core.ts';

async function readStored(what: string, read: () => Promise<Uint8Array>): Promise<Uint8Array> {
  try {
    return await read();
  } catch (cause) {
    throw new SkepError('DATA_LOSS', `cannot read ${what} from the image store`, {
      help: 'find the affected images with skep image verify, then remove and pull them again',
      cause,
    });
  }
}

async function readDocuments(core: StoreCore, reference: string): Promise<ImageDocuments> {
  const catalog = core.catalog();
  const { id, layers, digests } = core.find(reference);
  // The image must not be removed between two reads.
  const release = core.hold(id);
  try {
    const documentBytes = await readStored(`image ${id}`, () => core.disk.readImage(id));
    const manifests: Uint8Array[] = [];
    for (const digest of catalog.records.get(id)?.manifests ?? []) {
      manifests.push(await readStored(`manifest ${digest}`, () => core.disk.readManifest(digest)));
    }
    return { id, documentBytes, diffIds: layers, manifests, digests };
  } finally {
    release();
  }
}

/** Protects a layer until `release`, which removes the layer if no image needs it any more. Throws NOT_FOUND. */
function claimLayer(core: StoreCore, diffId: string) {
  if (!core.isNeeded(diffId)) throw new SkepError('NOT_FOUND', `no layer ${diffId} on this node`);
  const layer = core.layerStore.recorded(diffId);
  const endClaim = core.layerStore.claim(diffId);
  const release = async (): Promise<void> => {
    endClaim();
    if (!core.isNeeded(diffId)) await core.dropUnneeded([diffId]);
  };
  return { layer, release };
}

async function openParts(
  core: StoreCore,
  diffId: string,
  compression: PartCompression,
  signal: AbortSignal,
): Promise<LayerParts> {
  const { layer, release } = claimLayer(core, diffId);
  const folder = await core.disk.newTemporary().catch(async (error: unknown) => {
    await release();
    throw error;
  });
  try {
    const parts = await openLayerParts(layer, join(folder, 'parts'), compression, signal);
    return {
      ...parts,
      close: async () => {
        await parts.close();
        await release();
      },
    };
  } catch (error) {
    await release();
    throw error;
  } finally {
    // `openLayerParts` has already unlinked its file, so the folder is no longer needed.
    await core.disk.discard(folder);
  }
}

export function createExchange(core: StoreCore, openIntake: () => OpenIntake): ImageExchange {
  const { layerStore } = core;
  return {
    openIntake,
    downloadFolder: core.disk.downloads,
    documents: (reference) => readDocuments(core, reference),
    layer: (diffId) => {
      const facts = core.isNeeded(diffId) ? layerStore.facts(diffId) : undefined;
      return facts === undefined ? null : { diffId, tarBytes: facts.tarBytes, blobs: facts.blobs };
    },
    openParts: (diffId, compression, signal) => openParts(core, diffId, compression, signal),
    writeLayer: async (diffId, path, signal) => {
      const { layer, release } = claimLayer(core, diffId);
      try {
        return await assembleLayerToFile(layer, path, signal);
      } finally {
        await release();
      }
    },
    rememberBlob: (diffId, blob) => layerStore.remember(diffId, blob),
    hold: core.hold,
  };
}

/** skep-unpack answers each request with a line that contains a number. */
const MAX_ANSWER_CHARACTERS = 32;

/** Returns a function that sends one request at a time and returns the answer; null when the program has ended. */
function createRequester(program: LayerProgram): (request: string) => Promise<string | null> {
  let rest = '';
  let hasEnded = false;
  let onAnswer: ((answer: string | null) => void) | undefined;
  const end = (): void => {
    hasEnded = true;
    onAnswer?.(null);
  };
  program.stdout.setEncoding('utf8').on('data', (text: string) => {
    rest += text;
    const length = rest.indexOf('\n');
    if (length < 0 && rest.length <= MAX_ANSWER_CHARACTERS) return;
    onAnswer?.(rest.slice(0, length));
    rest = rest.slice(length + 1);
  });
  program.ended.then(end, end);
  return (request) =>
    new Promise((resolve) => {
      if (hasEnded) return resolve(null);
      onAnswer = resolve;
      program.stdin.write(request);
    });
}

/** Starts skep-unpack, which appends requested ranges of the layer's tar to an unlinked file, created at `path`. */
export async function openLayerParts(
  layer: RecordedLayer,
  path: string,
  compression: PartCompression,
  signal: AbortSignal,
): Promise<LayerParts> {
  const task = 'read the layer';
  if (signal.aborted) throw abortReason(signal, task);
  const file = await open(path, 'wx+', 0o600);
  await rm(path, { force: true });
  const args = ['--parts', layer.treeFolder, layer.recordFolder];
  if (compression !== 'none') args.push(`--${compression}`);
  const program = startLayerProgram(layer.binaryPath, args, { task, signal, stdin: 'pipe', file: file.fd });
  const sendRequest = createRequester(program);
  const runSerially = createSerialQueue();
  let fileBytes = 0;

  async function makePart(fromByte: number, toByte: number): Promise<PartLocation> {
    const answer = await sendRequest(`${fromByte} ${toByte}\n`);
    const byteLength = Number(answer ?? Number.NaN);
    if (!Number.isSafeInteger(byteLength)) {
      program.stop();
      throw (await program.ended) ?? new SkepError('INTERNAL', `cannot ${task}: skep-unpack ended early`);
    }
    const position = fileBytes;
    fileBytes += byteLength;
    return { position, byteLength };
  }
  return {
    make: (fromByte, toByte) => runSerially(() => makePart(fromByte, toByte)),
    async read(into, position) {
      const { bytesRead } = await file.read(into, 0, into.byteLength, position);
      if (bytesRead !== into.byteLength) throw new SkepError('INTERNAL', 'a part of a layer is incomplete');
    },
    async close() {
      program.stop();
      await program.ended;
      await runSerially(() => file.close());
    },
  };
}
