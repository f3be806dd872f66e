import { constants, existsSync } from 'node:fs';
import {
  type FileHandle,
  lchown,
  link,
  lstat,
  lutimes,
  mkdir,
  open,
  symlink,
  unlink,
} from 'node:fs/promises';
import { SkepError, systemCodeOf } from '../../lib/errors.ts';
import { MS_PER_SECOND } from '../../lib/text/units.ts';
import { fromByteString, type TarMember } from '../../platform/archive/core/tar-codec.ts';
import { readTar, type TarPart } from '../../platform/archive/tar-reader.ts';
import { pathBuffer } from './pack-parts.ts';

export const MAX_MEMBERS = 2_000_000;
const OPEN_FOLDER = constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW;
const NEW_FILE = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW;
/** Omits setuid and setgid: when the owner is not preserved, such programs would run as the wrong user. */
const HARMLESS_PERMISSIONS = 0o1777;
const PRIVATE_FOLDER = 0o700;
const DEFAULT_FOLDER = 0o755;

export interface UnpackOptions {
  /** The path of an existing directory, as a byte string. Nothing is written outside this directory. */
  readonly folder: string;
  /** Maps a name in the archive to a path in `folder` ('' is `folder` itself). Throws for an unexpected name. */
  readonly rename: (name: string) => string;
  readonly keepOwner: boolean;
  /** Called for devices and pipes, which are not created. */
  readonly onSkip: (name: string) => void;
}

const DESCRIPTORS = '/proc/self/fd';
const HAS_DESCRIPTOR_PATHS = existsSync(DESCRIPTORS);

/** An open directory. */
interface Folder {
  readonly handle: FileHandle;
  /** A byte string. On Linux, it stays valid when the directory is moved. */
  readonly path: string;
}

async function openFolderAt(path: string, flags: number): Promise<Folder> {
  const handle = await open(pathBuffer(path), flags);
  return { handle, path: HAS_DESCRIPTOR_PATHS ? `${DESCRIPTORS}/${handle.fd}` : path };
}

function pathInside(folder: Folder, name: string): Buffer {
  return pathBuffer(`${folder.path}/${name}`);
}

function extractError(name: string, why: string): SkepError {
  return new SkepError('INVALID_ARGUMENT', `cannot extract "${fromByteString(name)}": ${why}`);
}

/** Splits a relative name; throws INVALID_ARGUMENT when it leads out of the directory. */
function componentsOf(name: string): readonly string[] {
  const components = name.split('/').filter((part) => part !== '' && part !== '.');
  if (name.startsWith('/') || components.includes('..'))
    throw extractError(name, 'it leads out of the destination directory');
  return components;
}

async function openChild(parent: Folder, child: string, name: string): Promise<Folder> {
  for (;;) {
    try {
      return await openFolderAt(`${parent.path}/${child}`, OPEN_FOLDER);
    } catch (thrown) {
      const code = systemCodeOf(thrown);
      if (code === 'ELOOP' || code === 'ENOTDIR') {
        const status = await lstat(pathInside(parent, child));
        const what = status.isSymbolicLink() ? 'a link' : 'not a directory';
        throw extractError(name, `its parent "${fromByteString(child)}" is ${what}`);
      }
      if (code !== 'ENOENT') throw thrown;
    }
    await mkdir(pathInside(parent, child), DEFAULT_FOLDER);
  }
}

type Tree = Awaited<ReturnType<typeof openTree>>;

/**
 * Opens directories below the root and keeps the last one open, because members of a directory are usually consecutive.
 */
async function openTree(rootPath: string) {
  const root = await openFolderAt(rootPath, constants.O_RDONLY | constants.O_DIRECTORY);
  let lastPath = '';
  let last: Folder | undefined;
  const closeLast = async () => {
    await last?.handle.close();
    last = undefined;
  };
  return {
    /** Opens a directory and creates missing parents; rejects links. */
    openFolder: async (components: readonly string[]): Promise<Folder> => {
      const path = components.join('/');
      if (path === '') return root;
      if (last !== undefined && path === lastPath) return last;
      await closeLast();
      let current = root;
      for (const child of components) {
        const next = await openChild(current, child, path).finally(() =>
          current === root ? undefined : current.handle.close(),
        );
        current = next;
      }
      last = current;
      lastPath = path;
      return current;
    },
    close: async () => {
      await closeLast();
      await root.handle.close();
    },
  };
}

/** Removes the file that a new file replaces. Throws when a directory has that name. */
async function removeExistingFile(parent: Folder, leaf: string, name: string): Promise<void> {
  try {
    await unlink(pathInside(parent, leaf));
  } catch (thrown) {
    if (systemCodeOf(thrown) === 'ENOENT') return;
    // The error for a directory is EISDIR on Linux, and EPERM on macOS.
    const status = await lstat(pathInside(parent, leaf)).catch(() => undefined);
    throw status?.isDirectory() === true ? extractError(name, 'a directory with that name exists') : thrown;
  }
}

