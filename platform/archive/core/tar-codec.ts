import { invalidArgument, type SkepError } from '../../../lib/errors.ts';
import { MS_PER_SECOND } from '../../../lib/text/units.ts';

export const TAR_BLOCK_BYTES = 512;

/** A member of a tar archive. Names are byte strings (one character per byte): their encoding is unknown. */
export interface TarMember {
  readonly name: string;
  /** '0' file, '1' hard link, '2' symbolic link, '3' and '4' devices, '5' folder, '6' pipe; others are extensions. */
  readonly type: string;
  readonly linkName: string;
  readonly sizeBytes: number;
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
  readonly modifiedAtMs: number;
}

const NAME_BYTES = 100;
const PREFIX_BYTES = 155;
/** The largest numbers of the octal fields; larger ones need an extended header. */
const MAX_OCTAL_ID = 0o7777777;
const MAX_OCTAL_SIZE = 0o77777777777;
const PERMISSIONS = 0o7777;

function damaged(reason: string): SkepError {
  return invalidArgument(`not a tar archive, or damaged: ${reason}`);
}

/** Encodes text in UTF-8 as a byte string. */
export function toByteString(text: string): string {
  return Buffer.from(text, 'utf8').toString('latin1');
}

/** Decodes a byte string for display. */
export function fromByteString(bytes: string): string {
  return Buffer.from(bytes, 'latin1').toString('utf8');
}

/** Returns the text up to the first zero byte. */
export function textAt(block: Buffer, start = 0, length = block.length): string {
  const text = block.toString('latin1', start, start + length);
  const end = text.indexOf('\0');
  return end < 0 ? text : text.slice(0, end);
}

/** Reads a numeric field: octal digits, or a binary number if the first bit is set. */
function numberAt(block: Buffer, start: number, length: number): number {
  if (((block[start] ?? 0) & 0x80) !== 0) {
    let value = BigInt((block[start] ?? 0) & 0x7f);
    for (const byte of block.subarray(start + 1, start + length)) value = (value << 8n) | BigInt(byte);
    if (value > BigInt(Number.MAX_SAFE_INTEGER)) throw damaged('a number is out of range');
    return Number(value);
  }
  const text = textAt(block, start, length).trim();
  if (!/^[0-7]*$/.test(text)) throw damaged('a number is malformed');
  return text === '' ? 0 : Number.parseInt(text, 8);
}

/** Returns the sum of a header's bytes, counting the eight bytes of the checksum field as spaces. */
function checksumOf(block: Buffer): number {
  let sum = 8 * 0x20;
  for (let index = 0; index < TAR_BLOCK_BYTES; index++) {
    if (index < 148 || index >= 156) sum += block[index] ?? 0;
  }
  return sum;
}

/** Parses a header block; null for the zero block at the end. Throws INVALID_ARGUMENT for an invalid header. */
export function decodeHeader(block: Buffer): TarMember | null {
  if (block.every((byte) => byte === 0)) return null;
  if (numberAt(block, 148, 8) !== checksumOf(block)) throw damaged('wrong header checksum');
  const prefix = textAt(block, 257, 6) === 'ustar' ? textAt(block, 345, PREFIX_BYTES) : '';
  const name = textAt(block, 0, NAME_BYTES);
  const type = String.fromCharCode(block[156] ?? 0);
  return {
    name: prefix === '' ? name : `${prefix}/${name}`,
    type: type === '\0' || type === '7' ? '0' : type,
    linkName: textAt(block, 157, NAME_BYTES),
    sizeBytes: numberAt(block, 124, 12),
    mode: numberAt(block, 100, 8) & PERMISSIONS,
    uid: numberAt(block, 108, 8),
    gid: numberAt(block, 116, 8),
    modifiedAtMs: numberAt(block, 136, 12) * MS_PER_SECOND,
  };
}

/** Parses the `<length> <key>=<value>\n` records of an extended header (POSIX pax) as byte strings. */
export function decodePaxRecords(bytes: Buffer): ReadonlyMap<string, string> {
  const records = new Map<string, string>();
  const text = bytes.toString('latin1');
  for (let start = 0; start < text.length;) {
    const space = text.indexOf(' ', start);
    const digits = space < 0 ? '' : text.slice(start, space);
    const end = start + Number(digits);
    const equals = text.indexOf('=', space);
    const isRecord =
      /^\d{1,9}$/.test(digits) &&
      end <= text.length &&
      equals > space &&
      equals < end &&
      text[end - 1] === '\n';
    if (!isRecord) throw damaged('an extended header is malformed');
    records.set(text.slice(space + 1, equals), text.slice(equals + 1, end - 1));
    start = end;
  }
  return records;
}

function paxNumber(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const value = Number(text);
  if (!/^-?\d+(\.\d*)?$/.test(text) || !Number.isFinite(value))
    throw damaged('an extended header is malformed');
  return value;
}

