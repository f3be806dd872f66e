import { createHash } from 'node:crypto';
import { type FileHandle, open } from 'node:fs/promises';
import { invalidArgument, SkepError } from '../../../lib/errors.ts';
import { formatMemory } from '../../../lib/text/units.ts';
import { parsePaxRecords, parseTarHeader, TAR_BLOCK_BYTES, type TarHeader } from './core/tar-header.ts';
import { decompressed } from './decompressed.ts';

const MAX_ARCHIVE_BYTES = 256 * 2 ** 30;
const READ_BYTES = 256 * 1024;

async function* readRange(
  file: FileHandle,
  name: string,
  member: FileMember,
  digest: string | null,
): AsyncGenerator<Uint8Array> {
  const hash = createHash('sha256');
  for (let done = 0; done < member.sizeBytes;) {
    const length = Math.min(READ_BYTES, member.sizeBytes - done);
    const { bytesRead, buffer } = await file.read(
      Buffer.allocUnsafe(length),
      0,
      length,
      member.offset + done,
    );
    if (bytesRead === 0) throw new SkepError('DATA_LOSS', `the temporary archive ends inside ${name}`);
    const chunk = buffer.subarray(0, bytesRead);
    done += bytesRead;
    if (digest !== null) hash.update(chunk);
    yield chunk;
  }
  if (digest === null) return;
  const actual = `sha256:${hash.digest('hex')}`;
  if (actual !== digest) throw invalidArgument(`${name} is damaged: its digest is ${actual}, not ${digest}`);
}

async function spool(
  tar: AsyncIterable<Uint8Array>,
  file: FileHandle,
  helperPath: string,
): Promise<ReadonlyMap<string, ArchiveMember>> {
  const scanner = createArchiveScanner();
  let sizeBytes = 0;
  for await (const chunk of decompressed(tar, helperPath)) {
    sizeBytes += chunk.length;
    if (sizeBytes > MAX_ARCHIVE_BYTES) {
      throw invalidArgument(`the archive is larger than ${formatMemory(MAX_ARCHIVE_BYTES)}`);
    }
    scanner.push(chunk);
    await file.writeFile(chunk);
  }
  return scanner.finish();
}

/** An image archive on disk. Members are read from the archive, and never extracted under their own names. */
export type SpooledArchive = Awaited<ReturnType<typeof spoolArchive>>;

/** Writes a tar, compressed or not, to `path` and indexes its members. The caller removes the file. */
export async function spoolArchive(tar: AsyncIterable<Uint8Array>, path: string, helperPath: string) {
  const file = await open(path, 'wx+', 0o600);
  let members: ReadonlyMap<string, ArchiveMember>;
  try {
    members = await spool(tar, file, helperPath);
  } catch (error) {
    await file.close();
    throw error;
  }
  const find = (name: string): FileMember => {
    const member = findMember(members, name);
    if (member === null) {
      throw invalidArgument(`the archive has no file ${JSON.stringify(name.slice(0, 200))}`);
    }
    return member;
  };
  return {
    has: (name: string) => findMember(members, name) !== null,
    /** Reads a small member; INVALID_ARGUMENT when it is missing, larger than `maxBytes`, or does not match `digest`. */
    read: async (name: string, maxBytes: number, digest: string | null): Promise<Buffer> => {
      const member = find(name);
      if (member.sizeBytes > maxBytes) {
        throw invalidArgument(`${name} is larger than ${maxBytes} bytes`);
      }
      const chunks: Uint8Array[] = [];
      for await (const chunk of readRange(file, name, member, digest)) chunks.push(chunk);
      return Buffer.concat(chunks);
    },
    /** Streams a member of any size; with a `digest`, ends with INVALID_ARGUMENT when the bytes differ from it. */
    stream: (name: string, digest: string | null): AsyncIterable<Uint8Array> =>
      readRange(file, name, find(name), digest),
    close: () => file.close(),
  };
}

/** The position of an archive member. Links are followed only in this index, never on a disk. */
type ArchiveMember = FileMember | { readonly kind: 'link'; readonly target: string };
type FileMember = { readonly kind: 'file'; readonly offset: number; readonly sizeBytes: number };

/** An image archive has a few members per layer. */
const MAX_MEMBERS = 100_000;
const MAX_EXTENSION_BYTES = 1 << 20;
const MAX_LINKS_FOLLOWED = 8;

function refuse(reason: string): never {
  throw invalidArgument(reason);
}

/** Normalizes a member's name to `a/b`, even an absolute one; null for a name that leaves the archive. */
function cleanMemberName(name: string): string | null {
  const parts: string[] = [];
  for (const part of name.split('/')) {
    if (part === '..') {
      if (parts.pop() === undefined) return null;
    } else if (part !== '' && part !== '.') parts.push(part);
  }
  return parts.join('/');
}

/** Finds a file, following links between members; null when there is none. */
export function findMember(members: ReadonlyMap<string, ArchiveMember>, name: string): FileMember | null {
  let current = cleanMemberName(name);
  for (let step = 0; step < MAX_LINKS_FOLLOWED && current !== null; step++) {
    const member = members.get(current);
    if (member === undefined) return null;
    if (member.kind === 'file') return member;
    current = member.target;
  }
  return null;
}

function safeSize(text: string): number {
  const size = Number(text);
  return /^[0-9]+$/.test(text) && Number.isSafeInteger(size) ? size : refuse('a PAX size is malformed');
}

interface Extension {
  name: string | null;
  linkName: string | null;
  sizeBytes: number | null;
}

