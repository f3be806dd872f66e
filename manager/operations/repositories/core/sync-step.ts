import type { Repository, RepositoryStatus } from '../../../../lib/domain/objects.ts';
import { pauseAfterMs } from '../../../../lib/time/timing.ts';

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
  /** The changes that a deploy would make; empty for none. */
  readonly differences: string;
  /** Parts of the stack that are not in the files. */
  readonly orphans: readonly string[];
}

/** The result of a check of a repository: a comparison, or why there is none. */
export type Finding = Comparison | { readonly problem: string };

export type SyncStep =
  | { readonly kind: 'deploy'; readonly because: 'commit' | 'request' | 'drift' }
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
  const answered = { ...status, syncAnswers: syncRequests };
  const report = (state: State): SyncStep => ({ kind: 'report', status: withState(answered, state, nowMs) });
  if ('problem' in finding) return report({ state: 'failed', message: finding.problem, differences: '' });
  const { commit, fingerprint, serviceCount, differences, orphans } = finding;
  if (serviceCount === 0) {
    const message = `the files of commit ${commit.slice(0, 7)} have no services; nothing was changed`;
    return report({ state: 'failed', message, differences: '' });
  }
  if (syncRequests > status.syncAnswers) return { kind: 'deploy', because: 'request' };
  const { failure } = status;
  if (failure?.commit === commit && failure.retryAtMs > nowMs) {
    return report({ state: 'failed', message: failure.message, differences });
  }
  // The commit must differ too, because an upgrade of Skep may change the fingerprint of the same commit.
  if (commit !== status.commit && fingerprint !== status.fingerprint)
    return { kind: 'deploy', because: 'commit' };
  const isDifferent = differences !== '' || (spec.prune && orphans.length > 0);
  if (isDifferent && spec.selfHeal) return { kind: 'deploy', because: 'drift' };
  const updated = { ...withoutFailure(answered), commit, fingerprint };
  const state = differences === '' ? 'synced' : 'out-of-sync';
  return {
    kind: 'report',
    status: withState(updated, { state, message: orphanNote(finding, spec), differences }, nowMs),
  };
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
  const answered = { ...status, syncAnswers };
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
