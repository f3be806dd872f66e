// The calls of users about backups and restores of the whole swarm, which run on the leader.

import { findSwarmBackup, type SwarmSnapshot } from '../../../lib/backups/snapshots.ts';
import type { Service, SwarmBackup, SwarmRestore } from '../../../lib/domain/objects.ts';
import { failedPrecondition, hasCode, SkepError, tryOr } from '../../../lib/errors.ts';
import { newId } from '../../../lib/identifiers.ts';
import { shortList } from '../../../lib/lists.ts';
import { counted } from '../../../lib/text/units.ts';
import type {
  RecoveryProgress,
  RestorePlan,
  RestoreSwarmRequest,
  Storage,
  StoredSwarmBackup,
  SwarmBackupState,
  SwarmBackupsRequest,
  SwarmRestoreState,
  SwarmSource,
} from '../../../proto/backup-messages.ts';
import type { Handlers } from '../../../proto/method.ts';
import { type controlMethods, swarmCopiesMethods, volumeCopiesMethods } from '../../../proto/services.ts';
import { commit } from '../../api/control-api.ts';
import { constraintWarnings } from '../../rules/services/service-checks.ts';
import {
  changeRecovery,
  helpAfterFailure,
  isRestoring,
  isStorageSuspended,
  isSwarmBackupRunning,
  recoveryOf,
  requireOwnStorage,
  withRecovery,
} from '../../rules/swarm/recovery.ts';
import { volumesOfService, whyLost } from '../../rules/volumes/volume-places.ts';
import { requireAbility } from '../../store/core/manager-formats.ts';
import { requireCluster, type StoreView } from '../../store/store.ts';
import { callNode, resultOf } from '../call-node.ts';
import { failedOutcome } from '../volumes/backups.ts';
import { withStoredResult } from '../volumes/reading-backups.ts';
import type { VolumeControlOptions } from '../volumes/volume-operations.ts';
import { coverageOf, nameOfImage } from './core/coverage.ts';
import { requireUsableNodes } from './core/node-map.ts';
import { describeResumable } from './core/rehearsal.ts';
import { planRestore } from './core/restore-plan.ts';
import { servicesWithoutTasks } from './core/restored-services.ts';
import {
  backUpSwarmRule,
  endSwarmRun,
  findSwarmSettings,
  managerFor,
  requireAbleNode,
  requireRecovery,
  requireRemovable,
  storageOfSource,
} from './core/swarm-backup-rules.ts';
import { chooseBackup, listSwarmBackups, type StorageContext, step } from './storage-calls.ts';
import { removeBackups } from './swarm-backups.ts';
import { imageOrder, partProblem, takeOver, volumeOrder } from './swarm-restore.ts';

function storageContext(options: VolumeControlOptions, signal: AbortSignal): StorageContext {
  requireRecovery(options.store.view());
  return { ...options, tunnels: options.leading().tunnels, signal, report: () => undefined };
}

function shownBackup({ runId: _run, imageKeys: _keys, ...backup }: SwarmSnapshot): StoredSwarmBackup {
  return backup;
}

/** Returns what users see of a backup: everything but the credentials. */
function backupState(
  options: VolumeControlOptions,
  { environment: _, ...backup }: SwarmBackup,
): SwarmBackupState {
  const progress = options.leading().volumes.recoveryProgress.get(backup.run?.id ?? '');
  return {
    ...backup,
    ...(progress && { progress }),
    isSuspended: isStorageSuspended(options.store.view(), backup.spec.to),
  };
}

function isBlocked(view: StoreView, service: Service): boolean {
  const { spec, deployment } = service;
  const isLost = volumesOfService(view, service).some((volume) => whyLost(view, volume) !== undefined);
  return isLost || deployment?.phase === 'failed' || constraintWarnings(view, spec).length > 0;
}

function restoreState({ store, leading }: VolumeControlOptions, restore: SwarmRestore): SwarmRestoreState {
  const { id, from, backupId, phase, problem } = restore;
  const { stack } = restore.choices;
  const progress = leading().volumes.recoveryProgress.get(id);
  const waiting = phase === 'done' ? servicesWithoutTasks(store.view(), restore) : [];
  const namesOf = (services: readonly Service[]) => services.map(({ spec }) => spec.name).sort();
  return {
    ...{ id, from, backupId, stack, phase, waitingServices: namesOf(waiting) },
    blockedServices: namesOf(waiting.filter((service) => isBlocked(store.view(), service))),
    ...(problem && { problem }),
    ...(progress && { progress }),
  };
}

