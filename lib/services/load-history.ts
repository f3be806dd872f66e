import { invalidArgument } from '../errors.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../text/units.ts';

/** Nodes measure the load of their services at each full minute. */
export const SAMPLE_PERIOD_MS = MINUTE_MS;

export interface HistoryScale {
  readonly spanMs: number;
  readonly stepMs: number;
}

export const HISTORY_SCALES: readonly HistoryScale[] = [
  { spanMs: HOUR_MS, stepMs: SAMPLE_PERIOD_MS },
  { spanMs: DAY_MS, stepMs: 10 * MINUTE_MS },
];

/** Throws INVALID_ARGUMENT. */
export function scaleOf(spanMs: number): HistoryScale {
  const scale = HISTORY_SCALES.find((one) => one.spanMs === spanMs);
  if (scale !== undefined) return scale;
  throw invalidArgument(`there is no history of ${spanMs} ms`, { help: 'ask for an hour or a day' });
}
