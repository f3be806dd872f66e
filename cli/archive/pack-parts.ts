import {
  closeSync,
  constants,
  fstatSync,
  openSync,
  readdirSync,
  readlinkSync,
  readSync,
  type Stats,
} from 'node:fs';
import { SkepError } from '../../lib/errors.ts';
import {
  encodeHeader,
  fromByteString,
  paddingFor,
  type TarMember,
} from '../../platform/archive/core/tar-codec.ts';

/** Small files are combined into pieces of this size, because sending one message per file is slow. */
const PIECE_BYTES = 256 * 1024;
const PERMISSIONS = 0o7777;

/** The owner written to the archive: the owner of each file on disk, or root. */
export type Ownership = 'as-found' | 'root';

/** Converts a byte string (one character per byte, so that names need not be valid UTF-8) to a path for `fs`. */
export function pathBuffer(path: string): Buffer {
  return Buffer.from(path, 'latin1');
}

/** Returns the tar header of a member. The tar types are 0 (file), 1 (hard link), 2 (symlink) and 5 (directory). */
export function headerOf(
  name: string,
  status: Stats,
  ownership: Ownership,
  link?: { readonly type: '1' | '2'; readonly target: string },
): Buffer {
  const member = link ?? { type: status.isDirectory() ? '5' : '0', target: '' };
  const header: TarMember = {
    name: member.type === '5' ? `${name}/` : name,
    type: member.type,
    linkName: member.target,
    sizeBytes: member.type === '0' ? status.size : 0,
    mode: status.mode & PERMISSIONS,
    uid: ownership === 'root' ? 0 : status.uid,
    gid: ownership === 'root' ? 0 : status.gid,
    modifiedAtMs: Math.floor(status.mtimeMs),
  };
  return encodeHeader(header);
}

export function linkTarget(path: string): string {
  return readlinkSync(pathBuffer(path), { encoding: 'buffer' }).toString('latin1');
}

/** Returns the sorted names in a directory as byte strings. */
export function childrenOf(path: string): readonly string[] {
  const names = readdirSync(pathBuffer(path), { encoding: 'buffer' });
  return names.map((name) => name.toString('latin1')).sort();
}

/**
 * Yields the header of a file, then exactly as many bytes as the header states. Throws CONFLICT when the file shrinks
 * while it is read. Follows a symbolic link only with `follow`.
 */
export function* fileParts(
  path: string,
  name: string,
  { ownership, follow }: { readonly ownership: Ownership; readonly follow: boolean },
): Generator<Buffer> {
  const noFollow = follow ? 0 : constants.O_NOFOLLOW;
  const file = openSync(pathBuffer(path), constants.O_RDONLY | constants.O_NONBLOCK | noFollow);
  try {
    const status = fstatSync(file);
    if (!status.isFile())
      throw new SkepError('CONFLICT', `${fromByteString(path)} changed while it was being read`);
    yield headerOf(name, status, ownership);
    for (let remainingBytes = status.size; remainingBytes > 0;) {
      const buffer = Buffer.allocUnsafe(Math.min(remainingBytes, PIECE_BYTES));
      const bytes = readSync(file, buffer);
      if (bytes === 0) {
        throw new SkepError('CONFLICT', `${fromByteString(path)} shrank while it was being read`);
      }
      remainingBytes -= bytes;
      yield buffer.subarray(0, bytes);
    }
    yield paddingFor(status.size);
  } finally {
    closeSync(file);
  }
}

/** Combines small parts into larger pieces. The parts are read synchronously, which is several times faster. */
export async function* gatherPieces(parts: Iterable<Buffer>): AsyncGenerator<Buffer> {
  let gathered: Buffer[] = [];
  let gatheredBytes = 0;
  for (const part of parts) {
    gathered.push(part);
    gatheredBytes += part.length;
    if (gatheredBytes < PIECE_BYTES) continue;
    yield Buffer.concat(gathered);
    gathered = [];
    gatheredBytes = 0;
  }
  yield Buffer.concat(gathered);
}
