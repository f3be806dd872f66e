// The files of one node's audit log. Entries wait in memory and are written in the background, so no call waits for
// the disk, and a full disk stops nobody from repairing it.

import { join } from 'node:path';
import { startForwarder } from '../../agent/containers/logs/forward/forwarder.ts';
import { describeError } from '../../lib/errors.ts';
import { newId } from '../../lib/identifiers.ts';
import type { Seams } from '../../lib/seams.ts';
import { counted, MINUTE_MS } from '../../lib/text/units.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { createSerialQueue, createSlots } from '../../platform/slots.ts';
import { pause } from '../../platform/system-clock.ts';
import type { AuditEntry, AuditGap, AuditPage, AuditQuery } from '../../proto/messages.ts';
import type { AuditSettings } from '../options/audit-options.ts';
import { entryOf, SERIES, type Series, seriesOf } from './core/entries.ts';
import { lineOf, parseLine, timeOfLine } from './core/lines.ts';
import { checkQuery, createPageBuilder } from './core/pages.ts';
import { createSeriesFile, readLinesBackwards, trimmedUntilMs } from './series-file.ts';

/** How often written entries are synced, and unwritten ones are tried again. */
const PERIOD_MS = 1_000;
const MAX_WAITING_BYTES = 4 * 1024 * 1024;
const MAX_WAITING_READERS = 16;
/** How long a reader, and a daemon that stops, wait for a disk that hangs. */
const FLUSH_TIMEOUT_MS = 5_000;
const FORWARD_GRACE_MS = 500;

export interface AuditLogOptions extends Seams, AuditSettings {
  readonly folder: string;
  readonly hostname: string;
}

/** Returns the entry that stands for those that were dropped while the disk failed. */
function lossEntry({ clock, random, hostname }: AuditLogOptions, count: number): AuditEntry {
  const entry = entryOf({
    ...{ id: newId(random), timeMs: clock.nowMs(), node: hostname, verb: 'lose', way: 'automatic' },
    caller: { kind: 'system', name: 'skep', nodeId: '' },
    subject: { kind: 'audit', name: '', stack: '', service: '', details: {} },
    outcome: 'failed',
    errorCode: 'DATA_LOSS',
  });
  return { ...entry, count };
}

function createWriter(options: AuditLogOptions, series: Series) {
  const { clock, log } = options;
  const path = join(options.folder, `${series}.log`);
  const file = createSeriesFile(path, options.maxBytes * SERIES[series]);
  const runSerially = createSerialQueue();
  const waiting: Buffer[] = [];
  const state = { waitingBytes: 0, lost: 0, error: '', warnedAtMs: 0, isQueued: false, isDirty: false };

  function enqueue(entry: AuditEntry): void {
    const line = Buffer.from(lineOf(entry));
    waiting.push(line);
    state.waitingBytes += line.length;
  }
  async function writeWaiting(): Promise<void> {
    state.isQueued = false;
    while (waiting.length > 0) {
      for (const line of waiting.splice(0, await file.append(waiting))) state.waitingBytes -= line.length;
      state.isDirty = true;
      if (state.lost > 0) enqueue(lossEntry(options, state.lost));
      state.lost = 0;
    }
    if (state.error !== '') log('info', 'The audit log is written again.', { path });
    state.error = '';
  }
  function onFailure(thrown: unknown): void {
    const isNew = state.error === '';
    state.error = describeError(thrown);
    if (!isNew && clock.nowMs() < state.warnedAtMs + MINUTE_MS) return;
    state.warnedAtMs = clock.nowMs();
    const fields = { path, error: state.error, waiting: waiting.length, lost: state.lost };
    log('error', 'Cannot write the audit log; calls go on, and their entries wait in memory.', fields);
  }
  const flush = () => runSerially(writeWaiting).catch(onFailure);
  const stopSyncing = runPeriodically(clock, PERIOD_MS, async () => {
    if (waiting.length > 0) await flush();
    if (!state.isDirty) return;
    state.isDirty = false;
    await runSerially(file.sync).catch(onFailure);
  });
  return {
    series,
    path,
    flush,
    waiting: (): readonly Buffer[] => [...waiting],
    problem: () => (state.error === '' && state.lost === 0 ? undefined : { ...state }),
    add(entry: AuditEntry): void {
      if (state.waitingBytes < MAX_WAITING_BYTES) enqueue(entry);
      else state.lost += entry.count;
      if (state.isQueued || state.error !== '') return;
      state.isQueued = true;
      void flush();
    },
    async close(): Promise<void> {
      stopSyncing();
      await flush();
      const lost = waiting.length + state.lost;
      if (lost > 0) log('error', 'Entries of the audit log are lost.', { path, lost });
      await runSerially(file.close).catch(onFailure);
    },
  };
}

