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

/** Small files are combined to pieces of this size, because a message for each would cost more than the file. */
const PIECE_BYTES = 256 * 1024;
const PERMISSIONS = 0o7777;

/** The owner of the members: the files' owner or root. */
export type Ownership = 'as-found' | 'root';

export function pathBuffer(path: string): Buffer {
  return Buffer.from(path, 'latin1');
}

/** Returns the header of a member. The name of a directory gets a slash. */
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
 * Yields a header and the file with exactly the size in the header. Throws CONFLICT when the file shrinks. Follows a
 * link only with `follow`.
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
    for (let left = status.size; left > 0; ) {
      const buffer = Buffer.allocUnsafe(Math.min(left, PIECE_BYTES));
      const bytes = readSync(file, buffer);
      if (bytes === 0) {
        throw new SkepError('CONFLICT', `${fromByteString(path)} shrank while it was being read`);
      }
      left -= bytes;
      yield buffer.subarray(0, bytes);
    }
    yield paddingFor(status.size);
  } finally {
    closeSync(file);
  }
}

/** Files are read synchronously, which is several times faster in a process that does nothing else. */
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
