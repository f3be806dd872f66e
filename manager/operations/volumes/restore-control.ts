import { isLimited } from '../../../lib/access/rights.ts';
import { nodeVolumeId, snapshotName, splitVolume } from '../../../lib/backups/volume-reference.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { Node, Volume } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { newId } from '../../../lib/identifiers.ts';
import { requireVolumeName } from '../../../lib/text/names.ts';
import { until } from '../../../platform/until.ts';
import type {
  NodeProgress,
  RestoreBackupRequest,
  RestoreOrder,
  StoredBackup,
  VolumeProgress,
} from '../../../proto/backup-messages.ts';
import type { Caller, ReplaceVolumeRequest } from '../../../proto/messages.ts';
import type { Handlers, ServerStreamMethod } from '../../../proto/method.ts';
import { type controlMethods, volumeCopiesMethods } from '../../../proto/services.ts';
import { findNode } from '../../rules/find.ts';
import { adoptCopyRule, copyToAdopt } from '../../rules/mirrors/mirror-rules.ts';
import { mirrorWait } from '../../rules/mirrors/mirror-state.ts';
import { copyOwnerRule } from '../../rules/owners/volume-owners.ts';
import { readerOf, storageOf } from '../../rules/volumes/backup-access.ts';
import { volumeOn } from '../../rules/volumes/node-volumes.ts';
import { outdatedFolders } from '../../rules/volumes/outdated-folders.ts';
import {
  isAbandonedFolder,
  isOutOfReach,
  type NewFolder,
  replaceFolderRule,
  requireUsableFolder,
  volumeToReplace,
} from '../../rules/volumes/volume-data-rules.ts';
import { jobUsingVolume, requireNodeOfVolume, serviceUsingVolume } from '../../rules/volumes/volume-holds.ts';
import { absenceOn, holdersOf, identityOn, isOnStorage } from '../../rules/volumes/volume-places.ts';
import { requireAbility } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { askNode, type CalledNode, callNode } from '../call-node.ts';
import type { Stopping } from './holds.ts';
import { chooseNewest } from './newest-backup.ts';
import { fromOwnOrSwarm, requireBackup, requireRoom, withStoredResult } from './reading-backups.ts';
import { adoptAfterRestore, withNodeAccess } from './repository-keys.ts';
import { identifyFolder } from './volume-broker.ts';
import type { VolumeControlOptions } from './volume-operations.ts';

/** Calls a node, and returns its progress with the volume in the form for users. */
export async function* callWithProgress<Request>(
  node: CalledNode,
  method: ServerStreamMethod<Request, NodeProgress>,
  request: Request,
  volume: string,
): AsyncGenerator<VolumeProgress> {
  for await (const progress of callNode(node, method, request)) {
    const { copiedBytes, totalBytes, done, former, backupId, fileCount, warning } = progress;
    const doing = done ? 'done' : 'copying';
    yield {
      doing,
      copiedBytes,
      totalBytes,
      volume,
      former,
      backupId,
      fileCount,
      ...(warning === undefined ? {} : { warning }),
    };
  }
}

/** Refuses to replace the content of a volume that tasks use. */
function requireUnused(
  view: StoreView,
  volume: string,
  help = '--stop stops it during the restore; --to NAME restores into a new volume',
): void {
  const user = serviceUsingVolume(view, volume);
  if (user === undefined) return;
  throw new SkepError('FAILED_PRECONDITION', `service ${user} uses volume ${volume}`, { help });
}

/** Runs the steps while the services of a volume are stopped. The last step is sent when they may start again. */
async function* whileStopped(
  { store, leading, random }: VolumeControlOptions,
  stopping: Omit<Stopping, 'id'>,
  steps: (holdId: string) => AsyncGenerator<VolumeProgress>,
): AsyncGenerator<VolumeProgress> {
  const id = newId(random);
  const job = jobUsingVolume(store.view(), stopping.volume);
  yield {
    ...NO_PROGRESS,
    doing: job === undefined ? 'stopping' : `waiting for job ${job}`,
    volume: stopping.volume,
  };
  const resume = await leading().volumes.holds.stopServices({ ...stopping, id });
  let last: VolumeProgress | undefined;
  try {
    for await (const step of steps(id)) {
      if (step.doing === 'done') last = step;
      else yield step;
    }
  } finally {
    await resume();
  }
  if (last !== undefined) yield last;
}

