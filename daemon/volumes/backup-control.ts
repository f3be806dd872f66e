import { parseDestination } from '../../lib/backups/destination.ts';
import type { Backup, Node } from '../../lib/domain/objects.ts';
import { hasCode, SkepError } from '../../lib/errors.ts';
import { newId } from '../../lib/identifiers.ts';
import { timeStamp } from '../../lib/time/stamp.ts';
import { requireVolumeName } from '../../lib/validation/name.ts';
import { commit } from '../../manager/api/control-api.ts';
import {
  backUpVolumeRule,
  findBackup,
  removeBackupRule,
  setBackupKeyRule,
  storageOf,
} from '../../manager/api/core/backup-rules.ts';
import { findNode } from '../../manager/api/core/references.ts';
import { requireNodeOfVolume, serviceUsingVolume } from '../../manager/store/core/volume-holds.ts';
import { requireCluster, type StoreView } from '../../manager/store/store.ts';
import type { BackupState, NodeProgress, RestoreOrder, VolumeProgress } from '../../proto/backup-messages.ts';
import type { Handlers, ServerStreamMethod } from '../../proto/method.ts';
import { type controlMethods, volumeCopiesMethods } from '../../proto/services.ts';
import { askNode, callNode } from './call-node.ts';
import type { VolumeControlOptions } from './volume-control.ts';

export type BackupControl = ReturnType<typeof backupControl>;

/** Returns what users see of a backup: everything but the credentials. */
function stateOf({ id, spec, nextAtMs, run, last, lastGood }: Backup): BackupState {
  return {
    id,
    spec,
    ...(nextAtMs === undefined ? {} : { nextAtMs }),
    ...(run === undefined ? {} : { run }),
    ...(last === undefined ? {} : { last }),
    ...(lastGood === undefined ? {} : { lastGood }),
  };
}

/**
 * Returns a node that can read a volume's backups at the destination `to`. Unless `reference` names a node, this is the
 * node that has the volume or the one that made the last backup.
 */
function readerOf(view: StoreView, volume: string, to: string, reference = ''): Node {
  if (reference !== '') return findNode(view, reference);
  const backup = [...view.backups.values()].find(
    ({ spec }) => spec.volume === volume && (to === '' || spec.to === to),
  );
  const lastId = backup?.lastGood?.nodeId ?? backup?.last?.nodeId ?? '';
  const last = view.nodes.get(lastId);
  // Prefer the node that made the last backup if backups go to a folder, which other nodes may not have.
  const isFolder = backup !== undefined && parseDestination(backup.spec.to).kind === 'folder';
  if (isFolder && last?.status.state === 'ready') return last;
  try {
    return requireNodeOfVolume(view, volume);
  } catch (thrown) {
    if (last?.status.state === 'ready') return last;
    if (hasCode(thrown, 'NOT_FOUND')) {
      throw new SkepError('NOT_FOUND', `no node has volume ${volume}`, {
        help: 'choose the node that restores it with --node',
        cause: thrown,
      });
    }
    throw thrown;
  }
}

/** Refuses to replace the content of a volume that tasks use. */
function requireUnused(view: StoreView, volume: string): void {
  const user = serviceUsingVolume(view, volume);
  if (user === undefined) return;
  throw new SkepError('FAILED_PRECONDITION', `service ${user} uses volume ${volume}`, {
    help: '--stop stops it during the restore; --to NAME restores into a new volume',
  });
}

