/** The record types that the server distinguishes (RFC 1035, 1995, 3596 and 6891). */
export const TYPE_A = 1;
export const TYPE_SOA = 6;
export const TYPE_PTR = 12;
export const TYPE_AAAA = 28;
export const TYPE_OPT = 41;
export const TYPE_IXFR = 251;
export const TYPE_AXFR = 252;
export const TYPE_ANY = 255;
export const CLASS_IN = 1;
export const CLASS_ANY = 255;

export const NO_ERROR = 0;
export const FORMAT_ERROR = 1;
export const SERVER_FAILURE = 2;
export const NO_SUCH_NAME = 3;
export const NOT_IMPLEMENTED = 4;
export const REFUSED = 5;

export const HEADER_BYTES = 12;
/** Bytes after the name: type and class in a question; also TTL and data length in a record. */
const QUESTION_TAIL_BYTES = 4;
const RECORD_TAIL_BYTES = 10;
const MAX_NAME_BYTES = 255;
const MAX_LABEL_BYTES = 63;
const RESPONSE_FLAG = 0x8000;
export const TRUNCATED_FLAG = 0x0200;
const POINTER_MASK = 0xc0;

/** The EDNS record of a query, which lists the client's capabilities (RFC 6891). */
export interface Edns {
  readonly udpPayloadBytes: number;
  readonly version: number;
  /** The DO flag: the client wants DNSSEC signatures. */
  readonly wantsSignatures: boolean;
  readonly hasOptions: boolean;
}

export interface Query {
  readonly bytes: Uint8Array;
  readonly id: number;
  readonly flags: number;
  /** The opcode; 0 is a standard query. */
  readonly operation: number;
  /** The name in the client's spelling, without the final dot. A dot inside a label is written `\.`. */
  readonly name: string;
  readonly type: number;
  readonly class: number;
  /** The offset after the class of the question. */
  readonly questionEnd: number;
  readonly edns: Edns | null;
}

interface WireRecord {
  readonly type: number;
  readonly class: number;
  readonly ttl: number;
  readonly ttlOffset: number;
  readonly dataOffset: number;
  readonly end: number;
  readonly section: 'answer' | 'authority' | 'additional';
}

/** Reads 16 bits; 0 beyond the end. */
export function uint16(bytes: Uint8Array, offset: number): number {
  return (bytes[offset] ?? 0) * 0x100 + (bytes[offset + 1] ?? 0);
}

/** Reads 32 bits; 0 beyond the end. */
export function uint32(bytes: Uint8Array, offset: number): number {
  return uint16(bytes, offset) * 0x1_0000 + uint16(bytes, offset + 2);
}

/**
 * Parses a query. A `not-a-question` message must not be answered, or two servers could answer each other forever. A
 * `malformed` message has a header but no readable question.
 */
export function readQuery(bytes: Uint8Array): Query | 'malformed' | 'not-a-question' {
  if (bytes.length < HEADER_BYTES || (uint16(bytes, 2) & RESPONSE_FLAG) !== 0) return 'not-a-question';
  if (uint16(bytes, 4) !== 1) return 'malformed';
  const question = readPlainName(bytes, HEADER_BYTES);
  if (question === null || question.end + QUESTION_TAIL_BYTES > bytes.length) return 'malformed';
  const questionEnd = question.end + QUESTION_TAIL_BYTES;
  const records = readRecords(bytes, questionEnd);
  if (records === null) return 'malformed';
  const options = records.filter(({ type }) => type === TYPE_OPT);
  const [option] = options;
  if (options.length > 1) return 'malformed';
  const flags = uint16(bytes, 2);
  return {
    bytes,
    id: uint16(bytes, 0),
    flags,
    operation: (flags >>> 11) & 15,
    name: question.text,
    type: uint16(bytes, question.end),
    class: uint16(bytes, question.end + 2),
    questionEnd,
    edns: option === undefined ? null : ednsOf(option),
  };
}

function ednsOf(option: WireRecord): Edns {
  return {
    udpPayloadBytes: option.class,
    version: Math.floor(option.ttl / 0x1_0000) & 0xff,
    wantsSignatures: (option.ttl & 0x8000) !== 0,
    hasOptions: option.end > option.dataOffset,
  };
}

/** Reads an uncompressed name, as in a question. Null means that it is malformed. */
function readPlainName(bytes: Uint8Array, start: number): { text: string; end: number } | null {
  const labels: string[] = [];
  let offset = start;
  for (;;) {
    const length = bytes[offset];
    if (length === undefined || length > MAX_LABEL_BYTES || offset - start >= MAX_NAME_BYTES) return null;
    offset++;
    if (length === 0) return { text: labels.join('.'), end: offset };
    if (offset + length > bytes.length) return null;
    const label = String.fromCharCode(...bytes.subarray(offset, offset + length));
    labels.push(label.includes('.') ? label.replaceAll('.', '\\.') : label);
    offset += length;
  }
}

