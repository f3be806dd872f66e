import { constants, createReadStream } from 'node:fs';
import { mkdir, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { hasCode } from '../../lib/errors.ts';
import { type IgnorePatterns, ignorePatterns } from '../../lib/text/path-pattern.ts';
import type { BuildAction } from '../images/dockerfile/build-plan.ts';
import { type RemoteSource, redactCredentials } from '../images/dockerfile/remote-source.ts';
import { isTarStart } from '../images/store/core/tar-header.ts';
import { findOwner, formatOwner, type Owner } from '../standalone/unpack-process.ts';
import { EMPTY_TAR, readAll } from './build-context.ts';
import type { BuildSession } from './build-session.ts';
import { type CopyBatch, type CopySettings, gatherList, planCopy } from './core/copy-plan.ts';
import { encodeNames, pathArgument } from './core/file-name.ts';
import { type SourceMatch, withoutIgnored } from './core/source-tree.ts';
import {
  type FileSource,
  type FileView,
  folderSource,
  readArguments,
  syntaxOfCopy,
  writeArguments,
} from './file-source.ts';
import type { StepFolder } from './layer-step.ts';
import { FETCHED_FILE } from './remote-files.ts';

export type CopyAction = Extract<BuildAction, { kind: 'copy' }>;
export type FolderAction = Extract<BuildAction, { kind: 'folder' }>;

/** The stage that receives the files of a step. */
interface Target {
  readonly session: BuildSession;
  /** The layer folders of the stage so far, lowest first. */
  readonly layers: readonly string[];
  readonly folder: StepFolder;
}

interface EntryOptions {
  /** `user:group`, or `keep` for the owner in the archive. */
  readonly owner: string;
  readonly mode: number | null;
  /** The owner of created parent folders. */
  readonly parents: Owner;
}

/** How much of a file is read to detect an archive. It must hold one compressed block: up to 900 KB with bzip2. */
const PEEKED_BYTES = 1_024 * 1_024;
/** BuildKit's mode for downloaded files. */
const FETCHED_FILE_MODE = 0o600;
const NOTHING_EXCLUDED = ignorePatterns([]);
const GIT_FOLDERS = ignorePatterns(['**/.git']);

async function* streamOf(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes;
}

function targetArguments({ session, layers }: Target): readonly string[] {
  return readArguments({ kind: 'layers', folders: layers }, session);
}

export function ownerIn(session: BuildSession, layers: readonly string[], text: string): Promise<Owner> {
  const args = readArguments({ kind: 'layers', folders: layers }, session);
  return findOwner(session.fileHelper, args, text, session.signal);
}

/** Unpacks an archive into a folder of the stage; with `add`, the archive may be compressed. */
async function put(
  { session, layers, folder }: Target,
  path: string,
  tar: AsyncIterable<Uint8Array>,
  options: EntryOptions,
  action: 'put' | 'add' = 'put',
): Promise<void> {
  // overlayfs refuses a `work` folder that was used before.
  await rm(join(folder.path, 'work'), { recursive: true, force: true });
  await mkdir(join(folder.path, 'work'), { mode: 0o755 });
  const mode = options.mode === null ? '-' : options.mode.toString(8);
  const args = [
    ...writeArguments(layers, folder.path, session),
    action,
    pathArgument(path),
    options.owner,
    mode,
    formatOwner(options.parents),
  ];
  await session.fileHelper.write(args, `write ${path}`, tar, session.signal);
}

async function folderExists(target: Target, path: string): Promise<boolean> {
  const { fileHelper, signal } = target.session;
  const read = (...args: readonly string[]) =>
    readAll(fileHelper.read([...targetArguments(target), ...args], `read ${path}`, signal));
  try {
    const { mode } = JSON.parse((await read('stat', path)).toString());
    const type = mode & constants.S_IFMT;
    if (type !== constants.S_IFLNK) return type === constants.S_IFDIR;
    // The path is a link. The first character of the listing is the file type of its target.
    return (await read('list', pathArgument(`${path}/.`), 'follow')).toString('latin1', 0, 1) === 'd';
  } catch (thrown) {
    if (hasCode(thrown, 'NOT_FOUND')) return false;
    throw thrown;
  }
}

async function isArchive({ session }: Target, path: Buffer | string, name: string): Promise<boolean> {
  const file = await open(path, 'r');
  const start = Buffer.alloc(PEEKED_BYTES);
  const { bytesRead } = await file.read(start, 0, PEEKED_BYTES, 0).finally(() => file.close());
  const bytes = start.subarray(0, bytesRead);
  const args = ['--folder', session.emptyFolder, 'peek'];
  return isTarStart(await readAll(session.fileHelper.read(args, `read ${name}`, session.signal, bytes)));
}

async function unpackArchive(
  target: Target,
  action: CopyAction,
  path: Buffer | string,
  owner: Owner,
): Promise<void> {
  const options = {
    owner: action.owner === '' ? 'keep' : formatOwner(owner),
    mode: action.mode,
    parents: owner,
  };
  await put(target, action.destination, createReadStream(path), options, 'add');
}

/** Unpacks the sources that are archives and returns the others. */
async function unpackArchives(
  target: Target,
  action: CopyAction,
  matches: readonly SourceMatch[],
  owner: Owner,
): Promise<readonly SourceMatch[]> {
  const context = await (await target.session.inputs.context('', action.sources)).folder();
  const plainFiles: SourceMatch[] = [];
  for (const match of matches) {
    const [entry] = match.entries;
    const path = entry?.kind === 'file' ? encodeNames(join(context, entry.realPath)) : null;
    if (path === null || !(await isArchive(target, path, match.path))) plainFiles.push(match);
    else await unpackArchive(target, action, path, owner);
  }
  return plainFiles;
}

async function putBatch(
  target: Target,
  args: readonly string[],
  { folder, entries, mode }: CopyBatch,
  options: EntryOptions,
): Promise<void> {
  const { fileHelper, signal } = target.session;
  const tar = fileHelper.read([...args, 'gather', 'times'], `copy to ${folder}`, signal, gatherList(entries));
  await put(target, folder, tar, mode === undefined ? options : { ...options, mode });
}

type Selection = Pick<CopySettings, 'keepsParents' | 'exclude' | 'modeChange'>;

async function putMatches(
  target: Target,
  view: FileView,
  matches: readonly SourceMatch[],
  destination: string,
  options: EntryOptions,
  selection: Selection,
): Promise<void> {
  if (matches.length === 0) return;
  const isFolder = !destination.endsWith('/') && (await folderExists(target, destination));
  const args = readArguments(view, target.session);
  for (const batch of planCopy(matches, { ...selection, destination, isFolder })) {
    await putBatch(target, args, batch, options);
  }
}

function singleFile(name: string, realPath: string, mode: number): SourceMatch {
  const facts = { kind: 'file', mode, uid: 0, gid: 0, sizeBytes: 0, target: '' } as const;
  return { path: name, entries: [{ path: name, realPath, ...facts }] };
}

async function putRemote(
  target: Target,
  action: CopyAction,
  remote: RemoteSource,
  owner: Owner,
): Promise<void> {
  const { session } = target;
  const { destination, modeChange } = action;
  const folder = await session.remotes.folder(remote);
  const view: FileView = { kind: 'folder', path: folder };
  const options = { owner: formatOwner(owner), mode: action.mode, parents: owner };
  const selection = { keepsParents: false, exclude: ignorePatterns(action.exclude), modeChange };
  if (remote.kind === 'file') {
    const path = join(folder, FETCHED_FILE);
    if (remote.unpacks && (await isArchive(target, path, remote.name))) {
      return unpackArchive(target, action, path, owner);
    }
    const matches = [singleFile(remote.name || FETCHED_FILE, FETCHED_FILE, FETCHED_FILE_MODE)];
    return putMatches(target, view, matches, destination, options, selection);
  }
  const source = folderSource(session, folder, redactCredentials(remote.address));
  const found = await source.matches([remote.folder], 'literal');
  const selected = remote.keepsGitFolder ? found : found.map((match) => withoutIgnored(match, GIT_FOLDERS));
  await putMatches(target, view, selected, destination, options, selection);
}

async function putInline(
  target: Target,
  { inline, destination, modeChange }: CopyAction,
  options: EntryOptions,
): Promise<void> {
  if (inline.length === 0) return;
  const { folder, session } = target;
  const root = join(folder.path, 'inline');
  await mkdir(root, { mode: 0o755 });
  for (const [index, { content }] of inline.entries()) {
    const file = await open(join(root, String(index)), 'wx', 0o644);
    await file.writeFile(content);
    // A fixed time, so that the same text always results in the same layer.
    await file.utimes(session.epoch ?? 0, session.epoch ?? 0);
    await file.close();
  }
  const matches = inline.map(({ name }, index) => singleFile(name, String(index), 0o644));
  const selection = { keepsParents: false, exclude: NOTHING_EXCLUDED, modeChange };
  await putMatches(target, { kind: 'folder', path: root }, matches, destination, options, selection);
}

/** Runs COPY or ADD and writes the changes to the step's folder. */
export async function copyFiles(target: Target, action: CopyAction, source: FileSource): Promise<void> {
  const { session, layers } = target;
  const exclude: IgnorePatterns = ignorePatterns(action.exclude);
  const owner = await ownerIn(session, layers, action.owner);
  const matches = await source.matches(action.sources, syntaxOfCopy(action));
  const files = action.unpacks ? await unpackArchives(target, action, matches, owner) : matches;
  // Files of the context belong to root; those of a stage or an image keep their owner, as in BuildKit.
  const keepsOwner = action.owner === '' && action.from.kind !== 'context';
  const options = { owner: keepsOwner ? 'keep' : formatOwner(owner), mode: action.mode, parents: owner };
  const { destination, keepsParents, modeChange } = action;
  if (files.length > 0) {
    await putMatches(target, await source.view(), files, destination, options, {
      keepsParents,
      exclude,
      modeChange,
    });
  }
  for (const remote of action.remotes) await putRemote(target, action, remote, owner);
  await putInline(target, action, options);
}

export async function makeFolder(target: Target, { path, user }: FolderAction): Promise<void> {
  if (await folderExists(target, path)) return;
  const parents = await ownerIn(target.session, target.layers, user);
  await put(target, path, streamOf(EMPTY_TAR), { owner: 'keep', mode: null, parents });
}
