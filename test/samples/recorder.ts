import type { Recorder } from '../../proto/recorder.ts';

/** For tests of other things than the audit log. */
export const NO_RECORDER: Recorder = {
  observe: (_method, input, _call, run) => run(input),
  turnedAway: () => undefined,
  record: () => undefined,
};
