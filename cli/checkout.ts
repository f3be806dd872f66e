import { readlink } from 'node:fs/promises';
import { dirname, relative } from 'node:path';
import { SkepError, systemCodeOf } from '../lib/errors.ts';
import { fromByteString, toByteString } from '../platform/archive/core/tar-codec.ts';

/** The limit of Linux for one path. */
const MAX_LINKS = 40;

/** Returns the target of a symbolic link; undefined for other files and missing ones. Both are byte strings. */
async function linkTargetOf(path: string): Promise<string | undefined> {
  try {
    return await readlink(Buffer.from(path, 'latin1'), 'latin1');
  } catch (cause) {
    if (['EINVAL', 'ENOENT', 'ENOTDIR'].includes(systemCodeOf(cause))) return undefined;
    throw new SkepError('FAILED_PRECONDITION', `cannot read ${fromByteString(path)}`, { cause });
  }
}

/** Returns the names that lead from `root` to an absolute path; undefined if it does not begin with `root`. */
function namesBelow(root: string, path: string): string[] | undefined {
  return `${path}/`.startsWith(`${root}/`) ? path.slice(root.length).split('/') : undefined;
}

/**
 * Follows a path as the kernel does. If it leaves `root`, returns the last link on the way, or an empty text without
 * one. Nothing outside is examined, so the answer is the same on every server. Paths are byte strings, because the
 * names in a commit need not be UTF-8.
 */
async function wayOut(root: string, path: string): Promise<string | undefined> {
  const remaining = namesBelow(root, path);
  if (remaining === undefined) return '';
  let reached: string[] = [];
  const links: string[] = [];
  for (let name = remaining.shift(); name !== undefined; name = remaining.shift()) {
    if (name === '' || name === '.') continue;
    if (name === '..') {
      if (reached.pop() === undefined) return links.at(-1) ?? '';
      continue;
    }
    const target = await linkTargetOf([root, ...reached, name].join('/'));
    if (target === undefined) {
      reached.push(name);
      continue;
    }
    if (links.push([...reached, name].join('/')) > MAX_LINKS) {
      throw new SkepError('INVALID_ARGUMENT', `cannot read ${fromByteString(path)}: its links form a loop`);
    }
    const names = target.startsWith('/') ? namesBelow(root, target) : target.split('/');
    if (names === undefined) return links.at(-1);
    if (target.startsWith('/')) reached = [];
    remaining.unshift(...names);
  }
  return undefined;
}

/**
 * Throws PERMISSION_DENIED if an absolute path leads out of the files of a commit, also if it does not exist.
 * `checkout` is their real path; without it, every path is allowed.
 */
export async function requireInCheckout(checkout: string | undefined, path: string): Promise<void> {
  if (checkout === undefined) return;
  const link = await wayOut(toByteString(checkout), toByteString(path));
  if (link === undefined) return;
  const shown = `${path}/`.startsWith(`${dirname(checkout)}/`) ? relative(checkout, path) : path;
  const why = link === '' ? 'it is outside' : `the link ${fromByteString(link)} leads out of`;
  throw new SkepError('PERMISSION_DENIED', `cannot read ${shown}: ${why} the repository`, {
    help: 'commit it; a secret or config can also come from skep secret create or skep config create, with "external: true"',
  });
}
