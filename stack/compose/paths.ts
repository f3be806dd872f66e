import { normalizePath } from '../../lib/text/normalize-path.ts';

export function folderOf(path: string): string {
  return normalizePath(`${path}/..`);
}

/** Makes a path absolute: relative to `folder`, or to the home directory if it starts with `~`. */
export function resolveFrom(folder: string, home: string | undefined, path: string): string {
  if (path.startsWith('/')) return path;
  if (home !== undefined && (path === '~' || path.startsWith('~/')))
    return normalizePath(`${home}/${path.slice(1)}`);
  // An absolute Windows path.
  if (/^[A-Za-z]:[\\/]/.test(path) || path.startsWith('\\\\')) return path;
  return normalizePath(`${folder}/${path}`);
}

/** Returns a path for messages, relative to `folder` if it is inside. */
export function shownPath(folder: string, path: string): string {
  const start = folder.endsWith('/') ? folder : `${folder}/`;
  return path.startsWith(start) ? path.slice(start.length) : path;
}
