import { spawn } from 'node:child_process';
import { createReadStream } from 'node:fs';
import { mkdtemp, realpath, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { pipeline } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { SkepError } from '../../../lib/errors.ts';
import { isIgnored, mayContainIncluded, parseIgnoreFile } from '../../../lib/text/path-pattern.ts';
import { withLineFeeds } from '../../../lib/text/user-text.ts';
import { toByteString } from '../../../platform/archive/core/tar-codec.ts';
import { projectRoot } from '../../../platform/project.ts';
import { type ContextFilter, contextKey, packContext } from '../../archive/pack-context.ts';
import { unpackTree } from '../../archive/unpack-tree.ts';
import { requireInCheckout } from '../../checkout.ts';
import type { Terminal } from '../../context.ts';
import { requireWholeSkep } from '../../only-client.ts';
import { UsageError } from '../../usage.ts';
import { readFileIfThere, readUserText } from '../../user-file.ts';
import { leftOutNotice, withoutPrivateFiles } from './static-site.ts';

const STDIN = '-';
const REMOTE = /^(?:[a-z][a-z0-9+.-]*:\/\/|git@|(?:github|gitlab|bitbucket)\.(?:com|org)\/)/i;

export interface BuildSource {
  readonly dockerfile: string;
  /** The name of the Dockerfile in error messages. */
  readonly dockerfileName: string;
  /** A cache key that changes with the files of the context; empty when unknown. */
  readonly contextKey: string;
  readonly content: AsyncIterable<Uint8Array>;
  /** Reports whether `.dockerignore` excludes a path; absent if the context is not a folder. */
  readonly isIgnored?: ContextFilter['isIgnored'];
  /** The ignore file that applies, or that would if it existed. */
  readonly ignorePath?: string;
  /** The paths of the context that stay out of a static site. */
  readonly leftOut?: readonly string[];
  /** Removes temporary files of the build. */
  readonly discard: () => Promise<void>;
}

const NO_IGNORED_FILES: ContextFilter = { isIgnored: () => false, mayContainIncluded: () => true };
const NO_DISCARD = async () => undefined;

type ReadFile = typeof readFileIfThere;

function readerIn(checkout: string | undefined): ReadFile {
  return async (path, what) => {
    await requireInCheckout(checkout, path);
    return readFileIfThere(path, what);
  };
}

function refuseRemote(text: string): void {
  if (!REMOTE.test(text) && !/\.git(?:#|$)/.test(text)) return;
  throw new UsageError(
    `cannot fetch ${text}: the build context must be a directory, a tar archive or -`,
    'clone or download it first',
  );
}

/** Appends a lowercase `dockerfile` for each `Dockerfile` in `paths`, because Docker accepts it as a fallback. */
function withLowerCaseFallbacks(paths: readonly string[]): readonly string[] {
  const named = paths.filter((path) => basename(path) === 'Dockerfile');
  return [...paths, ...named.map((path) => join(dirname(path), 'dockerfile'))];
}

/** Reads the ignore file of the Dockerfile (`Dockerfile.dockerignore`), or else the `.dockerignore` of the context. */
async function ignoreFileOf(
  folder: string,
  dockerfilePath: string | undefined,
  read: ReadFile,
): Promise<{ readonly ignorePath: string; readonly ignoreText: string }> {
  // As in Docker, `Dockerfile.dockerignore` also applies to a lowercase `dockerfile`.
  const dockerfiles = dockerfilePath === undefined ? [] : [dockerfilePath];
  if (dockerfiles[0]?.endsWith('/dockerfile')) dockerfiles.push(join(dirname(dockerfiles[0]), 'Dockerfile'));
  const ofContext = join(folder, '.dockerignore');
  for (const ignorePath of [...dockerfiles.map((path) => `${path}.dockerignore`), ofContext]) {
    const text = await read(ignorePath, '.dockerignore');
    if (text !== undefined) return { ignorePath, ignoreText: withLineFeeds(text) };
  }
  return { ignorePath: ofContext, ignoreText: '' };
}

function filterOf(ignoreText: string): ContextFilter {
  if (ignoreText === '') return NO_IGNORED_FILES;
  const patterns = parseIgnoreFile(ignoreText);
  return {
    isIgnored: (path) => isIgnored(patterns, path),
    mayContainIncluded: (path) => mayContainIncluded(patterns, path),
  };
}

interface Dockerfile {
  readonly text: string;
  readonly name: string;
  readonly path: string | undefined;
}

async function inputText(terminal: Terminal): Promise<string> {
  if (terminal.inputIsTerminal)
    throw new UsageError('refusing to read from a terminal', 'use a pipe or a file');
  return withLineFeeds(await readUserText(terminal.readInput(), 'the Dockerfile'));
}

/**
 * Finds the Dockerfile. `--file` is tried relative to the current directory, then relative to the context. The default
 * is `Dockerfile` in the context.
 */
async function dockerfileOf(folder: string, file: string | undefined, read: ReadFile): Promise<Dockerfile> {
  const paths = file === undefined ? [join(folder, 'Dockerfile')] : [resolve(file), resolve(folder, file)];
  return readFirst(paths, file, `cannot find a Dockerfile at ${paths[0]}`, read);
}

/** Throws NOT_FOUND when none of the files exists. */
async function readFirst(
  paths: readonly string[],
  file: string | undefined,
  error: string,
  read: ReadFile,
): Promise<Dockerfile> {
  for (const path of withLowerCaseFallbacks(paths)) {
    const text = await read(path, file ?? path);
    if (text !== undefined) return { text, name: file ?? basename(path), path };
  }
  throw new SkepError('NOT_FOUND', error, { help: 'specify its path with --file' });
}

function skipWarning(terminal: Terminal): (path: string) => void {
  return (path) => terminal.writeError(`Warning: skipped ${path}: it is a device or pipe\n`);
}

async function folderSource(
  contextPath: string,
  findDockerfile: (folder: string) => Promise<Dockerfile>,
  terminal: Terminal,
  read: ReadFile,
  privateFiles: readonly string[] = [],
): Promise<BuildSource> {
  const folder = await realpath(contextPath);
  const { text, name, path } = await findDockerfile(folder);
  const { ignorePath, ignoreText } = await ignoreFileOf(folder, path, read);
  const filter = filterOf(ignoreText);
  const root = toByteString(folder);
  const key = contextKey(root, filter, skipWarning(terminal), Date.now());
  // `contextKey` has already reported the skipped files.
  const content = packContext(root, filter, () => undefined);
  const site = await withoutPrivateFiles(withLineFeeds(text), { folder, ignoreText, privateFiles });
  if (site.leftOut.length > 0) terminal.writeError(leftOutNotice(site.leftOut));
  return {
    ...site,
    dockerfileName: name,
    contextKey: key,
    content,
    isIgnored: filter.isIgnored,
    ignorePath,
    discard: NO_DISCARD,
  };
}

/** Extracts the archive to a temporary directory, because the Dockerfile is sent first but may be stored last. */
async function archiveSource(
  archive: AsyncIterable<Uint8Array>,
  file: string | undefined,
  terminal: Terminal,
  isOfCommit = false,
): Promise<BuildSource> {
  const folder = await mkdtemp(join(tmpdir(), 'skep-build-'));
  const discard = () => rm(folder, { recursive: true, force: true });
  try {
    await unpackContext(archive, folder, terminal);
    const name = file ?? 'Dockerfile';
    const read = readerIn(isOfCommit ? await realpath(folder) : undefined);
    const findDockerfile = (root: string) =>
      readFirst([join(root, name)], file, `cannot find ${name} in the archive`, read);
    return { ...(await folderSource(folder, findDockerfile, terminal, read)), discard };
  } catch (thrown) {
    await discard();
    throw thrown;
  }
}

async function inputSource(terminal: Terminal, file: string | undefined): Promise<BuildSource> {
  if (terminal.inputIsTerminal)
    throw new UsageError('refusing to read from a terminal', 'use a pipe or a file');
  const input = terminal.readInput()[Symbol.asyncIterator]();
  const { kind, start } = await sniffInput(input);
  const allInput = prepend(start, input);
  if (kind === 'archive') return archiveSource(allInput, file, terminal);
  if (file !== undefined)
    throw new UsageError('cannot use --file when the Dockerfile is read from standard input');
  const text = withLineFeeds(await readUserText(allInput, 'the Dockerfile'));
  const content = emptyContext();
  return { dockerfile: text, dockerfileName: 'Dockerfile', contextKey: '', content, discard: NO_DISCARD };
}

/** Yields an empty tar archive, which is two blocks of zeros. */
async function* emptyContext(): AsyncGenerator<Uint8Array> {
  yield Buffer.alloc(1_024);
}

/**
 * Finds the Dockerfile and the context of a build: a directory, a tar archive (also gzipped), or `-` for an archive or
 * a Dockerfile on standard input. Throws UsageError and NOT_FOUND. With `checkout`, no file outside it is read.
 * `privateFiles` stay out of a static site.
 */
export async function openBuildSource(
  terminal: Terminal,
  contextPath: string,
  file: string | undefined,
  checkout?: string,
  privateFiles: readonly string[] = [],
): Promise<BuildSource> {
  if (contextPath === STDIN) {
    if (file === STDIN)
      throw new UsageError('invalid argument: cannot use stdin for both build context and dockerfile');
    return inputSource(terminal, file);
  }
  await requireInCheckout(checkout, contextPath);
  const status = await stat(contextPath).catch(() => undefined);
  if (status === undefined) {
    refuseRemote(contextPath);
    throw new SkepError('NOT_FOUND', `cannot find the build context ${contextPath}`);
  }
  if (status.isDirectory()) {
    const read = readerIn(checkout);
    const findDockerfile = async (folder: string) =>
      file === STDIN
        ? { text: await inputText(terminal), name: 'Dockerfile', path: undefined }
        : dockerfileOf(folder, file, read);
    return folderSource(contextPath, findDockerfile, terminal, read, privateFiles);
  }
  if (file === STDIN)
    throw new UsageError(
      'with an archive as build context, the Dockerfile must be in the archive',
      'specify its path with --file',
    );
  return archiveSource(
    createReadStream(contextPath) as AsyncIterable<Uint8Array>,
    file,
    terminal,
    checkout !== undefined,
  );
}

const MAGIC_OFFSET = 257;
const TAR_MAGIC = 'ustar';
/** Enough bytes to detect the type of a file. */
const HEAD_BYTES = 512;

type Compression = 'gzip' | 'zstd' | 'bzip2' | 'xz' | 'none';

const SIGNATURES: readonly (readonly [Compression, string])[] = [
  ['gzip', '1f8b'],
  ['zstd', '28b52ffd'],
  ['bzip2', '425a68'],
  ['xz', 'fd377a585a00'],
];

function compressionOf(head: Buffer): Compression {
  const hex = head.toString('hex', 0, 6);
  return SIGNATURES.find(([, signature]) => hex.startsWith(signature))?.[0] ?? 'none';
}

async function sniffInput(
  input: AsyncIterator<Uint8Array>,
): Promise<{ readonly kind: 'archive' | 'text'; readonly start: Buffer }> {
  let start = Buffer.alloc(0);
  while (start.length < HEAD_BYTES) {
    const next = await input.next();
    if (next.done === true) break;
    start = Buffer.concat([start, next.value]);
  }
  const isTar = start.toString('latin1', MAGIC_OFFSET, MAGIC_OFFSET + TAR_MAGIC.length) === TAR_MAGIC;
  return { kind: isTar || compressionOf(start) !== 'none' ? 'archive' : 'text', start };
}

async function* prepend(start: Buffer, rest: AsyncIterator<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield start;
  for (let next = await rest.next(); next.done !== true; next = await rest.next()) yield next.value;
}

/** Normalizes `./a`, `/a` and `a/` to `a`. */
function normalizeName(name: string): string {
  return name
    .replace(/^(?:\.?\/)+/, '')
    .replace(/\/+$/, '')
    .replace(/^\.$/, '');
}

/** Decompresses an archive with skep-unpack, the program that unpacks image layers. It detects the format itself. */
async function* decompressWithHelper(archive: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const program = spawn(join(projectRoot(), 'build', 'skep-unpack'), ['--decode']);
  let reason = '';
  program.stderr.setEncoding('utf8').on('data', (text: string) => {
    reason += text;
  });
  const ended = new Promise<number | null>((resolve, reject) => {
    program.once('error', reject);
    program.once('close', resolve);
  });
  ended.catch(() => undefined);
  const inputPipeline = pipeline(archive, program.stdin, () => undefined);
  try {
    yield* program.stdout;
    if ((await ended) === 0) return;
    throw new SkepError('INVALID_ARGUMENT', `the build context is corrupt: ${reason.trim()}`);
  } finally {
    inputPipeline.destroy();
    program.kill();
  }
}

function decompress(archive: AsyncIterable<Uint8Array>, compression: Compression): AsyncIterable<Uint8Array> {
  if (compression === 'none') return archive;
  if (compression === 'gzip')
    return pipeline(archive, createGunzip(), () => undefined) as AsyncIterable<Buffer>;
  requireWholeSkep(`a build context in the format ${compression}`, 'use a folder, tar or gzip');
  return decompressWithHelper(archive);
}

/** Extracts an archive to an empty directory. Throws INVALID_ARGUMENT when it is corrupt. */
async function unpackContext(
  archive: AsyncIterable<Uint8Array>,
  folder: string,
  terminal: Terminal,
): Promise<void> {
  const input = archive[Symbol.asyncIterator]();
  const { start } = await sniffInput(input);
  const tar = decompress(prepend(start, input), compressionOf(start));
  try {
    await unpackTree(tar as AsyncIterable<Buffer>, {
      folder: toByteString(folder),
      rename: normalizeName,
      // Only root can change owners. They are not sent, but this also keeps the set-user-ID and set-group-ID bits.
      keepOwner: process.geteuid?.() === 0,
      onSkip: skipWarning(terminal),
    });
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code?.startsWith('Z_') !== true) throw thrown;
    throw new SkepError('INVALID_ARGUMENT', 'the build context is corrupt', { cause: thrown });
  }
}
