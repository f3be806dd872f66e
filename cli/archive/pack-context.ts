import { createHash } from 'node:crypto';
import { lstatSync, type Stats } from 'node:fs';
import { SkepError, systemCodeOf } from '../../lib/errors.ts';
import { fromByteString, TAR_END } from '../../platform/archive/core/tar-codec.ts';
import { childrenOf, fileParts, gatherPieces, headerOf, linkTarget, pathBuffer } from './pack-parts.ts';

/** The coarsest resolution of file timestamps, with a margin: some file systems store only whole seconds. */
const TIMESTAMP_RESOLUTION_MS = 2_000;

/** The rules of a `.dockerignore` for paths relative to the context, `a/b`. */
export interface ContextFilter {
  readonly isIgnored: (path: string) => boolean;
  /** Reports whether an ignored directory must still be read, because a `!` pattern may include files in it. */
  readonly mayContainIncluded: (folder: string) => boolean;
}

interface Entry {
  readonly name: string;
  /** True when the ignore rules exclude this path. */
  readonly isIgnored: boolean;
}

/**
 * Converts each file of the context to output: tar data, or a line to hash. Names, paths and link targets are byte
 * strings, which have one character per byte of the name.
 */
interface MemberWriter<Part> {
  readonly folder: (name: string, status: Stats) => Part;
  readonly link: (name: string, status: Stats, target: string) => Part;
  readonly file: (path: string, name: string, status: Stats) => Iterable<Part>;
}

/** Yields the parent directories of a file that were not written yet, even when they are ignored. */
function* parentFolders<Part>(
  root: string,
  name: string,
  written: Set<string>,
  writer: MemberWriter<Part>,
): Generator<Part> {
  for (let slash = name.indexOf('/'); slash > 0; slash = name.indexOf('/', slash + 1)) {
    const folder = name.slice(0, slash);
    if (written.has(folder)) continue;
    written.add(folder);
    yield writer.folder(folder, lstatSync(pathBuffer(`${root}/${folder}`)));
  }
}

function entriesOf(root: string, folder: string, filter: ContextFilter): readonly Entry[] {
  const prefix = folder === '' ? '' : `${folder}/`;
  return childrenOf(folder === '' ? root : `${root}/${folder}`)
    .map((child) => {
      const name = `${prefix}${child}`;
      return { name, isIgnored: filter.isIgnored(fromByteString(name)) };
    })
    .reverse();
}

function* walk<Part>(
  root: string,
  filter: ContextFilter,
  onSkip: (path: string) => void,
  writer: MemberWriter<Part>,
): Generator<Part> {
  const written = new Set<string>();
  const remaining = [...entriesOf(root, '', filter)];
  for (let next = remaining.pop(); next !== undefined; next = remaining.pop()) {
    const { name, isIgnored } = next;
    const path = `${root}/${name}`;
    if (isIgnored && !filter.mayContainIncluded(fromByteString(name))) continue;
    const status = lstatSync(pathBuffer(path));
    if (isIgnored) {
      if (status.isDirectory()) remaining.push(...entriesOf(root, name, filter));
      continue;
    }
    yield* parentFolders(root, name, written, writer);
    if (status.isDirectory()) {
      written.add(name);
      yield writer.folder(name, status);
      remaining.push(...entriesOf(root, name, filter));
    } else if (status.isSymbolicLink()) {
      yield writer.link(name, status, linkTarget(path));
    } else if (status.isFile()) yield* writer.file(path, name, status);
    else if (!status.isSocket()) onSkip(fromByteString(name));
  }
}

/** Like `walk`. Throws PERMISSION_DENIED with advice for a file that the user cannot read. */
function* members<Part>(...input: Parameters<typeof walk<Part>>): Generator<Part> {
  try {
    yield* walk(...input);
  } catch (thrown) {
    if (systemCodeOf(thrown) !== 'EACCES') throw thrown;
    const { path } = thrown as NodeJS.ErrnoException;
    throw new SkepError('PERMISSION_DENIED', `cannot read ${path} in the build context: permission denied`, {
      help: 'exclude it in .dockerignore, or make it readable',
    });
  }
}

const TAR_WRITER: MemberWriter<Buffer> = {
  folder: (name, status) => headerOf(name, status, 'root'),
  link: (name, status, target) => headerOf(name, status, 'root', { type: '2', target }),
  file: (path, name) => fileParts(path, name, { ownership: 'root', follow: false }),
};

function* archiveParts(
  root: string,
  filter: ContextFilter,
  onSkip: (path: string) => void,
): Generator<Buffer> {
  yield* members(root, filter, onSkip, TAR_WRITER);
  yield TAR_END;
}

/**
 * Returns a build context as pieces of a tar archive, always in the same order. `root` is a byte string. Everything
 * belongs to root, as in images; hard links become separate files; sockets are skipped, and other special files are
 * reported to `onSkip`.
 */
export function packContext(
  root: string,
  filter: ContextFilter,
  onSkip: (path: string) => void,
): AsyncGenerator<Buffer> {
  return gatherPieces(archiveParts(root, filter, onSkip));
}

/** Returns the metadata of a file as a line to hash, which is faster to create than a tar header. */
function memberLine(name: string, { mode, mtimeMs }: Stats, more: readonly (string | number)[]): string {
  return `${JSON.stringify([name, mode, Math.floor(mtimeMs), ...more])}\n`;
}

/**
 * Returns a cache key for the output of `packContext`. The key is a hash of names, sizes, inodes and timestamps, so no
 * file is read. It is empty when a file changed so recently that a further change might get the same timestamp.
 */
export function contextKey(
  root: string,
  filter: ContextFilter,
  onSkip: (path: string) => void,
  nowMs: number,
): string {
  const hash = createHash('sha256');
  let newestMs = 0;
  const keyWriter: MemberWriter<string> = {
    folder: (name, status) => memberLine(name, status, []),
    link: (name, status, target) => memberLine(name, status, [target]),
    file: (_, name, status) => {
      newestMs = Math.max(newestMs, status.ctimeMs);
      const { size, dev, ino, ctimeMs } = status;
      return [memberLine(name, status, [size, dev, ino, ctimeMs])];
    },
  };
  for (const line of members(root, filter, onSkip, keyWriter)) hash.update(line);
  return newestMs > nowMs - TIMESTAMP_RESOLUTION_MS ? '' : hash.digest('hex');
}
