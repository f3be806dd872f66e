import type { Change, Repository, RepositorySpec } from '../../../lib/domain/objects.ts';
import { describeError } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { createSlots } from '../../../platform/slots.ts';
import { findFile } from '../../rules/find.ts';
import type { Store, StoreView } from '../../store/store.ts';
import { storeResult } from '../../store/store-result.ts';
import { type Job, type RunnerOptions, startRunner } from '../runner.ts';
import { statusWithRollout, withBuiltImages, withOtherImages } from './core/rollout.ts';
import {
  afterDeploy,
  beforeDeploy,
  type Comparison,
  type DeployCause,
  FAILED_VERSIONS,
  type Finding,
  nextCheckMs,
  nextStep,
} from './core/sync-step.ts';
import type { WorkingCopies } from './working-copies.ts';

/** Limited because each check starts processes: git, and the comparison of the files with the running stack. */
const MAX_CONCURRENT_CHECKS = 4;
/** The shortest time between two checks that webhooks request. */
const MIN_PAUSE_MS = 5_000;
const RETRY_MS = 1_000;

export interface RepositoryLoopOptions extends RunnerOptions {
  readonly copies: WorkingCopies;
}

interface Deploy {
  readonly comparison: Comparison;
  readonly knownHosts: string;
  readonly because: DeployCause;
}

interface LastCheck {
  readonly atMs: number;
  /** The settings at the last check. A change triggers another check. */
  readonly spec: RepositorySpec;
}

interface CheckResult {
  readonly finding: Finding;
  readonly knownHosts: string;
}

async function readRepository(
  { store, copies }: RepositoryLoopOptions,
  { id, spec, status: { knownHosts } }: Repository,
  signal: AbortSignal,
): Promise<CheckResult> {
  try {
    const { secrets } = store.view();
    const secret =
      spec.secret === '' ? '' : new TextDecoder().decode(findFile(secrets, 'secret', spec.secret).data);
    const reading = await copies.read({ id, spec, knownHosts, secret }, signal);
    return { finding: reading.comparison, knownHosts: reading.knownHosts };
  } catch (thrown) {
    signal.throwIfAborted();
    return { finding: { problem: describeError(thrown) }, knownHosts };
  }
}

/** Sets a new status once, unless the repository was removed or has other settings now. */
function statusUpdate(
  { id, spec }: Pick<Repository, 'id' | 'spec'>,
  change: (current: Repository, view: StoreView) => Repository['status'],
): (view: StoreView) => readonly Change[] {
  let status: Repository['status'] | undefined;
  return (view) => {
    const current = view.repositories.get(id);
    if (current === undefined || isSameData(status, current.status)) return [];
    // Ignore `suspended` in the comparison, so that a deploy that ends after a suspension is still recorded.
    const { suspended } = current.spec;
    if (!isSameData(current.spec, { ...spec, suspended })) return [];
    status = change(current, view);
    return isSameData(status, current.status) ? [] : [{ kind: 'put', object: { ...current, status } }];
  };
}

async function writeStatus(store: Store, ...update: Parameters<typeof statusUpdate>): Promise<void> {
  await store.update(statusUpdate(...update));
}

export interface RepositoryLoop {
  /** Checks a repository soon. */
  check(id: string): void;
  close(): void;
}

/**
 * Checks the repositories that stacks follow, and deploys new commits. Progress is stored, so a new leader can resume.
 */
