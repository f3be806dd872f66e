import { MINUTE_MS } from '../text/units.ts';

/** How long the leader waits until all copies of one moment are ready for a step. A node waits twice as long. */
export const STEP_TIMEOUTS_MS = { pause: 5 * MINUTE_MS, resume: 10_000 } as const;

export type MomentStep = keyof typeof STEP_TIMEOUTS_MS;
