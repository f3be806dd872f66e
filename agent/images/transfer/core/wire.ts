import { describeError, ERROR_CODES, type ErrorCode, SkepError } from '../../../../lib/errors.ts';
import type { TestedPort } from '../../../../lib/host-check/peer-check.ts';
import { digestOf } from '../../../../lib/images/digest.ts';
import { isDigest } from '../../../../lib/images/image-reference.ts';
import type { ImageDocuments, LayerPart, StoredLayer } from '../../store/image-exchange.ts';

/** The limit for one request, in bytes of the uncompressed tar. */
export const MAX_PART_BYTES = 16 * 1024 * 1024;
/** The header with the size of the uncompressed layer. */
export const TAR_BYTES_HEADER = 'skep-tar-bytes';
/** The header with the milliseconds after which a refused node may ask again. */
export const RETRY_AFTER_HEADER = 'skep-retry-after-ms';
export const MAX_ERROR_BYTES = 4 * 1024;

const IMAGES = '/v1/images/';
const LAYERS = '/v1/layers/';
/** Requested by a node that has finished fetching, to release its upload slot for other nodes. */
export const LEAVE_PATH = '/v1/leave';
/** Succeeds while the node has a session with the leader. */
export const SESSION_PATH = '/v1/session';
const REACH = '/v1/reach';
const MAX_TRIED_PORTS = 8;
const COMPRESSIONS = ['none', 'zstd'] as const;

export type TransferRequest =
  | {
      readonly kind: 'image';
      /** An image ID, the digest of a manifest or index, or a name. */
      readonly reference: string;
    }
  | {
      readonly kind: 'part';
      readonly diffId: string;
      readonly part: LayerPart;
    }
  | { readonly kind: 'leave' }
  | { readonly kind: 'session' }
  /** Asks whether the answering node can connect to these ports of the client. */
  | { readonly kind: 'reach'; readonly ports: readonly number[] };

/** Returns the path of an image's description, by ID, digest or name. */
export function imagePath(reference: string): string {
  return `${IMAGES}${encodeURIComponent(reference)}`;
}

export function partPath(diffId: string, part: LayerPart): string {
  const { fromByte, toByte, compression } = part;
  return `${LAYERS}${diffId}?from=${fromByte}&to=${toByte}&compression=${compression}`;
}

export function reachPath(ports: readonly number[]): string {
  return `${REACH}?ports=${ports.join(',')}`;
}

/** The result of connecting to ports of the client. */
export interface ReachAnswer {
  readonly ports: readonly TestedPort[];
  /** The clock of the answering node. */
  readonly nowMs: number;
}

/** Throws DATA_LOSS for an invalid answer. */
export function readReachAnswer(body: Uint8Array): ReachAnswer {
  const { ports, nowMs }: { ports?: unknown; nowMs?: unknown } = JSON.parse(new TextDecoder().decode(body));
  if (!Array.isArray(ports) || typeof nowMs !== 'number')
    throw new SkepError('DATA_LOSS', 'the response has no list of ports');
  return {
    ports: ports.map(({ port, reached }: TestedPort) => ({ port: Number(port), reached: reached === true })),
    nowMs,
  };
}

function readPorts(text: string | null): readonly number[] {
  const ports = (text ?? '').split(',').map(Number);
  const isPort = (port: number) => Number.isInteger(port) && port > 0 && port < 65_536;
  return ports.length <= MAX_TRIED_PORTS && ports.every(isPort)
    ? ports
    : invalidRequest(`needs 1 to ${MAX_TRIED_PORTS} ports`);
}

function invalidRequest(reason: string): never {
  throw new SkepError('INVALID_ARGUMENT', `the request ${reason}`);
}

function readByte(text: string | null): number {
  return text !== null && /^\d{1,15}$/.test(text)
    ? Number(text)
    : invalidRequest('has no valid range of bytes');
}