/** Returns the offset after a name; null if it is malformed. Compression pointers are not followed, so cannot loop. */
function skipName(bytes: Uint8Array, start: number): number | null {
  let offset = start;
  for (;;) {
    const length = bytes[offset];
    if (length === undefined || offset - start >= MAX_NAME_BYTES) return null;
    if (length === 0) return offset + 1;
    if ((length & POINTER_MASK) === POINTER_MASK) return offset + 2 <= bytes.length ? offset + 2 : null;
    if (length > MAX_LABEL_BYTES) return null;
    offset += length + 1;
  }
}

/** Returns all records after the questions; null when the message is shorter than its record counts. */
function readRecords(bytes: Uint8Array, start: number): readonly WireRecord[] | null {
  const records: WireRecord[] = [];
  let offset = start;
  const sections = ['answer', 'authority', 'additional'] as const;
  for (const [index, section] of sections.entries()) {
    // A forged count is harmless: the loop stops at the end of the message.
    for (let remaining = uint16(bytes, 6 + 2 * index); remaining > 0; remaining--) {
      const nameEnd = skipName(bytes, offset);
      if (nameEnd === null || nameEnd + RECORD_TAIL_BYTES > bytes.length) return null;
      const dataOffset = nameEnd + RECORD_TAIL_BYTES;
      const end = dataOffset + uint16(bytes, nameEnd + 8);
      if (end > bytes.length) return null;
      records.push({
        type: uint16(bytes, nameEnd),
        class: uint16(bytes, nameEnd + 2),
        ttl: uint32(bytes, nameEnd + 4),
        ttlOffset: nameEnd + 4,
        dataOffset,
        end,
        section,
      });
      offset = end;
    }
  }
  return records;
}

/** The facts that decide how long a response may be cached. */
export interface ResponseFacts {
  readonly code: number;
  readonly isTruncated: boolean;
  readonly answers: number;
  /** The lowest TTL in seconds, ignoring EDNS records; null when there are no other records. */
  readonly lowestTtl: number | null;
  /** The lower of the TTL and the minimum in the zone's SOA record (RFC 2308, 5); null when there is no such record. */
  readonly negativeTtl: number | null;
  readonly ttlOffsets: readonly number[];
}

/** Reads the response to a query with one question; null when it is malformed. */
export function readResponse(bytes: Uint8Array): ResponseFacts | null {
  if (bytes.length < HEADER_BYTES || (uint16(bytes, 2) & RESPONSE_FLAG) === 0) return null;
  const start = endOfQuestions(bytes);
  const records = start === null ? null : readRecords(bytes, start);
  if (records === null) return null;
  const dataRecords = records.filter(({ type }) => type !== TYPE_OPT);
  const authority = dataRecords.find(({ type, section }) => type === TYPE_SOA && section === 'authority');
  return {
    code: uint16(bytes, 2) & 15,
    isTruncated: (uint16(bytes, 2) & TRUNCATED_FLAG) !== 0,
    answers: uint16(bytes, 6),
    lowestTtl: dataRecords.length === 0 ? null : Math.min(...dataRecords.map(({ ttl }) => ttl)),
    negativeTtl: authority === undefined ? null : negativeTtl(bytes, authority),
    ttlOffsets: dataRecords.map(({ ttlOffset }) => ttlOffset),
  };
}

/** Returns the lower of an SOA record's TTL and its last field, MINIMUM. */
function negativeTtl(bytes: Uint8Array, authority: WireRecord): number {
  if (authority.end - authority.dataOffset < 4) return 0;
  return Math.min(authority.ttl, uint32(bytes, authority.end - 4));
}

function endOfQuestions(bytes: Uint8Array): number | null {
  const count = uint16(bytes, 4);
  if (count === 0) return HEADER_BYTES;
  if (count > 1) return null;
  const name = skipName(bytes, HEADER_BYTES);
  return name === null || name + QUESTION_TAIL_BYTES > bytes.length ? null : name + QUESTION_TAIL_BYTES;
}

/** Reports whether a message answers the query. The question may differ in case, and an error response may omit it. */
export function isResponseTo(message: Uint8Array, query: Query, id: number): boolean {
  if (message.length < HEADER_BYTES || uint16(message, 0) !== id) return false;
  const flags = uint16(message, 2);
  if ((flags & RESPONSE_FLAG) === 0 || ((flags >>> 11) & 15) !== query.operation) return false;
  const count = uint16(message, 4);
  if (count === 0) return (flags & 15) !== NO_ERROR;
  if (count !== 1 || message.length < query.questionEnd) return false;
  const nameEnd = query.questionEnd - QUESTION_TAIL_BYTES;
  for (let offset = HEADER_BYTES; offset < nameEnd; offset++) {
    if (lowerCase(message[offset] ?? 0) !== lowerCase(query.bytes[offset] ?? 0)) return false;
  }
  return uint32(message, nameEnd) === uint32(query.bytes, nameEnd);
}

/** Changes only letters. The length bytes of labels are unaffected, because they are smaller than any letter. */
function lowerCase(byte: number): number {
  return byte >= 0x41 && byte <= 0x5a ? byte + 0x20 : byte;
}
