import type { Backup, BackupResult, BackupRun } from '../../../lib/domain/objects.ts';
import { describeError, failedPrecondition, hasCode } from '../../../lib/errors.ts';
import { hiddenInVolume, WHY_OUTSIDE } from '../../../lib/services/hidden-volumes.ts';
import { pause } from '../../../platform/system-clock.ts';
import { until } from '../../../platform/until.ts';
import type { CopyOrder, NodeProgress, Storage } from '../../../proto/backup-messages.ts';
import type { ServerStreamMethod } from '../../../proto/method.ts';
import { volumeCopiesMethods } from '../../../proto/services.ts';
import { endBackupRun } from '../../orchestrator/volume-backups.ts';
import { type BackupPlan, planBackup } from '../../rules/volumes/backup-rules.ts';
import { haveUsersStarted, requireNodeOfVolume } from '../../rules/volumes/volume-holds.ts';
import { storeResult } from '../../store/store-result.ts';
import { callNode, type NodeCallOptions, resultOf, withRetries } from '../call-node.ts';
import { type Job, startRunner, whileWanted } from '../runner.ts';
import type { Holds } from './holds.ts';
import { addMissingKey, type NodeAccess, type Opening, withWritingAccess } from './repository-keys.ts';

const RETRY_MS = 1_000;
/** Short, because the services of the volume may be stopped meanwhile. */
const CALL_PAUSES_MS = [RETRY_MS, RETRY_MS];
const NODE_WAIT_MS = 60_000;
const RESTART_WAIT_MS = 20_000;

export interface BackupProgress {
  readonly doing: string;
  readonly copiedBytes: number;
  readonly totalBytes: number;
  /** Set while the `before` command runs. */
  readonly commandSinceMs?: number;
}

interface BackupContext extends NodeCallOptions, Pick<Holds, 'stopServices'> {
  readonly signal: AbortSignal;
  /** By the ID of the run. */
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
        const started = backup.run;
        const { id } = started;
        const run = (leading: AbortSignal) =>
          whileWanted(
            options.store,
            (view) => view.backups.get(backup.id)?.run?.id === id,
            leading,
            (signal) => runBackup({ ...options, signal, progress, stopServices }, backup, started),
          ).finally(() => progress.delete(id));
        return [{ id, fields: { volume: backup.spec.volume }, run }];
      }),
  });
  return { progressOf: (runId: string): BackupProgress | undefined => progress.get(runId), close };
}

type BackupOutcome = Omit<BackupResult, 'startedAtMs' | 'endedAtMs'>;

interface SavingContext extends Pick<BackupContext, 'tunnels' | 'signal' | 'clock' | 'stopServices'> {
  readonly onProgress: (progress: BackupProgress) => void;
}

function callForBackup<Request>(
  context: SavingContext,
  nodeId: string,
  method: ServerStreamMethod<Request, NodeProgress>,
  request: Request,
  doing: string,
): Promise<NodeProgress> {
  const { clock, onProgress } = context;
  const commandSinceMs = clock.nowMs();
  onProgress({ doing, copiedBytes: 0, totalBytes: 0 });
  const report = ({ copiedBytes, totalBytes, isInCommand }: NodeProgress): void => {
    const step = isInCommand === true ? { doing: 'running the command', commandSinceMs } : { doing };
    onProgress({ ...step, copiedBytes, totalBytes });
  };
  const call = () => resultOf(callNode({ ...context, nodeId }, method, request), report);
  return withRetries(context, call, CALL_PAUSES_MS);
}

/** Lets a node run the command, and copy most of a volume while its containers run. */
export async function makeFirstPass(context: SavingContext, nodeId: string, order: CopyOrder): Promise<void> {
  if (order.before === '' && order.during === 'run') return;
  await callForBackup(context, nodeId, volumeCopiesMethods.prepareBackup, order, 'copying');
}

export function makeLastPass(
  context: SavingContext,
  nodeId: string,
  order: CopyOrder,
): Promise<NodeProgress> {
  return callForBackup(context, nodeId, volumeCopiesMethods.makeBackup, order, 'copying');
}

/** Lets a node copy a volume to a storage, with its services stopped if the order says so. */
export async function saveVolume(
  context: SavingContext,
  nodeId: string,
  order: CopyOrder,
): Promise<NodeProgress> {
  const { stopServices, signal, onProgress } = context;
  const { id, during } = order;
  const { volume } = order.storage ?? order;
  await makeFirstPass(context, nodeId, order);
  const reason = `volume ${volume} is being backed up`;
  const onJob = (job: string) =>
    onProgress({ doing: `waiting for job ${job}`, copiedBytes: 0, totalBytes: 0 });
  const resume = during === 'stop' ? await stopServices({ volume, id, reason, onJob, signal }) : undefined;
  return makeLastPass(context, nodeId, order).finally(resume);
}

/** Runs `save` once more if it has lost its node, and that returns as after a restart. No service is held meanwhile. */
async function acrossRestart(
  { store, clock, signal }: BackupContext,
  { nodeId, order }: BackupPlan,
  save: () => Promise<NodeProgress>,
): Promise<NodeProgress> {
  const isReady = () => store.view().nodes.get(nodeId)?.status.state === 'ready';
  try {
    return await save();
  } catch (thrown) {
    if (signal.aborted || !hasCode(thrown, 'UNAVAILABLE') || isReady()) throw thrown;
    const limits = { watch: store.watch, timeoutMs: RESTART_WAIT_MS, signal };
    if (!(await until(clock, isReady, limits))) throw thrown;
    // A program that is just starting cannot run the command, and may miss its stop signal.
    await until(clock, () => haveUsersStarted(store.view(), order.storage.volume), limits);
    if (signal.aborted) throw thrown;
    // A restore may have given the volume another node by now.
    if (requireNodeOfVolume(store.view(), order.storage.volume).id !== nodeId) throw thrown;
    return save();
  }
}