/** Returns the calls for snapshots and backups, which run on the leader. */
export function backupControl(options: VolumeControlOptions) {
  const { store, leading, clock, random, log } = options;
  const context = () => ({ nowMs: clock.nowMs(), newId: () => newId(random) });

  async function* callWithProgress<Request>(
    node: Node,
    method: ServerStreamMethod<Request, NodeProgress>,
    request: Request,
    { volume, signal }: { readonly volume: string; readonly signal: AbortSignal },
  ): AsyncGenerator<VolumeProgress> {
    for await (const progress of callNode({ ...leading(), nodeId: node.id, signal }, method, request)) {
      const { copiedBytes, totalBytes, done, former, backupId, fileCount } = progress;
      const doing = done ? 'done' : 'copying';
      yield { doing, copiedBytes, totalBytes, volume, former, backupId, fileCount };
    }
  }

  async function* whileStopped(
    volume: string,
    reason: string,
    signal: AbortSignal,
    steps: () => AsyncGenerator<VolumeProgress>,
  ): AsyncGenerator<VolumeProgress> {
    const stopping = { volume, id: newId(random), reason, signal };
    yield { ...NO_PROGRESS, doing: 'stopping', volume };
    const resume = await leading().volumeBackups.stopServices(stopping);
    try {
      yield* steps();
    } finally {
      await resume();
    }
  }

  /** Restores into a new volume, or replaces the content of a volume while no service uses it. */
  async function* restore(
    node: Node,
    order: RestoreOrder,
    stop: boolean,
    signal: AbortSignal,
  ): AsyncGenerator<VolumeProgress> {
    const { volume, into, verify, snapshot } = order;
    const target = { volume: into === '' ? volume : into, signal };
    const steps = () => callWithProgress(node, volumeCopiesMethods.restoreVolume, order, target);
    if (verify || into !== '') return yield* steps();
    requireSameNode(store.view(), volume, node, snapshot);
    if (!stop) requireUnused(store.view(), volume);
    yield* stop ? whileStopped(volume, `volume ${volume} is being restored`, signal, steps) : steps();
  }

  return {
    async backUpVolume(request) {
      // Throws unless this manager is the leader.
      leading();
      const { backup, newKey } = await commit(store, (view) => backUpVolumeRule(view, context(), request));
      log('info', 'Stored the settings of a backup.', { volume: backup.spec.volume, to: backup.spec.to });
      return { ...stateOf(backup), ...(newKey === undefined ? {} : { newKey }) };
    },
    async listBackups() {
      const { volumeBackups } = leading();
      const backups = [...store.view().backups.values()];
      return {
        backups: backups.map((stored) => ({ ...stateOf(stored), ...volumeBackups.progressOf(stored.id) })),
      };
    },
    removeBackup: async ({ volume, to }) =>
      stateOf(await commit(store, (view) => removeBackupRule(view, volume, to))),
    async *listStoredBackups({ volume, to }, { signal }) {
      const storage = storageOf(store.view(), { volume, to }, NO_CREDENTIALS);
      const nodeId = readerOf(store.view(), volume, storage.to).id;
      yield* callNode({ ...leading(), nodeId, signal }, volumeCopiesMethods.findBackups, storage);
    },
    async *removeStoredBackups({ backup: place, ids }, { signal }) {
      const backup = findBackup(store.view(), place?.volume ?? '', place?.to ?? '');
      const { volume, to, timeZone } = backup.spec;
      const storage = storageOf(store.view(), backup.spec, NO_CREDENTIALS);
      const node = readerOf(store.view(), volume, to);
      yield* callWithProgress(
        node,
        volumeCopiesMethods.removeBackups,
        { storage, ids, timeZone },
        { volume, signal },
      );
    },
    async *restoreBackup(
      { backup, id, into, stop, verify, environment, secret, node: requestedNode },
      { signal },
    ) {
      const place = { volume: backup?.volume ?? '', to: backup?.to ?? '' };
      const { volume } = place;
      if (into !== '') requireVolumeName('volume', into);
      const view = store.view();
      const storage = storageOf(view, place, { secret, environment });
      const node = readerOf(view, volume, storage.to, requestedNode);
      const order = { volume, into, verify, storage, backupId: id, snapshot: '' };
      yield* restore(node, order, stop, signal);
    },
    async backupKey({ key }) {
      if (key !== '') return { key: await commit(store, (view) => setBackupKeyRule(view, key)) };
      return { key: requireCluster(store.view()).backupKey ?? '' };
    },
    async *snapshotVolume({ volume, name, during }, { signal }) {
      const node = requireNodeOfVolume(store.view(), volume);
      const into = `${volume}_${name === '' ? `snapshot_${timeStamp(clock.nowMs())}` : name}`;
      requireVolumeName('volume', into);
      const order = { id: '', volume, during, before: '', into };
      const steps = () =>
        callWithProgress(node, volumeCopiesMethods.copyVolume, order, { volume: into, signal });
      if (during !== 'stop') return yield* steps();
      yield* whileStopped(volume, `a snapshot of volume ${volume} is being made`, signal, steps);
    },
    async listSnapshots({ reference }, { signal }) {
      // Ask every node that may have snapshots, because the volume may have moved since they were made.
      const nodes = [...store.view().nodes.values()].filter(
        ({ status, description }) =>
          status.state === 'ready' && description?.volumes?.some((name) => name.startsWith(`${reference}_`)),
      );
      const { findSnapshots } = volumeCopiesMethods;
      const answers = await Promise.all(
        nodes.map(({ id }) => askNode({ ...leading(), nodeId: id, signal }, findSnapshots, { reference })),
      );
      const snapshots = answers.flatMap((answer) => answer.snapshots);
      return { snapshots: snapshots.sort((left, right) => right.createdAtMs - left.createdAtMs) };
    },
    async *restoreSnapshot({ volume, snapshot, into, stop }, { signal }) {
      if (into !== '') requireVolumeName('volume', into);
      const node = requireNodeOfVolume(store.view(), snapshot);
      yield* restore(node, { volume, into, verify: false, backupId: '', snapshot }, stop, signal);
    },
  } satisfies Partial<Handlers<typeof controlMethods>>;
}

const NO_CREDENTIALS = { secret: '', environment: {} };
const NO_PROGRESS: VolumeProgress = {
  doing: '',
  copiedBytes: 0,
  totalBytes: 0,
  volume: '',
  former: '',
  backupId: '',
  fileCount: 0,
};

/** Throws if the volume is on a different node than the node that would restore it. */
function requireSameNode(view: StoreView, volume: string, node: Node, snapshot: string): void {
  const stored = view.volumes.get(volume);
  if (stored === undefined || stored.nodeId === '' || stored.nodeId === node.id) return;
  const [volumeHost, source] = [view.nodes.get(stored.nodeId), node].map(
    (candidate) => candidate?.description?.hostname ?? candidate?.id ?? '',
  );
  throw new SkepError(
    'FAILED_PRECONDITION',
    `volume ${volume} is on ${volumeHost}, but the backup or snapshot would be restored on ${source}`,
    {
      help:
        snapshot === ''
          ? `restore into a new volume with --to NAME; if ${volumeHost} can reach the backups, add --node ${volumeHost}`
          : `first move the snapshot there: skep volume move ${snapshot} --to ${volumeHost}`,
    },
  );
}