/** Makes the node's folder the data of the volume. Returns the name of a folder that an empty one has replaced. */
async function useFolder(
  options: VolumeControlOptions,
  node: Node,
  { empty, ...folder }: Omit<NewFolder, 'nodeId' | 'identity' | 'isMirrorCopy'> & { readonly empty: boolean },
  signal: AbortSignal,
): Promise<string> {
  const { store, leading, log } = options;
  const { name } = folder;
  const nodeId = node.id;
  const changesIdentity = isAbandonedFolder(store.view(), node, name);
  const request = { name, empty, renews: !folder.isSameData, changesIdentity };
  const {
    identity,
    former = '',
    isMirrorCopy = false,
  } = !nodeHas(node, 'volumeIdentities')
    ? {}
    : await identifyFolder(options, { ...leading(), nodeId, signal }, request);
  await store.update((view) => replaceFolderRule(view, { ...folder, nodeId, identity, isMirrorCopy }));
  log('info', 'A volume got another folder.', { name, nodeId });
  return former;
}

/**
 * Restores into a new volume, or replaces the content of a volume while no service uses it. A volume whose data is out
 * of reach gets the restored folder, on whichever node.
 */
async function* restore(
  options: VolumeControlOptions,
  node: Node,
  { volume: reference, ...asked }: RestoreOrder,
  stop: boolean,
  signal: AbortSignal,
): AsyncGenerator<VolumeProgress> {
  const { store, leading } = options;
  const order = { ...asked, volume: splitVolume(reference).name };
  const { volume: name, into, verify, snapshot } = order;
  const target = { ...leading(), nodeId: node.id, signal };
  const steps = () => callWithProgress(target, volumeCopiesMethods.restoreVolume, order, into || name);
  if (into !== '') requireNewName(store.view(), into);
  if (verify || into !== '') return yield* steps();
  const view = store.view();
  const volume = volumeToReplace(view, reference, node.id);
  const id = volume?.id ?? (reference === name ? name : nodeVolumeId(name, node.id));
  const stopping = { volume: id, reason: `volume ${name} is being restored`, nodeId: node.id, signal };
  const isGone = volume !== undefined && isOutOfReach(view, volume);
  if (isGone) requireUsableFolder(volume, node, { identity: identityOn(node, name) });
  else requireSameNode(view, id, node, snapshot);
  // The node refuses this too, but only after the services have stopped.
  if (isOnStorage(node, name)) {
    throw new SkepError('FAILED_PRECONDITION', `cannot restore volume ${name}: it is on other storage`, {
      help: 'restore into a new volume with --to NAME, and copy the files from there',
    });
  }
  if (!isGone && !stop) requireUnused(view, id);
  if (serviceUsingVolume(view, id) !== undefined) {
    await requireBackup(target, order);
    if (!isGone) await requireRoom(target, order);
  }
  if (volume?.spec.scope !== 'one-node')
    return yield* stop ? whileStopped(options, stopping, steps) : steps();
  requireReady(node);
  yield* whileStopped(options, stopping, async function* (holdId) {
    for await (const step of steps()) {
      const folder = { name, holdId, empty: false, isSameData: true, replacesData: false };
      if (step.doing === 'done') await useFolder(options, node, folder, signal);
      yield step;
    }
  });
}

/** A restore binds a volume that is out of reach to the node that reads the backup, so the user has to choose it. */
function requireChosenNode(view: StoreView, name: string, reader: Node): void {
  const volume = view.volumes.get(name);
  const isOwn = (splitVolume(name).node ?? reader.id) === reader.id;
  if (isOwn && (volume === undefined || volume.nodeId === reader.id || !isOutOfReach(view, volume))) return;
  throw new SkepError(
    'FAILED_PRECONDITION',
    `volume ${name} cannot be restored on its node, which is down or removed`,
    {
      help: 'choose its new node with --node',
    },
  );
}

/** A folder with the name of another node's volume would not be that volume, which the user may expect. */
function requireNewName(view: StoreView, name: string): void {
  const volume = view.volumes.get(name);
  const node = view.nodes.get(volume?.nodeId ?? '');
  if (volume === undefined || node === undefined || isOutOfReach(view, volume)) return;
  throw new SkepError('ALREADY_EXISTS', `there already is a volume ${name}, on ${nodeName(node)}`, {
    help: 'choose another name',
  });
}

function requireReady(node: Node): void {
  if (node.status.state === 'ready') return;
  throw new SkepError('FAILED_PRECONDITION', `node ${nodeName(node)} is ${node.status.state}`, {
    help: 'choose another node with --node',
  });
}

