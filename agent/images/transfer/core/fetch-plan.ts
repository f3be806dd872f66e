/** A layer's tar is fetched in parts of this size. */
export const PART_BYTES = 8 * 1024 * 1024;
/** The number of layers fetched at once, so that the next layer arrives while another is unpacked. */
export const LAYERS_AT_ONCE = 3;
/** The limit for parts of one layer that are being fetched or wait for earlier parts. */
export const PARTS_AHEAD = 2;
/** Concurrent requests for one image, from all sources. */
export const MAX_REQUESTS = 6;
/** Concurrent requests to one source, so that it can prepare a part while it sends another. */
export const MAX_REQUESTS_PER_SOURCE = 2;
/** A part that takes longer than this is requested again from an idle source. */
export const SLOW_PART_MS = 5_000;
/** Successive failures after which a source is given up. */
export const MAX_FAILURES = 3;
const BASE_PAUSE_MS = 250;

/** A range of a layer's tar; `toByte` is exclusive. */
export interface PartRange {
  readonly fromByte: number;
  readonly toByte: number;
}

export interface LayerState {
  readonly parts: readonly PartRange[];
  /** The number of parts that the store has read, which is also the index of the next part. */
  readonly delivered: number;
  /** Parts that have arrived and wait for earlier ones. */
  readonly waiting: ReadonlyMap<number, unknown>;
  /** Parts that were already moved from a slow source. Each part moves only once. */
  readonly moved: ReadonlySet<number>;
  /** The node that must send the whole layer; empty for any. */
  readonly onlyFrom: string;
  readonly isDone: boolean;
}

/** A node that sends parts. */
export interface SourceState {
  readonly nodeId: string;
  /** No requests are sent before this time. */
  readonly pausedUntilMs: number;
  readonly consecutiveFailures: number;
  /** The reason why the source was given up; absent while it is used. */
  readonly givenUpBecause?: string;
}

/** A pending request for a part. */
export interface PartRequest {
  readonly layer: number;
  readonly part: number;
  readonly nodeId: string;
  readonly startedAtMs: number;
}

export interface FetchState {
  readonly layers: readonly LayerState[];
  readonly sources: readonly SourceState[];
  readonly requests: readonly PartRequest[];
}

/** An empty layer has one part. */
export function splitLayer(tarBytes: number): readonly PartRange[] {
  const count = Math.max(1, Math.ceil(tarBytes / PART_BYTES));
  return Array.from({ length: count }, (_, part) => ({
    fromByte: part * PART_BYTES,
    toByte: Math.min(tarBytes, (part + 1) * PART_BYTES),
  }));
}

/** Returns the indexes of layers that may be fetched now, lowest first. */
export function activeLayers(layers: readonly LayerState[]): readonly number[] {
  return layers.flatMap(({ isDone }, index) => (isDone ? [] : [index])).slice(0, LAYERS_AT_ONCE);
}

interface MissingPart {
  readonly layer: number;
  readonly part: number;
  /** The number of earlier parts that the store has not read. */
  readonly distance: number;
}

/** Returns the parts within PARTS_AHEAD that have neither arrived nor been requested, most urgent first. */
function missingParts({ layers, requests }: FetchState): readonly MissingPart[] {
  const missing: MissingPart[] = [];
  for (const layer of activeLayers(layers)) {
    const state = layers[layer];
    if (state === undefined) continue;
    const end = Math.min(state.parts.length, state.delivered + PARTS_AHEAD);
    for (let part = state.delivered; part < end; part++) {
      if (state.waiting.has(part)) continue;
      if (requests.some((request) => request.layer === layer && request.part === part)) continue;
      missing.push({ layer, part, distance: part - state.delivered });
    }
  }
  return missing.sort((left, right) => left.distance - right.distance || left.layer - right.layer);
}

function isUsable(source: SourceState, nowMs: number): boolean {
  return source.givenUpBecause === undefined && source.pausedUntilMs <= nowMs;
}

/** Returns the node with the fewest requests; undefined when all nodes have MAX_REQUESTS_PER_SOURCE. */
function leastBusy(nodeIds: readonly string[], busy: ReadonlyMap<string, number>): string | undefined {
  let best: string | undefined;
  let fewest = MAX_REQUESTS_PER_SOURCE;
  for (const nodeId of nodeIds) {
    const requests = busy.get(nodeId) ?? 0;
    if (requests >= fewest) continue;
    best = nodeId;
    fewest = requests;
  }
  return best;
}

/** Returns the next requests: the most urgent part goes to the least busy source. All limits are respected. */
export function nextRequests(state: FetchState, nowMs: number): readonly PartRequest[] {
  const busy = new Map<string, number>();
  for (const { nodeId } of state.requests) busy.set(nodeId, (busy.get(nodeId) ?? 0) + 1);
  const usable = state.sources.filter((source) => isUsable(source, nowMs)).map(({ nodeId }) => nodeId);
  const started: PartRequest[] = [];
  for (const { layer, part } of missingParts(state)) {
    if (state.requests.length + started.length >= MAX_REQUESTS) break;
    const onlyFrom = state.layers[layer]?.onlyFrom ?? '';
    const allowed = onlyFrom === '' ? usable : usable.filter((candidate) => candidate === onlyFrom);
    const nodeId = leastBusy(allowed, busy);
    if (nodeId === undefined) continue;
    busy.set(nodeId, (busy.get(nodeId) ?? 0) + 1);
    started.push({ layer, part, nodeId, startedAtMs: nowMs });
  }
  return started;
}

/** Returns parts to move from slow sources to idle ones. */
export function slowRequests(state: FetchState, nowMs: number): readonly PartRequest[] {
  const idle = state.sources.filter(
    (source) => isUsable(source, nowMs) && !state.requests.some(({ nodeId }) => nodeId === source.nodeId),
  );
  if (idle.length === 0 || missingParts(state).length > 0) return [];
  return state.requests
    .filter(({ layer, part, startedAtMs }) => {
      const { moved, onlyFrom } = state.layers[layer] ?? {};
      return nowMs - startedAtMs >= SLOW_PART_MS && onlyFrom === '' && moved?.has(part) === false;
    })
    .slice(0, idle.length);
}

/** Updates a source after a failure: it pauses longer each time, and is given up in the end. */
export function afterFailure(source: SourceState, reason: string, nowMs: number): SourceState {
  const consecutiveFailures = source.consecutiveFailures + 1;
  if (consecutiveFailures >= MAX_FAILURES) return { ...source, consecutiveFailures, givenUpBecause: reason };
  return { ...source, consecutiveFailures, pausedUntilMs: nowMs + BASE_PAUSE_MS * 2 ** consecutiveFailures };
}

/** Returns the next time at which a decision may change without an event; Infinity for never. */
export function nextCheckMs(state: FetchState, nowMs: number): number {
  const times = state.sources
    .filter(({ givenUpBecause }) => givenUpBecause === undefined)
    .map(({ pausedUntilMs }) => pausedUntilMs);
  if (state.sources.length > 1)
    times.push(...state.requests.map((request) => request.startedAtMs + SLOW_PART_MS));
  return Math.min(Number.POSITIVE_INFINITY, ...times.filter((timeMs) => timeMs > nowMs));
}