/** Restores every part into a temporary folder of a node, and compares it with what restic recorded. */
async function* verify(
  context: StorageContext,
  storage: Storage,
  reference: string,
): AsyncGenerator<RecoveryProgress> {
  const { store } = context;
  yield step('checking the state');
  const { backup, contents } = await chooseBackup(context, storage, reference);
  const nodeFor = (nodeIds: readonly string[]) => {
    // The node that had the data is most likely to have the space.
    const able = nodeIds.find((id) =>
      tryOr(() => requireAbleNode(store.view(), id, id) === undefined, false),
    );
    return { ...context, nodeId: able ?? managerFor(store.view(), storage.to).id };
  };
  const checks = [
    ...contents.volumes.map((part) => ({
      what: `volume ${part.name}`,
      call: () =>
        callNode(nodeFor([part.nodeId]), volumeCopiesMethods.restoreVolume, {
          ...volumeOrder(storage, part),
          verify: true,
        }),
    })),
    ...contents.images.map((part) => ({
      what: `image ${nameOfImage(part)}`,
      call: () =>
        callNode(nodeFor(part.nodeIds), swarmCopiesMethods.restoreImage, {
          ...imageOrder(storage, part),
          verify: true,
        }),
    })),
  ];
  const failure = (problem: string, isDamaged = false) =>
    new SkepError(
      isDamaged ? 'DATA_LOSS' : 'FAILED_PRECONDITION',
      `backup ${backup.id.slice(0, 8)} ${problem}`,
    );
  for (const { what, call } of checks) {
    yield step(`checking ${what}`);
    await resultOf(call()).catch((thrown: unknown) => {
      throw context.signal.aborted
        ? thrown
        : failure(
            `did not pass, because of ${what}: ${partProblem(thrown)}`,
            hasCode(thrown, 'DATA_LOSS') || hasCode(thrown, 'NOT_FOUND'),
          );
    });
  }
  if (!backup.isComplete || contents.missing.length > 0)
    throw failure(`lacks ${shortList(contents.missing.map(({ what }) => what))}; its other parts are good`);
  yield { ...step('done'), backup: shownBackup(backup) };
}

async function removeStored(
  context: StorageContext,
  storage: Storage,
  { ids: references, force }: SwarmBackupsRequest,
): Promise<void> {
  const view = context.store.view();
  requireOwnStorage(view, storage.to);
  if (isSwarmBackupRunning(view) || isRestoring(view)) {
    throw failedPrecondition('no backup is removed while the swarm is being backed up or restored', {
      help: 'skep swarm backup status shows the progress',
    });
  }
  const all = await listSwarmBackups(context, storage);
  const removed = [
    ...new Set(references.filter(Boolean).map((reference) => findSwarmBackup(all, reference))),
  ];
  requireRemovable(view, removed, force === true);
  const kept = all.filter((backup) => !removed.includes(backup));
  await removeBackups(context, storage, { removed, kept, ownIds: [] });
}

function requireNoRestore(view: StoreView): void {
  if (!isRestoring(view)) return;
  throw failedPrecondition('a restore is running', {
    help: 'skep swarm backup status shows the progress; to end it: skep swarm restore --cancel',
  });
}

function choiceWarnings(all: readonly SwarmSnapshot[], backup: SwarmSnapshot): readonly string[] {
  const newer = all.filter(
    ({ createdAtMs, isComplete }) => !isComplete && createdAtMs > backup.createdAtMs,
  ).length;
  const others = all.filter(({ clusterId }) => clusterId !== backup.clusterId).length;
  const agreeing = all.find(
    ({ clusterId, isComplete, moments }) => clusterId === backup.clusterId && isComplete && moments === 'one',
  );
  return [
    ...(backup.moments === 'several' && agreeing
      ? [`backup ${agreeing.id.slice(0, 8)} is the newest in which each service shows one moment`]
      : []),
    ...(newer > 0
      ? [
          `the storage also has ${counted(newer, 'newer backup')} with missing parts; skep swarm backup ls lists all`,
        ]
      : []),
    ...(others > 0
      ? [
          `the storage also has ${counted(others, 'backup')} of another swarm, or of this one before a restore`,
        ]
      : []),
  ];
}

async function restoreSwarm(
  options: VolumeControlOptions,
  { source, id, choices, dryRun }: RestoreSwarmRequest,
  signal: AbortSignal,
): Promise<RestorePlan> {
  const { store, clock, random } = options;
  const context = storageContext(options, signal);
  requireNoRestore(store.view());
  const storage = storageOfSource(store.view(), source);
  const unfinished = (view: StoreView) => {
    const { restore } = recoveryOf(view);
    return restore?.phase === 'failed' &&
      restore.from === storage.to &&
      restore.choices.stack === choices.stack
      ? restore
      : undefined;
  };
  const { all, backup, saved, contents } = await chooseBackup(context, storage, id, unfinished(store.view()));
  return commit(store, (view) => {
    requireNoRestore(view);
    requireUsableNodes(view, choices.nodes);
    if (choices.keepsAccounts === true) requireAbility(view, 'restoreConsents', '--keep-accounts');
    if (choices.servesLabels === true) requireAbility(view, 'restoreConsents', '--serve-labels');
    const failed = unfinished(view);
    const earlier = failed?.backupId === backup.id ? failed : undefined;
    const nodes = Object.entries(earlier?.choices.nodes ?? {}).filter(
      ([, nodeId]) => view.nodes.get(nodeId)?.status.state === 'ready',
    );
    const decisions = { nowMs: clock.nowMs(), newId: () => newId(random) };
    const restore: SwarmRestore = {
      ...{
        id: earlier?.id ?? newId(random),
        startedAtMs: earlier?.startedAtMs ?? clock.nowMs(),
        hasSettings: earlier?.hasSettings === true,
      },
      ...{
        from: storage.to,
        backupId: backup.id,
        key: storage.key,
        environment: storage.environment,
        phase: 'data',
      },
      // Of two choices for a node, the later one counts.
      choices: { ...choices, nodes: { ...Object.fromEntries(nodes), ...choices.nodes } },
    };
    const { shown, nodeIds } = planRestore({ view, saved, contents, restore }, decisions);
    const warnings = [...choiceWarnings(all, backup), ...shown.warnings];
    return {
      changes: dryRun
        ? []
        : changeRecovery(view, { restore: { ...restore, choices: { ...choices, nodes: nodeIds } } }),
      result: { ...shown, warnings, backup: shownBackup(backup), restoreId: dryRun ? '' : restore.id },
    };
  });
}