/** Applies an extended header to a member. Throws INVALID_ARGUMENT for a sparse file. */
export function withPaxRecords(member: TarMember, records: ReadonlyMap<string, string>): TarMember {
  if ([...records.keys()].some((key) => key.startsWith('GNU.sparse.')))
    throw invalidArgument('the archive contains sparse files, which are not supported', {
      help: 'create it without --sparse',
    });
  const modifiedAt = paxNumber(records.get('mtime'));
  const sizeBytes = paxNumber(records.get('size')) ?? member.sizeBytes;
  if (!Number.isSafeInteger(sizeBytes) || sizeBytes < 0) throw damaged('a size is out of range');
  return {
    ...member,
    name: records.get('path') ?? member.name,
    linkName: records.get('linkpath') ?? member.linkName,
    sizeBytes,
    uid: paxNumber(records.get('uid')) ?? member.uid,
    gid: paxNumber(records.get('gid')) ?? member.gid,
    modifiedAtMs: modifiedAt === undefined ? member.modifiedAtMs : Math.round(modifiedAt * 1e6) / 1e3,
  };
}

function paxRecord(key: string, value: string): string {
  const rest = ` ${key}=${value}\n`;
  let length = rest.length + 1;
  while (String(length).length + rest.length !== length) length = String(length).length + rest.length;
  return `${length}${rest}`;
}

/** Returns the zeros that pad `sizeBytes` of data to a whole number of blocks. */
export function paddingFor(sizeBytes: number): Buffer {
  return Buffer.alloc((TAR_BLOCK_BYTES - (sizeBytes % TAR_BLOCK_BYTES)) % TAR_BLOCK_BYTES);
}

export const TAR_END = Buffer.alloc(2 * TAR_BLOCK_BYTES);

function octal(value: number, length: number): string {
  return `${value.toString(8).padStart(length - 1, '0')}\0`;
}

function headerBlock(member: TarMember): Buffer {
  const block = Buffer.alloc(TAR_BLOCK_BYTES);
  const valueOrZero = (value: number, max: number) => (value >= 0 && value <= max ? value : 0);
  block.write(member.name, 0, NAME_BYTES, 'latin1');
  block.write(octal(member.mode & PERMISSIONS, 8), 100);
  block.write(octal(valueOrZero(member.uid, MAX_OCTAL_ID), 8), 108);
  block.write(octal(valueOrZero(member.gid, MAX_OCTAL_ID), 8), 116);
  block.write(octal(valueOrZero(member.sizeBytes, MAX_OCTAL_SIZE), 12), 124);
  const seconds = Math.floor(member.modifiedAtMs / MS_PER_SECOND);
  block.write(octal(valueOrZero(seconds, MAX_OCTAL_SIZE), 12), 136);
  block.write(member.type, 156, 1, 'latin1');
  block.write(member.linkName, 157, NAME_BYTES, 'latin1');
  block.write('ustar\x0000', 257);
  block.write(`${octal(checksumOf(block), 7)} `, 148);
  return block;
}

function paxHeader(records: string): readonly Buffer[] {
  const data = Buffer.from(records, 'latin1');
  const defaults = { linkName: '', mode: 0o644, uid: 0, gid: 0, modifiedAtMs: 0 };
  const member = { ...defaults, name: 'PaxHeaders/0', type: 'x', sizeBytes: data.length };
  return [headerBlock(member), data, paddingFor(data.length)];
}

/** Returns a copy of a header and its extended header, with new names. */
export function renamedHeader(
  header: Buffer,
  records: ReadonlyMap<string, string>,
  { name, linkName }: Pick<TarMember, 'name' | 'linkName'>,
): Buffer {
  const block = Buffer.from(header);
  const newRecords = new Map([...records].filter(([key]) => key !== 'path' && key !== 'linkpath'));
  if (name.length > NAME_BYTES) newRecords.set('path', name);
  if (linkName.length > NAME_BYTES) newRecords.set('linkpath', linkName);
  block.fill(0, 0, NAME_BYTES).write(name, 0, NAME_BYTES, 'latin1');
  block.fill(0, 157, 157 + NAME_BYTES).write(linkName, 157, NAME_BYTES, 'latin1');
  block.fill(0, 345, 345 + PREFIX_BYTES);
  block.write(`${octal(checksumOf(block), 7)} `, 148);
  const lines = [...newRecords].map(([key, value]) => paxRecord(key, value)).join('');
  return lines === '' ? block : Buffer.concat([...paxHeader(lines), block]);
}

/** Encodes a member's header, preceded by an extended header if a value does not fit. */
export function encodeHeader(member: TarMember): Buffer {
  const seconds = member.modifiedAtMs / MS_PER_SECOND;
  const records = [
    ...(member.name.length > NAME_BYTES ? [paxRecord('path', member.name)] : []),
    ...(member.linkName.length > NAME_BYTES ? [paxRecord('linkpath', member.linkName)] : []),
    ...(member.sizeBytes > MAX_OCTAL_SIZE ? [paxRecord('size', String(member.sizeBytes))] : []),
    ...(member.uid > MAX_OCTAL_ID ? [paxRecord('uid', String(member.uid))] : []),
    ...(member.gid > MAX_OCTAL_ID ? [paxRecord('gid', String(member.gid))] : []),
    ...(Number.isInteger(seconds) ? [] : [paxRecord('mtime', seconds.toFixed(3))]),
  ].join('');
  if (records === '') return headerBlock(member);
  const data = Buffer.from(records, 'latin1');
  const extension = { ...member, name: 'PaxHeaders/0', type: 'x', linkName: '', sizeBytes: data.length };
  return Buffer.concat([headerBlock(extension), data, paddingFor(data.length), headerBlock(member)]);
}
