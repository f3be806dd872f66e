import type {
  FailedUpdate,
  Repository,
  RepositoryFailure,
  RepositoryStatus,
} from '../../../../lib/domain/objects.ts';
import { isSameData } from '../../../../lib/same-data.ts';
import { pauseAfterMs } from '../../../../lib/time/timing.ts';
import type { RepositoryDeploy } from '../../../../proto/messages.ts';

/** A failed deploy is tried again after these pauses, or with the next commit. */
const RETRIES = { firstMs: 60_000, longestMs: 3_600_000 };

/** The comparison of the newest commit with the stack. */
export interface Comparison {
  readonly commit: string;
  /**
   * A fingerprint of the stack that the files define. Commits that do not change the stack have the same fingerprint.
   */
  readonly fingerprint: string;
  readonly serviceCount: number;
  readonly builtServices: readonly string[];
  /** The changes that a deploy would make; empty for none. */
  readonly differences: string;
  /** Parts of the stack that are not in the files. */
  readonly orphans: readonly string[];
  readonly warnings: readonly string[];
}

/** The result of a check of a repository: a comparison, or why there is none. */
export type Finding = Comparison | { readonly problem: string };

/** Why a deploy runs. `retry`: the deploy of these files was refused or interrupted. */
export type DeployCause = 'commit' | 'request' | 'retry' | 'drift';

export type SyncStep =
  | { readonly kind: 'deploy'; readonly because: DeployCause }
  | { readonly kind: 'report'; readonly status: RepositoryStatus };

type State = Pick<RepositoryStatus, 'state' | 'message' | 'differences'>;

/**
 * Returns when to check a repository; undefined for never. `lastCheckMs` is undefined before the first check.
 * `syncRequests` counts the syncs that users requested, and `syncAnswers` those that were handled.
 */
export function nextCheckMs(
  { spec, status, syncRequests }: Repository,
  lastCheckMs: number | undefined,
): number | undefined {
  if (spec.suspended) return undefined;
  const isNew = lastCheckMs === undefined || status.state === 'new';
  if (isNew || syncRequests > status.syncAnswers) return 0;
  return lastCheckMs + spec.intervalMs;
}

/**
 * Masks the numbers in a message. Git's messages contain durations, which would make every check look like a change.
 */
function withoutNumbers(message: string): string {
  return message.replaceAll(/\d+/g, '0');
}

function withState(status: RepositoryStatus, state: State, nowMs: number): RepositoryStatus {
  const isSameState = state.state === status.state;
  if (isSameState && withoutNumbers(state.message) === withoutNumbers(status.message)) {
    return { ...status, differences: state.differences };
  }
  return { ...status, ...state, sinceMs: isSameState ? status.sinceMs : nowMs };
}

/** A longer pause than the longest one was stored while the clock was ahead. */
function isPausing({ retryAtMs }: RepositoryFailure, nowMs: number): boolean {
  return retryAtMs > nowMs && retryAtMs <= nowMs + RETRIES.longestMs;
}

function withoutFailure({ failure: _, ...status }: RepositoryStatus): RepositoryStatus {
  return status;
}

function orphanNote({ orphans }: Comparison, { prune }: Repository['spec']): string {
  if (orphans.length === 0 || prune) return '';
  return `not in the files any more: ${orphans.join(', ')} (skep gitops add --prune removes them)`;
}

/**
 * Decides the next step after a check. A commit is deployed only if it changes the files of the stack, so unrelated
 * commits do not revert manual changes. An unreadable or empty repository never changes the stack.
 */