function cancelRestoreRule(view: StoreView) {
  const { restore, ...recovery } = recoveryOf(view);
  if (restore === undefined || restore.phase === 'done')
    throw failedPrecondition('no restore is running or has failed');
  return {
    changes: [{ kind: 'put', object: withRecovery(requireCluster(view), recovery) } as const],
    result: restore,
  };
}

function settingsControl(options: VolumeControlOptions) {
  const { store, leading, clock, random } = options;
  return {
    async backUpSwarm(request) {
      leading();
      const context = { nowMs: clock.nowMs(), newId: () => newId(random) };
      const { backup, newKey } = await commit(store, (view) => backUpSwarmRule(view, context, request));
      return {
        backup: backupState(options, backup),
        coverage: coverageOf(store.view(), backup.spec),
        ...(newKey && { newKey }),
      };
    },
    async getRecovery() {
      leading();
      const { backups, restore, rehearsal } = recoveryOf(store.view());
      return {
        backups: backups.map((backup) => backupState(options, backup)),
        ...(restore && { restore: restoreState(options, restore) }),
        ...(rehearsal && { rehearsalSinceMs: rehearsal.sinceMs }),
      };
    },
    async cancelSwarmBackup({ from }: SwarmSource) {
      const to = await commit(store, (view) => {
        const { spec, run } =
          (from === '' && recoveryOf(view).backups.find((one) => one.run)) || findSwarmSettings(view, from);
        if (run === undefined) throw failedPrecondition(`no backup of the swarm to ${spec.to} is running`);
        const outcome = failedOutcome(new SkepError('CANCELLED', 'it was cancelled'), '');
        const result = { ...outcome, startedAtMs: run.startedAtMs, endedAtMs: clock.nowMs() };
        return { changes: endSwarmRun(view, run.id, result), result: spec.to };
      });
      return backupState(options, findSwarmSettings(store.view(), to));
    },
    async unscheduleSwarmBackup({ from }) {
      const removed = await commit(store, (view) => {
        const result = findSwarmSettings(view, from);
        return {
          changes: changeRecovery(view, {
            backups: recoveryOf(view).backups.filter((one) => one !== result),
          }),
          result,
        };
      });
      return backupState(options, removed);
    },
    async dismissBackupHint() {
      await store.update((view) => {
        requireRecovery(view);
        return changeRecovery(view, { isHintDismissed: true });
      });
      return {};
    },
  } satisfies Partial<Handlers<typeof controlMethods>>;
}

export function recoveryControl(options: VolumeControlOptions) {
  const { store, clock, leading } = options;
  return {
    ...settingsControl(options),
    async *listSwarmBackups(source, { signal }) {
      const backups = await listSwarmBackups(
        storageContext(options, signal),
        storageOfSource(store.view(), source),
      );
      yield { backups: backups.map(shownBackup) };
    },
    async *verifySwarmBackup({ source, ids: [id = ''] }, { signal }) {
      const context = storageContext(options, signal);
      const storage = storageOfSource(store.view(), source);
      yield* withStoredResult(options, { storage, verify: true }, verify(context, storage, id));
    },
    async *removeSwarmBackups(request, { signal }) {
      await removeStored(
        storageContext(options, signal),
        storageOfSource(store.view(), request.source),
        request,
      );
      yield step('done');
    },
    async *restoreSwarm(request, { signal }) {
      yield await restoreSwarm(options, request, signal);
    },
    cancelRestore: async () => restoreState(options, await commit(store, cancelRestoreRule)),
    async takeOver() {
      leading();
      const view = store.view();
      const { rehearsal, restore } = recoveryOf(view);
      requireNoRestore(view);
      if (restore?.phase === 'failed') {
        throw failedPrecondition('this swarm cannot take over: its restore has failed', {
          help: helpAfterFailure(restore),
        });
      }
      const resumed = rehearsal === undefined ? [] : describeResumable(view, rehearsal);
      await takeOver(store, clock);
      return { resumed };
    },
  } satisfies Partial<Handlers<typeof controlMethods>>;
}
