import { invalidArgument, SkepError } from '../../lib/errors.ts';
import {
  decodeHeader,
  decodePaxRecords,
  TAR_BLOCK_BYTES,
  type TarMember,
  textAt,
  withPaxRecords,
} from './core/tar-codec.ts';

/** Maximum size of an extended header or a long name. */
export const MAX_EXTENSION_BYTES = 1024 * 1024;
const NO_RECORDS: ReadonlyMap<string, string> = new Map();

/** Reads a stream in pieces of the requested size. */
type ByteSource = ReturnType<typeof createByteSource>;

function createByteSource(bytes: AsyncIterable<Uint8Array>) {
  const iterator = bytes[Symbol.asyncIterator]();
  let rest: Buffer = Buffer.alloc(0);
  /** Returns between one and `maxBytes` bytes; null at the end. */
  const some = async (maxBytes: number): Promise<Buffer | null> => {
    while (rest.length === 0) {
      const next = await iterator.next();
      if (next.done === true) return null;
      rest = Buffer.from(next.value.buffer, next.value.byteOffset, next.value.byteLength);
    }
    const taken = rest.subarray(0, maxBytes);
    rest = rest.subarray(taken.length);
    return taken;
  };
  /** Returns exactly `count` bytes; null at the end. Throws INVALID_ARGUMENT when the stream ends in between. */
  const exactly = async (count: number): Promise<Buffer | null> => {
    const parts: Buffer[] = [];
    for (let missing = count; missing > 0;) {
      const part = await some(missing);
      if (part === null && parts.length === 0) return null;
      if (part === null) throw invalidArgument('the archive is truncated');
      parts.push(part);
      missing -= part.length;
    }
    return Buffer.concat(parts);
  };
  return { some, exactly };
}

function padded(sizeBytes: number): number {
  return Math.ceil(sizeBytes / TAR_BLOCK_BYTES) * TAR_BLOCK_BYTES;
}

async function readExtension(source: ByteSource, { sizeBytes }: TarMember): Promise<Buffer> {
  if (sizeBytes > MAX_EXTENSION_BYTES) {
    throw new SkepError(
      'RESOURCE_EXHAUSTED',
      `an extended header of the archive is too large: ${sizeBytes} bytes`,
    );
  }
  const bytes = await source.exactly(padded(sizeBytes));
  return (bytes ?? Buffer.alloc(0)).subarray(0, sizeBytes);
}

/** A member and its data. Data that is not read before the next member is skipped. */
export interface TarPart {
  readonly member: TarMember;
  readonly data: AsyncIterable<Buffer>;
  /** The raw header block. `records` holds the records of the extended header before it, if any. */
  readonly header: Buffer;
  readonly records: ReadonlyMap<string, string>;
}

/** The type codes of links, devices, folders and pipes. They have no data, whatever their size field says. */
const WITHOUT_DATA = '123456';

async function* dataOf(source: ByteSource, left: { bytes: number }): AsyncGenerator<Buffer> {
  while (left.bytes > 0) {
    const part = await source.some(left.bytes);
    if (part === null) throw invalidArgument('the archive is truncated');
    left.bytes -= part.length;
    yield part;
  }
}

/** Reads the members of a tar archive (ustar, pax, GNU) and discards any trailing data. Throws INVALID_ARGUMENT. */
export async function* readTar(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<TarPart> {
  const source = createByteSource(bytes);
  let records = NO_RECORDS;
  let longNames: { name?: string; linkName?: string } = {};
  for (;;) {
    const block = await source.exactly(TAR_BLOCK_BYTES);
    const header = block === null ? null : decodeHeader(block);
    if (header === null) break;
    if (header.type === 'x') records = decodePaxRecords(await readExtension(source, header));
    else if (header.type === 'g') await readExtension(source, header);
    else if (header.type === 'L')
      longNames = { ...longNames, name: textAt(await readExtension(source, header)) };
    else if (header.type === 'K')
      longNames = { ...longNames, linkName: textAt(await readExtension(source, header)) };
    else {
      const complete = withPaxRecords({ ...header, ...longNames }, records);
      const member = WITHOUT_DATA.includes(complete.type) ? { ...complete, sizeBytes: 0 } : complete;
      const left = { bytes: member.sizeBytes };
      yield { member, data: dataOf(source, left), header: block ?? Buffer.alloc(0), records };
      const padding = padded(member.sizeBytes) - member.sizeBytes;
      for await (const _ of dataOf(source, left));
      if (padding > 0) await source.exactly(padding);
      records = NO_RECORDS;
      longNames = {};
    }
  }
  // Drain the stream, because the sender blocks until everything has been read.
  while ((await source.some(Number.MAX_SAFE_INTEGER)) !== null);
}
