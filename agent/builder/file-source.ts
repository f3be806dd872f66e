import { createHash } from 'node:crypto';
import { ensureError, hasCode, SkepError } from '../../lib/errors.ts';
import { planOverlay } from '../containers/executor/core/mount-plan.ts';
import { hasWildcards, matchingPaths } from '../images/dockerfile/glob.ts';
import { type BuildContext, readAll } from './build-context.ts';
import type { BuildSession } from './build-session.ts';
import { type CopyFilter, gatherList, includedEntries } from './core/copy-plan.ts';
import { pathArgument } from './core/file-name.ts';
import { followPath, parseListing, type SourceEntry, type SourceMatch, subtree } from './core/source-tree.ts';

/** A source of files for COPY, ADD and mounts: the context, a stage or an image. */
export interface FileSource {
  view(): Promise<FileView>;
  /** Returns the matching files. Throws NOT_FOUND if a literal path is missing. */
  matches(patterns: readonly string[], syntax: SourceSyntax): Promise<readonly SourceMatch[]>;
  /** Returns a digest of the matching files, without their times. */
  digest(patterns: readonly string[], syntax: SourceSyntax, filter: CopyFilter): Promise<string>;
}

/** The sources of COPY have `wildcards`, which are `deep` with `--parents`. Those of mounts are `literal`. */
export type SourceSyntax = 'literal' | 'wildcards' | 'deep';

export function syntaxOfCopy({ keepsParents }: Pick<CopyFilter, 'keepsParents'>): SourceSyntax {
  return keepsParents ? 'deep' : 'wildcards';
}

function isPattern(source: string, syntax: SourceSyntax): boolean {
  return syntax !== 'literal' && hasWildcards(source);
}

function normalizePattern(pattern: string): string {
  return pattern
    .split('/')
    .filter((name) => name !== '' && name !== '.')
    .join('/');
}

/** Sets the pivot, the prefix that `--parents` strips: as many path elements as the pattern has before `/./`. */
function withPivot(match: SourceMatch, rawPattern: string): SourceMatch {
  const before = rawPattern.indexOf('/./');
  if (before < 0) return match;
  const count = normalizePattern(rawPattern.slice(0, before)).split('/').length;
  return { ...match, pivot: match.path.split('/').slice(0, count).join('/') };
}

const CONTEXT_NAME = 'the context';

function notFound(path: string, where: string): SkepError {
  const isContext = where.startsWith(CONTEXT_NAME);
  return new SkepError('NOT_FOUND', `${JSON.stringify(path)} does not exist in ${where}`, {
    help: isContext ? 'check the path, and whether .dockerignore excludes the file' : 'check the path',
  });
}

function matchEntries(
  entries: readonly SourceEntry[],
  tree: ReadonlyMap<string, SourceEntry>,
  pattern: string,
  syntax: SourceSyntax,
): readonly SourceMatch[] {
  // The folders before the first wildcard may be links.
  const prefix = literalPrefix(pattern);
  const start = followPath(tree, prefix)?.path ?? prefix;
  const paths = (start === prefix ? entries : subtree(entries, start, prefix)).map(({ path }) => path);
  const matching = isPattern(pattern, syntax) ? matchingPaths(pattern, paths, syntax === 'deep') : [pattern];
  return matching.flatMap((path) => {
    const found = followPath(tree, path);
    if (found === null) return [];
    // Only a folder needs `subtree`, which searches all entries.
    if (found.kind !== 'folder') return [{ path, entries: [{ ...found, path }] }];
    return [{ path, entries: subtree(entries, found.path, path) }];
  });
}

function matchAll(
  entries: readonly SourceEntry[],
  patterns: readonly string[],
  syntax: SourceSyntax,
  where: string,
): readonly SourceMatch[] {
  const tree = new Map(entries.map((entry) => [entry.path, entry]));
  return patterns.flatMap((rawPattern) => {
    const pattern = normalizePattern(rawPattern);
    const found = matchEntries(entries, tree, pattern, syntax);
    if (found.length === 0 && !isPattern(pattern, syntax)) throw notFound(pattern, where);
    return syntax === 'deep' ? found.map((match) => withPivot(match, rawPattern)) : found;
  });
}

/** Returns the files in a folder of the node; `name` is used in error messages. */
export function folderSource(
  { fileHelper, signal }: Pick<BuildSession, 'fileHelper' | 'signal'>,
  folder: string,
  name: string,
): Pick<FileSource, 'matches'> {
  const args = ['--folder', folder, 'list', '/', 'keep'];
  return {
    async matches(patterns, syntax) {
      const entries = parseListing(await readAll(fileHelper.read(args, `read ${name}`, signal)));
      return matchAll(entries, patterns, syntax, name);
    },
  };
}

/** Returns the context as a source. Its digests ignore owners, because copied context files do not keep them. */
export function contextSource(context: BuildContext, name = ''): FileSource {
  const matches: FileSource['matches'] = async (patterns, syntax) =>
    matchAll(await context.entries(), patterns, syntax, `${CONTEXT_NAME} ${name}`.trim());
  return {
    view: async () => ({ kind: 'folder', path: await context.folder() }),
    matches,
    async digest(patterns, syntax, filter) {
      const found = await matches(patterns, syntax);
      const described = await Promise.all(
        found.map(async (match) => {
          const included = includedEntries(match, filter);
          const contents = await context.digests(included.filter(({ kind }) => kind === 'file'));
          const rows = included.map((entry) => [entry.path, entry.kind, entry.mode, entry.target]);
          return [match.path, rows, contents];
        }),
      );
      return createHash('sha256').update(JSON.stringify(described)).digest('hex');
    },
  };
}

