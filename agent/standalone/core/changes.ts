import { folderOf } from '../../../lib/text/normalize-path.ts';
import type { FileChange } from '../../../proto/messages.ts';

/** A change reported by the native helper; `list_changes` in unpack/container_files.c describes the letters. */
interface ReportedChange {
  readonly letter: string;
  readonly path: string;
}

const KINDS: Readonly<Record<string, FileChange['kind']>> = {
  A: 'added',
  E: 'added',
  F: 'added',
  C: 'changed',
  M: 'changed',
  T: 'changed',
  D: 'deleted',
};

function parse(bytes: Uint8Array): readonly ReportedChange[] {
  return new TextDecoder()
    .decode(bytes)
    .split('\0')
    .filter((entry) => entry !== '')
    .map((entry) => ({ letter: entry.charAt(0), path: entry.slice(1) }));
}

function* foldersAbove(path: string): Generator<string> {
  for (let folder = folderOf(path); folder !== ''; folder = folderOf(folder)) yield folder;
}

/**
 * Returns the paths that a container has changed and their parent folders, sorted, like `docker diff`. Starting a
 * container creates missing mount points and their parent folders. These count as changes only if the container has
 * created something in them. `mountPoints` have no leading slash.
 */
export function readChanges(bytes: Uint8Array, mountPoints: readonly string[]): readonly FileChange[] {
  const parsed = parse(bytes);
  const mountPaths = new Set(mountPoints.map((path) => `/${path}`));
  const aboveMounts = new Set([...mountPaths].flatMap((path) => [...foldersAbove(path)]));
  // A start can only add empty files (E), add folders (F), and change the times of folders (T).
  const mayBeFromStart = ({ letter, path }: ReportedChange): boolean =>
    (mountPaths.has(path) && /[EFT]/.test(letter)) || (aboveMounts.has(path) && /[FT]/.test(letter));
  const realChanges = parsed.filter((change) => !mayBeFromStart(change));
  const kinds = new Map<string, FileChange['kind']>();
  for (const { path } of realChanges) for (const folder of foldersAbove(path)) kinds.set(folder, 'changed');
  for (const change of parsed) {
    const { letter, path } = change;
    // A path that a start may have created counts only if the container changed something below it.
    if (!mayBeFromStart(change) || kinds.has(path)) kinds.set(path, KINDS[letter] ?? 'changed');
  }
  return [...kinds]
    .map(([path, kind]) => ({ kind, path }))
    .sort((left, right) => (left.path < right.path ? -1 : 1));
}
