// The load of services on one node over time, in rings of fixed size.

import { HISTORY_SCALES, type HistoryScale, SAMPLE_PERIOD_MS } from '../../../lib/services/load-history.ts';
import { RESPONSE_BOUNDS_MS, type RequestCounts } from '../../../lib/services/load-windows.ts';
import { DAY_MS, MS_PER_SECOND } from '../../../lib/text/units.ts';
import type { HistoryPoint } from '../../../proto/messages.ts';

/** The limit for all series of a node. It leaves room for the objects around the numbers. */
export const MAX_HISTORY_BYTES = 25_000_000;
const OVERHEAD_BYTES = 500;
/** Each scale has one more slot than points, for the step that is in progress. */
const slotsOf = ({ spanMs, stepMs }: HistoryScale): number => spanMs / stepMs + 1;
const SLOTS = HISTORY_SCALES.reduce((sum, scale) => sum + slotsOf(scale), 0);
/** The numbers of a slot: processors and bytes; or requests, errors, and the histogram of response times. */
const WIDTHS = { usage: 2, requests: 2 + RESPONSE_BOUNDS_MS.length + 1 } as const;
const KINDS = ['usage', 'requests'] as const;
type Kind = (typeof KINDS)[number];

interface Series {
  readonly firstMs: number;
  lastMs: number;
  /** The sums of the samples in each slot. */
  readonly sums: Float32Array;
}

/** Plain data, so that it can be saved as it is. The maps are by service ID. */
export interface Rings extends Readonly<Record<Kind, Map<string, Series>>> {
  /** When the step in each slot begins. */
  readonly startsMs: Float64Array;
  readonly samples: Float64Array;
  /** When a sample last found no room. */
  fullAtMs: number | undefined;
}

/** The load of one period, by service ID. */
export interface MinuteSample {
  readonly atMs: number;
  readonly usage: ReadonlyMap<string, { readonly cpus: number; readonly memoryBytes: number }>;
  readonly requests: ReadonlyMap<string, RequestCounts>;
}

export function emptyRings(): Rings {
  const startsMs = new Float64Array(SLOTS);
  return {
    startsMs,
    samples: new Float64Array(SLOTS),
    usage: new Map(),
    requests: new Map(),
    fullAtMs: undefined,
  };
}

/** Returns a copy of saved rings. Throws for data of another layout. */
export function restoredRings(saved: Rings): Rings {
  const sized = <Numbers extends Float32Array | Float64Array>(numbers: Numbers, length: number): Numbers => {
    if (numbers.length !== length) throw new RangeError('the rings have another size');
    return numbers;
  };
  const rings = emptyRings();
  rings.startsMs.set(sized(saved.startsMs, SLOTS));
  rings.samples.set(sized(saved.samples, SLOTS));
  rings.fullAtMs = saved.fullAtMs;
  for (const kind of KINDS) {
    for (const [id, series] of saved[kind])
      rings[kind].set(id, { ...series, sums: new Float32Array(sized(series.sums, SLOTS * WIDTHS[kind])) });
  }
  return rings;
}

function seriesBytes(kind: Kind): number {
  return SLOTS * WIDTHS[kind] * Float32Array.BYTES_PER_ELEMENT + OVERHEAD_BYTES;
}

export function bytesOfRings(rings: Rings): number {
  return KINDS.reduce((sum, kind) => sum + rings[kind].size * seriesBytes(kind), 0);
}

function slotAt(scale: HistoryScale, atMs: number): number {
  const before = HISTORY_SCALES.slice(0, HISTORY_SCALES.indexOf(scale));
  const offset = before.reduce((sum, other) => sum + slotsOf(other), 0);
  return offset + (Math.floor(atMs / scale.stepMs) % slotsOf(scale));
}

/** Counts a sample in the slot of its time, which it clears first if that has another step. */
function openSlot(rings: Rings, scale: HistoryScale, atMs: number): number {
  const slot = slotAt(scale, atMs);
  const startMs = atMs - (atMs % scale.stepMs);
  if (rings.startsMs[slot] !== startMs) {
    rings.startsMs[slot] = startMs;
    rings.samples[slot] = 0;
    for (const kind of KINDS) {
      const width = WIDTHS[kind];
      for (const { sums } of rings[kind].values()) sums.fill(0, slot * width, (slot + 1) * width);
    }
  }
  rings.samples[slot] = (rings.samples[slot] ?? 0) + 1;
  return slot;
}

export function addSample(rings: Rings, { atMs, usage, requests }: MinuteSample): void {
  for (const kind of KINDS)
    for (const [id, { lastMs }] of rings[kind]) if (atMs - lastMs > DAY_MS) rings[kind].delete(id);
  const slots = HISTORY_SCALES.map((scale) => openSlot(rings, scale, atMs));
  const add = (kind: Kind, id: string, values: readonly number[]): void => {
    let series = rings[kind].get(id);
    if (series === undefined) {
      if (bytesOfRings(rings) + seriesBytes(kind) > MAX_HISTORY_BYTES) {
        rings.fullAtMs = atMs;
        return;
      }
      series = { firstMs: atMs, lastMs: atMs, sums: new Float32Array(SLOTS * WIDTHS[kind]) };
      rings[kind].set(id, series);
    }
    series.lastMs = atMs;
    for (const slot of slots) {
      const start = slot * WIDTHS[kind];
      for (const [n, value] of values.entries())
        series.sums[start + n] = (series.sums[start + n] ?? 0) + value;
    }
  };
  for (const [id, { cpus, memoryBytes }] of usage) add('usage', id, [cpus, memoryBytes]);
  for (const [id, counts] of requests)
    add('requests', id, [counts.requests, counts.errors, ...counts.responseTimes]);
}

/** Returns the averages of a service for the steps in which this node took samples, oldest first. */
export function pointsOf(
  rings: Rings,
  serviceId: string,
  scale: HistoryScale,
  nowMs: number,
): HistoryPoint[] {
  const { spanMs, stepMs } = scale;
  const firstMs = Math.min(...KINDS.map((kind) => rings[kind].get(serviceId)?.firstMs ?? Infinity));
  const points: HistoryPoint[] = [];
  for (let atMs = nowMs - (nowMs % stepMs) - spanMs; atMs <= nowMs; atMs += stepMs) {
    const slot = slotAt(scale, atMs);
    if (rings.startsMs[slot] !== atMs || atMs + stepMs <= firstMs) continue;
    const samples = rings.samples[slot] ?? 1;
    const averages = (kind: Kind, divisor: number) => {
      const sums = rings[kind].get(serviceId)?.sums.subarray(slot * WIDTHS[kind], (slot + 1) * WIDTHS[kind]);
      return [...(sums ?? [])].map((sum) => sum / divisor);
    };
    const [cpus = 0, memoryBytes = 0] = averages('usage', samples);
    const seconds = (samples * SAMPLE_PERIOD_MS) / MS_PER_SECOND;
    const [requests = 0, errors = 0, ...responseTimes] = averages('requests', seconds);
    points.push({
      atMs,
      cpus,
      memoryBytes,
      requests,
      errors,
      responseTimes: requests === 0 ? [] : responseTimes,
    });
  }
  return points;
}
