// The few files of a repository of restic that are needed to give it another key.

import { invalidArgument } from '../errors.ts';
import { digestOf } from '../images/digest.ts';

export interface RepositoryFile {
  readonly kind: 'config' | 'keys' | 'snapshots';
  readonly data: Uint8Array;
}

/** Restic tries no more keys than this. */
export const MAX_FILES_OF_KIND = 20;
export const MAX_FILE_BYTES = 16 * 1024;

/** Returns the place of a file in its repository, where all but the configuration are named by their hash. */
export function pathOf({ kind, data }: RepositoryFile): string {
  if (kind === 'config') return kind;
  return `${kind === 'keys' ? 'keys' : 'snapshots'}/${digestOf(data).slice('sha256:'.length)}`;
}

/** Throws if files from another node would take too much memory or time to open. */
export function requireBoundedFiles(files: readonly RepositoryFile[]): void {
  const isBounded = ({ data }: RepositoryFile): boolean => data.length <= MAX_FILE_BYTES;
  if (files.length <= 2 * MAX_FILES_OF_KIND + 1 && files.every(isBounded)) return;
  throw invalidArgument('the key files of the backups are too many, or too large');
}
