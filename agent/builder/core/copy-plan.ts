import { SkepError } from '../../../lib/errors.ts';
import { folderOf, lastName } from '../../../lib/text/normalize-path.ts';
import { type IgnorePatterns, isIgnored } from '../../../lib/text/path-pattern.ts';
import { changeMode, type ModeChange } from '../../images/dockerfile/mode-change.ts';
import { encodeNames } from './file-name.ts';
import type { SourceEntry, SourceMatch } from './source-tree.ts';

export interface GatheredEntry {
  readonly source: SourceEntry;
  readonly name: string;
  /** True to replace a link with its target. */
  readonly follows: boolean;
}

export interface CopyBatch {
  readonly folder: string;
  readonly entries: readonly GatheredEntry[];
  /** The file mode for all entries; absent = each entry keeps its mode. */
  readonly mode?: number;
}

export interface CopySettings {
  /** Absolute; a folder when it ends with a slash. */
  readonly destination: string;
  /** True when the destination is an existing folder. */
  readonly isFolder: boolean;
  readonly keepsParents: boolean;
  readonly exclude: IgnorePatterns;
  readonly modeChange?: ModeChange | undefined;
}

export type CopyFilter = Pick<CopySettings, 'keepsParents' | 'exclude'>;

function withoutExtraSlashes(path: string): string {
  const plain = path.replace(/\/+/g, '/');
  return plain.length > 1 && plain.endsWith('/') ? plain.slice(0, -1) : plain;
}

/** Reports whether a match is a folder, whose content is copied without the folder itself. */
export function isFolderMatch({ path, entries }: SourceMatch): boolean {
  return entries.find((entry) => entry.path === path)?.kind === 'folder';
}

function relativeTo(folder: string, path: string): string {
  return folder === '' ? path : path.slice(folder.length + 1);
}

/**
 * Reports whether `--exclude` matches a path. As in BuildKit, the patterns are relative to the copied folder, or with
 * `--parents` to the part of the source before `/./`. Without `--parents`, a source file is matched by its name.
 */
export function isExcluded(match: SourceMatch, path: string, { keepsParents, exclude }: CopyFilter): boolean {
  if (exclude.rules.length === 0) return false;
  const source = path === match.path ? folderOf(path) : match.path;
  return isIgnored(exclude, relativeTo(keepsParents ? (match.pivot ?? '') : source, path));
}

/** Returns the entries of a match that are not excluded. Without `--parents`, a matched folder is never excluded. */
export function includedEntries(match: SourceMatch, filter: CopyFilter): readonly SourceEntry[] {
  const isRoot = isFolderMatch(match) && !filter.keepsParents;
  return match.entries.filter(
    ({ path }) => (isRoot && path === match.path) || !isExcluded(match, path, filter),
  );
}

function folderBatch(match: SourceMatch, settings: CopySettings): readonly CopyBatch[] {
  const entries = includedEntries(match, settings)
    .filter(({ path }) => path !== match.path)
    .map((source) => ({ source, name: relativeTo(match.path, source.path), follows: false }));
  return [{ folder: withoutExtraSlashes(settings.destination), entries }];
}

/** Plans a copy with `--parents`. All entries share one batch, because a monorepo can have many package folders. */
function batchWithParents(match: SourceMatch, settings: CopySettings): readonly CopyBatch[] {
  const follows = !isFolderMatch(match);
  const entries = includedEntries(match, settings)
    .map((source) => ({ source, name: relativeTo(match.pivot ?? '', source.path), follows }))
    .filter(({ name }) => name !== '');
  return entries.length === 0 ? [] : [{ folder: withoutExtraSlashes(settings.destination), entries }];
}

function fileBatch(match: SourceMatch, settings: CopySettings, isOnlySource: boolean): readonly CopyBatch[] {
  const { destination, isFolder } = settings;
  const [source] = match.entries;
  if (source === undefined || isExcluded(match, match.path, settings)) return [];
  const target = withoutExtraSlashes(destination);
  if (destination.endsWith('/') || isFolder || !isOnlySource)
    return [{ folder: target, entries: [{ source, name: lastName(match.path), follows: true }] }];
  return [{ folder: folderOf(target) || '/', entries: [{ source, name: lastName(target), follows: true }] }];
}

function batchesOf(match: SourceMatch, settings: CopySettings, isOnlySource: boolean): readonly CopyBatch[] {
  if (match.entries[0]?.kind === 'other' && match.entries[0].path === match.path) {
    throw new SkepError('FAILED_PRECONDITION', `cannot copy ${match.path}: it is not a file, folder or link`);
  }
  if (settings.keepsParents) return batchWithParents(match, settings);
  return isFolderMatch(match) ? folderBatch(match, settings) : fileBatch(match, settings, isOnlySource);
}

/** Returns a batch for each resulting mode, because a mode applies to a whole archive. */
function splitByMode({ folder, entries }: CopyBatch, change: ModeChange): readonly CopyBatch[] {
  const modes = Map.groupBy(entries, ({ source }) =>
    changeMode(change, source.mode, source.kind === 'folder'),
  );
  if (modes.size === 0) return [{ folder, entries }];
  return [...modes].map(([mode, entriesOfMode]) => ({ folder, entries: entriesOfMode, mode }));
}

/**
 * Plans where the sources go, by Docker's rules for COPY: the content of a folder goes into the destination; a file
 * becomes the destination, unless that is a folder, ends with a slash, or there are several sources. The order is kept.
 * A batch without entries creates its folder.
 */
export function planCopy(matches: readonly SourceMatch[], settings: CopySettings): readonly CopyBatch[] {
  const byFolder = new Map<string, GatheredEntry[]>();
  for (const match of matches) {
    for (const { folder, entries } of batchesOf(match, settings, matches.length === 1)) {
      const group = byFolder.get(folder) ?? [];
      for (const entry of entries) group.push(entry);
      byFolder.set(folder, group);
    }
  }
  const batches = [...byFolder].map(([folder, entries]) => ({ folder, entries }));
  const { modeChange } = settings;
  return modeChange === undefined ? batches : batches.flatMap((batch) => splitByMode(batch, modeChange));
}

/** Encodes the entries as input for the native helper's `gather` command (pack.h). */
export function gatherList(entries: readonly GatheredEntry[]): Buffer {
  const lines = entries
    .filter(({ source }) => source.kind !== 'other')
    .map(({ source, name, follows }) => `${follows ? 'f' : 'k'}/${source.realPath}\0${name}\0`);
  return encodeNames(lines.join(''));
}
