import { tryAddressBytes } from '../../core/address.ts';
import type { Answer, AnswerRecord } from './answers.ts';
import {
  CLASS_IN,
  HEADER_BYTES,
  NO_ERROR,
  NO_SUCH_NAME,
  type Query,
  TRUNCATED_FLAG,
  TYPE_A,
  TYPE_AAAA,
  TYPE_OPT,
  TYPE_PTR,
  TYPE_SOA,
  uint16,
} from './message.ts';

export type Transport = 'udp' | 'tcp';

/**
 * The limits for UDP answers: 512 bytes without EDNS (RFC 1035), 1,232 bytes with it, because larger packets may be
 * fragmented (DNS flag day 2020).
 */
const PLAIN_UDP_BYTES = 512;
const MAX_UDP_BYTES = 1_232;
const MAX_MESSAGE_BYTES = 65_535;
/** The TTL of negative answers. It is short, because the name may exist a second later. */
const NEGATIVE_TTL_SECONDS = 1;

const AUTHORITATIVE_FLAGS = 0x8400;
const RESPONSE_FLAG = 0x8000;
const RECURSION_AVAILABLE = 0x0080;
/** Flags that a response copies from the query: opcode, RD and CD. */
const REPEATED_FLAGS = 0x7910;
const MAX_LABEL_BYTES = 63;
const MAX_NAME_BYTES = 255;
/** A pointer to the name of the question, then type, class, TTL and data length. */
const RECORD_HEAD_BYTES = 12;
const EDNS_BYTES = 11;
/** The upper half of the extended code 16, BADVERS. The lower half is in the header. */
const BAD_VERSION_UPPER = 1;

export function responseLimit(query: Query, transport: Transport): number {
  if (transport === 'tcp') return MAX_MESSAGE_BYTES;
  const clientBytes = query.edns?.udpPayloadBytes ?? PLAIN_UDP_BYTES;
  return Math.max(PLAIN_UDP_BYTES, Math.min(MAX_UDP_BYTES, clientBytes));
}

/** Builds the response to a query from the network state. Records that do not fit are omitted, and TC is set. */
export function buildResponse(
  query: Query,
  answer: Exclude<Answer, { readonly kind: 'forward' }>,
  transport: Transport,
): Uint8Array {
  if (query.edns !== null && query.edns.version > 0) return assemble(query, AUTHORITATIVE_FLAGS, [], []);
  const code = answer.kind === 'no-such-name' ? NO_SUCH_NAME : NO_ERROR;
  const records = answer.kind === 'records' ? answer.records : [];
  if (records.length === 0) {
    return assemble(query, AUTHORITATIVE_FLAGS | code, [], [negativeRecord()]);
  }
  const availableBytes =
    responseLimit(query, transport) - query.questionEnd - (query.edns === null ? 0 : EDNS_BYTES);
  const fitting: Uint8Array[] = [];
  let usedBytes = 0;
  for (const record of records) {
    const bytes = recordBytes(record);
    if (bytes === null) continue;
    usedBytes += bytes.length;
    if (usedBytes > availableBytes) return assemble(query, AUTHORITATIVE_FLAGS | TRUNCATED_FLAG, fitting, []);
    fitting.push(bytes);
  }
  return assemble(query, AUTHORITATIVE_FLAGS, fitting, fitting.length === 0 ? [negativeRecord()] : []);
}

export function buildFailure(query: Query, code: number): Uint8Array {
  return assemble(query, RESPONSE_FLAG | code, [], []);
}

/** Builds an empty, truncated response, which makes the client retry over TCP. */
export function buildTruncated(query: Query): Uint8Array {
  return assemble(query, RESPONSE_FLAG | TRUNCATED_FLAG, [], []);
}

/** Builds the response to a message of which only the header is readable. */
export function buildHeaderFailure(bytes: Uint8Array, code: number): Uint8Array {
  const response = new Uint8Array(HEADER_BYTES);
  response.set(bytes.subarray(0, 2));
  setUint16(response, 2, RESPONSE_FLAG | RECURSION_AVAILABLE | (uint16(bytes, 2) & REPEATED_FLAGS) | code);
  return response;
}

function assemble(
  query: Query,
  flags: number,
  answers: readonly Uint8Array[],
  authorities: readonly Uint8Array[],
): Uint8Array {
  const edns = query.edns === null ? [] : [ednsRecord(query.edns.version > 0, query.edns.wantsSignatures)];
  // Copied, because the slice of a Buffer shares the memory of the query.
  const head = Uint8Array.from(query.bytes.subarray(0, query.questionEnd));
  setUint16(head, 2, flags | RECURSION_AVAILABLE | (query.flags & REPEATED_FLAGS));
  setUint16(head, 4, 1);
  setUint16(head, 6, answers.length);
  setUint16(head, 8, authorities.length);
  setUint16(head, 10, edns.length);
  return Buffer.concat([head, ...answers, ...authorities, ...edns]);
}

function recordBytes(record: AnswerRecord): Uint8Array | null {
  switch (record.type) {
    case 'A':
      return withHead(TYPE_A, record.ttl, tryAddressBytes(record.address));
    case 'AAAA':
      return withHead(TYPE_AAAA, record.ttl, tryAddressBytes(record.address));
    case 'PTR':
      return withHead(TYPE_PTR, record.ttl, nameData(record.target));
  }
}

function withHead(type: number, ttl: number, data: Uint8Array | null): Uint8Array | null {
  if (data === null) return null;
  const bytes = new Uint8Array(RECORD_HEAD_BYTES + data.length);
  setUint16(bytes, 0, 0xc000 | HEADER_BYTES);
  setUint16(bytes, 2, type);
  setUint16(bytes, 4, CLASS_IN);
  setUint16(bytes, 6, ttl >>> 16);
  setUint16(bytes, 8, ttl & 0xffff);
  setUint16(bytes, 10, data.length);
  bytes.set(data, RECORD_HEAD_BYTES);
  return bytes;
}

/** Returns the SOA record with which clients cache a negative answer for a short time (RFC 2308). */
function negativeRecord(): Uint8Array {
  // The server and mailbox names are both the root. Of the five numbers, only the last is set: the minimum TTL.
  const data = new Uint8Array(2 + 5 * 4);
  data[data.length - 1] = NEGATIVE_TTL_SECONDS;
  return withHead(TYPE_SOA, NEGATIVE_TTL_SECONDS, data) ?? data;
}

function ednsRecord(isBadVersion: boolean, wantsSignatures: boolean): Uint8Array {
  const bytes = new Uint8Array(EDNS_BYTES);
  setUint16(bytes, 1, TYPE_OPT);
  setUint16(bytes, 3, MAX_UDP_BYTES);
  bytes[5] = isBadVersion ? BAD_VERSION_UPPER : 0;
  bytes[7] = wantsSignatures ? 0x80 : 0;
  return bytes;
}

/** Encodes a name; null if a label is empty, or if a label or the name is too long for DNS. */
function nameData(name: string): Uint8Array | null {
  const labels = name.split('.').map((label) => Buffer.from(label, 'utf8'));
  if (labels.some(({ length }) => length === 0 || length > MAX_LABEL_BYTES)) return null;
  const data = Buffer.concat([...labels.flatMap((label) => [Buffer.of(label.length), label]), Buffer.of(0)]);
  return data.length > MAX_NAME_BYTES ? null : data;
}

function setUint16(bytes: Uint8Array, offset: number, value: number): void {
  bytes[offset] = (value >>> 8) & 255;
  bytes[offset + 1] = value & 255;
}
