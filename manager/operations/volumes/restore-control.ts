import type { Node } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { newId } from '../../../lib/identifiers.ts';
import { timeStamp } from '../../../lib/time/stamp.ts';
import { requireVolumeName } from '../../../lib/validation/name.ts';
import type { NodeProgress, RestoreOrder, VolumeProgress } from '../../../proto/backup-messages.ts';
import type { Handlers, ServerStreamMethod } from '../../../proto/method.ts';
import { type controlMethods, volumeCopiesMethods } from '../../../proto/services.ts';
import { readerOf, storageOf } from '../../api/core/backup-rules.ts';
import { requireNodeOfVolume, serviceUsingVolume } from '../../store/core/volume-holds.ts';
import type { StoreView } from '../../store/store.ts';
import { askNode, type CalledNode, callNode } from '../call-node.ts';
import type { VolumeControlOptions } from './volume-operations.ts';

/** Calls a node, and returns its progress with the volume in the form for users. */
export async function* callWithProgress<Request>(
  node: CalledNode,
  method: ServerStreamMethod<Request, NodeProgress>,
  request: Request,
  volume: string,
): AsyncGenerator<VolumeProgress> {
  for await (const progress of callNode(node, method, request)) {
    const { copiedBytes, totalBytes, done, former, backupId, fileCount } = progress;
    const doing = done ? 'done' : 'copying';
    yield { doing, copiedBytes, totalBytes, volume, former, backupId, fileCount };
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

/** Returns the calls that make snapshots and replace the content of volumes, which run on the leader. */
export function restoreControl({ store, leading, clock, random }: VolumeControlOptions) {
  async function* whileStopped(
    volume: string,
    reason: string,
    signal: AbortSignal,
    steps: () => AsyncGenerator<VolumeProgress>,
  ): AsyncGenerator<VolumeProgress> {
    const stopping = { volume, id: newId(random), reason, signal };
    yield { ...NO_PROGRESS, doing: 'stopping', volume };
    const resume = await leading().volumes.holds.stopServices(stopping);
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
    const steps = () =>
      callWithProgress(
        { ...leading(), nodeId: node.id, signal },
        volumeCopiesMethods.restoreVolume,
        order,
        into || volume,
      );
    if (verify || into !== '') return yield* steps();
    requireSameNode(store.view(), volume, node, snapshot);
    if (!stop) requireUnused(store.view(), volume);
    yield* stop ? whileStopped(volume, `volume ${volume} is being restored`, signal, steps) : steps();
  }

  return {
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
    async *snapshotVolume({ volume, name, during }, { signal }) {
      const node = requireNodeOfVolume(store.view(), volume);
      const into = `${volume}_${name === '' ? `snapshot_${timeStamp(clock.nowMs())}` : name}`;
      requireVolumeName('volume', into);
      const order = { id: '', volume, during, before: '', into };
      const steps = () =>
        callWithProgress(
          { ...leading(), nodeId: node.id, signal },
          volumeCopiesMethods.copyVolume,
          order,
          into,
        );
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