/** Throws INVALID_ARGUMENT, or NOT_FOUND for an unknown path. */
export function parsePath(path: string): TransferRequest {
  const [pathname = '', query = ''] = path.split('?');
  if (pathname === LEAVE_PATH) return { kind: 'leave' };
  if (pathname === SESSION_PATH) return { kind: 'session' };
  if (pathname.startsWith(IMAGES)) {
    try {
      return { kind: 'image', reference: decodeURIComponent(pathname.slice(IMAGES.length)) };
    } catch {
      return invalidRequest('has an invalid path');
    }
  }
  if (pathname === REACH) return { kind: 'reach', ports: readPorts(new URLSearchParams(query).get('ports')) };
  if (!pathname.startsWith(LAYERS)) throw new SkepError('NOT_FOUND', 'unknown path');
  const diffId = pathname.slice(LAYERS.length);
  if (!isDigest(diffId)) invalidRequest('has no valid layer digest');
  const parameters = new URLSearchParams(query);
  const fromByte = readByte(parameters.get('from'));
  const toByte = readByte(parameters.get('to'));
  if (toByte < fromByte || toByte - fromByte > MAX_PART_BYTES)
    invalidRequest(`has an invalid range: a part can have at most ${MAX_PART_BYTES} bytes`);
  const compression =
    COMPRESSIONS.find((name) => name === parameters.get('compression')) ??
    invalidRequest('has an unknown compression');
  return { kind: 'part', diffId, part: { fromByte, toByte, compression } };
}

export function writeError({ code, message }: SkepError): string {
  return JSON.stringify({ code, message: message.slice(0, MAX_ERROR_BYTES / 4) });
}

export function readError(status: number, text: string): SkepError {
  try {
    const { code, message }: { code?: unknown; message?: unknown } = JSON.parse(text);
    const known: ErrorCode | undefined = ERROR_CODES.find((candidate) => candidate === code);
    if (known !== undefined && typeof message === 'string') return new SkepError(known, message);
  } catch {
    // The server is not a Skep node.
  }
  return new SkepError('UNAVAILABLE', `the other node responded with status ${status}`);
}

/** The limit for the status line and headers of an answer, including the empty line. */
export const MAX_HEAD_BYTES = 8 * 1024;

const STATUS_LINE = /^HTTP\/1\.1 ([2-5]\d\d)(?: [\t\x20-\x7e\x80-\xff]*)?$/;
/** A name as in RFC 9110, 5.6.2, and a value without surrounding blanks. */
const HEADER = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+):[\t ]*([\t\x20-\x7e\x80-\xff]*?)[\t ]*$/;
const LENGTH = /^\d{1,15}$/;
/** Headers that may occur only once. */
const SINGLE = new Set(['content-length', 'connection', 'transfer-encoding']);

export interface AnswerHead {
  readonly status: number;
  /** Headers by lower-case name. For a repeated header, the first value. */
  readonly headers: ReadonlyMap<string, string>;
  readonly bodyBytes: number;
  /** True when the connection can be reused after the body. */
  readonly staysOpen: boolean;
}

function invalidHead(reason: string): never {
  throw new SkepError('UNAVAILABLE', `invalid response: ${reason}`);
}

function readHeaders(lines: readonly string[]): ReadonlyMap<string, string> {
  const headers = new Map<string, string>();
  for (const line of lines) {
    const [, spelling = '', value = ''] = HEADER.exec(line) ?? invalidHead('malformed header');
    const name = spelling.toLowerCase();
    if (!headers.has(name)) headers.set(name, value);
    else if (SINGLE.has(name)) invalidHead(`duplicate header ${name}`);
  }
  return headers;
}

/**
 * Reads the head of an HTTP/1.1 answer (RFC 9112) without the final empty line; `text` has one character per byte.
 * Stricter than the RFC, because nodes always send bodies with a length and in one piece. Throws UNAVAILABLE.
 */
export function parseAnswerHead(text: string): AnswerHead {
  const [first = '', ...lines] = text.split('\r\n');
  const [, status = ''] = STATUS_LINE.exec(first) ?? invalidHead('no HTTP/1.1 status line');
  const headers = readHeaders(lines);
  if (headers.has('transfer-encoding')) invalidHead('transfer-encoding is not supported');
  const length = headers.get('content-length') ?? invalidHead('content-length is missing');
  if (!LENGTH.test(length)) invalidHead('content-length is not a number');
  const connection = headers.get('connection')?.toLowerCase() ?? 'keep-alive';
  return {
    status: Number(status),
    headers,
    bodyBytes: Number(length),
    staysOpen: connection === 'keep-alive',
  };
}

/** CR LF CR LF. */
const END_OF_HEAD = [13, 10, 13, 10];

export interface Answer {
  readonly head: AnswerHead;
  readonly body: Uint8Array;
}

