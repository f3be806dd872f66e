import { HEADER_BYTES, NO_ERROR, NO_SUCH_NAME, type Query, readResponse, uint32 } from './message.ts';

/** The largest number of cached answers, and the largest size of each. The oldest answers are evicted first. */
const MAX_ENTRIES = 1_000;
const MAX_ANSWER_BYTES = 4_096;
const MAX_CACHE_MS = 30_000;
/** An upper bound for the TTL of negative answers. */
const MAX_NEGATIVE_MS = 5_000;
/** Flags of a query that change its answer: opcode, AA, RD, AD and CD. */
const QUERY_FLAGS = 0x7d30;
const ID_BYTES = 2;

interface Entry {
  readonly response: Uint8Array;
  readonly ttlOffsets: readonly number[];
  readonly cachedAtMs: number;
  readonly expiresAtMs: number;
}

/** Caches answers of the node's resolvers. Names of the cluster are never cached here. */
export function createAnswerCache() {
  const entries = new Map<string, Entry>();
  return {
    /**
     * Returns an unexpired response, or null. It gets the query's ID and letter case, and TTLs reduced by its age.
     */
    find: (key: string, query: Query, nowMs: number): Uint8Array | null => {
      const entry = entries.get(key);
      if (entry === undefined) return null;
      if (entry.expiresAtMs > nowMs)
        return withReducedTtls(asResponseTo(entry.response, query), entry, nowMs);
      entries.delete(key);
      return null;
    },
    keep: (key: string, response: Uint8Array, nowMs: number) => {
      const facts = readResponse(response);
      const lifetimeMs = cacheTimeMs(response);
      if (facts === null || lifetimeMs <= 0 || response.length > MAX_ANSWER_BYTES) return;
      entries.delete(key);
      const { ttlOffsets } = facts;
      entries.set(key, { response, ttlOffsets, cachedAtMs: nowMs, expiresAtMs: nowMs + lifetimeMs });
      const oldest = entries.keys().next();
      if (entries.size > MAX_ENTRIES && !oldest.done) entries.delete(oldest.value);
    },
  };
}

/**
 * Returns a key made of everything that the answer depends on: the lower-case name, type, class, flags, and whether the
 * query uses EDNS and asks for signatures (DO). Returns null if EDNS options, such as cookies or the client subnet,
 * make the answer specific to this client.
 */
export function cacheKey(query: Query): string | null {
  if (query.edns?.hasOptions || (query.edns?.version ?? 0) > 0) return null;
  const { edns } = query;
  const ednsKey = edns === null ? 'none' : `signatures=${edns.wantsSignatures}`;
  return `${query.flags & QUERY_FLAGS} ${ednsKey} ${query.class} ${query.type} ${query.name.toLowerCase()}`;
}

/**
 * Returns how long a response may be cached: an answer for its lowest TTL, a negative answer for the time in the zone's
 * SOA record (RFC 2308). Errors, truncated responses and negative answers without an SOA record are not cached.
 */
export function cacheTimeMs(response: Uint8Array): number {
  const facts = readResponse(response);
  if (facts === null || facts.isTruncated) return 0;
  const isPositive = facts.code === NO_ERROR && facts.answers > 0;
  if (isPositive) return Math.min(MAX_CACHE_MS, (facts.lowestTtl ?? 0) * 1_000);
  if (facts.code !== NO_ERROR && facts.code !== NO_SUCH_NAME) return 0;
  // TTLs of CNAME records in front of a negative answer count too.
  return Math.min(MAX_NEGATIVE_MS, (facts.negativeTtl ?? 0) * 1_000, (facts.lowestTtl ?? 0) * 1_000);
}

function asResponseTo(response: Uint8Array, query: Query): Uint8Array {
  const copy = Uint8Array.from(response);
  copy.set(query.bytes.subarray(0, ID_BYTES), 0);
  // Some servers refuse a query without repeating its question.
  const hasQuestion = (copy[4] ?? 0) + (copy[5] ?? 0) > 0 && copy.length >= query.questionEnd;
  if (hasQuestion) copy.set(query.bytes.subarray(HEADER_BYTES, query.questionEnd), HEADER_BYTES);
  return copy;
}

function withReducedTtls(response: Uint8Array, entry: Entry, nowMs: number): Uint8Array {
  const seconds = Math.floor(Math.max(0, nowMs - entry.cachedAtMs) / 1_000);
  const view = new DataView(response.buffer, response.byteOffset, response.byteLength);
  for (const offset of entry.ttlOffsets)
    view.setUint32(offset, Math.max(0, uint32(response, offset) - seconds));
  return response;
}
