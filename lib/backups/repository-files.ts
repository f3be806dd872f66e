// The few files of a repository of restic that are needed to give it another key.

import { invalidArgument, tryOr } from '../errors.ts';
import { digestOf } from '../images/digest.ts';

export interface RepositoryFile {
  readonly kind: 'config' | 'keys' | 'snapshots';
  readonly data: Uint8Array;
}

/** Restic tries no more keys than this. */
export const MAX_FILES_OF_KIND = 20;
export const MAX_FILE_BYTES = 16 * 1024;
/** The product of the parameters of scrypt. Restic chooses about a quarter of this on a fast machine. */
const MAX_KEY_COST = 2 ** 24;
/** Scrypt needs 128 bytes for each. */
const MAX_KEY_BLOCKS = 2 ** 21;

/** Returns the place of a file in its repository, where all but the configuration are named by their hash. */
export function pathOf({ kind, data }: RepositoryFile): string {
  if (kind === 'config') return kind;
  return `${kind === 'keys' ? 'keys' : 'snapshots'}/${digestOf(data).slice('sha256:'.length)}`;
}

function isAffordableKey(data: Uint8Array): boolean {
  const text = new TextDecoder().decode(data);
  const fields = tryOr((): readonly [string, unknown][] => Object.entries(JSON.parse(text)), []);
  // Restic reads the names in either case.
  const largest = (wanted: string): number =>
    Math.max(
      1,
      ...fields.flatMap(([name, value]) => (name.toLowerCase() === wanted ? Number(value) || NaN : [])),
    );
  const blocks = largest('n') * largest('r');
  return blocks <= MAX_KEY_BLOCKS && blocks * largest('p') <= MAX_KEY_COST;
}

/** Throws if files from another node would take too much memory or time to open. */
export function requireBoundedFiles(files: readonly RepositoryFile[]): void {
  const isBounded = ({ kind, data }: RepositoryFile): boolean =>
    data.length <= MAX_FILE_BYTES && (kind !== 'keys' || isAffordableKey(data));
  if (files.length <= 2 * MAX_FILES_OF_KIND + 1 && files.every(isBounded)) return;
  throw invalidArgument('the key files of the backups are too many, or too costly to open');
}