/** Assembles one answer from the bytes of a connection. */
export type AnswerReader = ReturnType<typeof createAnswerReader>;

/** `allocate` returns a buffer for exactly the length of the body, or throws. */
export function createAnswerReader(allocate: (head: AnswerHead) => Uint8Array) {
  let text = '';
  /** The number of bytes of END_OF_HEAD that matched so far. */
  let matched = 0;
  let head: AnswerHead | null = null;
  let body: Uint8Array | null = null;
  let filled = 0;

  /** Reads bytes of the head. Returns how many of `bytes` belong to it. */
  const readHead = (bytes: Uint8Array): number => {
    let end = 0;
    while (end < bytes.length && matched < END_OF_HEAD.length) {
      const byte = bytes[end++];
      // A CR that does not match may start the next match.
      matched = byte === END_OF_HEAD[matched] ? matched + 1 : Number(byte === END_OF_HEAD[0]);
      if (text.length + end > MAX_HEAD_BYTES) invalidHead('the headers are too long');
    }
    for (let index = 0; index < end; index++) text += String.fromCharCode(bytes[index] ?? 0);
    if (matched === END_OF_HEAD.length) {
      head = parseAnswerHead(text.slice(0, -END_OF_HEAD.length));
      body = allocate(head);
    }
    return end;
  };

  return {
    /**
     * Reads more bytes, which are copied. Returns the answer when it is complete. Throws UNAVAILABLE for invalid bytes
     * and for bytes after the answer, and the errors of `allocate`. After an error, the reader is unusable.
     */
    read(bytes: Uint8Array): Answer | null {
      const rest = head === null ? bytes.subarray(readHead(bytes)) : bytes;
      if (head === null || body === null) return null;
      if (filled + rest.length > body.length)
        throw new SkepError('UNAVAILABLE', 'the response is longer than its content-length');
      body.set(rest, filled);
      filled += rest.length;
      return filled === body.length ? { head, body } : null;
    },
    /** Returns the buffer of `allocate`, once it was called. */
    body: (): Uint8Array | null => body,
  };
}

/** The limit for the description of an image. */
export const MAX_DOCUMENT_BYTES = 8 * 1024 * 1024;
const MAX_TAR_BYTES = 64 * 1024 ** 3;
const MAX_LAYERS = 1_000;
const MAX_MANIFESTS = 16;
const MAX_DIGESTS = 256;

/** A layer as a source describes it. Its size cannot be verified in advance. */
export type OfferedLayer = Omit<StoredLayer, 'blobs'>;

export interface OfferedImage extends Omit<ImageDocuments, 'diffIds'> {
  /** Names on that node that did not come from a registry. */
  readonly localReferences: readonly string[];
  /** When each of `localReferences` was created; empty when the node runs an earlier version of Skep. */
  readonly localNamedAtMs: readonly number[];
  readonly privateRepositories?: readonly string[];
  readonly layers: readonly OfferedLayer[];
}

export function writeAnswer(
  { documentBytes, manifests, digests }: ImageDocuments,
  layers: readonly OfferedLayer[],
  {
    localReferences,
    localNamedAtMs,
    privateRepositories,
  }: Pick<OfferedImage, 'localReferences' | 'localNamedAtMs' | 'privateRepositories'>,
): Uint8Array {
  const base64 = (bytes: Uint8Array) => Buffer.from(bytes).toString('base64');
  const answer = {
    document: base64(documentBytes),
    manifests: manifests.map(base64),
    digests,
    localReferences,
    localNamedAtMs,
    privateRepositories,
    layers,
  };
  return new TextEncoder().encode(JSON.stringify(answer));
}

function invalidAnswer(reason: string): never {
  throw new SkepError('DATA_LOSS', `the response ${reason}`);
}

type Fields = Readonly<Record<string, unknown>>;

function readFields(value: unknown, what: string): Fields {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    return invalidAnswer(`has no ${what}`);
  return value as Fields;
}

function readJson(bytes: Uint8Array, what: string): Fields {
  let value: unknown;
  try {
    value = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes));
  } catch (thrown) {
    return invalidAnswer(`has an invalid ${what}: ${describeError(thrown)}`);
  }
  return readFields(value, what);
}

