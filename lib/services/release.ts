import type {
  Release,
  ReleaseFailure,
  ReleaseNumbers,
  ReleasePolicy,
  Service,
  ServiceMode,
  Task,
} from '../domain/objects.ts';
import type { AccessKeeper } from '../ingress/kept-access.ts';
import { formatDuration } from '../text/units.ts';
import { canFallBack, takeBack } from './previous-version.ts';

export const DEFAULT_PAUSE_MS = 5 * 60_000;
export const DEFAULT_KEEP_MS = 5 * 60_000;
const DEFAULT_SUCCESS_RATE = 99;
/** The minimum number of requests needed to judge a new version. */
export const MIN_REQUESTS = 20;
/** If this many requests have failed and none has succeeded, the new version is judged without waiting for more. */
const MIN_FAILED_REQUESTS = 3;
/** The percentage of responses that may exceed the latency limit. */
const SLOW_PERCENT = 5;

/** Reports whether a release (a canary or blue-green update) is in progress, so two versions run side by side. */
export function isReleasing({ release }: { readonly release?: Release | undefined }): boolean {
  return release !== undefined && release.state !== 'promoted' && release.state !== 'withdrawn';
}

/** Reports whether the new version of a release has replaced the old one for all clients. */
export function hasAllTraffic({ release }: Pick<Service, 'release'>): boolean {
  return release?.state === 'keeping' || release?.state === 'finishing';
}

/** Reports whether the current version of the service is being released, and not a version that it has replaced. */
export function isReleasingCurrent(service: Pick<Service, 'release' | 'specVersion'>): boolean {
  return isReleasing(service) && service.release?.newVersion === service.specVersion;
}

/** Reports whether the task runs the new version. */
export function isOfRelease({ newVersion }: Release, { specVersion }: Pick<Task, 'specVersion'>): boolean {
  return specVersion >= newVersion;
}

/** Reports whether the task's version gets traffic now. Both versions do while the share is 1 to 99 %. */
export function getsTraffic(service: Pick<Service, 'release'>, task: Pick<Task, 'specVersion'>): boolean {
  const { release } = service;
  if (release === undefined || !isReleasing(service)) return true;
  return release.share > 0 && release.share < 100 ? true : isOfRelease(release, task) === release.share > 0;
}

/** Returns the number of steps before the new version gets all the traffic. */
function stepsOf({ kind, steps }: ReleasePolicy): number {
  return kind === 'canary' ? steps.length : 1;
}

export function isLastStep({ policy, step }: Pick<Release, 'policy' | 'step'>): boolean {
  return step >= stepsOf(policy);
}

/** Returns the share of the traffic that the new version gets in the current step, in percent. */
export function shareOfStep({ policy, step }: Pick<Release, 'policy' | 'step'>): number {
  if (isLastStep({ policy, step })) return 100;
  return policy.kind === 'canary' ? (policy.steps[step] ?? 100) : 0;
}

/** Returns how many tasks the new version needs in the current step. */
export function newTasksOf(release: Pick<Release, 'policy' | 'step'>, replicas: number): number {
  const percent = release.policy.kind === 'canary' ? shareOfStep(release) : 100;
  return Math.ceil((percent * replicas) / 100);
}

/** Advances the release to its next step, or with `toEnd` to its last step. The step begins by starting its tasks. */
export function withNextStep(release: Release, nowMs: number, toEnd = false): Release {
  if (release.state === 'keeping') return { ...release, state: 'finishing', sinceMs: nowMs };
  const { numbers, ...others } = release;
  const step = toEnd ? stepsOf(release.policy) : release.step + 1;
  const next: Release = { ...others, state: 'starting', sinceMs: nowMs, step };
  if (release.state !== 'watching') return next;
  const ended = { share: release.share, endedAtMs: nowMs, ...(numbers && { numbers }) };
  return { ...next, endedSteps: { items: [...(release.endedSteps?.items ?? []), ended] } };
}

/** Withdraws a release: the old version keeps the current number of replicas, and gets all the traffic at once. */
export function withdrawRelease(
  service: Service,
  {
    failure,
    reason,
    mode,
  }: { readonly failure: ReleaseFailure; readonly reason: string; readonly mode: ServiceMode },
  nowMs: number,
  keepAccess: AccessKeeper,
): Service {
  const { release, spec, ...others } = takeBack(service, reason, nowMs, keepAccess);
  return {
    ...others,
    spec: { ...spec, mode },
    ...(release === undefined
      ? {}
      : { release: { ...release, state: 'withdrawing', sinceMs: nowMs, share: 0, failure } }),
  };
}

/** Returns the minimum share of successful answers in percent; 0 if there is no minimum. */
export function minSuccessRate({ successRate, promote }: ReleasePolicy): number {
  return successRate ?? (promote === 'manual' ? 0 : DEFAULT_SUCCESS_RATE);
}

