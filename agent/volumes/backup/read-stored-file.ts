import { resolve } from 'node:path';
import { PassThrough } from 'node:stream';
import { ensureError, notFound } from '../../../lib/errors.ts';
import type { StoredFileOrder, StoredFilePiece } from '../../../proto/backup-messages.ts';
import { type CopyContext, currentVolumeIn } from './copy-context.ts';
import { shortId } from './core/stored-backups.ts';
import { withSnapshots } from './make-backup.ts';
import { chooseBackup } from './restore-volume.ts';

/** Sends a file of a backup, or a tar archive of a folder, without a copy on the node. */
export async function* readStoredFile(
  context: CopyContext,
  { storage, backupId, path: requested }: StoredFileOrder,
  signal: AbortSignal,
): AsyncGenerator<StoredFilePiece> {
  const path = resolve('/', requested);
  const current = currentVolumeIn(context, storage);
  const found = await withSnapshots(context, storage, signal, async (snapshots, repository) => {
    const { chosen, warning } = await chooseBackup(repository, snapshots, { storage, backupId, current });
    const type = await repository.typeOf(chosen.id, path);
    if (type === 'file' || type === 'dir')
      return { backupId: chosen.id, isFolder: type === 'dir', ...(warning && { warning }) };
    throw notFound(`backup ${shortId(chosen.id)} has no file or folder ${JSON.stringify(requested)}`, {
      help: 'paths begin at the top of the volume, not of the container, and do not follow links',
    });
  });
  yield { ...found, data: new Uint8Array() };
  const output = new PassThrough();
  const end = new AbortController();
  const dumping = context.programs
    .withRepository(storage, AbortSignal.any([signal, end.signal]), (repository) =>
      repository.dump(found.backupId, path, output),
    )
    .then(
      () => output.end(),
      (thrown: unknown) => output.destroy(ensureError(thrown)),
    );
  try {
    for await (const data of output) yield { data };
  } finally {
    end.abort();
    await dumping;
  }
}
