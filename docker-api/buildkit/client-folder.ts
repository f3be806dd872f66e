// Reads a folder of a BuildKit client. The client lists the files, the daemon requests the content of those that it
// needs, and the client sends pieces of several files at a time.

import { invalidArgument, SkepError } from '../../lib/errors.ts';
import { MAX_CONTEXT_ENTRIES } from '../../lib/images/build-limits.ts';
import { decodeUserText, MAX_USER_TEXT_BYTES, withLineFeeds } from '../../lib/text/user-text.ts';
import {
  encodeHeader,
  fromByteString,
  paddingFor,
  TAR_END,
  toByteString,
} from '../../platform/archive/core/tar-codec.ts';
import { messageCodec } from '../../proto/codec.ts';
import { skep } from '../../proto/generated/skep.js';
import type { BuildkitPacket } from '../../proto/messages.ts';
import { findFile, type ListedFile, type Listing, listedFile } from './core/folder-listing.ts';
import type { GrpcHeaders, GrpcStream, OpenCall } from './grpc.ts';

const PACKET = { entry: 0, request: 1, data: 2, finish: 3, error: 4 } as const;
const packets = messageCodec(skep.v1.BuildkitPacket);
const NO_DATA = new Uint8Array();

/** Files are requested ahead of the one that is being read, and wait in memory. */
const AHEAD_BYTES = 8 * 2 ** 20;
const AHEAD_FILES = 1_000;
/** Small files are passed on together, because each piece is one write to the disk. */
const PIECE_BYTES = 2 ** 19;

export interface FolderRequest {
  /** The name under which the client offers the folder. */
  readonly name: string;
  /** The paths to list, with the targets of their links; none = everything. */
  readonly paths: readonly string[];
  /** The lines of `.dockerignore`. */
  readonly excluded: readonly string[];
}

export interface ClientFolder {
  readonly listing: Listing;
  /** The devices and pipes, which are not in the listing. */
  readonly skipped: readonly string[];
  /** Reads a text file; null if it is missing. A file can only be read once. */
  text(path: string): Promise<string | null>;
  /** Yields all files as a tar archive. Throws CONFLICT if one has changed since the listing. */
  archive(): AsyncGenerator<Uint8Array>;
  close(): void;
}

/** Headers are ASCII, so BuildKit escapes other values and marks their header. */
function headersOf(lists: Readonly<Record<string, readonly string[]>>): GrpcHeaders {
  const headers: Record<string, string[]> = {};
  for (const [name, values] of Object.entries(lists)) {
    if (values.length === 0) continue;
    const isPlain = values.every((value) => /^[!-~](?:[ -~]*[!-~])?$/.test(value));
    headers[name] = values.map((value) => (isPlain ? value : encodeURIComponent(value)));
    if (!isPlain) headers[`${name}-encoded`] = ['1'];
  }
  return headers;
}

function unreadable(reason: string, cause?: unknown): SkepError {
  return new SkepError('FAILED_PRECONDITION', `the client cannot read its files: ${reason}`, {
    help: 'exclude files that the build does not need in .dockerignore',
    cause,
  });
}

async function nextPackets(stream: GrpcStream): Promise<readonly BuildkitPacket[]> {
  const next = await stream.responses.next();
  if (next.done === true) throw new SkepError('CANCELLED', 'the client has not sent all files');
  const received = next.value.map(packets.decode);
  const failure = received.find(({ type }) => type === PACKET.error);
  if (failure !== undefined) throw unreadable(Buffer.from(failure.data).toString());
  return received;
}

async function receiveListing(stream: GrpcStream): Promise<Pick<ClientFolder, 'listing' | 'skipped'>> {
  const listing = new Map<string, ListedFile>();
  const skipped: string[] = [];
  for (let index = 0; index <= MAX_CONTEXT_ENTRIES;) {
    for (const { file } of await nextPackets(stream)) {
      if (file === undefined) return { listing, skipped };
      const listed = listedFile(file, index++, listing);
      if (listed === null) skipped.push(Buffer.from(file.path).toString());
      else listing.set(listed.name, listed);
    }
  }
  throw new SkepError('RESOURCE_EXHAUSTED', `the context has more than ${MAX_CONTEXT_ENTRIES} files`, {
    help: 'exclude files that the build does not need in .dockerignore',
  });
}

/** The client sends a file that it cannot open as an empty one. */
function changed({ name }: ListedFile): SkepError {
  const path = JSON.stringify(fromByteString(name));
  return new SkepError('CONFLICT', `the client cannot read ${path}, or it changed during the build`, {
    help: 'check its permissions, or exclude it in .dockerignore',
  });
}

