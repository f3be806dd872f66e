import { randomBytes } from 'node:crypto';
import { type FileHandle, link, lstat, open, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { SkepError } from '../../../lib/errors.ts';
import { syncFolder, writeFully } from '../../../platform/files.ts';

const FILE_MODE = 0o600;

function alreadyExists(path: string): SkepError {
  return new SkepError('ALREADY_EXISTS', `the file ${path} already exists`, {
    help: 'choose another name, or overwrite it with --force',
  });
}

/** Throws ALREADY_EXISTS when the file exists. */
export async function requireNewFile(path: string): Promise<void> {
  const found = await lstat(path).then(
    () => true,
    () => false,
  );
  if (found) throw alreadyExists(path);
}

async function writeParts(file: FileHandle, parts: AsyncIterable<Uint8Array>): Promise<void> {
  let position = 0;
  for await (const part of parts) {
    await writeFully(file, part, position);
    position += part.length;
  }
  await file.sync();
}

/** Gives a complete file its final name. Without `overwrite`, this fails when another file has the name. */
async function publish(temporary: string, path: string, overwrite: boolean): Promise<void> {
  if (overwrite) return rename(temporary, path);
  try {
    await link(temporary, path);
  } catch (thrown) {
    const { code } = thrown as NodeJS.ErrnoException;
    if (code === 'EEXIST') throw alreadyExists(path);
    // Some file systems, such as FAT, have no hard links. There, check that the name is free, then rename.
    if (code !== 'EPERM' && code !== 'EOPNOTSUPP' && code !== 'ENOTSUP') throw thrown;
    await requireNewFile(path);
    return rename(temporary, path);
  }
  await rm(temporary);
}

/**
 * Writes and syncs a file that only its owner can read. After a failure, an existing file is unchanged and no temporary
 * file remains. Throws RESOURCE_EXHAUSTED or FAILED_PRECONDITION for disk errors, and ALREADY_EXISTS for an existing
 * file without `overwrite`. A SkepError from `parts` is rethrown.
 */
export async function writeFileAtomically(
  path: string,
  parts: AsyncIterable<Uint8Array>,
  options: { readonly overwrite: boolean },
): Promise<void> {
  const temporary = `${path}.${randomBytes(6).toString('hex')}.part`;
  try {
    const file = await open(temporary, 'wx', FILE_MODE);
    try {
      await writeParts(file, parts);
    } finally {
      await file.close();
    }
    await publish(temporary, path, options.overwrite);
    await syncFolder(dirname(path));
  } catch (thrown) {
    // This fails too if the folder is the cause.
    await rm(temporary, { force: true }).catch(() => undefined);
    if (thrown instanceof SkepError) throw thrown;
    const isFull = ['ENOSPC', 'EDQUOT', 'EFBIG'].includes((thrown as NodeJS.ErrnoException).code ?? '');
    throw new SkepError(isFull ? 'RESOURCE_EXHAUSTED' : 'FAILED_PRECONDITION', `cannot write ${path}`, {
      cause: thrown,
      help: 'nothing was saved',
    });
  }
}
