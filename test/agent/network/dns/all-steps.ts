import type { Steps } from '../../../../agent/network/dns/core/name-table.ts';

export function allSteps<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