function permissionsOf(member: TarMember, keepOwner: boolean): number {
  return keepOwner ? member.mode : member.mode & HARMLESS_PERMISSIONS;
}

async function writeFile(path: Buffer, { member, data }: TarPart, keepOwner: boolean): Promise<void> {
  const file = await open(path, NEW_FILE, 0o600);
  try {
    for await (const part of data) {
      for (let at = 0; at < part.length;) at += (await file.write(part, at)).bytesWritten;
    }
    if (keepOwner) await file.chown(member.uid, member.gid);
    await file.chmod(permissionsOf(member, keepOwner));
    await file.utimes(member.modifiedAtMs / MS_PER_SECOND, member.modifiedAtMs / MS_PER_SECOND);
  } finally {
    await file.close();
  }
}

async function makeSymbolicLink(path: Buffer, member: TarMember, keepOwner: boolean): Promise<void> {
  await symlink(pathBuffer(member.linkName), path);
  if (keepOwner) await lchown(path, member.uid, member.gid);
  await lutimes(path, member.modifiedAtMs / MS_PER_SECOND, member.modifiedAtMs / MS_PER_SECOND);
}

/** Creates a hard link to a file of the same archive. */
async function makeHardLink(options: UnpackOptions, name: string, member: TarMember): Promise<void> {
  const target = componentsOf(options.rename(member.linkName));
  const components = componentsOf(name);
  // Two trees are needed, because a tree keeps only one directory open at a time.
  const targetTree = await openTree(options.folder);
  const linkTree = await openTree(options.folder);
  try {
    const from = await targetTree.openFolder(target.slice(0, -1));
    const to = await linkTree.openFolder(components.slice(0, -1));
    const source = pathInside(from, target.at(-1) ?? '.');
    const status = await lstat(source).catch(() => undefined);
    if (status?.isFile() !== true)
      throw extractError(name, 'it is a hard link to something other than a file of the archive');
    await link(source, pathInside(to, components.at(-1) ?? '.'));
  } finally {
    await targetTree.close();
    await linkTree.close();
  }
}

interface FolderToFinish {
  readonly components: readonly string[];
  readonly member: TarMember;
}

async function makeFolder(parent: Folder, leaf: string, name: string): Promise<void> {
  try {
    await mkdir(pathInside(parent, leaf), PRIVATE_FOLDER);
  } catch (thrown) {
    if (systemCodeOf(thrown) !== 'EEXIST') throw thrown;
    const status = await lstat(pathInside(parent, leaf));
    if (!status.isDirectory()) throw extractError(name, 'something other than a directory has that name');
  }
}

async function finishFolder(tree: Tree, { components, member }: FolderToFinish, keepOwner: boolean) {
  const { handle: folder } = await tree.openFolder(components);
  if (keepOwner) await folder.chown(member.uid, member.gid);
  await folder.chmod(permissionsOf(member, keepOwner));
  await folder.utimes(member.modifiedAtMs / MS_PER_SECOND, member.modifiedAtMs / MS_PER_SECOND);
}

async function extractMember(
  tree: Tree,
  options: UnpackOptions,
  part: TarPart,
  folders: FolderToFinish[],
): Promise<void> {
  const { member } = part;
  const name = options.rename(member.name);
  const components = componentsOf(name);
  const leaf = components.at(-1);
  if (leaf === undefined) {
    if (member.type === '5') return;
    throw extractError(name, 'it has no name');
  }
  const parent = await tree.openFolder(components.slice(0, -1));
  if (member.type === '5') {
    await makeFolder(parent, leaf, name);
    folders.push({ components, member });
    return;
  }
  // The tar types are 0 (file), 1 (hard link), 2 (symbolic link) and 5 (directory).
  if (!'012'.includes(member.type)) return options.onSkip(fromByteString(name));
  await removeExistingFile(parent, leaf, name);
  if (member.type === '0') await writeFile(pathInside(parent, leaf), part, options.keepOwner);
  else if (member.type === '2') await makeSymbolicLink(pathInside(parent, leaf), member, options.keepOwner);
  else await makeHardLink(options, name, member);
}

/**
 * Extracts a tar archive to a directory. Never writes outside the directory; on Linux, not even when another process
 * replaces subdirectories by links. Throws INVALID_ARGUMENT for names that lead outside, for parents that are links, and for
 * hard links to anything but regular files. Files extracted before an error remain.
 */
export async function unpackTree(bytes: AsyncIterable<Uint8Array>, options: UnpackOptions): Promise<void> {
  const tree = await openTree(options.folder);
  const folders: FolderToFinish[] = [];
  let members = 0;
  try {
    for await (const part of readTar(bytes)) {
      if (++members > MAX_MEMBERS) {
        throw new SkepError('RESOURCE_EXHAUSTED', `the archive has more than ${MAX_MEMBERS} members`);
      }
      await extractMember(tree, options, part, folders);
    }
    // Directories get their permissions last, deepest first, because files cannot be added to a read-only directory.
    for (const folder of folders.reverse()) await finishFolder(tree, folder, options.keepOwner);
  } finally {
    await tree.close();
  }
}
