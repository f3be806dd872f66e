// Copies show one moment if all their containers are paused before any resumes. That needs no common clock.

import { type MomentStep, STEP_TIMEOUTS_MS } from '../../../lib/backups/moment-limits.ts';
import { SkepError } from '../../../lib/errors.ts';
import { createListeners } from '../../../lib/listeners.ts';
import type { Clock } from '../../../lib/seams.ts';
import { until } from '../../../platform/until.ts';

/** The last pass over one volume. */
export interface Member<Result> {
  readonly nodeId: string;
  copy(signal: AbortSignal, onAwaiting: (step: MomentStep) => void): Promise<Result>;
  allow(step: MomentStep, signal: AbortSignal): Promise<unknown>;
}

interface Copy<Result> {
  readonly member: Member<Result>;
  readonly ended: AbortController;
  awaitedStep?: MomentStep;
  outcome?: PromiseSettledResult<Result>;
}

/** Returns the outcome of each member. Those that succeed show the same moment; none waits long for one that fails. */
export async function copyAtOneMoment<Result>(
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
  members: readonly Member<Result>[],
): Promise<readonly PromiseSettledResult<Result>[]> {
  const copies = members.map((member): Copy<Result> => ({ member, ended: new AbortController() }));
  const listeners = createListeners<[]>();
  const calls: Promise<void>[] = [];
  const signalOf = ({ ended }: Copy<Result>) => AbortSignal.any([signal, ended.signal]);
  const end = (copy: Copy<Result>, outcome: PromiseSettledResult<Result>): void => {
    copy.outcome ??= outcome;
    copy.ended.abort();
    listeners.call();
  };
  const fail = (copy: Copy<Result>, reason: unknown) => end(copy, { status: 'rejected', reason });
  const begin = (copy: Copy<Result>): Promise<void> =>
    copy.member
      .copy(signalOf(copy), (step) => {
        copy.awaitedStep = step;
        listeners.call();
      })
      .then(
        (value) => end(copy, { status: 'fulfilled', value }),
        (thrown: unknown) => fail(copy, thrown),
      );
  const untilReady = async (copy: Copy<Result>, step: MomentStep): Promise<void> => {
    const isSettled = () => copy.outcome !== undefined || copy.awaitedStep === step;
    const limits = { watch: listeners.add, timeoutMs: STEP_TIMEOUTS_MS[step], signal };
    if (!(await until(clock, isSettled, limits)))
      fail(
        copy,
        new SkepError(
          'UNAVAILABLE',
          'its node did not pause it in time with the other volumes of its service',
        ),
      );
  };
  const allow = (step: MomentStep): void => {
    for (const copy of copies.filter(({ outcome }) => outcome === undefined))
      copy.member.allow(step, signalOf(copy)).catch((thrown: unknown) => fail(copy, thrown));
  };

  // Opening a storage takes memory and time, so each node opens one after the other, and before any pause.
  await Promise.all(
    [...Map.groupBy(copies, ({ member }) => member.nodeId).values()].map(async (ofNode) => {
      for (const copy of ofNode) {
        calls.push(begin(copy));
        await untilReady(copy, 'pause');
      }
    }),
  );
  allow('pause');
  await Promise.all(copies.map((copy) => untilReady(copy, 'resume')));
  allow('resume');
  await Promise.all(calls);
  return copies.flatMap(({ outcome }) => outcome ?? []);
}