/** Returns the path elements before the first wildcard. */
function literalPrefix(pattern: string): string {
  const names = pattern.split('/');
  const first = names.findIndex(hasWildcards);
  return names.slice(0, Math.max(0, first)).join('/');
}

/** Returns the files of a stage or an image. `layers` are its layer digests, and `folders` the unpacked layers. */
export function layersSource(
  session: Pick<BuildSession, 'fileHelper' | 'cache' | 'emptyFolder' | 'signal'>,
  name: string,
  layers: readonly string[],
  folders: () => readonly string[],
): FileSource {
  const { fileHelper, cache, signal } = session;
  const args = (): readonly string[] => readArguments({ kind: 'layers', folders: folders() }, session);
  const list = async (path: string): Promise<readonly SourceEntry[]> =>
    parseListing(
      await readAll(
        fileHelper.read([...args(), 'list', pathArgument(`/${path}`), 'follow'], `read ${name}`, signal),
      ),
    );
  const matchOne = async (pattern: string, syntax: SourceSyntax): Promise<readonly SourceMatch[]> => {
    if (!isPattern(pattern, syntax)) return [{ path: pattern, entries: await list(pattern) }];
    const entries = await list(literalPrefix(pattern)).catch((thrown: unknown) => {
      if (hasCode(thrown, 'NOT_FOUND')) return [];
      throw thrown;
    });
    const tree = new Map(entries.map((entry) => [entry.path, entry]));
    const found: SourceMatch[] = [];
    for (const path of matchingPaths(pattern, [...tree.keys()], syntax === 'deep')) {
      const entry = tree.get(path);
      if (entry === undefined) continue;
      if (entry.kind === 'folder') found.push({ path, entries: subtree(entries, path, path) });
      else if (entry.kind !== 'link') found.push({ path, entries: [entry] });
      else {
        // As with Docker, a wildcard ignores broken links.
        const target = await list(path).catch(() => null);
        if (target !== null) found.push({ path, entries: target });
      }
    }
    return found;
  };
  const matches: FileSource['matches'] = async (patterns, syntax) => {
    const found: SourceMatch[] = [];
    for (const rawPattern of patterns) {
      const pattern = normalizePattern(rawPattern);
      try {
        const matching = await matchOne(pattern, syntax);
        found.push(...(syntax === 'deep' ? matching.map((match) => withPivot(match, rawPattern)) : matching));
      } catch (thrown) {
        throw hasCode(thrown, 'NOT_FOUND') ? notFound(pattern, name) : ensureError(thrown);
      }
    }
    return found;
  };
  const computeDigest: FileSource['digest'] = async (patterns, syntax, filter) => {
    const found = await matches(patterns, syntax);
    const included = found.flatMap((match) => includedEntries(match, filter));
    const foundPaths = new Set(found.map(({ path }) => path));
    const gathered = included.map((source) => ({
      source,
      name: source.path === '' ? '.' : source.path,
      follows: foundPaths.has(source.path),
    }));
    const hash = createHash('sha256').update(JSON.stringify([...foundPaths]));
    const operation = `read from ${name}`;
    const list = gatherList(gathered);
    for await (const piece of fileHelper.read([...args(), 'gather', 'timeless'], operation, signal, list))
      hash.update(piece);
    return hash.digest('hex');
  };
  return {
    view: async () => ({ kind: 'layers', folders: folders() }),
    matches,
    async digest(patterns, syntax, filter) {
      const { exclude, keepsParents } = filter;
      // Earlier releases cached wrong digests for `--exclude` and `--parents`, so these need a new cache key.
      const options = exclude.rules.length > 0 || keepsParents ? [keepsParents] : [];
      const literal = syntax === 'literal' && patterns.some(hasWildcards) ? [syntax] : [];
      // Layers never change, so the result can be cached forever.
      const subject = `source ${JSON.stringify([layers, patterns, exclude, ...options, ...literal])}`;
      const found = await cache.note(subject);
      if (typeof found === 'string') return found;
      const digest = await computeDigest(patterns, syntax, filter);
      await cache.addNote(subject, digest);
      return digest;
    },
  };
}

/** The files of a folder, or of the layers of an image or stage, lowest first. */
export type FileView =
  | { readonly kind: 'folder'; readonly path: string }
  | { readonly kind: 'layers'; readonly folders: readonly string[] };

interface ViewFolders {
  /** Serves as the mount point, and as the only layer of a stage that has none. */
  readonly emptyFolder: string;
}

function overlayText(layers: readonly string[], writable: string) {
  const { mountStep } = planOverlay(layers, writable, { path: writable, isVolatile: true });
  return mountStep.kind === 'overlay'
    ? { text: mountStep.text ?? '', layersFolder: mountStep.other ?? '/' }
    : { text: '', layersFolder: '/' };
}

/** Returns the native helper's arguments (container_files.h) for read-only access. */
export function readArguments(view: FileView, { emptyFolder }: ViewFolders): readonly string[] {
  if (view.kind === 'folder') return ['--folder', view.path];
  const [lowest = emptyFolder, ...more] = view.folders;
  // overlayfs does not accept a single read-only folder.
  if (more.length === 0) return ['--folder', lowest];
  const { text, layersFolder } = overlayText(view.folders, emptyFolder);
  const lower = text.slice(0, text.lastIndexOf(',upperdir='));
  return ['--stopped', lower, layersFolder, emptyFolder, 'ro', '0'];
}

/** Returns the arguments for write access; changes go to `upper` in `writable`, next to an empty `work`. */
export function writeArguments(
  folders: readonly string[],
  writable: string,
  { emptyFolder }: ViewFolders,
): readonly string[] {
  const { text, layersFolder } = overlayText(folders.length > 0 ? folders : [emptyFolder], writable);
  return ['--stopped', text, layersFolder, emptyFolder, 'rw', '0'];
}