/** Throws unless the node can give the volume other data. */
function requireReplaceable(
  view: StoreView,
  node: Node,
  { name, content, stop }: ReplaceVolumeRequest,
): Volume {
  const volume = volumeToReplace(view, name, node.id);
  if (volume?.spec.scope !== 'one-node' || volume.nodeId === '') {
    throw new SkepError('NOT_FOUND', `no volume ${name} is bound to a node`, {
      help: `skep volume ls lists the volumes; skep volume create ${name} --node NODE binds one`,
    });
  }
  requireReady(node);
  requireAbility(view, 'volumeIdentities', 'replacing volumes');
  if (!nodeHas(node, 'volumeIdentities')) {
    throw new SkepError('FAILED_PRECONDITION', `node ${nodeName(node)} has an earlier version of Skep`, {
      help: 'upgrade it first',
    });
  }
  if (content === 'existing' && !holdersOf(view, name).includes(node)) {
    throw new SkepError('NOT_FOUND', `no such volume on ${nodeName(node)}: ${name}`, {
      help: 'skep volume ls lists the volumes of all nodes',
    });
  }
  if (content === 'existing') requireUsableFolder(volume, node, { identity: identityOn(node, name) });
  if (isOutOfReach(view, volume)) return volume;
  if (content === 'empty') {
    throw new SkepError('FAILED_PRECONDITION', `volume ${name} is not lost, and its node is not down`, {
      help: `to delete its data, scale its services to 0 and run skep volume rm ${name}`,
    });
  }
  if (!stop && node.id !== volume.nodeId) requireUnused(view, name, '--stop stops it during the change');
  return volume;
}

/** Reports whether the folder is in doubt, although the managers need no other record for it. */
function onlyNeedsConsent(view: StoreView, node: Node, name: string): boolean {
  const volume = volumeOn(view, name, node.id) ?? view.volumes.get(name);
  const isOutdated = outdatedFolders(view).some(
    (folder) => folder.node.id === node.id && folder.name === name,
  );
  if (!volume?.nodeId) return isOutdated || absenceOn(node, name) !== undefined;
  return isOutdated && volume.nodeId === node.id && !isOutOfReach(view, volume);
}

const ADOPT_TIMEOUT_MS = 60_000;

async function adoptCopy(
  { store, clock, random }: VolumeControlOptions,
  name: string,
  node: Node,
  signal: AbortSignal,
): Promise<void> {
  await store.update((view) =>
    adoptCopyRule(view, { nowMs: clock.nowMs(), newId: () => newId(random) }, name, node),
  );
  const wait = () => {
    const volume = store.view().volumes.get(name);
    return volume && mirrorWait(store.view(), volume);
  };
  if (
    await until(clock, () => wait() === undefined, {
      watch: store.watch,
      timeoutMs: ADOPT_TIMEOUT_MS,
      signal,
    })
  )
    return;
  throw new SkepError(
    'DEADLINE_EXCEEDED',
    `the copy on ${nodeName(node)} was chosen, but tasks are still ${wait()}`,
  );
}

/** Gives a volume an empty folder, or the folder that a node has. */
async function* replaceVolume(
  options: VolumeControlOptions,
  request: ReplaceVolumeRequest,
  signal: AbortSignal,
): AsyncGenerator<VolumeProgress> {
  const { name } = request;
  const view = options.store.view();
  const node = findNode(view, request.node);
  const done = { ...NO_PROGRESS, doing: 'done', volume: name };
  if (request.content === 'existing' && onlyNeedsConsent(view, node, name)) {
    requireReady(node);
    await identifyFolder(
      options,
      { ...options.leading(), nodeId: node.id, signal },
      { name, empty: false, accepts: true },
    );
    return yield done;
  }
  if (request.content === 'existing' && copyToAdopt(view, name, node) !== undefined) {
    requireReady(node);
    await adoptCopy(options, name, node, signal);
    return yield done;
  }
  const volume = requireReplaceable(view, node, request);
  const replacesData = !isOutOfReach(view, volume);
  if (replacesData && node.id === volume.nodeId) return yield done;
  const stopping = { volume: volume.id, reason: `volume ${name} gets other data`, nodeId: node.id, signal };
  yield* whileStopped(options, stopping, async function* (holdId) {
    const folder = { name, holdId, empty: request.content === 'empty', isSameData: false, replacesData };
    yield { ...done, former: await useFolder(options, node, folder, signal) };
  });
}

/** Lists the backups on the node that would restore them. */
async function listFor(
  { store, leading }: VolumeControlOptions,
  { backup, environment, secret, node }: RestoreBackupRequest,
  signal: AbortSignal,
): Promise<readonly StoredBackup[]> {
  const { volume = '', to = '', sharesKey = false } = backup ?? {};
  const view = store.view();
  const storage = storageOf(view, { volume, to }, { secret, environment });
  const nodeId = readerOf(view, volume, storage.to, node, true).id;
  const opening = { ...leading(), nodeId, signal, view, storage, sharesKey };
  const lists = withNodeAccess(opening, (access) =>
    callNode(opening, volumeCopiesMethods.findBackups, access),
  );
  for await (const { backups } of lists) return backups;
  return [];
}

