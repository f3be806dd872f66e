import assert from 'node:assert/strict';
import { createHash, randomBytes } from 'node:crypto';
import type {
  ImageDocuments,
  ImageExchange,
  LayerPart,
} from '../../../../agent/images/store/image-exchange.ts';
import type { ImageIntake, ReceivedImage } from '../../../../agent/images/store/image-intake.ts';
import type { Image } from '../../../../agent/images/store/image-store.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { image } from '../../../samples/image.ts';

export function digestOf(bytes: Uint8Array): string {
  return `sha256:${createHash('sha256').update(bytes).digest('hex')}`;
}

/** An image with the manifest and index of a registry. */
export interface SampleImage {
  readonly documents: ImageDocuments;
  readonly layers: ReadonlyMap<string, Uint8Array>;
  readonly manifestDigest: string;
  readonly indexDigest: string;
}

export function sampleImage(...layerBytes: readonly number[]): SampleImage {
  return imageWithLayers(layerBytes.map((length) => randomBytes(length)));
}

export function imageWithLayers(tars: readonly Uint8Array[]): SampleImage {
  const layers = new Map(tars.map((bytes) => [digestOf(bytes), bytes]));
  const encode = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));
  const diffIds = [...layers.keys()];
  const documentBytes = encode({
    architecture: 'amd64',
    os: 'linux',
    rootfs: { type: 'layers', diff_ids: diffIds },
  });
  const id = digestOf(documentBytes);
  const manifest = encode({ schemaVersion: 2, config: { digest: id }, layers: [] });
  const manifestDigest = digestOf(manifest);
  const index = encode({ schemaVersion: 2, manifests: [{ digest: manifestDigest }] });
  const indexDigest = digestOf(index);
  // The index comes first, so that callers cannot rely on the order.
  const manifests = [index, manifest];
  const digests = [`web@${indexDigest}`];
  return {
    documents: { id, documentBytes, diffIds, manifests, digests },
    layers,
    manifestDigest,
    indexDigest,
  };
}

export interface MemoryExchange extends ImageExchange {
  readonly images: { readonly inspect: (reference: string) => Image };
  /** The images that were added. */
  readonly received: readonly ReceivedImage[];
  readonly abandoned: () => number;
  readonly layers: Map<string, Uint8Array>;
  /** The parts that were read, with their layer. */
  readonly reads: string[];
  /** The layers that were opened and closed. */
  readonly opened: string[];
  readonly closed: string[];
  add(image: SampleImage): void;
  /** Called before each part is read. Can change its data, wait, or throw. */
  onRead: (bytes: Uint8Array, part: LayerPart) => Promise<Uint8Array>;
}

/** Creates an image store in memory, which checks the digest of added layers. */
export function memoryExchange(): MemoryExchange {
  const layers = new Map<string, Uint8Array>();
  const documents = new Map<string, ImageDocuments>();
  const received: ReceivedImage[] = [];
  let abandoned = 0;

  function openIntake(): ImageIntake {
    const staged = new Map<string, Uint8Array>();
    return {
      missing: (diffIds) => diffIds.filter((diffId) => !layers.has(diffId)),
      async add({ diffId, content }, onBytes, signal) {
        if (content.kind === 'file') throw new SkepError('UNIMPLEMENTED', 'only streams come here');
        const chunks: Uint8Array[] = [];
        for await (const chunk of content.bytes) {
          signal.throwIfAborted();
          chunks.push(Uint8Array.from(chunk));
          onBytes(chunk.byteLength);
        }
        const bytes = Buffer.concat(chunks);
        if (digestOf(bytes) !== diffId) throw new SkepError('DATA_LOSS', 'the layer has another digest');
        staged.set(diffId, bytes);
      },
      async finish(image) {
        for (const [diffId, bytes] of staged) layers.set(diffId, bytes);
        received.push(image);
        return imageOf(digestOf(image.documentBytes), image);
      },
      async abandon() {
        abandoned++;
      },
    };
  }
  const exchange: MemoryExchange = {
    openIntake,
    downloadFolder: '/nonexistent',
    images: { inspect: (id) => imageOf(id) },
    received,
    abandoned: () => abandoned,
    layers,
    reads: [],
    opened: [],
    closed: [],
    onRead: async (bytes) => bytes,
    add(image) {
      for (const [diffId, bytes] of image.layers) layers.set(diffId, bytes);
      for (const name of [image.documents.id, image.manifestDigest, image.indexDigest, 'web:1'])
        documents.set(name, image.documents);
    },
    async documents(reference) {
      const found = documents.get(reference);
      if (found === undefined) throw new SkepError('NOT_FOUND', `no image ${reference}`);
      return found;
    },
    layer(diffId) {
      const bytes = layers.get(diffId);
      return bytes === undefined ? null : { diffId, tarBytes: bytes.byteLength, blobs: [] };
    },
    async openParts(diffId, compression) {
      exchange.opened.push(diffId);
      let made = Buffer.alloc(0);
      return {
        async make(fromByte, toByte) {
          exchange.reads.push(`${diffId} ${fromByte}`);
          const part = { fromByte, toByte, compression };
          const bytes = await exchange.onRead(
            (layers.get(diffId) ?? new Uint8Array()).slice(fromByte, toByte),
            part,
          );
          const position = made.length;
          made = Buffer.concat([made, bytes]);
          return { position, byteLength: bytes.byteLength };
        },
        read: async (into, position) => {
          assert.equal(made.copy(into, 0, position), into.byteLength);
        },
        close: async () => void exchange.closed.push(diffId),
      };
    },
    writeLayer: async () => ({ digest: '', sizeBytes: 0 }),
    rememberBlob: async () => undefined,
    hold: () => () => undefined,
  };
  return exchange;
}

function imageOf(id: string, received?: ReceivedImage): Image {
  const { references = ['web:1'], digests = [] } = received ?? {};
  return image({ id, references, digests, localReferences: ['web:1'] });
}
