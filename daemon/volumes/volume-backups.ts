import type { Backup, BackupResult } from '../../lib/domain/objects.ts';
import { describeError, hasCode, SkepError } from '../../lib/errors.ts';
import { storageOf } from '../../manager/api/core/backup-rules.ts';
import { endBackupRun } from '../../manager/orchestrator/volume-backups.ts';
import {
  beginHold,
  endHolds,
  requireNodeOfVolume,
  serviceUsingVolume,
} from '../../manager/store/core/volume-holds.ts';
import { pause } from '../../platform/system-clock.ts';
import type { CopyOrder, NodeProgress, Storage } from '../../proto/backup-messages.ts';
import type { ServerStreamMethod } from '../../proto/method.ts';
import { volumeCopiesMethods } from '../../proto/services.ts';
import { callNode } from './call-node.ts';
import type { VolumeMoverOptions } from './volume-mover.ts';

/** How long to wait for the services of a volume to stop before giving up. */
const MAX_STOP_MS = 10 * 60_000;
const POLL_MS = 100;
/** The number of attempts when the connection to the node is lost. */
const MAX_ATTEMPTS = 3;
const RETRY_MS = 1_000;

export interface BackupProgress {
  readonly doing: string;
  readonly copiedBytes: number;
  readonly totalBytes: number;
}

/** A request to stop the services that use a volume temporarily. */
export interface Stopping {
  readonly volume: string;
  /** Identifies this request, so that several requests can stop the same services. */
  readonly id: string;
  /** Why the tasks stop: `volume data is being restored`. */
  readonly reason: string;
  readonly signal: AbortSignal;
}

export interface VolumeBackups {
  progressOf(backupId: string): BackupProgress | undefined;
  /**
   * Resolves when the services of a volume have no tasks. They start again when the returned function is called, or
   * when this manager no longer leads.
   */
  stopServices(stopping: Stopping): Promise<() => Promise<void>>;
  close(): void;
}

interface Runner extends VolumeMoverOptions {
  readonly signal: AbortSignal;
  readonly progress: Map<string, BackupProgress>;
  readonly stopServices: VolumeBackups['stopServices'];
}

/**
 * Runs the backups that the store lists as started, including those that a previous leader started. Restarts services
 * that were stopped for a backup that has ended.
 */
export function startVolumeBackups(options: VolumeMoverOptions): VolumeBackups {
  const { store, clock, log } = options;
  const running = new Set<string>();
  const holds = new Set<string>();
  const progress = new Map<string, BackupProgress>();
  const abort = new AbortController();

  // A hold is a record in the store that keeps the services of a volume stopped.
  const isHoldStale = (id: string): boolean =>
    !holds.has(id) && ![...store.view().backups.values()].some(({ run }) => run?.id === id);

  const stopServices: VolumeBackups['stopServices'] = async ({ volume, id, reason, signal }) => {
    holds.add(id);
    const release = async (): Promise<void> => {
      holds.delete(id);
      await store.update((view) => endHolds(view, (holdId) => holdId === id)).catch(() => undefined);
    };
    try {
      await store.update((view) => beginHold(view, volume, id, reason, clock.nowMs()));
      const deadlineMs = clock.nowMs() + MAX_STOP_MS;
      for (;;) {
        const user = serviceUsingVolume(store.view(), volume);
        if (signal.aborted)
          throw new SkepError('CANCELLED', `cancelled while the services of volume ${volume} were stopping`);
        if (user === undefined) return release;
        if (clock.nowMs() >= deadlineMs) {
          const problem = `service ${user} did not stop within ${MAX_STOP_MS / 60_000} minutes`;
          throw new SkepError('DEADLINE_EXCEEDED', problem, { help: 'stop the service, then try again' });
        }
        await pause(clock, POLL_MS, signal);
      }
    } catch (thrown) {
      await release();
      throw thrown;
    }
  };

  const check = (): void => {
    if (abort.signal.aborted) return;
    const view = store.view();
    if (endHolds(view, isHoldStale).length > 0) {
      store.update((newest) => endHolds(newest, isHoldStale)).catch(() => undefined);
    }
    for (const backup of view.backups.values()) {
      const { run } = backup;
      if (run === undefined || running.has(run.id)) continue;
      running.add(run.id);
      const runner: Runner = { ...options, signal: abort.signal, progress, stopServices };
      runBackup(runner, backup, run.id)
        .catch((thrown: unknown) => {
          log('warn', 'This manager stopped working on a backup.', { error: describeError(thrown) });
          return pause(clock, RETRY_MS, abort.signal);
        })
        .finally(() => {
          running.delete(run.id);
          progress.delete(backup.id);
          if (!abort.signal.aborted) setImmediate(check);
        });
    }
  };
  const unwatch = store.watch(check);
  check();
  return {
    progressOf: (id) => progress.get(id),
    stopServices,
    close() {
      unwatch();
      abort.abort();
    },
  };
}