function readTexts(value: unknown, what: string, limit: number): readonly string[] {
  if (!Array.isArray(value) || value.length > limit)
    return invalidAnswer(`needs a list of at most ${limit} ${what}`);
  return value.map((item: unknown) =>
    typeof item === 'string' ? item : invalidAnswer(`has ${what} that are not strings`),
  );
}

export function isTarSize(bytes: number): boolean {
  return Number.isSafeInteger(bytes) && bytes >= 0 && bytes <= MAX_TAR_BYTES;
}

/** Nodes of earlier versions omit the times. */
function readTimes(value: unknown): readonly number[] {
  if (!Array.isArray(value)) return [];
  return value.slice(0, MAX_DIGESTS).map((time) => (Number.isFinite(time) && time > 0 ? time : 0));
}

function readLayer(value: unknown): OfferedLayer {
  const { diffId, tarBytes } = readFields(value, 'layer');
  if (typeof diffId !== 'string' || !isDigest(diffId)) return invalidAnswer('has a layer without a digest');
  if (typeof tarBytes !== 'number' || !isTarSize(tarBytes))
    return invalidAnswer('has a layer without a size');
  return { diffId, tarBytes };
}

function diffIdsOf(document: Fields): readonly string[] {
  const { diff_ids } = readFields(document.rootfs, 'rootfs in its configuration');
  const layers = readTexts(diff_ids, 'layers', MAX_LAYERS);
  return layers.every(isDigest) ? layers : invalidAnswer('has layers without digests');
}

function referredDigests(manifest: Uint8Array): readonly unknown[] {
  const { config, manifests } = readJson(manifest, 'manifest');
  const items: readonly unknown[] = Array.isArray(manifests) ? manifests : [config];
  return items.map((item) =>
    typeof item === 'object' && item !== null ? (item as Fields).digest : undefined,
  );
}

/** Returns the manifests that refer to the configuration `id`, and the indexes that list them, keyed by digest. */
function manifestsOf(id: string, manifests: readonly Uint8Array[]): ReadonlyMap<string, Uint8Array> {
  const reached = new Set<unknown>([id]);
  const found = new Map<string, Uint8Array>();
  // Two rounds, because an index may refer to manifests, but not to another index.
  for (let round = 0; round < 2; round++) {
    for (const manifest of manifests) {
      if (!referredDigests(manifest).some((target) => reached.has(target))) continue;
      const digest = digestOf(manifest);
      found.set(digest, manifest);
      reached.add(digest);
    }
  }
  return found;
}

/**
 * Parses the description of an image, and verifies it against its digests. `wanted` is the requested image ID, or the
 * digest of a manifest or index; any other text is a name, for which the source is trusted. Throws DATA_LOSS with the
 * reason.
 */
export function readAnswer(bytes: Uint8Array, wanted: string): OfferedImage {
  const answer = readJson(bytes, 'content');
  const { document, layers } = answer;
  if (typeof document !== 'string') return invalidAnswer('has no configuration');
  const documentBytes = new Uint8Array(Buffer.from(document, 'base64'));
  const id = digestOf(documentBytes);
  const manifests = manifestsOf(
    id,
    readTexts(answer.manifests, 'manifests', MAX_MANIFESTS).map(
      (text) => new Uint8Array(Buffer.from(text, 'base64')),
    ),
  );
  if (isDigest(wanted) && wanted !== id && !manifests.has(wanted))
    invalidAnswer(`is for a different image, not ${wanted}`);
  const diffIds = diffIdsOf(readJson(documentBytes, 'configuration'));
  if (!Array.isArray(layers) || layers.length > MAX_LAYERS)
    return invalidAnswer('has no valid list of layers');
  const offered = layers.map(readLayer);
  if (offered.length !== diffIds.length || offered.some(({ diffId }, index) => diffId !== diffIds[index]))
    invalidAnswer('lists layers that differ from the configuration of the image');
  return {
    id,
    documentBytes,
    manifests: [...manifests.values()],
    digests: readTexts(answer.digests, 'digests', MAX_DIGESTS).filter((digest) =>
      manifests.has(digest.slice(digest.indexOf('@') + 1)),
    ),
    localReferences: readTexts(answer.localReferences, 'names', MAX_DIGESTS),
    localNamedAtMs: readTimes(answer.localNamedAtMs),
    privateRepositories: readTexts(answer.privateRepositories ?? [], 'repositories', MAX_DIGESTS),
    layers: offered,
  };
}
