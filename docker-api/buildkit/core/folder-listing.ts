import { invalidArgument } from '../../../lib/errors.ts';
import { normalizePath } from '../../../lib/text/normalize-path.ts';
import { fromByteString, type TarMember, toByteString } from '../../../platform/archive/core/tar-codec.ts';
import type { BuildkitFile } from '../../../proto/messages.ts';

/** The bits of Go's fs.FileMode. */
const FOLDER_BIT = 2 ** 31;
const LINK_BIT = 2 ** 27;
/** Devices, pipes, sockets and files of unknown types. */
const SPECIAL_BITS = 2 ** 26 + 2 ** 25 + 2 ** 24 + 2 ** 21 + 2 ** 19;
/** Set-user-ID, set-group-ID and sticky, with their bits in stat(2). */
const MODE_BITS = [
  [2 ** 23, 0o4000],
  [2 ** 22, 0o2000],
  [2 ** 20, 0o1000],
] as const;

const NS_PER_MS = 1e6;
/** Times in nanoseconds since 1970 are rounded, because they are too large for a number. */
const ROUNDING_NS = 1_000;
const MAX_LINKS = 40;

/** A file in a folder of the client. */
export interface ListedFile extends TarMember {
  /** The position in the client's listing, by which the content is requested. */
  readonly index: number;
}

/** The files by their names, which are byte strings, in the order of the client. */
export type Listing = ReadonlyMap<string, ListedFile>;

function byteString(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('latin1');
}

/**
 * Converts an entry of a listing; null for a device or a pipe. As with `skep build`, everything belongs to root, and a
 * hard link becomes a separate file. Throws INVALID_ARGUMENT for a path that leaves the folder.
 */
export function listedFile(file: BuildkitFile, index: number, earlier: Listing): ListedFile | null {
  const name = byteString(file.path);
  const link = byteString(file.link);
  if (`${name}${link}`.includes('\0') || name.split('/').some((part) => ['', '.', '..'].includes(part)))
    throw invalidArgument(`the client has listed the invalid path ${JSON.stringify(fromByteString(name))}`);
  const has = (bits: number) => (file.mode & bits) !== 0;
  if (has(SPECIAL_BITS)) return null;
  const type = has(FOLDER_BIT) ? '5' : has(LINK_BIT) ? '2' : '0';
  return {
    index,
    name,
    type,
    linkName: type === '2' ? link : '',
    sizeBytes: type === '0' ? Math.max(0, earlier.get(link)?.sizeBytes ?? file.sizeBytes) : 0,
    mode: MODE_BITS.reduce((mode, [bit, value]) => (has(bit) ? mode | value : mode), file.mode & 0o777),
    uid: 0,
    gid: 0,
    modifiedAtMs: Math.floor((file.modifiedAtNs + ROUNDING_NS) / NS_PER_MS),
  };
}

/** Returns the regular file at a path, following links within the folder; null if there is none. */
export function findFile(listing: Listing, path: string): ListedFile | null {
  let reached = '';
  let links = 0;
  const remaining = path.split('/');
  for (let part = remaining.shift(); part !== undefined; part = remaining.shift()) {
    const next = normalizePath(`/${reached}/${part}`).slice(1);
    const file = listing.get(next);
    if (file?.type === '2') {
      if (++links > MAX_LINKS) return null;
      if (file.linkName.startsWith('/')) reached = '';
      remaining.unshift(...file.linkName.split('/'));
    } else reached = next;
  }
  const file = listing.get(reached);
  return file?.type === '0' ? file : null;
}

/** Parts of a pattern that the client could read in another way than COPY does. */
const AMBIGUOUS = /\*\*|[[\]\\]|^[!\s]|\s$/;

/** Returns the paths that the client has to list for the patterns of COPY; none = everything. */
export function pathsToList(patterns: readonly string[]): readonly string[] {
  const paths = patterns.map((pattern) => {
    const parts = normalizePath(`/${pattern}`).split('/').filter(Boolean);
    const first = parts.findIndex((part) => AMBIGUOUS.test(part));
    return (first < 0 ? parts : parts.slice(0, first)).join('/');
  });
  return paths.includes('') ? [] : paths;
}

/** Reports whether a path leads through a link. Clients then list only the first of the paths through that link. */
export function passesLink(listing: Listing, path: string): boolean {
  const parts = toByteString(path).split('/');
  return parts.some((_, count) => listing.get(parts.slice(0, count).join('/'))?.type === '2');
}
