import type { StoreObject } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { formatOfObjects, objectsOf } from '../store/core/indexes.ts';
import { decodePart, encodeParts } from '../store/replica.ts';
import type { StoreView } from '../store/store.ts';
import {
  type BackupHeader,
  createBackupReader,
  damagedBackup,
  encodeBackup,
  FIRST_VERSION,
} from './core/backup-format.ts';

interface DecodedBackup {
  readonly header: BackupHeader;
  /** Must be read once and to the end, because the hash of the file comes last. */
  readonly parts: AsyncIterable<Uint8Array>;
}

/**
 * Reads the header of a backup, which arrives in chunks of any size. The rest is read when the caller iterates over
 * `parts`. This function and the iteration throw DATA_LOSS for a damaged, truncated or invalid backup, and
 * FAILED_PRECONDITION for a backup from a newer version of Skep.
 */
export async function decodeBackup(chunks: AsyncIterable<Uint8Array>): Promise<DecodedBackup> {
  const items = itemsOf(chunks);
  const first = await items.next();
  if (first.done === true || first.value.kind !== 'header') throw damagedBackup('damaged at the beginning');
  return { header: first.value.header, parts: partsOf(items) };
}

async function* itemsOf(chunks: AsyncIterable<Uint8Array>) {
  const reader = createBackupReader();
  for await (const chunk of chunks) yield* reader.push(chunk);
  reader.end();
}

async function* partsOf(items: ReturnType<typeof itemsOf>): AsyncGenerator<Uint8Array, void> {
  for await (const item of items) if (item.kind === 'part') yield item.part;
}

/** Returns a backup whose parts are encoded as they are read. Throws FAILED_PRECONDITION without a cluster. */
export function backupOf(view: StoreView, createdAtMs: number): Iterable<Uint8Array> {
  if (view.cluster === undefined) throw new SkepError('FAILED_PRECONDITION', 'there is no cluster to save');
  // Objects are replaced and never modified, so a list of them is a consistent snapshot.
  const objects = [...objectsOf(view)];
  const header = { clusterId: view.cluster.id, createdAtMs, index: view.index, objects: objects.length };
  return encodeBackup(header, encodeParts(objects), Math.max(FIRST_VERSION, formatOfObjects(view)));
}

/** Returns a backup's objects, in order. Throws like `parts`, and DATA_LOSS when they contradict the header. */
export async function objectsOfBackup({ header, parts }: DecodedBackup): Promise<readonly StoreObject[]> {
  const objects: StoreObject[] = [];
  for await (const part of parts) {
    objects.push(...readPart(part));
  }
  if (objects.length !== header.objects) {
    throw damagedBackup(`damaged: it has ${objects.length} of ${header.objects} objects`);
  }
  const clusters = objects.filter(({ kind }) => kind === 'cluster');
  if (clusters.length !== 1 || clusters[0]?.id !== header.clusterId) {
    throw damagedBackup('damaged: it does not contain its cluster');
  }
  return objects;
}

function readPart(part: Uint8Array): readonly StoreObject[] {
  try {
    return decodePart(part);
  } catch (cause) {
    throw new SkepError('DATA_LOSS', 'cannot read a part of the backup', {
      help: 'restore it with the version of Skep that wrote it',
      cause,
    });
  }
}
