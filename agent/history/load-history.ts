import { readFile } from 'node:fs/promises';
import { deserialize, serialize } from 'node:v8';
import { describeError } from '../../lib/errors.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import { SAMPLE_PERIOD_MS, scaleOf } from '../../lib/services/load-history.ts';
import { HOUR_MS } from '../../lib/text/units.ts';
import { createDelayedRun } from '../../lib/time/timing.ts';
import { nullIfMissing, replaceFile } from '../../platform/files.ts';
import type { ServiceHistoryRequest, ServiceHistoryResponse } from '../../proto/messages.ts';
import { type Counters, loadBetween } from './core/differences.ts';
import { addSample, bytesOfRings, emptyRings, pointsOf, type Rings, restoredRings } from './core/rings.ts';

const SAVE_PERIOD_MS = HOUR_MS;

export interface LoadHistoryOptions {
  readonly path: string;
  readonly hostname: string;
  readonly readTasks: () => Promise<Counters['tasks']>;
  readonly readRequests: () => Promise<Counters['requests']>;
  readonly clock: Clock;
  readonly log: Log;
}

/** The part that this node has in the load of each service during the last day. */
export interface LoadHistory {
  /** `reference` is the ID of the service. */
  read(request: ServiceHistoryRequest): Promise<ServiceHistoryResponse>;
  /** Saves the history for the next daemon. */
  close(): Promise<void>;
}

async function loadRings({ path, log }: LoadHistoryOptions): Promise<Rings> {
  try {
    const saved = await nullIfMissing(readFile(path));
    return saved === null ? emptyRings() : restoredRings(deserialize(saved));
  } catch (thrown) {
    log('warn', 'The history for the charts cannot be read and begins anew.', {
      error: describeError(thrown),
    });
    return emptyRings();
  }
}

export function openLoadHistory(options: LoadHistoryOptions): LoadHistory {
  const { path, hostname, clock, log } = options;
  const loaded = loadRings(options);
  const warn = (thrown: unknown): void =>
    log('warn', 'Cannot record the history for the charts.', { error: describeError(thrown) });
  let before: Counters | undefined;
  let savedAtMs = clock.nowMs();
  async function save(): Promise<void> {
    savedAtMs = clock.nowMs();
    const rings = await loaded;
    if (bytesOfRings(rings) > 0) await replaceFile(path, serialize(rings));
  }
  async function sample(): Promise<void> {
    const atMs = clock.nowMs();
    const after = { atMs, requests: await options.readRequests(), tasks: await options.readTasks() };
    // The middle of the period, because a timer may be a little early or late.
    const middleMs = atMs - SAMPLE_PERIOD_MS / 2;
    if (before !== undefined) addSample(await loaded, { atMs: middleMs, ...loadBetween(before, after) });
    before = after;
    if (Math.abs(atMs - savedAtMs) >= SAVE_PERIOD_MS) await save();
  }
  let sampling = Promise.resolve();
  const next = createDelayedRun(clock, () => {
    sampling = sample()
      .catch(warn)
      // At least a second, so that an early timer does not sample twice.
      .finally(() => next.in(SAMPLE_PERIOD_MS + 1_000 - ((clock.nowMs() + 1_000) % SAMPLE_PERIOD_MS)));
    return sampling;
  });
  next.in(0);
  return {
    async read({ reference, spanMs }) {
      const scale = scaleOf(spanMs);
      const rings = await loaded;
      const endMs = clock.nowMs();
      const wasFull = endMs - (rings.fullAtMs ?? -Infinity) < spanMs;
      const warnings = wasFull ? [`node ${hostname} has more services than its history can hold`] : [];
      return { stepMs: scale.stepMs, endMs, points: pointsOf(rings, reference, scale, endMs), warnings };
    },
    async close() {
      next.close();
      await sampling;
      await save().catch(warn);
    },
  };
}