export function startRepositoryLoop(options: RepositoryLoopOptions): RepositoryLoop {
  const { store, copies, clock, log } = options;
  const checkSlots = createSlots(MAX_CONCURRENT_CHECKS);
  const deploySlot = createSlots(1);
  const lastChecks = new Map<string, LastCheck>();
  const requested = new Set<string>();
  let isReady = false;

  const deploy = async (
    repository: Repository,
    { comparison, knownHosts, because }: Deploy,
    signal: AbortSignal,
  ): Promise<void> => {
    const { id, spec, syncRequests } = repository;
    await writeStatus(store, repository, (current) => beforeDeploy({ ...current, syncRequests }, comparison));
    signal.throwIfAborted();
    log('info', 'Deploying a commit.', { stack: spec.name, commit: comparison.commit, because });
    let problem: string | undefined;
    try {
      const asksRegistries = because !== 'drift';
      const onWarning = (warning: string) =>
        log('info', 'A deploy has a warning.', { stack: spec.name, warning });
      await copies.deploy(
        { id, spec },
        { comparison, asksRegistries, failedVersions: FAILED_VERSIONS[because], signal, onWarning },
      );
    } catch (thrown) {
      signal.throwIfAborted();
      problem = describeError(thrown);
      log('warn', 'A commit was not deployed.', { stack: spec.name, commit: comparison.commit, problem });
    }
    const result = { problem, syncAnswers: syncRequests, nowMs: clock.nowMs() };
    const record = statusUpdate({ id, spec }, (current, view) => {
      const ended = { ...afterDeploy(current, comparison, result), knownHosts };
      const status =
        problem === undefined ? withBuiltImages(view, { ...current, status: ended }, comparison) : ended;
      return statusWithRollout(view, { ...current, status }, result.nowMs);
    });
    await storeResult({ ...options, signal }, record);
  };

  const checkRepository = async (repository: Repository, signal: AbortSignal): Promise<void> => {
    const { id, spec, syncRequests } = repository;
    const { finding: read, knownHosts } = await checkSlots.run(
      () => readRepository(options, repository, signal),
      signal,
    );
    // The finding is discarded if the repository was removed or its settings changed in the meantime.
    const currentIfUnchanged = (): Repository | undefined => {
      const view = store.view();
      const current = view.repositories.get(id);
      return current === undefined || !isSameData(current.spec, spec)
        ? undefined
        : { ...current, syncRequests, status: statusWithRollout(view, current, clock.nowMs()) };
    };
    const current = currentIfUnchanged();
    if (current === undefined) return;
    const finding = 'problem' in read ? read : withOtherImages(store.view(), current, read);
    const step = nextStep(current, finding, clock.nowMs());
    if (step.kind === 'report') await writeStatus(store, repository, () => ({ ...step.status, knownHosts }));
    if (step.kind === 'report' || 'problem' in finding) return;
    await deploySlot.run(async () => {
      const latest = currentIfUnchanged();
      if (latest !== undefined)
        await deploy(latest, { comparison: finding, knownHosts, because: step.because }, signal);
    }, signal);
  };

  const checkOf = (repository: Repository): readonly Job[] => {
    const { id, spec } = repository;
    const last = lastChecks.get(id);
    // After the clock was set back, the last check lies in the future.
    const isSame = last !== undefined && last.atMs <= clock.nowMs() && isSameData(last.spec, spec);
    const regularMs = nextCheckMs(repository, isSame ? last.atMs : undefined);
    if (regularMs === undefined) return [];
    const requestedAtMs = requested.has(id) ? (last?.atMs ?? 0) + MIN_PAUSE_MS : regularMs;
    const run = (signal: AbortSignal): Promise<void> => {
      requested.delete(id);
      lastChecks.set(id, { atMs: clock.nowMs(), spec });
      return checkRepository(repository, signal);
    };
    return [{ id, dueAtMs: Math.min(regularMs, requestedAtMs), fields: { stack: spec.name }, run }];
  };
  const removalOf = (id: string): Job => ({
    id,
    fields: { repositoryId: id },
    run() {
      lastChecks.delete(id);
      requested.delete(id);
      return copies.remove(id);
    },
  });
  const reportOf = (view: StoreView, repository: Repository): readonly Job[] => {
    const { id, spec, status } = repository;
    if (isSameData(statusWithRollout(view, repository, clock.nowMs()), status)) return [];
    const run = () =>
      writeStatus(store, repository, (current, now) => statusWithRollout(now, current, clock.nowMs()));
    return [{ id, fields: { stack: spec.name }, run }];
  };
  const pending = (view: StoreView): readonly Job[] => [
    ...[...lastChecks.keys()].filter((id) => !view.repositories.has(id)).map(removalOf),
    ...[...view.repositories.values()].flatMap((repository) => [
      ...reportOf(view, repository),
      ...checkOf(repository),
    ]),
  ];
  const runner = startRunner(options, {
    failure: 'Cannot check a repository, or remove its working copy.',
    kinds: ['repository', 'service', 'deploy'],
    retryMs: RETRY_MS,
    pending: (view) => (isReady ? pending(view) : []),
  });
  const clear = async (): Promise<void> => {
    await copies.clear().catch((thrown: unknown) => {
      log('warn', 'Cannot remove the working copies of repositories.', { error: describeError(thrown) });
    });
  };
  // Remove the working copies that a killed daemon may have left behind.
  void clear().then(() => {
    isReady = true;
    runner.wake();
  });
  return {
    check(id) {
      requested.add(id);
      runner.wake();
    },
    close() {
      runner.close();
      void clear();
    },
  };
}
