import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { gunzipSync, gzipSync } from 'node:zlib';
import { parseImageDocument } from '../../../../agent/images/store/image-config.ts';
import type {
  ImageDocuments,
  ImageExchange,
  KnownBlob,
} from '../../../../agent/images/store/image-exchange.ts';
import type { ImageIntake, LayerBlob, ReceivedImage } from '../../../../agent/images/store/image-intake.ts';
import type { Image } from '../../../../agent/images/store/image-store.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { image } from '../../../samples/image.ts';
import { sha256 } from '../store/tar-writer.ts';

const run = promisify(execFile);

export interface TestExchange {
  readonly exchange: ImageExchange;
  /** Returns whether the store contains a layer. */
  holds(diffId: string): boolean;
  /** Returns the file names in the download folder. */
  downloads(): readonly string[];
  received(reference: string): ReceivedImage | undefined;
  close(): void;
}

interface Stored extends ImageDocuments {
  readonly received: ReceivedImage;
}

async function uncompressed(blob: LayerBlob): Promise<Buffer> {
  const { content } = blob;
  if (content.kind === 'stream') return gunzipSync(await buffer(content.bytes));
  const bytes = readFileSync(content.path);
  if (bytes[0] === 0x1f) return gunzipSync(bytes);
  if (bytes[0] !== 0x28) return bytes;
  const { stdout } = await run('zstd', ['-dc', content.path], {
    encoding: 'buffer',
    maxBuffer: 1 << 28,
  });
  return stdout;
}

function imageOf(id: string, received: ReceivedImage): Image {
  const document = parseImageDocument(received.documentBytes);
  const { architecture, os, config, layers } = document;
  const { references, digests } = received;
  return image({ id, references, architecture, os, config, layers, digests });
}

/** Creates a folder with a tar for each layer. */
function createFolders(folder: string) {
  const layers = join(folder, 'layers');
  const downloadFolder = join(folder, 'downloads');
  mkdirSync(layers);
  mkdirSync(downloadFolder);
  const pathOf = (diffId: string) => join(layers, `${diffId.slice(7)}.tar`);
  return { layers, downloadFolder, pathOf };
}

function openIntake(folders: ReturnType<typeof createFolders>, images: Map<string, Stored>): ImageIntake {
  const { pathOf } = folders;
  const added = new Map<string, Buffer>();
  return {
    missing: (diffIds) => diffIds.filter((diffId) => !existsSync(pathOf(diffId))),
    async add(blob, onBytes, signal) {
      const tar = await uncompressed(blob);
      signal.throwIfAborted();
      const digest = `sha256:${createHash('sha256').update(tar).digest('hex')}`;
      if (digest !== blob.diffId)
        throw new SkepError('DATA_LOSS', `a layer is ${digest}, not ${blob.diffId}`);
      onBytes(blob.descriptor?.sizeBytes ?? 0);
      if (blob.content.kind === 'file') rmSync(blob.content.path);
      added.set(blob.diffId, tar);
    },
    async finish(received) {
      for (const [diffId, tar] of added) writeFileSync(pathOf(diffId), tar);
      const { documentBytes, manifests, digests } = received;
      const id = sha256(documentBytes);
      const diffIds = parseImageDocument(documentBytes).layers;
      images.set(id, { id, documentBytes, diffIds, manifests, digests, received });
      return imageOf(id, received);
    },
    abandon: async () => added.clear(),
  };
}

/** Creates a small image store for tests of pull and push, which keeps layers as tars and checks their digests. */
export function createTestExchange(): TestExchange {
  const folder = makeFolder();
  const folders = createFolders(folder);
  const { pathOf, downloadFolder } = folders;
  const images = new Map<string, Stored>();
  const known = new Map<string, KnownBlob[]>();
  const find = (reference: string) =>
    images.get(reference) ??
    [...images.values()].find(({ received }) => received.references.includes(reference));
  const found = (reference: string) => {
    const image = find(reference);
    if (image === undefined) throw new SkepError('NOT_FOUND', `no image ${reference}`);
    return image;
  };
  const exchange: ImageExchange = {
    openIntake: () => openIntake(folders, images),
    downloadFolder,
    documents: async (reference) => found(reference),
    layer: (diffId) =>
      existsSync(pathOf(diffId))
        ? { diffId, tarBytes: readFileSync(pathOf(diffId)).length, blobs: known.get(diffId) ?? [] }
        : null,
    openParts: () => {
      throw new Error('not asked for by pull and push');
    },
    async writeLayer(diffId, path) {
      const bytes = gzipSync(readFileSync(pathOf(diffId)));
      writeFileSync(path, bytes);
      return { digest: sha256(bytes), sizeBytes: bytes.length };
    },
    async rememberBlob(diffId, blob) {
      known.set(diffId, [...(known.get(diffId) ?? []), blob]);
    },
    hold: () => () => {},
  };
  return {
    exchange,
    holds: (diffId) => existsSync(pathOf(diffId)),
    downloads: () => readdirSync(downloadFolder),
    received: (reference) => find(reference)?.received,
    close: () => rmSync(folder, { recursive: true, force: true }),
  };
}
