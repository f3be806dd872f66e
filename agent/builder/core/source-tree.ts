import { SkepError } from '../../../lib/errors.ts';
import { type IgnorePatterns, isIgnored } from '../../../lib/text/path-pattern.ts';
import { decodeNames } from './file-name.ts';

export interface SourceEntry {
  /** Relative to the root of the source; empty for the root. */
  readonly path: string;
  /** Where the file really is. Differs from `path` if the entry was reached through a symbolic link. */
  readonly realPath: string;
  readonly kind: 'file' | 'folder' | 'link' | 'other';
  /** The twelve bits of chmod. */
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
  readonly sizeBytes: number;
  /** The target of a link; otherwise empty. */
  readonly target: string;
}

const KINDS: Readonly<Record<string, SourceEntry['kind']>> = { f: 'file', d: 'folder', l: 'link' };
const FIELDS_PER_ENTRY = 3;
/** The kernel's limit for the links in one path. */
const MAX_LINKS = 40;

/** Parses the native helper's list of files (build.h), sorted by path. Throws INTERNAL for invalid data. */
export function parseListing(bytes: Buffer): readonly SourceEntry[] {
  const fields = decodeNames(bytes).split('\0');
  const entries: SourceEntry[] = [];
  for (let at = 0; at + FIELDS_PER_ENTRY <= fields.length; at += FIELDS_PER_ENTRY) {
    const [facts = '', path = '', target = ''] = fields.slice(at, at + FIELDS_PER_ENTRY);
    const [type = '', mode = '', uid = '', gid = '', size = ''] = facts.split(' ');
    if (!path.startsWith('/')) {
      const shown = JSON.stringify(path.slice(0, 100));
      throw new SkepError('INTERNAL', `invalid path ${shown} in the native helper's list of files`);
    }
    entries.push({
      path: path.slice(1),
      realPath: path.slice(1),
      kind: KINDS[type] ?? 'other',
      mode: Number.parseInt(mode, 8),
      uid: Number(uid),
      gid: Number(gid),
      sizeBytes: Number(size),
      target,
    });
  }
  return entries.sort(byPath);
}

export function byPath(left: { readonly path: string }, right: { readonly path: string }): number {
  if (left.path === right.path) return 0;
  return left.path < right.path ? -1 : 1;
}

function namesOf(path: string): string[] {
  return path.split('/').filter((name) => name !== '' && name !== '.');
}

/** Resolves the links in a path within the tree. Returns null when the path does not exist or its links form a cycle. */
export function followPath(tree: ReadonlyMap<string, SourceEntry>, path: string): SourceEntry | null {
  const rest = namesOf(path);
  let reached: string[] = [];
  for (let links = 0; rest.length > 0;) {
    const name = rest.shift() ?? '';
    if (name === '..') {
      reached.pop();
      continue;
    }
    const entry = tree.get([...reached, name].join('/'));
    if (entry === undefined) return null;
    if (entry.kind !== 'link') {
      reached.push(name);
      continue;
    }
    links++;
    if (links > MAX_LINKS) return null;
    if (entry.target.startsWith('/')) reached = [];
    rest.unshift(...namesOf(entry.target));
  }
  return tree.get(reached.join('/')) ?? null;
}

export interface SourceMatch {
  readonly path: string;
  /** The part of the path before `/./`, which `--parents` strips. Absent = none. */
  readonly pivot?: string;
  /** The entry at `path` and everything below it. If `path` is a link, these are the entries of its target. */
  readonly entries: readonly SourceEntry[];
}

/** Removes ignored entries; the patterns are relative to the root of the source. */
export function withoutIgnored(match: SourceMatch, ignored: IgnorePatterns): SourceMatch {
  return { ...match, entries: match.entries.filter(({ path }) => !isIgnored(ignored, path)) };
}

/** Returns the entry at `from` and everything below it, with `from` in each path replaced by `to`. */
export function subtree(entries: readonly SourceEntry[], from: string, to: string): readonly SourceEntry[] {
  const start = from === '' ? '' : `${from}/`;
  return entries
    .filter(({ path }) => path === from || path.startsWith(start))
    .map((entry) => {
      const below = entry.path === from ? '' : entry.path.slice(start.length);
      return { ...entry, path: [to, below].filter((part) => part !== '').join('/') };
    });
}
