import { emptyBudget, isBudgetSpent, putWithin } from '../../lib/cluster/change-budget.ts';
import { SkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import type { Store } from '../store/store.ts';
import { applyReports, type ReportedStatus } from './core/task-status.ts';

/** Reports that arrive within this time share a transaction. */
const MIN_GAP_MS = 15;
const MAX_GAP_MS = 1_000;
/** Each call in a write delays the next write by this much. Agents wait for it, so they report less under load. */
const GAP_PER_CALL_MS = 1;
/** The maximum number of reports that wait while earlier ones are written. */
const MAX_REPORTS_WAITING = 20_000;

export interface ReportQueue {
  /** Resolves once the reports are stored. Rejects with RESOURCE_EXHAUSTED when too many are waiting. */
  add(reports: readonly ReportedStatus[]): Promise<void>;
  /** Rejects waiting and future reports. */
  stop(reason: SkepError): void;
}

interface AgentCall {
  readonly reports: readonly ReportedStatus[];
  readonly resolve: () => void;
  readonly reject: (reason: unknown) => void;
}

/** Collects the task statuses of all nodes, so that many reports share a log entry. */
export function createReportQueue(store: Store, clock: Clock): ReportQueue {
  let waiting: AgentCall[] = [];
  let waitingReports = 0;
  let isWriting = false;
  let stopReason: SkepError | undefined;
  let answeredCalls = 0;
  const gapMs = (): number => Math.min(MAX_GAP_MS, Math.max(MIN_GAP_MS, answeredCalls * GAP_PER_CALL_MS));
  const pacer = createPacer(clock, gapMs, () => void write());

  /** Takes the oldest calls that fit in a transaction, at least one. */
  function takeBatch(): readonly AgentCall[] {
    const { tasks } = store.view();
    const budget = emptyBudget();
    const end = waiting.findIndex(({ reports }, index) => {
      for (const { taskId } of reports) {
        const task = tasks.get(taskId);
        if (task !== undefined) putWithin(budget, task);
      }
      return index > 0 && isBudgetSpent(budget);
    });
    const batch = waiting.splice(0, end < 0 ? waiting.length : end);
    for (const { reports } of batch) waitingReports -= reports.length;
    return batch;
  }

  async function writeBatch(batch: readonly AgentCall[]): Promise<void> {
    try {
      const reports = batch.flatMap((call) => call.reports);
      await store.update((view) => applyReports(view, reports, clock.nowMs()));
      for (const { resolve } of batch) resolve();
    } catch (thrown) {
      for (const { reject } of batch) reject(thrown);
    }
  }

  async function write(): Promise<void> {
    if (isWriting) return;
    isWriting = true;
    answeredCalls = 0;
    let hasMore = waiting.length > 0;
    while (hasMore) {
      const batch = takeBatch();
      // Reports that did not fit are written at once; those that arrive during the write wait for the next run.
      hasMore = waiting.length > 0;
      answeredCalls += batch.length;
      await writeBatch(batch);
    }
    isWriting = false;
    if (waiting.length > 0) pacer.request();
  }

  return {
    add: (reports) =>
      new Promise((resolve, reject) => {
        if (stopReason !== undefined) throw stopReason;
        if (waitingReports + reports.length > MAX_REPORTS_WAITING) {
          throw new SkepError('RESOURCE_EXHAUSTED', `${waitingReports} task statuses are already waiting`, {
            help: 'the agent sends its reports again automatically',
          });
        }
        waitingReports += reports.length;
        waiting.push({ reports, resolve, reject });
        if (!isWriting) pacer.request();
      }),
    stop(reason) {
      stopReason = reason;
      pacer.stop();
      for (const { reject } of waiting) reject(reason);
      waiting = [];
      waitingReports = 0;
    },
  };
}

/** Runs a function soon after a request, with a minimum interval between runs. */
interface Pacer {
  request(): void;
  stop(): void;
}

/**
 * Creates a pacer: the first request runs in the next turn of the event loop. Later requests are combined into one run,
 * `gapMs` after the previous run.
 */
export function createPacer(clock: Clock, gapMs: () => number, run: () => void): Pacer {
  let lastRunMs = Number.NEGATIVE_INFINITY;
  let cancel: (() => void) | undefined;

  const wait = (delayMs: number, knownGapMs: number): void => {
    cancel = clock.schedule(delayMs, () => {
      const newGapMs = gapMs();
      if (newGapMs > knownGapMs) return wait(newGapMs - knownGapMs, newGapMs);
      cancel = undefined;
      lastRunMs = clock.nowMs();
      run();
    });
  };

  return {
    request() {
      if (cancel !== undefined) return;
      const currentGapMs = gapMs();
      const delayMs = Math.max(0, lastRunMs + currentGapMs - clock.nowMs());
      // A clock that was set back must not delay the next run.
      wait(Math.min(currentGapMs, delayMs), currentGapMs);
    },
    stop() {
      cancel?.();
      cancel = undefined;
    },
  };
}
