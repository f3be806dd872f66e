import { lstatSync, type Stats, statSync } from 'node:fs';
import { fromByteString, TAR_END } from '../../platform/archive/core/tar-codec.ts';
import { childrenOf, fileParts, gatherPieces, headerOf, linkTarget, pathBuffer } from './pack-parts.ts';

function isPackable(status: Stats): boolean {
  return status.isFile() || status.isSymbolicLink() || status.isDirectory();
}

function* archiveParts(
  path: string,
  rootName: string,
  follow: boolean,
  onSkip: (path: string) => void,
): Generator<Buffer> {
  const namesByInode = new Map<string, string>();
  const remaining: { readonly path: string; readonly name: string }[] = [{ path, name: rootName }];
  for (let next = remaining.pop(); next !== undefined; next = remaining.pop()) {
    const { path: current, name } = next;
    const isFollowed = current === path && follow;
    const status = (isFollowed ? statSync : lstatSync)(pathBuffer(current));
    const inode = `${status.dev}:${status.ino}`;
    const firstName = namesByInode.get(inode);
    if (!isPackable(status)) onSkip(fromByteString(current));
    else if (status.isSymbolicLink()) {
      yield headerOf(name, status, 'as-found', { type: '2', target: linkTarget(current) });
    } else if (status.isDirectory()) {
      // A root without a name stands for the destination directory, which needs no header.
      if (name !== '') yield headerOf(name, status, 'as-found');
      const prefix = name === '' ? '' : `${name}/`;
      const children = childrenOf(current).map((child) => ({
        path: `${current}/${child}`,
        name: `${prefix}${child}`,
      }));
      remaining.push(...children.reverse());
    } else if (firstName !== undefined) {
      yield headerOf(name, status, 'as-found', { type: '1', target: firstName });
    } else {
      if (status.nlink > 1) namesByInode.set(inode, name);
      yield* fileParts(current, name, { ownership: 'as-found', follow: isFollowed });
    }
  }
  yield TAR_END;
}

/**
 * Returns a file or directory as pieces of a tar archive. The names in the archive start with `rootName`; if it is
 * empty, only the content of the directory is packed. `path` and `rootName` have one character per byte (latin1).
 * Symbolic links are not followed, except `path` itself if `follow` is set. Special files are reported to `onSkip`.
 */
export function packTree(
  path: string,
  rootName: string,
  follow: boolean,
  onSkip: (path: string) => void,
): AsyncGenerator<Buffer> {
  return gatherPieces(archiveParts(path, rootName, follow, onSkip));
}