/** Runs a long operation on a node, and returns its last message. */
async function callWithRetries<Request>(
  { tunnels, signal, clock }: Pick<Runner, 'tunnels' | 'signal' | 'clock'>,
  nodeId: string,
  method: ServerStreamMethod<Request, NodeProgress>,
  request: Request,
  reportProgress: (progress: NodeProgress) => void,
): Promise<NodeProgress> {
  for (let attempt = 1; ; attempt++) {
    try {
      for await (const message of callNode({ tunnels, nodeId, signal }, method, request)) {
        if (message.done) return message;
        reportProgress(message);
      }
      throw new SkepError('UNAVAILABLE', 'the node ended the copy before it was complete');
    } catch (thrown) {
      if (!hasCode(thrown, 'UNAVAILABLE') || signal.aborted || attempt >= MAX_ATTEMPTS) throw thrown;
      await pause(clock, RETRY_MS, signal);
    }
  }
}

type BackupOutcome = Omit<BackupResult, 'startedAtMs' | 'endedAtMs'>;

async function makeBackup(runner: Runner, { id, spec }: Backup, runId: string): Promise<BackupOutcome> {
  const { store, stopServices, signal, progress } = runner;
  const { volume, during, before, keep, timeZone } = spec;
  const node = requireNodeOfVolume(store.view(), volume);
  const storage: Storage = storageOf(store.view(), spec, { secret: '', environment: {} });
  const order: CopyOrder = { id: runId, volume, during, before, storage, into: '' };
  const reportProgress =
    (doing: string) =>
    ({ copiedBytes, totalBytes }: Pick<NodeProgress, 'copiedBytes' | 'totalBytes'>): void => {
      progress.set(id, { doing, copiedBytes, totalBytes });
    };
  const call = <Request>(
    method: ServerStreamMethod<Request, NodeProgress>,
    request: Request,
    doing: string,
  ): Promise<NodeProgress> => {
    reportProgress(doing)({ copiedBytes: 0, totalBytes: 0 });
    return callWithRetries(runner, node.id, method, request, reportProgress(doing));
  };
  const { prepareBackup, makeBackup: make, removeBackups } = volumeCopiesMethods;
  const removal = { storage, ids: [], keep, timeZone };
  try {
    if (before !== '' || during !== 'run') await call(prepareBackup, order, 'copying');
    const reason = `volume ${volume} is being backed up`;
    const resume =
      during === 'stop' ? await stopServices({ volume, id: runId, reason, signal }) : async () => undefined;
    const outcome = await call(make, order, 'copying').finally(resume);
    const { backupId, totalBytes, fileCount, warning } = outcome;
    const problem = await call(removeBackups, removal, 'removing old backups').then(
      () => undefined,
      (thrown: unknown) => `old backups were not removed: ${describeError(thrown)}`,
    );
    const warnings = [warning, problem].filter((text) => text !== undefined).join('; ');
    return {
      nodeId: node.id,
      backupId,
      totalBytes,
      fileCount,
      ...(warnings === '' ? {} : { warning: warnings }),
    };
  } catch (thrown) {
    if (signal.aborted) throw thrown;
    // Free the space that the incomplete backup occupies.
    if (hasCode(thrown, 'RESOURCE_EXHAUSTED')) {
      await call(removeBackups, removal, 'cleaning up').catch(() => undefined);
    }
    return failedOutcome(thrown, node.id);
  }
}

function failedOutcome(thrown: unknown, nodeId: string): BackupOutcome {
  return { nodeId, backupId: '', totalBytes: 0, fileCount: 0, problem: describeError(thrown) };
}

async function runBackup(runner: Runner, backup: Backup, runId: string): Promise<void> {
  const { store, clock, log, signal } = runner;
  const startedAtMs = backup.run?.startedAtMs ?? clock.nowMs();
  const outcome = await makeBackup(runner, backup, runId).catch((thrown: unknown) => {
    if (signal.aborted) throw thrown;
    return failedOutcome(thrown, '');
  });
  const result = { ...outcome, startedAtMs, endedAtMs: clock.nowMs() };
  await store.update((view) => endBackupRun(view, runId, result));
  const { volume, to } = backup.spec;
  const { problem } = outcome;
  if (problem === undefined) log('info', 'A volume was backed up.', { volume, to });
  else log('warn', 'A volume was not backed up.', { volume, to, problem });
}