function opensWithKeyOfSwarm({ last }: Backup, run: BackupRun, nodeId: string): boolean {
  if (last?.nodeId !== nodeId || last.problem !== undefined || run.allowsNewStorage === true) return false;
  return last.keys !== 'own';
}

/** After a good backup, sees to it that both keys open it: users of restic expect that of the swarm. */
async function settleKeys(
  opening: Opening,
  { storage, warning }: NodeAccess,
  isPaired: boolean,
): Promise<{ readonly keys: NonNullable<BackupResult['keys']>; readonly warning?: string | undefined }> {
  if (storage.key === opening.storage.key) return { keys: 'swarm', warning };
  try {
    if (!isPaired) await addMissingKey(opening);
    return { keys: 'both' };
  } catch (thrown) {
    if (opening.signal.aborted) throw thrown;
    return {
      keys: 'own',
      warning: `restic without Skep may need the volume's own key: ${describeError(thrown)}`,
    };
  }
}

async function makeBackup(context: BackupContext, backup: Backup, run: BackupRun): Promise<BackupOutcome> {
  const { store, signal, progress } = context;
  const { volume, keep, timeZone } = backup.spec;
  const plan = planBackup(store.view(), backup, run);
  const { nodeId, order } = plan;
  const saving = { ...context, onProgress: (latest: BackupProgress) => void progress.set(run.id, latest) };
  const sharesKey = run.sharesKey === true;
  const opening = { ...context, sharesKey, nodeId, view: store.view(), storage: order.storage };
  let lastTried: Storage | undefined;
  const save = (storage: Storage) => {
    lastTried = storage;
    return acrossRestart(context, plan, () => saveVolume(saving, nodeId, { ...order, storage }));
  };
  const removal = { ids: [], timeZone, ...(plan.removesExpired ? { keep } : {}) };
  const remove = (storage: Storage, doing: string) =>
    callForBackup(saving, nodeId, volumeCopiesMethods.removeBackups, { ...removal, storage }, doing);
  try {
    const access = await withWritingAccess(opening, save);
    const { keys, warning: ofKeys } = await settleKeys(
      opening,
      access,
      opensWithKeyOfSwarm(backup, run, nodeId),
    );
    const { backupId, totalBytes, fileCount, warning, lineage, stamp, outsidePath } = access.result;
    const problem = await remove(access.storage, 'removing old backups').then(
      () => undefined,
      (thrown: unknown) => `old backups were not removed: ${describeError(thrown)}`,
    );
    if (outsidePath !== undefined)
      throw failedPrecondition(
        `backup ${backupId.slice(0, 8)} lacks the files in ${outsidePath}: ${WHY_OUTSIDE}`,
      );
    const hidden = hiddenInVolume(store.view(), volume);
    const warnings = [...plan.warnings, warning, ofKeys, ...hidden, problem]
      .filter((text) => text !== undefined)
      .join('; ');
    return {
      nodeId,
      backupId,
      totalBytes,
      fileCount,
      keys,
      ...(stamp && { stamps: [stamp] }),
      ...(lineage === undefined ? {} : { lineage }),
      ...(warnings === '' ? {} : { warning: warnings }),
    };
  } catch (thrown) {
    if (signal.aborted) throw thrown;
    // Free the space that the incomplete backup occupies.
    if (hasCode(thrown, 'RESOURCE_EXHAUSTED') && lastTried !== undefined) {
      await remove(lastTried, 'cleaning up').catch(() => undefined);
    }
    return failedOutcome(thrown, nodeId);
  }
}

export function failedOutcome(thrown: unknown, nodeId: string): BackupOutcome {
  return { nodeId, backupId: '', totalBytes: 0, fileCount: 0, problem: describeError(thrown) };
}

/** A new leader begins the backups that are due before it has heard from the nodes. */
async function untilNodeIsKnown({ store, clock, signal }: BackupContext, volume: string): Promise<void> {
  const deadlineMs = clock.nowMs() + NODE_WAIT_MS;
  while (!signal.aborted && clock.nowMs() < deadlineMs) {
    const { nodes, volumes } = store.view();
    if (nodes.get(volumes.get(volume)?.nodeId ?? '')?.status.state !== 'unknown') return;
    await pause(clock, RETRY_MS, signal);
  }
}

async function runBackup(context: BackupContext, backup: Backup, run: BackupRun): Promise<void> {
  const { clock, log, signal } = context;
  const { startedAtMs } = run;
  await untilNodeIsKnown(context, backup.spec.volume);
  if (signal.aborted) return;
  const outcome = await makeBackup(context, backup, run).catch((thrown: unknown) => {
    if (signal.aborted) throw thrown;
    return failedOutcome(thrown, '');
  });
  const result = { ...outcome, startedAtMs, endedAtMs: clock.nowMs() };
  await storeResult(context, (view) => endBackupRun(view, run.id, result));
  const { volume, to } = backup.spec;
  const { problem } = outcome;
  if (problem === undefined) log('info', 'A volume was backed up.', { volume, to });
  else log('warn', 'A volume was not backed up.', { volume, to, problem });
}
