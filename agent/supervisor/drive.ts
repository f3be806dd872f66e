import { describeError } from '../../lib/errors.ts';
import type { Clock, Log, LogFields } from '../../lib/seams.ts';
import { nextPauseMs, type RetryPauses } from '../../lib/time/timing.ts';

const RETRIES: RetryPauses = { firstMs: 100, longestMs: 5_000 };

/** The state of a record that the step loop uses. */
export interface DrivenRecord {
  /** True while a step is running. */
  busy: boolean;
  /** True when something changed while a step was running. */
  hasChanged: boolean;
  retryDelayMs: number;
  cancelTimer: () => void;
}

/** No step is due before `untilMs`; null = wait for the next event. */
export interface Wait {
  readonly kind: 'wait';
  readonly untilMs: number | null;
}

export interface Driver<Driven extends DrivenRecord, Step extends { readonly kind: string }> {
  readonly clock: Clock;
  readonly log: Log;
  /** Returns the next step; null to leave the record alone from now on. */
  readonly next: (record: Driven) => Step | Wait | null;
  /** Performs a step. Errors are retried. */
  readonly perform: (record: Driven, step: Step) => Promise<void>;
  readonly describe: (record: Driven) => { readonly message: string; readonly fields: LogFields };
  /** Called whenever the record starts to wait or a step has failed. */
  readonly onWait?: (record: Driven) => void;
  readonly isClosed: () => boolean;
}

function isWait(step: { readonly kind: string }): step is Wait {
  return step.kind === 'wait';
}

/** Performs steps until the record has to wait. Returns the delay until the next step; null = until the next event. */
async function stepUntilWait<Driven extends DrivenRecord, Step extends { readonly kind: string }>(
  driver: Driver<Driven, Step>,
  record: Driven,
): Promise<number | null> {
  for (;;) {
    record.hasChanged = false;
    const step = driver.isClosed() ? null : driver.next(record);
    if (step === null) return null;
    if (!isWait(step)) await driver.perform(record, step);
    else if (!record.hasChanged)
      return step.untilMs === null ? null : Math.max(0, step.untilMs - driver.clock.nowMs());
  }
}

/** Performs steps until the record waits, one step at a time. Failed steps are retried with growing pauses. */
export async function drive<Driven extends DrivenRecord, Step extends { readonly kind: string }>(
  driver: Driver<Driven, Step>,
  record: Driven,
): Promise<void> {
  if (record.busy) {
    record.hasChanged = true;
    return;
  }
  record.busy = true;
  record.cancelTimer();
  let wakeInMs: number | null = null;
  try {
    // A change may arrive after the decision to wait, but before this function continues.
    do wakeInMs = await stepUntilWait(driver, record);
    while (record.hasChanged);
    record.retryDelayMs = 0;
  } catch (thrown) {
    record.retryDelayMs = nextPauseMs(RETRIES, record.retryDelayMs);
    wakeInMs = record.retryDelayMs;
    const { message, fields } = driver.describe(record);
    driver.log('warn', message, { ...fields, retryInMs: wakeInMs, error: describeError(thrown) });
  } finally {
    record.busy = false;
    driver.onWait?.(record);
  }
  if (wakeInMs !== null && !driver.isClosed()) {
    record.cancelTimer = driver.clock.schedule(wakeInMs, () => void drive(driver, record));
  }
}