interface Arriving {
  readonly file: ListedFile;
  readonly pieces: Uint8Array[];
  receivedBytes: number;
  isComplete: boolean;
}

function store(arriving: ReadonlyMap<number, Arriving>, { index, data }: BuildkitPacket): void {
  const entry = arriving.get(index);
  if (entry === undefined) throw invalidArgument('the client has sent a file that was not requested');
  entry.pieces.push(data);
  entry.receivedBytes += data.length;
  entry.isComplete = data.length === 0;
  const missingBytes = entry.file.sizeBytes - entry.receivedBytes;
  if (missingBytes < 0 || (entry.isComplete && missingBytes > 0)) throw changed(entry.file);
}

/** Yields the content of the files in their order, each between the parts that `before` and `after` return. */
async function* contentsOf(
  stream: GrpcStream,
  files: readonly ListedFile[],
  before: (file: ListedFile) => Uint8Array = () => NO_DATA,
  after: (file: ListedFile) => Uint8Array = () => NO_DATA,
): AsyncGenerator<Uint8Array> {
  const wanted = files.filter(({ sizeBytes }) => sizeBytes > 0);
  const arriving = new Map<number, Arriving>();
  let requested = 0;
  let arrivingBytes = 0;
  const requestMore = (): void => {
    const requests: Uint8Array[] = [];
    for (let file = wanted[requested]; file !== undefined; file = wanted[++requested]) {
      const isFull = arriving.size >= AHEAD_FILES || arrivingBytes + file.sizeBytes > AHEAD_BYTES;
      if (isFull && arriving.size > 0) break;
      arriving.set(file.index, { file, pieces: [], receivedBytes: 0, isComplete: false });
      arrivingBytes += file.sizeBytes;
      requests.push(packets.encode({ type: PACKET.request, index: file.index, data: NO_DATA }));
    }
    if (requests.length > 0) stream.send(requests);
  };
  let parts: Uint8Array[] = [];
  let partBytes = 0;
  const add = (part: Uint8Array): void => {
    parts.push(part);
    partBytes += part.length;
  };
  const take = (): Buffer => {
    const piece = Buffer.concat(parts, partBytes);
    parts = [];
    partBytes = 0;
    return piece;
  };
  for (const file of files) {
    add(before(file));
    while (file.sizeBytes > 0) {
      const entry = arriving.get(file.index);
      for (const piece of entry?.pieces.splice(0) ?? []) add(piece);
      if (entry?.isComplete === true) break;
      if (partBytes >= PIECE_BYTES) yield take();
      requestMore();
      for (const packet of await nextPackets(stream)) store(arriving, packet);
    }
    arriving.delete(file.index);
    arrivingBytes -= file.sizeBytes;
    add(after(file));
    if (partBytes >= PIECE_BYTES) yield take();
  }
  yield take();
}

/** Lists a folder. The client keeps the listing until `close`, or until `signal` aborts. */
export async function openFolder(
  open: OpenCall,
  { name, paths, excluded }: FolderRequest,
  signal: AbortSignal,
): Promise<ClientFolder> {
  const headers = headersOf({ 'dir-name': [name], followpaths: paths, 'exclude-patterns': excluded });
  const stream = open('/moby.filesync.v1.FileSync/DiffCopy', headers, signal);
  const { listing, skipped } = await receiveListing(stream);
  return {
    listing,
    skipped,
    async text(path) {
      const file = findFile(listing, toByteString(path));
      if (file === null && !listing.has(toByteString(path))) return null;
      // Without its `.dockerignore`, a build would copy files that must stay out of the image.
      if (file === null) {
        throw invalidArgument(`${path} is not a file, or is a link that leads out of its folder`, {
          help: 'buildx cannot send it; replace it with a copy',
        });
      }
      if (file.sizeBytes > MAX_USER_TEXT_BYTES)
        throw invalidArgument(`${path} is larger than ${MAX_USER_TEXT_BYTES} bytes`);
      const pieces: Uint8Array[] = [];
      for await (const piece of contentsOf(stream, [file])) pieces.push(piece);
      return withLineFeeds(decodeUserText(Buffer.concat(pieces), path));
    },
    async *archive() {
      const headerOf = (file: ListedFile) =>
        encodeHeader(file.type === '5' ? { ...file, name: `${file.name}/` } : file);
      yield* contentsOf(stream, [...listing.values()], headerOf, ({ sizeBytes }) => paddingFor(sizeBytes));
      yield TAR_END;
    },
    close() {
      stream.send([packets.encode({ type: PACKET.finish, index: 0, data: NO_DATA })]);
      stream.end();
    },
  };
}
