// What a node does for a backup of the whole swarm, apart from copying volumes. The leader decides everything.

import { createReadStream, createWriteStream } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { invalidArgument, SkepError, systemCodeOf } from '../../../lib/errors.ts';
import type { ImageOrder, PrepareOrder, SavedPiece } from '../../../proto/backup-messages.ts';
import type { Handlers } from '../../../proto/method.ts';
import type { swarmCopiesMethods } from '../../../proto/services.ts';
import type { ImageStore } from '../../images/store/image-store.ts';
import { type CopyCall, type CopyContext, type CopyResult, withProgress } from './copy-context.ts';
import { unsharedStorageError } from './core/stored-backups.ts';
import { pairKeys } from './pair-keys.ts';

export type SavedImages = Pick<ImageStore, 'list' | 'save' | 'load' | 'tag'>;

const IMAGE_FILE = 'image.tar';
const SNAPSHOTS_PER_MESSAGE = 100;

async function prepareRepository(
  { programs }: CopyContext,
  { storage, nodeKey, checks, readsStorage, adopts = false }: PrepareOrder,
  { signal }: CopyCall,
): Promise<CopyResult> {
  if (nodeKey !== '') await pairKeys(programs, { storage, nodeKey, adopts }, signal);
  await programs.withRepository(storage, signal, async (repository) => {
    if (nodeKey === '' && !(await repository.exists())) await repository.create();
    else if (checks) await repository.check(readsStorage);
  });
  return {};
}

async function saveFiles(
  { programs }: CopyContext,
  requests: AsyncIterable<SavedPiece>,
  { signal }: CopyCall,
): Promise<CopyResult> {
  const iterator = requests[Symbol.asyncIterator]();
  const first = await iterator.next();
  if (first.done === true || first.value.storage === undefined)
    throw invalidArgument('no storage was specified');
  async function* pieces(): AsyncGenerator<SavedPiece> {
    for await (const piece of { [Symbol.asyncIterator]: () => iterator }) {
      if (!/^\w[\w.]*$/.test(piece.name)) throw invalidArgument(`invalid file name "${piece.name}"`);
      yield piece;
    }
  }
  const { storage, tags } = first.value;
  const { id } = await programs.withRepository(storage, signal, (repository) =>
    repository.saveFiles(pieces(), tags),
  );
  return { backupId: id };
}

/** The archive is a file first, because restic would take a stream that ends early for a complete one. */
function backUpImage(
  { programs, volumes, nodeName }: CopyContext,
  images: SavedImages,
  { storage, imageId, tags }: ImageOrder,
  { signal, reportProgress }: CopyCall,
): Promise<CopyResult> {
  return programs.withRepository(storage, signal, async (repository) => {
    if (!(await repository.exists())) throw unsharedStorageError(storage, nodeName);
    let result: CopyResult = {};
    await volumes.withTemporary(async (temporary) => {
      const folder = join(temporary, 'data');
      await mkdir(folder);
      const file = createWriteStream(join(folder, IMAGE_FILE), { mode: 0o600 });
      await pipeline(copied(images.save([imageId], signal)), file).catch((cause: unknown) => {
        if (systemCodeOf(cause) !== 'ENOSPC') throw cause;
        const help = 'the node needs free space for a copy of the image';
        throw new SkepError('RESOURCE_EXHAUSTED', `the disk of ${nodeName} is full`, { help, cause });
      });
      const onProgress = (copiedBytes: number, totalBytes: number) =>
        reportProgress({ copiedBytes, totalBytes });
      const { id, totalBytes } = await repository.save({
        folder,
        tags,
        readsAll: true,
        mayMissFiles: false,
        onProgress,
      });
      result = { backupId: id, totalBytes };
    });
    return result;
  });
}

/** The store may reuse the buffer of a chunk while a stream still has to write it. */
async function* copied(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) yield Buffer.from(chunk);
}

async function restoreImage(
  { programs, volumes }: CopyContext,
  images: SavedImages,
  { storage, imageId, snapshotId, names, verify }: ImageOrder,
  { signal }: CopyCall,
): Promise<CopyResult> {
  const isHere = (): boolean => images.list().some(({ id }) => id === imageId);
  if (verify || !isHere()) {
    await volumes.withTemporary(async (temporary) => {
      await programs.withRepository(storage, signal, (repository) =>
        repository.restore(snapshotId, temporary, verify),
      );
      if (!verify) await images.load(createReadStream(join(temporary, 'data', IMAGE_FILE)));
    });
  }
  if (verify) return {};
  if (!isHere()) throw new SkepError('DATA_LOSS', `the backup has another image in place of ${imageId}`);
  for (const name of names) await images.tag(imageId, name);
  return {};
}

export function swarmCopies(context: CopyContext, images: SavedImages): Handlers<typeof swarmCopiesMethods> {
  const { programs } = context;
  return {
    prepareRepository: (order, call) =>
      withProgress(context, call, (run) => prepareRepository(context, order, run)),
    async *listRepository(storage, { signal }) {
      const found = await programs.withRepository(storage, signal, async (repository) =>
        (await repository.exists()) ? repository.snapshots() : undefined,
      );
      if (found === undefined) return;
      for (let at = 0; at === 0 || at < found.length; at += SNAPSHOTS_PER_MESSAGE) {
        yield { snapshots: found.slice(at, at + SNAPSHOTS_PER_MESSAGE) };
      }
    },
    forgetSnapshots: ({ storage, ids }, call) =>
      withProgress(context, call, ({ signal }) =>
        programs.withRepository(storage, signal, async (repository) => {
          await repository.forget(ids);
          await repository.prune();
          return {};
        }),
      ),
    saveFiles: (requests, call) => withProgress(context, call, (run) => saveFiles(context, requests, run)),
    async *readSavedFile({ storage, snapshotId, name }, { signal }) {
      const pieces = await programs.withRepository(storage, signal, (repository) =>
        repository.readFile(snapshotId, name),
      );
      for (const data of pieces) yield { tags: [], name, data };
    },
    backUpImage: (order, call) =>
      withProgress(context, call, (run) => backUpImage(context, images, order, run)),
    restoreImage: (order, call) =>
      withProgress(context, call, (run) => restoreImage(context, images, order, run)),
  };
}
