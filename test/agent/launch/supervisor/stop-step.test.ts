import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  type ContainerStop,
  KILL_AGAIN_AFTER_MS,
  nextStopStep,
} from '../../../../agent/launch/supervisor/core/stop-step.ts';

const NEW: ContainerStop = { signal: 15, graceMs: 10_000, signalledAtMs: null, killedAtMs: null };

describe('a container that is stopping', () => {
  const cases: readonly (readonly [
    string,
    Partial<ContainerStop>,
    number,
    ReturnType<typeof nextStopStep>,
  ])[] = [
    ['first gets its stop signal', {}, 0, { kind: 'signal', signal: 15 }],
    ['then has a grace period', { signalledAtMs: 5 }, 6, { kind: 'wait', untilMs: 10_005 }],
    ['is killed after the grace period', { signalledAtMs: 5 }, 10_005, { kind: 'kill' }],
    [
      'waits with a limit, even if its grace period is endless',
      { signalledAtMs: 5, graceMs: null },
      1e9,
      { kind: 'wait', untilMs: null },
    ],
    ['is killed immediately if its stop signal is SIGKILL', { signal: 9 }, 0, { kind: 'kill' }],
    [
      'has time to exit after it was killed',
      { signal: 9, killedAtMs: 7 },
      8,
      { kind: 'wait', untilMs: 7 + KILL_AGAIN_AFTER_MS },
    ],
    [
      'is killed again if it does not exit',
      { killedAtMs: 7, signalledAtMs: 5 },
      7 + KILL_AGAIN_AFTER_MS,
      { kind: 'kill' },
    ],
  ];
  for (const [name, changes, nowMs, step] of cases) {
    it(name, () => assert.deepEqual(nextStopStep({ ...NEW, ...changes }, nowMs), step));
  }
});