async function* restoreBackup(
  options: VolumeControlOptions,
  { backup, id, into, stop, verify, environment, secret, node: requestedNode }: RestoreBackupRequest,
  place: { readonly volume: string; readonly to: string },
  signal: AbortSignal,
): AsyncGenerator<VolumeProgress> {
  const { store, leading, clock } = options;
  const { volume } = place;
  const view = store.view();
  const storage = storageOf(view, place, { secret, environment });
  const node = readerOf(view, volume, storage.to, requestedNode, into !== '' || !verify);
  if (requestedNode === '' && into === '' && !verify) requireChosenNode(view, volume, node);
  const order = { volume, into, verify, backupId: id, snapshot: '' };
  const sharesKey = backup?.sharesKey === true;
  const isRestored = into === '' && !verify;
  const opening = { ...leading(), nodeId: node.id, signal, view, storage, sharesKey, isRestored };
  const steps = withNodeAccess(opening, (access) =>
    restore(options, node, { ...order, storage: access }, stop, signal),
  );
  for await (const step of withStoredResult(options, { storage, verify }, steps)) {
    // Clients end the call after this step.
    if (step.doing === 'done' && isRestored) await adoptAfterRestore(opening, clock);
    yield step;
  }
}

/** Records whose the new volume `into` is, if there is one, and the former content that a restore keeps. */
async function* withOwnedCopies(
  { store, clock }: VolumeControlOptions,
  { volume, into, caller }: { readonly volume: string; readonly into: string; readonly caller: Caller },
  steps: AsyncIterable<VolumeProgress>,
): AsyncGenerator<VolumeProgress> {
  const copy = { copyOf: splitVolume(volume).name, isOfDeployer: isLimited(caller) };
  const record = (name: string, isMade: boolean) =>
    store.update((view) => copyOwnerRule(view, clock.nowMs(), { ...copy, name, isMade }));
  if (into !== '') {
    requireVolumeName('volume', into);
    await record(into, false);
  }
  for await (const step of steps) {
    if (step.doing === 'done' && step.former !== '') await record(step.former, true);
    yield step;
  }
}

/** Returns the calls that make snapshots and replace the content of volumes, which run on the leader. */
export function restoreControl(options: VolumeControlOptions) {
  const { store, leading, clock } = options;
  return {
    async *restoreBackup(asked, { signal, caller }) {
      const { request, warnings } = await chooseNewest(store.view(), asked, (one) =>
        listFor(options, one, signal),
      );
      const place = { volume: request.backup?.volume ?? '', to: request.backup?.to ?? '' };
      for (const warning of warnings) yield { ...NO_PROGRESS, volume: place.volume, warning };
      const steps = fromOwnOrSwarm(store.view(), place, (to) =>
        restoreBackup(options, request, { ...place, to }, signal),
      );
      yield* withOwnedCopies(options, { ...place, into: request.into, caller }, steps);
    },
    replaceVolume: (request, { signal }) => replaceVolume(options, request, signal),
    async *snapshotVolume({ volume, name, during }, { signal, caller }) {
      const node = requireNodeOfVolume(store.view(), volume);
      const folder = splitVolume(volume).name;
      const into = snapshotName(volume, name, clock.nowMs());
      requireNewName(store.view(), into);
      const identity = store.view().volumes.get(volume)?.identity;
      const order = {
        id: '',
        volume: folder,
        during,
        before: '',
        into,
        ...(identity === undefined ? {} : { identity }),
      };
      const steps = () =>
        callWithProgress(
          { ...leading(), nodeId: node.id, signal },
          volumeCopiesMethods.copyVolume,
          order,
          into,
        );
      const stopping = { volume, reason: `a snapshot of volume ${volume} is being made`, signal };
      const all = during === 'stop' ? whileStopped(options, stopping, steps) : steps();
      yield* withOwnedCopies(options, { volume, into, caller }, all);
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
    async *restoreSnapshot({ volume, snapshot, into, stop }, { signal, caller }) {
      const node = requireNodeOfVolume(store.view(), snapshot);
      const order = { volume, into, verify: false, backupId: '', snapshot };
      yield* withOwnedCopies(options, { volume, into, caller }, restore(options, node, order, stop, signal));
    },
  } satisfies Partial<Handlers<typeof controlMethods>>;
}

export const NO_PROGRESS: VolumeProgress = {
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
          : `restore into a new volume with --to NAME, or let an admin first move the snapshot there: skep volume move ${snapshot} --to ${volumeHost}`,
    },
  );
}
