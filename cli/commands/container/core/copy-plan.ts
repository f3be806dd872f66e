import { SkepError } from '../../../../lib/errors.ts';
import { folderOf, lastName } from '../../../../lib/text/normalize-path.ts';
import { UsageError } from '../../../usage.ts';

export type CopySide =
  | { readonly kind: 'archive' }
  | { readonly kind: 'local'; readonly path: string }
  | { readonly kind: 'container'; readonly reference: string; readonly path: string };

/** Parses `-`, `CONTAINER:PATH` or a local path. A path that starts with `/` or `.` is local even if it has a colon. */
export function parseCopySide(text: string): CopySide {
  if (text === '-') return { kind: 'archive' };
  const colon = text.indexOf(':');
  if (text === '' || colon === 0)
    throw new UsageError(`invalid path "${text}"`, 'use CONTAINER:PATH, PATH or -');
  if (colon < 0 || /^[./]/.test(text)) return { kind: 'local', path: text };
  const path = text.slice(colon + 1);
  if (path === '') throw new UsageError(`invalid path "${text}"`, 'the path in the container is empty');
  return { kind: 'container', reference: text.slice(0, colon), path };
}

/** Reports whether a path ends in `/.`, which selects the content of a directory instead of the directory itself. */
export function meansContent(path: string): boolean {
  return path === '.' || path.endsWith('/.');
}

/** Reports whether a path can only be a directory. */
export function meansFolder(path: string): boolean {
  return path.endsWith('/') || meansContent(path) || path === '..' || path.endsWith('/..');
}

export interface CopySource {
  /** The path as the user wrote it. */
  readonly written: string;
  readonly name: string;
  readonly isFolder: boolean;
}

export interface CopyDestination {
  readonly written: string;
  /** Absolute and normalized, without links. */
  readonly path: string;
  readonly kind: 'folder' | 'other' | 'missing';
}

export interface CopyPlan {
  /** The existing directory to extract to. */
  readonly folder: string;
  /** The name of the copy in `folder`. Empty when only the content of a directory is copied. */
  readonly rootName: string;
}

function copyError(message: string, help = ''): SkepError {
  return new SkepError('FAILED_PRECONDITION', message, { help });
}

/**
 * Returns the destination of a copy by the rules of `docker cp`: into an existing directory, to a new name, or
 * replacing a file. Throws FAILED_PRECONDITION for a directory copied to a file, and for a destination that must be a
 * directory but is not.
 */
export function planCopy(source: CopySource, destination: CopyDestination): CopyPlan {
  const { path, written, kind } = destination;
  if (meansFolder(source.written) && !source.isFolder)
    throw copyError(`${source.written} is not a directory`);
  if (kind === 'folder') {
    return { folder: path, rootName: meansContent(source.written) ? '' : source.name };
  }
  const underDestinationName = { folder: folderOf(path) || '/', rootName: lastName(path) };
  if (source.isFolder) {
    if (kind === 'other')
      throw copyError(`cannot copy the directory ${source.written} to the file ${written}`);
    return underDestinationName;
  }
  if (meansFolder(written)) {
    throw copyError(`${written} is not a directory`, 'create it first, or omit the trailing slash');
  }
  return underDestinationName;
}

/**
 * Returns a function that renames the members of an archive. The first member is the root, and `rootName` replaces its
 * name in all paths. Names are byte strings. The function throws INVALID_ARGUMENT for members outside the root.
 */
export function renameRoot(rootName: string): (name: string) => string {
  let oldRoot: string | undefined;
  return (written) => {
    const name = written.replace(/^(?:\.\/)+/, '').replace(/\/+$/, '');
    const clean = name === '.' ? '' : name;
    oldRoot ??= clean;
    if (oldRoot !== '' && clean !== oldRoot && !clean.startsWith(`${oldRoot}/`)) {
      throw new SkepError('INVALID_ARGUMENT', 'the archive contains unexpected files');
    }
    const below = oldRoot === '' ? clean : clean.slice(oldRoot.length + 1);
    return [rootName, below].filter((part) => part !== '').join('/');
  };
}