type Writer = ReturnType<typeof createWriter>;

const SERIES_TITLES: Readonly<Record<Series, string>> = {
  calls: 'calls',
  refusals: 'refusals',
  strangers: 'attempts of strangers and webhooks',
  automatic: 'automatic changes',
};

async function readPage(writers: readonly Writer[], node: string, query: AuditQuery, signal: AbortSignal) {
  const builder = createPageBuilder(query);
  const gaps: AuditGap[] = [];
  const trimmed: (readonly [Series, number])[] = [];
  for (const { series, path, waiting, problem } of writers) {
    let laterMs = Number.POSITIVE_INFINITY;
    let damaged = 0;
    const onLine = (line: string): void => {
      const timeMs = timeOfLine(line);
      const isSkipped = !Number.isNaN(timeMs) && !builder.wants(timeMs);
      const entry = isSkipped ? undefined : parseLine(line);
      if (entry !== undefined) builder.add(entry);
      if (isSkipped || entry !== undefined) laterMs = timeMs;
      else if (laterMs >= (query.sinceMs ?? 0)) damaged++;
    };
    for (const line of waiting()) onLine(line.toString());
    try {
      await readLinesBackwards(path, signal, onLine);
      trimmed.push([series, await trimmedUntilMs(path)]);
    } catch (thrown) {
      signal.throwIfAborted();
      gaps.push({
        node,
        reason: 'damaged',
        message: `node ${node} cannot read ${path}: ${describeError(thrown)}`,
      });
    }
    if (damaged > 0)
      gaps.push({
        node,
        reason: 'damaged',
        message: `node ${node} has ${counted(damaged, 'damaged line')} in ${path}*`,
      });
    const { error, lost } = problem() ?? {};
    if (error === undefined) continue;
    const message = `node ${node} cannot write ${path}, and has lost ${lost} entries so far: ${error || 'the disk is too slow'}`;
    gaps.push({ node, reason: 'unwritable', message });
  }
  const page = builder.page();
  const oldestMs = page.next === undefined ? (query.sinceMs ?? 0) : (page.entries.at(-1)?.timeMs ?? 0);
  for (const [series, untilMs] of trimmed.filter(([, timeMs]) => timeMs > 0 && timeMs >= oldestMs)) {
    const message = `node ${node} no longer has the ${SERIES_TITLES[series]} before ${new Date(untilMs).toISOString()}`;
    gaps.push({ node, reason: 'trimmed', message });
  }
  return { ...page, gaps };
}

export interface AuditLog {
  add(entry: AuditEntry): void;
  /** Includes all entries that were added before. Throws INVALID_ARGUMENT. */
  read(query: AuditQuery, signal: AbortSignal): Promise<AuditPage>;
  close(): Promise<void>;
}

/** Opens its files with the first entry, so a daemon starts whatever their state is. */
export function openAuditLog(options: AuditLogOptions): AuditLog {
  const { receiver, hostname, clock } = options;
  const writers = (Object.keys(SERIES) as Series[]).map((series) => createWriter(options, series));
  const readers = createSlots(2, MAX_WAITING_READERS);
  const forwarders = writers.flatMap(({ series, path }) =>
    receiver === null
      ? []
      : [
          startForwarder(
            { containerId: series, path, receiver, tag: 'skep-audit', isLive: () => true, endedRuns: 0 },
            options,
          ),
        ],
  );
  async function waitBriefly(works: readonly Promise<void>[]): Promise<void> {
    const done = new AbortController();
    void Promise.all(works).then(() => done.abort());
    await pause(clock, FLUSH_TIMEOUT_MS, done.signal);
  }
  return {
    add: (entry) => writers.find(({ series }) => series === seriesOf(entry))?.add(entry),
    async read(query, signal) {
      checkQuery(query);
      await waitBriefly(writers.map(({ flush }) => flush()));
      return readers.run(() => readPage(writers, hostname, query, signal), signal);
    },
    async close() {
      await waitBriefly(writers.map(({ close }) => close()));
      for (const { stop } of forwarders) stop(FORWARD_GRACE_MS);
      await waitBriefly(forwarders.map(({ done }) => done));
    },
  };
}
