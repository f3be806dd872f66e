import { nodeName } from '../../../lib/cluster/nodes.ts';
import { type Ability, nodeHas } from '../../../lib/domain/abilities.ts';
import type { Backup, Node } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, SkepError } from '../../../lib/errors.ts';
import { newId } from '../../../lib/identifiers.ts';
import type { BackupReference, BackupState, StoredFileOrder } from '../../../proto/backup-messages.ts';
import type { Handlers } from '../../../proto/method.ts';
import { type controlMethods, volumeCopiesMethods } from '../../../proto/services.ts';
import { commit } from '../../api/control-api.ts';
import { endBackupRun } from '../../orchestrator/volume-backups.ts';
import { isRehearsed, isStorageSuspended } from '../../rules/swarm/recovery.ts';
import { readerOf, setBackupKeyRule, storageOf } from '../../rules/volumes/backup-access.ts';
import { backUpVolumeRule, findRunningBackup, removeBackupRule } from '../../rules/volumes/backup-rules.ts';
import { requireCluster, type StoreView } from '../../store/store.ts';
import { callNode } from '../call-node.ts';
import { failedOutcome } from './backups.ts';
import { fromOwnOrSwarm, withStoredResult } from './reading-backups.ts';
import { withNodeAccess } from './repository-keys.ts';
import { callWithProgress } from './restore-control.ts';
import type { VolumeControlOptions } from './volume-operations.ts';

/** Returns what users see of a backup: everything but the credentials. */
function stateOf({ id, spec, nextAtMs, run, last, lastGood, verification }: Backup): BackupState {
  return {
    id,
    spec,
    ...(nextAtMs === undefined ? {} : { nextAtMs }),
    ...(run === undefined ? {} : { run }),
    ...(last === undefined ? {} : { last }),
    ...(lastGood === undefined ? {} : { lastGood }),
    ...(verification && { verification }),
  };
}

/** Returns the storage that a user names, and the node that reads it. */
function accessOf(view: StoreView, { volume, to, access }: BackupReference) {
  const storage = storageOf(view, { volume, to }, access ?? { secret: '', environment: {} });
  return { storage, node: readerOf(view, volume, storage.to, access?.node) };
}

function openingOf(
  { store, leading }: VolumeControlOptions,
  reference: BackupReference,
  signal: AbortSignal,
) {
  const view = store.view();
  const { storage, node } = accessOf(view, reference);
  return {
    ...leading(),
    node,
    nodeId: node.id,
    signal,
    view,
    storage,
    sharesKey: reference.sharesKey === true,
  };
}

function requireReader(node: Node, ability: Ability, work: string): void {
  if (nodeHas(node, ability)) return;
  throw failedPrecondition(`node ${nodeName(node)} runs an earlier version of Skep, which cannot ${work}`, {
    help: 'upgrade it, or choose another one with --node',
  });
}

function listStored(options: VolumeControlOptions, reference: BackupReference, signal: AbortSignal) {
  const opening = openingOf(options, reference, signal);
  if (reference.volume === '') requireReader(opening.node, 'storageListing', 'list the volumes in a storage');
  return withNodeAccess(opening, (access) => callNode(opening, volumeCopiesMethods.findBackups, access));
}

function readFile(
  options: VolumeControlOptions,
  reference: BackupReference,
  file: Omit<StoredFileOrder, 'storage'>,
  signal: AbortSignal,
) {
  const opening = openingOf(options, reference, signal);
  requireReader(opening.node, 'backupProofs', 'read single files of backups');
  const pieces = withNodeAccess(opening, (storage) =>
    callNode(opening, volumeCopiesMethods.readStoredFile, { ...file, storage }),
  );
  return withStoredResult(options, { storage: opening.storage, verify: false }, pieces);
}

/** Returns the calls for backups, which run on the leader. */
export function backupControl(options: VolumeControlOptions) {
  const { store, leading, clock, random, log } = options;
  const context = () => ({ nowMs: clock.nowMs(), newId: () => newId(random) });

  return {
    async backUpVolume(request) {
      // Throws unless this manager is the leader.
      leading();
      const { backup, newKey } = await commit(store, (view) => backUpVolumeRule(view, context(), request));
      log('info', 'Stored the settings of a backup.', { volume: backup.spec.volume, to: backup.spec.to });
      return { ...stateOf(backup), ...(newKey === undefined ? {} : { newKey }) };
    },
    async listBackups() {
      const { progressOf } = leading().volumes.backups;
      const backups = [...store.view().backups.values()];
      return {
        backups: backups.map((stored) => ({
          ...stateOf(stored),
          ...progressOf(stored.run?.id ?? ''),
          ...(isStorageSuspended(store.view(), stored.spec.to, stored.spec.volume) && { isSuspended: true }),
        })),
      };
    },
    removeBackup: async ({ volume, to }) =>
      stateOf(await commit(store, (view) => removeBackupRule(view, volume, to))),
    async cancelBackup({ volume, to }) {
      const ended = await commit(store, (view) => {
        const backup = findRunningBackup(view, volume, to);
        const outcome = failedOutcome(new SkepError('CANCELLED', 'it was cancelled'), '');
        const result = { ...outcome, startedAtMs: backup.run.startedAtMs, endedAtMs: clock.nowMs() };
        return { changes: endBackupRun(view, backup.run.id, result), result: backup };
      });
      return stateOf(store.view().backups.get(ended.id) ?? ended);
    },
    listStoredBackups: (reference, { signal }) =>
      fromOwnOrSwarm(store.view(), reference, (to) => listStored(options, { ...reference, to }, signal)),
    async *readBackupFile({ backup, id, path }, { signal }) {
      if (!backup?.volume) throw invalidArgument('the request does not say whose backup to read');
      yield* fromOwnOrSwarm(store.view(), backup, (to) =>
        readFile(options, { ...backup, to }, { backupId: id, path }, signal),
      );
    },
    async *removeStoredBackups({ backup, ids }, { signal }) {
      if (!backup?.volume) throw invalidArgument('the request does not say whose backups to remove');
      const opening = openingOf(options, backup, signal);
      if (isRehearsed(store.view(), backup.volume)) {
        throw failedPrecondition(`a rehearsal removes no backups of volume ${backup.volume}`, {
          help: 'if the old swarm is gone for good, run skep swarm take-over',
        });
      }
      if (opening.storage.path !== undefined) {
        throw failedPrecondition(
          `these backups of volume ${backup.volume} are parts of backups of the swarm`,
          {
            help: 'remove those with skep swarm backup rm ID',
          },
        );
      }
      yield* withNodeAccess(opening, (access) =>
        callWithProgress(
          opening,
          volumeCopiesMethods.removeBackups,
          { storage: access, ids, timeZone: 'UTC' },
          backup.volume,
        ),
      );
    },
    async backupKey({ key }) {
      if (key !== '') return { key: await commit(store, (view) => setBackupKeyRule(view, key)) };
      return { key: requireCluster(store.view()).backupKey ?? '' };
    },
  } satisfies Partial<Handlers<typeof controlMethods>>;
}
