import type { ImageProgress } from '../../../lib/domain/image.ts';
import type { SkepError } from '../../../lib/errors.ts';
import type { Seams } from '../../../lib/seams.ts';
import { createWakeup, type Wakeup } from '../../../lib/time/timing.ts';
import type { PartCompression } from '../store/image-exchange.ts';
import type { ImageIntake } from '../store/image-intake.ts';
import {
  type FetchState,
  type LayerState,
  type PartRequest,
  type SourceState,
  splitLayer,
} from './core/fetch-plan.ts';
import type { OfferedLayer } from './core/wire.ts';
import type { ImageSource } from './image-fetcher.ts';
import type { PartBuffers } from './part-cache.ts';

/** The number of remembered sources of one image, including those that were given up. */
const MAX_SOURCES = 64;
/** The managers are asked for more sources after this time. */
const FIRST_LOCATE_MS = 500;

export interface FetchJob extends Seams {
  readonly imageId: string;
  readonly layers: readonly OfferedLayer[];
  readonly sources: readonly ImageSource[];
  readonly compression: PartCompression;
  readonly intake: ImageIntake;
  readonly buffers: PartBuffers;
  readonly locate: () => Promise<readonly ImageSource[]>;
  readonly onProgress: (progress: ImageProgress) => void;
}

/** A layer in transit, with the {@link LayerState} for the plan. */
export interface OpenLayer extends LayerState {
  readonly diffId: string;
  tarBytes: number;
  /** The node that reported the size. */
  sizeFrom?: string;
  parts: LayerState['parts'];
  delivered: number;
  readonly waiting: Map<number, Uint8Array>;
  readonly moved: Set<number>;
  /** The nodes that sent parts of the layer. */
  readonly sentBy: Set<string>;
  onlyFrom: string;
  isDone: boolean;
  /** Resolves when the store has accepted or rejected the layer; never rejects. Absent when no delivery is running. */
  delivery?: Promise<void> | undefined;
  attempt: AbortController;
  /** Wakes the delivery when a part arrives. */
  wakeup: Wakeup;
  /** True when the layer must be fetched again from its start, once the delivery has ended. */
  mustRestart: boolean;
}

export interface ActiveRequest extends PartRequest {
  readonly abort: AbortController;
}

export interface FetchRun {
  readonly job: FetchJob;
  readonly signal: AbortSignal;
  readonly layers: readonly OpenLayer[];
  sources: readonly SourceState[];
  readonly peers: Map<string, ImageSource>;
  /** Nodes that no longer have the image. */
  readonly missing: Set<string>;
  requests: readonly ActiveRequest[];
  readonly wakeup: Wakeup;
  isLocating: boolean;
  locateAtMs: number;
  locatePauseMs: number;
  /** When the managers were last asked for sources. */
  locatedAtMs: number;
  /** When the last source was given up. */
  lostAtMs: number;
  progressAtMs: number;
  /** Nodes that sent parts and still reserve an upload slot for this fetch. */
  readonly serving: Set<string>;
  failure?: SkepError;
}

function openLayer({ diffId, tarBytes }: OfferedLayer, signal: AbortSignal): OpenLayer {
  return {
    diffId,
    tarBytes,
    parts: splitLayer(tarBytes),
    delivered: 0,
    waiting: new Map(),
    moved: new Set(),
    sentBy: new Set(),
    onlyFrom: '',
    isDone: false,
    attempt: new AbortController(),
    wakeup: createWakeup(signal),
    mustRestart: false,
  };
}

export function openRun(job: FetchJob, signal: AbortSignal): FetchRun {
  const nowMs = job.clock.nowMs();
  const run: FetchRun = {
    job,
    signal,
    layers: job.layers.map((layer) => openLayer(layer, signal)),
    sources: [],
    peers: new Map(),
    missing: new Set(),
    requests: [],
    wakeup: createWakeup(signal),
    isLocating: false,
    locateAtMs: nowMs + FIRST_LOCATE_MS,
    locatePauseMs: FIRST_LOCATE_MS,
    locatedAtMs: Number.NEGATIVE_INFINITY,
    lostAtMs: nowMs,
    progressAtMs: nowMs,
    serving: new Set(),
  };
  mergeSources(run, job.sources);
  return run;
}

/** Returns the state for the plan. A layer that must restart is left out until its delivery has ended. */
export function fetchStateOf({ layers, sources, requests }: FetchRun): FetchState {
  const fetchable = layers.map((layer) => (layer.mustRestart ? { ...layer, parts: [] } : layer));
  return { layers: fetchable, sources, requests };
}

/** Adds the sources that are new. A source that was given up stays given up. */
export function mergeSources(run: FetchRun, found: readonly ImageSource[]): void {
  for (const source of found) {
    if (run.peers.has(source.nodeId) || run.peers.size >= MAX_SOURCES) continue;
    run.peers.set(source.nodeId, source);
    run.sources = [...run.sources, { nodeId: source.nodeId, pausedUntilMs: 0, consecutiveFailures: 0 }];
  }
}

export function hostnameOf({ peers }: FetchRun, nodeId: string): string {
  return peers.get(nodeId)?.hostname ?? nodeId;
}

export function sourceOf(run: FetchRun, nodeId: string): SourceState | undefined {
  return run.sources.find((source) => source.nodeId === nodeId);
}

/** Returns the first source that is still used; empty when there is none. */
export function usableSource({ sources }: FetchRun): string {
  return sources.find(({ givenUpBecause }) => givenUpBecause === undefined)?.nodeId ?? '';
}

/** Updates a source, and records when it is given up. */
export function updateSource(
  run: FetchRun,
  nodeId: string,
  change: (source: SourceState) => SourceState,
): void {
  run.sources = run.sources.map((source) => {
    if (source.nodeId !== nodeId || source.givenUpBecause !== undefined) return source;
    const changed = change(source);
    if (changed.givenUpBecause !== undefined) {
      run.lostAtMs = run.job.clock.nowMs();
      run.job.log('warn', 'Stopped getting an image from a node.', {
        node: hostnameOf(run, nodeId),
        image: run.job.imageId,
        reason: changed.givenUpBecause,
      });
    }
    return changed;
  });
}

export function giveUpSource(run: FetchRun, nodeId: string, givenUpBecause: string): void {
  updateSource(run, nodeId, (source) => ({ ...source, givenUpBecause }));
}

/** Discards the received parts of a layer, now or when the store releases it. */
export function restartLayer(layer: OpenLayer): void {
  layer.mustRestart = true;
  layer.attempt.abort();
  if (layer.delivery === undefined) finishRestart(layer);
}

/** Resets the layer if a restart was requested. Call only when no delivery is running. */
export function finishRestart(layer: OpenLayer): void {
  if (!layer.mustRestart) return;
  layer.mustRestart = false;
  layer.parts = splitLayer(layer.tarBytes);
  layer.delivered = 0;
  layer.waiting.clear();
  layer.moved.clear();
  layer.sentBy.clear();
}