/** Reports whether the policy sets a limit on the success rate or the latency of the new version. */
export function isMeasured(policy: ReleasePolicy): boolean {
  return minSuccessRate(policy) > 0 || policy.latencyMs !== undefined;
}

/**
 * The result of comparing a new version's statistics with the limits. `few`: too few requests to decide. `close`: a
 * limit was missed so narrowly that this may be chance.
 */
export type Judgement =
  | { readonly verdict: 'good' | 'few' }
  | { readonly verdict: 'bad' | 'close'; readonly failure: ReleaseFailure };

/** Reports whether the count exceeds the expected one by more than three standard deviations, so not by chance. */
export function isSignificant(count: number, expected: number): boolean {
  return count > expected + 3 * Math.sqrt(expected) + 1;
}

export function judgeNumbers(
  policy: ReleasePolicy,
  numbers: Pick<ReleaseNumbers, 'requests' | 'errors' | 'slow' | 'latencyMs'> | undefined,
): Judgement {
  if (!isMeasured(policy)) return { verdict: 'good' };
  if (numbers === undefined) return { verdict: 'few' };
  const { requests, errors, slow, latencyMs } = numbers;
  const limit = minSuccessRate(policy);
  const allowed = (requests * (100 - limit)) / 100;
  const isDead = errors >= MIN_FAILED_REQUESTS && errors === requests && isSignificant(errors, allowed);
  if (requests < MIN_REQUESTS && !isDead) return { verdict: 'few' };
  const judge = (count: number, allowedCount: number, failure: ReleaseFailure): Judgement | undefined =>
    count <= allowedCount
      ? undefined
      : { verdict: isSignificant(count, allowedCount) ? 'bad' : 'close', failure };
  const errorJudgement = judge(errors, allowed, {
    cause: 'success-rate',
    limit,
    requests,
    value: successRateOf(numbers),
  });
  const latencyJudgement =
    policy.latencyMs === undefined
      ? undefined
      : judge(slow, (requests * SLOW_PERCENT) / 100, {
          cause: 'latency',
          limit: policy.latencyMs,
          requests,
          value: latencyMs,
        });
  const judgements = [errorJudgement, latencyJudgement].filter((judgement) => judgement !== undefined);
  return judgements.find(({ verdict }) => verdict === 'bad') ?? judgements[0] ?? { verdict: 'good' };
}

/** Returns the share of successful answers in percent, rounded down so that 100 means all. */
export function successRateOf({ requests, errors }: Pick<ReleaseNumbers, 'requests' | 'errors'>): number {
  return requests === 0 ? 100 : Math.floor((1_000 * (requests - errors)) / requests) / 10;
}

/** Describes the limit that a release missed; undefined if the release failed for another reason. */
export function failureText({ cause, value, limit, requests }: ReleaseFailure): string | undefined {
  if (value === undefined || limit === undefined) return undefined;
  return cause === 'latency'
    ? `the 95th percentile of ${requests} response times of the new version is ${formatDuration(value)}, above the limit of ${formatDuration(limit)}`
    : `${value} % of ${requests} requests to the new version succeeded, less than the limit of ${limit} %`;
}

/** Describes the current step of a release, and what it is waiting for. */
export function releaseText({ spec, release }: Pick<Service, 'spec' | 'release'>): string {
  if (release === undefined) return '';
  const { state, policy, share, numbers } = release;
  const isDivided = share > 0 && share < 100;
  const name = isDivided ? `canary with ${share} % of the traffic` : policy.kind;
  if (state === 'starting') return `${name}: tasks of the new version are starting`;
  if (state === 'finishing') return `${name}: the old tasks are stopping`;
  if (state === 'withdrawing') return `${name}: the new tasks are stopping`;
  const parts = [
    ...(share === 0 ? ['the new tasks are ready'] : []),
    ...(state === 'keeping' ? ['the new version has all the traffic, and the old tasks still run'] : []),
    ...(numbers === undefined ? [] : [numbersText(policy, numbers)]),
    ...(state === 'watching' && policy.promote === 'manual'
      ? [`waiting for skep service promote ${spec.name}`]
      : []),
  ];
  return parts.length === 0 ? name : `${name}: ${parts.join('; ')}`;
}

function numbersText(policy: ReleasePolicy, numbers: ReleaseNumbers): string {
  const { requests } = numbers;
  const judgement = judgeNumbers(policy, numbers);
  if (requests === 0 && judgement.verdict === 'good') return 'no requests yet';
  if (judgement.verdict === 'few')
    return `${requests} of the ${MIN_REQUESTS} requests needed to evaluate the new version`;
  if (judgement.verdict === 'close')
    return `${failureText(judgement.failure)}, but this may be due to chance`;
  return `${successRateOf(numbers)} % of ${requests} requests succeeded`;
}

/** Reports whether tasks of the previous version may answer requests, because the current one has not proven itself. */
export function mayServePrevious(service: Service): boolean {
  if (service.unproven !== 'spec' || !canFallBack(service)) return false;
  return !(hasAllTraffic(service) && isReleasingCurrent(service));
}