function readExtension(type: string, bytes: Uint8Array, overrides: Extension): Extension {
  const text = (): string => new TextDecoder().decode(bytes).replace(/\0.*$/s, '');
  if (type === 'L') return { ...overrides, name: overrides.name ?? text() };
  if (type === 'K') return { ...overrides, linkName: overrides.linkName ?? text() };
  if (type === 'g') return overrides;
  const records = parsePaxRecords(bytes);
  const size = records.get('size');
  return {
    name: records.get('path') ?? overrides.name,
    linkName: records.get('linkpath') ?? overrides.linkName,
    sizeBytes: size === undefined ? overrides.sizeBytes : safeSize(size),
  };
}

/** Returns the member of a header, with its cleaned name; null for types that image archives do not need. */
function memberOf(
  header: TarHeader,
  overrides: Extension,
  offset: number,
): readonly [string, ArchiveMember] | null {
  const raw = overrides.name ?? header.name;
  const name = cleanMemberName(raw);
  if (name === null) refuse(`archive member ${JSON.stringify(raw.slice(0, 200))} would leave the archive`);
  const linkName = overrides.linkName ?? header.linkName;
  switch (header.type) {
    case '0':
    case '7':
      return [name, { kind: 'file', offset, sizeBytes: overrides.sizeBytes ?? header.sizeBytes }];
    case '1':
    case '2': {
      // A symbolic link is relative to its own folder, a hard link to the archive.
      const base = header.type === '2' && name.includes('/') ? name.slice(0, name.lastIndexOf('/') + 1) : '';
      const target = cleanMemberName(linkName.startsWith('/') ? linkName : base + linkName);
      if (target === null)
        refuse(`archive member ${JSON.stringify(name.slice(0, 200))} links out of the archive`);
      return [name, { kind: 'link', target }];
    }
    case '5':
      return null;
    default:
      return refuse(`archive member ${JSON.stringify(name.slice(0, 200))} is not a file, folder or link`);
  }
}

interface ScanState {
  readonly members: Map<string, ArchiveMember>;
  readonly block: Uint8Array;
  blockFill: number;
  offset: number;
  /** Bytes to skip before the next header. */
  skip: number;
  overrides: Extension;
  extension: { readonly type: string; readonly bytes: Uint8Array; fill: number } | null;
  ended: boolean;
}

const NO_EXTENSION: Extension = { name: null, linkName: null, sizeBytes: null };

function endExtension(state: ScanState, type: string, bytes: Uint8Array): void {
  state.overrides = readExtension(type, bytes, state.overrides);
  state.skip = (TAR_BLOCK_BYTES - (bytes.length % TAR_BLOCK_BYTES)) % TAR_BLOCK_BYTES;
  state.extension = null;
}

function readHeader(state: ScanState): void {
  const header = parseTarHeader(state.block);
  if (header === null) {
    state.ended = true;
    return;
  }
  if ('xgLK'.includes(header.type)) {
    if (header.sizeBytes > MAX_EXTENSION_BYTES) refuse('an extended tar header is too large');
    if (header.sizeBytes === 0) return;
    state.extension = { type: header.type, bytes: new Uint8Array(header.sizeBytes), fill: 0 };
    return;
  }
  const described = memberOf(header, state.overrides, state.offset);
  state.overrides = NO_EXTENSION;
  if (described === null) return;
  const [name, member] = described;
  state.members.set(name, member);
  if (state.members.size > MAX_MEMBERS) refuse(`the archive has more than ${MAX_MEMBERS} members`);
  if (member.kind === 'file') state.skip = Math.ceil(member.sizeBytes / TAR_BLOCK_BYTES) * TAR_BLOCK_BYTES;
}

/** Processes the first bytes of `rest`, and returns their number. */
function consume(state: ScanState, rest: Uint8Array): number {
  if (state.ended) return rest.length;
  const { extension } = state;
  let count: number;
  if (extension !== null) {
    count = Math.min(extension.bytes.length - extension.fill, rest.length);
    extension.bytes.set(rest.subarray(0, count), extension.fill);
    extension.fill += count;
    state.offset += count;
    if (extension.fill === extension.bytes.length) endExtension(state, extension.type, extension.bytes);
  } else if (state.skip > 0) {
    count = Math.min(state.skip, rest.length);
    state.skip -= count;
    state.offset += count;
  } else {
    count = Math.min(TAR_BLOCK_BYTES - state.blockFill, rest.length);
    state.block.set(rest.subarray(0, count), state.blockFill);
    state.blockFill = (state.blockFill + count) % TAR_BLOCK_BYTES;
    state.offset += count;
    if (state.blockFill === 0) readHeader(state);
  }
  return count;
}

/** Creates a scanner that takes a tar in pieces and indexes its members, with bounded memory. */
export function createArchiveScanner() {
  const state: ScanState = {
    members: new Map(),
    block: new Uint8Array(TAR_BLOCK_BYTES),
    blockFill: 0,
    offset: 0,
    skip: 0,
    overrides: NO_EXTENSION,
    extension: null,
    ended: false,
  };
  return {
    /** Adds the next bytes of the tar. Throws INVALID_ARGUMENT as soon as they are invalid. */
    push: (chunk: Uint8Array) => {
      for (let at = 0; at < chunk.length;) at += consume(state, chunk.subarray(at));
    },
    /** Returns the members by cleaned name. Throws INVALID_ARGUMENT when the tar is incomplete. */
    finish: (): ReadonlyMap<string, ArchiveMember> => {
      if (state.offset === 0) refuse('the archive is empty');
      if (!state.ended) refuse(`the archive is truncated: it ends at byte ${state.offset}`);
      return state.members;
    },
  };
}
