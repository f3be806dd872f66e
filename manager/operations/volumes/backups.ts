import type { Backup, BackupResult } from '../../../lib/domain/objects.ts';
import { describeError, hasCode, SkepError } from '../../../lib/errors.ts';
import { hiddenInVolume } from '../../../lib/services/hidden-volumes.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { CopyOrder, NodeProgress, Storage } from '../../../proto/backup-messages.ts';
import type { ServerStreamMethod } from '../../../proto/method.ts';
import { volumeCopiesMethods } from '../../../proto/services.ts';
import { storageOf } from '../../api/core/backup-rules.ts';
import { endBackupRun } from '../../orchestrator/volume-backups.ts';
import { requireNodeOfVolume } from '../../store/core/volume-holds.ts';
import { callNode, type NodeCallOptions } from '../call-node.ts';
import { type Job, startRunner } from '../runner.ts';
import type { Holds } from './holds.ts';

/** The number of attempts when the connection to the node is lost. */
const MAX_ATTEMPTS = 3;
const RETRY_MS = 1_000;

export interface BackupProgress {
  readonly doing: string;
  readonly copiedBytes: number;
  readonly totalBytes: number;
}

interface BackupContext extends NodeCallOptions, Pick<Holds, 'stopServices'> {
  readonly signal: AbortSignal;
  readonly progress: Map<string, BackupProgress>;
}

/** Runs the backups that the store lists as started. */
export function startBackups(options: NodeCallOptions, { stopServices }: Holds) {
  const progress = new Map<string, BackupProgress>();
  const { close } = startRunner(options, {
    failure: 'This manager stopped working on a backup.',
    kinds: ['backup'],
    retryMs: RETRY_MS,
    pending: ({ backups }) =>
      [...backups.values()].flatMap((backup): readonly Job[] => {
        if (backup.run === undefined) return [];
        const { id } = backup.run;
        const run = (signal: AbortSignal) =>
          runBackup({ ...options, signal, progress, stopServices }, backup, id).finally(() =>
            progress.delete(backup.id),
          );
        return [{ id, fields: { volume: backup.spec.volume }, run }];
      }),
  });
  return { progressOf: (backupId: string): BackupProgress | undefined => progress.get(backupId), close };
}

/** Runs a long operation on a node, and returns its last message. */
async function callWithRetries<Request>(
  { tunnels, signal, clock }: Pick<BackupContext, 'tunnels' | 'signal' | 'clock'>,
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

async function makeBackup(
  context: BackupContext,
  { id, spec }: Backup,
  runId: string,
): Promise<BackupOutcome> {
  const { store, stopServices, signal, progress } = context;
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
    return callWithRetries(context, node.id, method, request, reportProgress(doing));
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
    const hidden = hiddenInVolume(store.view(), volume);
    const warnings = [warning, ...hidden, problem].filter((text) => text !== undefined).join('; ');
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

async function runBackup(context: BackupContext, backup: Backup, runId: string): Promise<void> {
  const { store, clock, log, signal } = context;
  const startedAtMs = backup.run?.startedAtMs ?? clock.nowMs();
  const outcome = await makeBackup(context, backup, runId).catch((thrown: unknown) => {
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