export function nextStep(repository: Repository, finding: Finding, nowMs: number): SyncStep {
  const { spec, status, syncRequests } = repository;
  const warnings = 'problem' in finding ? status.warnings : finding.warnings;
  const answered = { ...status, syncAnswers: syncRequests, warnings };
  const report = (state: State): SyncStep => ({ kind: 'report', status: withState(answered, state, nowMs) });
  if ('problem' in finding) return report({ state: 'failed', message: finding.problem, differences: '' });
  const { commit, fingerprint, serviceCount, differences, orphans } = finding;
  if (serviceCount === 0) {
    const message = `the files of commit ${commit.slice(0, 7)} have no services; nothing was changed`;
    return report({ state: 'failed', message, differences: '' });
  }
  const { failure, attempt } = status;
  // The commit counts too, because an upgrade of Skep may change the fingerprint of the same commit.
  const isAttempted = attempt?.fingerprint === fingerprint || attempt?.commit === commit;
  if (syncRequests > status.syncAnswers) {
    const isRetry = isAttempted && attempt?.syncRequests === syncRequests;
    return { kind: 'deploy', because: isRetry ? 'retry' : 'request' };
  }
  const isDifferent = differences !== '' || (spec.prune && orphans.length > 0);
  if (isAttempted && attempt?.failure !== undefined) {
    return report({
      state: 'failed',
      message: failedUpdateMessage(spec.name, attempt.commit, attempt.failure),
      differences,
    });
  }
  if (failure?.commit === commit && isPausing(failure, nowMs)) {
    return report({ state: 'failed', message: failure.message, differences });
  }
  if (commit !== status.commit && fingerprint !== status.fingerprint)
    return { kind: 'deploy', because: isAttempted ? 'retry' : 'commit' };
  // The stack may have a part of another commit, whose deploy was interrupted.
  if (attempt !== undefined && !isAttempted && attempt.fingerprint !== status.fingerprint)
    return { kind: 'deploy', because: 'commit' };
  if (isDifferent && spec.selfHeal) return { kind: 'deploy', because: 'drift' };
  const updated = { ...withoutFailure(answered), commit, fingerprint };
  const state = differences === '' ? 'synced' : 'out-of-sync';
  return {
    kind: 'report',
    status: withState(updated, { state, message: orphanNote(finding, spec), differences }, nowMs),
  };
}

/** What a deploy does with versions that failed, by its cause. */
export const FAILED_VERSIONS: Readonly<Record<DeployCause, RepositoryDeploy['failedVersions']>> = {
  request: 'retry',
  commit: 'skip',
  retry: 'refuse',
  drift: 'refuse',
};

/** Returns the status to store before a deploy. */
export function beforeDeploy(
  { status, syncRequests }: Repository,
  { commit, fingerprint }: Comparison,
): RepositoryStatus {
  return { ...status, attempt: { commit, fingerprint, syncRequests, updating: [] } };
}

function failedUpdateMessage(stack: string, commit: string, { service, reason }: FailedUpdate): string {
  const help = `push a fix, or try again with skep gitops sync ${stack}`;
  const cause = service === '' ? reason : `service ${service}: ${reason}`;
  return `commit ${commit.slice(0, 7)} failed: ${cause} (${help})`;
}

/** How the updates that a deploy began are doing. */
export interface Rollout {
  readonly failure: FailedUpdate | undefined;
  readonly updating: readonly string[];
}

/**
 * Returns the status with the state of the updates. A failure stays until the next attempt, or until a user has
 * continued the update, so that removing the failed service does not deploy it again.
 */
export function withRollout({ spec, status }: Repository, rollout: Rollout, nowMs: number): RepositoryStatus {
  if (status.attempt === undefined) return status;
  const { failure: earlier, ...attempt } = { ...status.attempt, updating: rollout.updating };
  const isContinued = earlier !== undefined && rollout.updating.includes(earlier.service);
  const failure = rollout.failure ?? (isContinued ? undefined : earlier);
  if (failure === undefined && earlier === undefined) return { ...status, attempt };
  if (failure === undefined)
    return withState({ ...status, attempt }, { state: 'synced', message: '', differences: '' }, nowMs);
  const failed = { ...status, attempt: { ...attempt, failure } };
  if (isSameData(failure, earlier)) return failed;
  const message = failedUpdateMessage(spec.name, attempt.commit, failure);
  return withState(failed, { state: 'failed', message, differences: status.differences }, nowMs);
}

/** Returns the status after a deploy; `problem` is undefined when it succeeded. */
export function afterDeploy(
  { spec, status }: Repository,
  comparison: Comparison,
  {
    problem,
    syncAnswers,
    nowMs,
  }: {
    readonly problem: string | undefined;
    /** The value of `syncRequests` when the deploy began. */
    readonly syncAnswers: number;
    readonly nowMs: number;
  },
): RepositoryStatus {
  const { commit, fingerprint } = comparison;
  const answered = { ...status, syncAnswers, warnings: comparison.warnings };
  if (problem === undefined) {
    const state = { state: 'synced', message: orphanNote(comparison, spec), differences: '' } as const;
    return { ...withState(withoutFailure(answered), state, nowMs), commit, fingerprint };
  }
  const attempts = (status.failure?.commit === commit ? status.failure.attempts : 0) + 1;
  const message = `commit ${commit.slice(0, 7)} was not deployed: ${problem}`;
  const retryAtMs = nowMs + pauseAfterMs(RETRIES, attempts);
  return {
    ...withState(answered, { state: 'failed', message, differences: comparison.differences }, nowMs),
    failure: { commit, message, attempts, retryAtMs },
  };
}
