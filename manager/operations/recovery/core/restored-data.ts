// Where the volumes and images of a backup go, and what becomes of the volumes whose data it lacks.

import { isWithin } from '../../../../lib/backups/host-paths.ts';
import { newNode } from '../../../../lib/cluster/new-node.ts';
import { nodeName } from '../../../../lib/cluster/nodes.ts';
import {
  isWanted,
  type Node,
  type Service,
  type SwarmRestore,
  type Volume,
} from '../../../../lib/domain/objects.ts';
import { failedPrecondition, notFound } from '../../../../lib/errors.ts';
import { addValue, type Multimap, shortList } from '../../../../lib/lists.ts';
import { mountsOf } from '../../../../lib/services/sidecars.ts';
import { slotsOf } from '../../../../lib/services/task-volumes.ts';
import { isOnMachine } from '../../../../lib/services/volume-mounts.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import type { Omission } from '../../../../proto/backup-messages.ts';
import { isRestoring } from '../../../rules/swarm/recovery.ts';
import { nodeVolumesNamed, specOfVolume } from '../../../rules/volumes/node-volumes.ts';
import {
  holdersOf,
  identityOn,
  isOnOwnDisk,
  mayBeShared,
  newVolume,
  whyLost,
} from '../../../rules/volumes/volume-places.ts';
import { slotRecords, undecidedNames } from '../../../rules/volumes/volume-tracking.ts';
import { createMountLookup, createTaskLookup } from '../../../rules/volumes/volume-users.ts';
import type { ObjectTables } from '../../../store/core/indexes.ts';
import type { StoreView } from '../../../store/store.ts';
import { type Contents, copyMarkOf, type SavedImage, type SavedVolume } from './contents.ts';
import {
  boundNodeOf,
  imageParts,
  isElsewhere,
  isOfSlot,
  type MountedVolume,
  mountedVolumes,
  ownSettingsOf,
  servicesOfUsers,
} from './coverage.ts';
import { momentWarnings, servicesOfSeveralMoments } from './moments.ts';
import { mapNodes, type NodeMap } from './node-map.ts';
import { type PlacedVolume, placeSources } from './restored-sources.ts';

/** A backup, and the swarm that it is restored into. */
export interface Restoring {
  readonly view: StoreView;
  readonly saved: ObjectTables;
  readonly contents: Contents;
  readonly restore: SwarmRestore;
}

export interface PlacedImage {
  readonly part: SavedImage;
  readonly nodeId: string;
  /** Those that no other image has in the swarm. */
  readonly names: readonly string[];
}

export interface RestoredData {
  readonly services: readonly Service[];
  readonly mounted: readonly MountedVolume[];
  readonly nodes: NodeMap;
  readonly volumes: readonly PlacedVolume[];
  /** The same by the IDs of the services that mount them. */
  readonly volumesOf: ReadonlyMap<string, readonly PlacedVolume[]>;
  readonly records: readonly Volume[];
  readonly images: readonly PlacedImage[];
  readonly omissions: readonly Omission[];
  readonly warnings: readonly string[];
}

type VolumePlan = Partial<Pick<RestoredData, 'volumes' | 'records' | 'omissions' | 'warnings'>>;

function servicesToRestore({ saved, restore: { choices } }: Restoring): readonly Service[] {
  const all = servicesOfUsers(saved);
  if (choices.stack === '') return all;
  const services = all.filter((service) => stackOf(service) === choices.stack);
  if (services.length > 0) return services;
  const stacks = [...new Set(all.flatMap((service) => stackOf(service) ?? []))].sort();
  throw notFound(`the backup has no stack ${choices.stack}`, {
    help: `${stacks.length === 0 ? 'it has none' : `it has ${shortList(stacks)}`}; for an earlier backup, name its ID from skep swarm backup ls`,
  });
}

export function newNodeOf(nodes: NodeMap, oldId: string): Node | undefined {
  return [...nodes].find(([{ id }]) => id === oldId)?.[1];
}

/**
 * Reports whether a folder that this restore has made still has the files of the backup, or serves its services. After
 * a failure, the node has to confirm that, which those of 0.4.0 cannot, or the user has to accept the present files.
 */
function isAsRestored({ view, saved, restore }: Restoring, name: string, { description }: Node): boolean {
  const { unusedRestores = [], usedRestores = [] } = description?.volumeDetails ?? {};
  const needsProof = !isRestoring(view) && !restore.choices.keepsVolumes;
  if (needsProof ? unusedRestores.includes(name) : !usedRestores.includes(name)) return true;
  return restore.hasSettings && createMountLookup(view)(name).some(({ id }) => saved.services.has(id));
}

/** Returns the nodes that have a volume with this name that is not as this restore has left it. */
function existingPlaces(restoring: Restoring, name: string): readonly Node[] {
  const { view, restore } = restoring;
  const isOther = (identity: string | undefined, node: Node): boolean =>
    identity?.startsWith(restore.id) !== true || !isAsRestored(restoring, name, node);
  const record = view.volumes.get(name);
  const owner = record && whyLost(view, record) === undefined ? view.nodes.get(record.nodeId) : undefined;
  if (owner !== undefined && isOther(record?.identity, owner)) return [owner];
  return holdersOf(view, name).filter((holder) => isOther(identityOn(holder, name), holder));
}

/** Returns a record whose first task finds or creates the folder. */
function unboundRecords({ record }: MountedVolume): readonly Volume[] {
  return record === undefined ? [] : [newVolume(0, record.spec)];
}

/** Returns the record of a volume whose tasks wait until the user gives it data. */
export function lostRecord(
  { nodes }: ObjectTables,
  { move: _move, hold: _hold, mirror: _mirror, ...record }: Volume,
): Volume {
  const node = nodes.get(record.nodeId);
  return node === undefined ? record : { ...record, removedNodeName: `${nodeName(node)} of the old swarm` };
}

function planWithoutData({ saved, contents }: Restoring, volume: MountedVolume): VolumePlan {
  const { name, record, holders, hasOptions } = volume;
  const what = `volume ${name}`;
  const wasOnDisk = holders.some((node) => node.id === boundNodeOf(volume) && isOnOwnDisk(node, name));
  const hasFailed = contents.missing.some((omission) => omission.volume === name);
  if (hasOptions && !wasOnDisk && !hasFailed)
    return { omissions: [{ what, reason: 'it is on other storage, which its tasks mount as before' }] };
  const why =
    isElsewhere(volume) && !hasFailed && !wasOnDisk
      ? 'it was on other storage'
      : `it was ${hasFailed ? 'not copied' : 'excluded'}`;
  if (record !== undefined && boundNodeOf(volume) !== '') {
    const way = isElsewhere(volume)
      ? `run skep volume create ${name} with its options, best before the restore; afterwards also skep volume adopt ${name} --node NODE`
      : `--empty ${name} starts them without its data`;
    const reason = `${why}, so its services wait for it; ${way}`;
    return { records: [lostRecord(saved, record)], omissions: [{ what, reason }] };
  }
  if (holders.length === 0) return { records: unboundRecords(volume) };
  if (!isElsewhere(volume) && !hasFailed) {
    return {
      records: unboundRecords(volume),
      omissions: [{ what, reason: `${why}, and starts empty on each node` }],
    };
  }
  throw failedPrecondition(
    `the backup lacks volume ${name}, because ${why}, and its services would start with an empty one`,
    {
      help: `first create it on the new nodes with skep volume create, or accept an empty one with --empty ${name}`,
    },
  );
}

/** Returns the folders of a volume, first those that are most likely its data. Among equals, one that has arrived stays. */
function byUse(
  restoring: Restoring,
  nodes: NodeMap,
  { services }: MountedVolume,
  parts: readonly SavedVolume[],
): readonly SavedVolume[] {
  if (parts.length < 2) return parts;
  const ids = new Set(services.map(({ id }) => id));
  const used = new Set(
    [...restoring.saved.tasks.values()]
      .filter((task) => ids.has(task.serviceId) && isWanted(task))
      .map(({ nodeId }) => nodeId),
  );
  const hasArrived = (part: SavedVolume): boolean => {
    const node = newNodeOf(nodes, part.nodeId);
    return node !== undefined && identityOn(node, part.name) === identityOf(restoring, part, node);
  };
  const staysInUse = (part: SavedVolume): boolean => {
    const node = newNodeOf(nodes, part.nodeId);
    return used.has(part.nodeId) && node !== undefined && nodeName(node) === part.nodeName;
  };
  const rankOf = (part: SavedVolume): number =>
    16 * Number(part.isBound) +
    8 * Number(part.totalBytes > 0) +
    4 * Number(used.has(part.nodeId)) +
    2 * Number(staysInUse(part)) +
    Number(hasArrived(part));
  return parts.toSorted((left, right) => rankOf(right) - rankOf(left) || right.totalBytes - left.totalBytes);
}

function identityOf({ restore }: Restoring, part: SavedVolume, node: Node): string {
  return restore.id + copyMarkOf(part, node.id);
}

/** Binds the volumes of slots in a backup of an earlier release, as an upgrade of that swarm would have. */
function withBoundSlots(restoring: Restoring): Restoring {
  const { saved, contents } = restoring;
  const tasks = Map.groupBy(saved.tasks.values(), ({ serviceId }) => serviceId);
  const tasksOf = createTaskLookup({ ...saved, tasksOfService: (id) => tasks.get(id) ?? [] });
  const records = [...saved.services.values()].flatMap((service) =>
    [...slotsOf(service), ...(tasks.get(service.id) ?? []).filter(isWanted)]
      .flatMap((slot) => undecidedNames(saved, slot))
      .filter((name) => saved.volumes.has(name) || holdersOf(saved, name).length > 0)
      .flatMap((name) => slotRecords(saved, { name, service }, tasksOf(name), 0)),
  );
  const decided = new Map(records.map((record) => [record.id, record]));
  const volumes = contents.volumes.map((part) => {
    const record = decided.get(part.name);
    return record === undefined ? part : { ...part, isBound: record.nodeId === part.nodeId };
  });
  return {
    ...restoring,
    saved: { ...saved, volumes: new Map([...saved.volumes, ...decided]) },
    contents: { ...contents, volumes },
  };
}

function planWithData(
  restoring: Restoring,
  nodes: NodeMap,
  volume: MountedVolume,
  parts: readonly SavedVolume[],
): VolumePlan {
  const { name, record } = volume;
  const volumes: PlacedVolume[] = [];
  const omissions: Omission[] = [];
  for (const part of parts) {
    const node = newNodeOf(nodes, part.nodeId);
    if (node === undefined)
      throw failedPrecondition(`the backup has volume ${name} of a node that it does not know`);
    const first = volumes.find(({ nodeId }) => nodeId === node.id);
    const identity = identityOf(restoring, part, node);
    if (first === undefined) volumes.push({ part, nodeId: node.id, identity });
    else {
      const reason = `${nodeName(node)} gets the one of ${first.part.nodeName}; it stays in ${restoring.restore.from}/${part.path}`;
      omissions.push({ what: `volume ${name} of ${part.nodeName}`, reason });
    }
  }
  const warnings = parts.some(({ during }) => during === 'run')
    ? [
        `volume ${name} was copied while its services ran, so a database in it may be damaged${ownSettingsOf(restoring.saved, name)?.before ? '; it also has what its command wrote' : ''}`,
      ]
    : [];
  const bound = volumes.find(({ part }) => part.isBound);
  const [first] = parts;
  if (
    bound === undefined &&
    first !== undefined &&
    omissions.length > 0 &&
    isOfSlot(volume) &&
    nodeVolumesNamed(restoring.saved, name).length === 0
  ) {
    const spec = record?.spec ?? specOfVolume(name, volume.services[0]);
    const doubt = `no task used volume ${name}, so any of its folders may be its data; its task waits for skep volume adopt ${name} --node NODE`;
    const records = [lostRecord(restoring.saved, newVolume(0, spec, first.nodeId))];
    return { volumes, records, omissions, warnings: [...warnings, doubt] };
  }
  if (record === undefined || bound === undefined)
    return { volumes, records: unboundRecords(volume), omissions, warnings };
  const place = { identity: bound.identity, ...(record.lineage && { lineage: record.lineage }) };
  return {
    volumes,
    records: [{ ...newVolume(0, record.spec, bound.nodeId), ...place }],
    omissions,
    warnings,
  };
}

/** A task on a node that lacks the options of a share would get an empty folder. */
function requireOnAllNodes({ view, restore }: Restoring, volume: MountedVolume): void {
  const { name, hasOptions, holders } = volume;
  if (hasOptions || holders.length === 0 || !isElsewhere(volume) || boundNodeOf(volume) !== '') return;
  if (restore.choices.emptyVolumes.includes(name)) return;
  const prepared = holdersOf(view, name);
  const others = [...view.nodes.values()].filter(
    (node) => node.spec.availability === 'active' && !prepared.includes(node),
  );
  if (others.length === 0) return;
  throw failedPrecondition(
    `node ${shortList(others.map(nodeName))} lacks volume ${name}, which was on other storage`,
    {
      help: `create it there too, or accept an empty one there with --empty ${name}`,
    },
  );
}

/** The volume of a node has no record that would let its tasks wait. */
function requireStorageFolders({ view, contents, restore }: Restoring, nodes: NodeMap, name: string): void {
  if (restore.choices.emptyVolumes.includes(name)) return;
  for (const { volume, storage, what } of contents.missing) {
    if (volume !== name || storage === undefined || storage.isBound) continue;
    const node = newNodeOf(nodes, storage.nodeId);
    if (holdersOf(view, name).some(({ id }) => node === undefined || id === node.id)) continue;
    throw failedPrecondition(`the backup lacks ${what}, which had its storage and would start empty`, {
      help: `first run skep volume create ${name} with its options on ${node ? nodeName(node) : 'its new node'}, or accept an empty one with --empty ${name}`,
    });
  }
}

/** A folder that a service has used, but that is not the one in the backup, may have been given up long before. */
function requireSavedFolder(
  restoring: Restoring,
  { name, record }: MountedVolume,
  parts: readonly SavedVolume[],
): void {
  if (record?.identity === undefined || restoring.restore.choices.emptyVolumes.includes(name)) return;
  const other = existingPlaces(restoring, name).find((node) => {
    const identity = identityOn(node, name);
    if (identity === undefined || identity === record.identity || mayBeShared(node, name)) return false;
    return !parts.some((part) => part.isBound && identity.endsWith(copyMarkOf(part, node.id)));
  });
  if (other === undefined) return;
  const host = nodeName(other);
  const choose = restoring.view.volumes.get(name)?.nodeId ? 'adopt' : 'create';
  throw failedPrecondition(
    `volume ${name} on ${host} is not the folder that its services had at the time of the backup, and may be older`,
    {
      help: `first choose the folder to keep with skep volume ${choose} ${name} --node NODE, or delete this one with skep volume rm ${name} --node ${host}`,
    },
  );
}

function helpForExisting({ view }: Restoring, name: string, places: readonly Node[]): string {
  const users = createMountLookup(view)(name).map(({ spec }) => spec.name);
  if (users.length > 0)
    return `it has the data of ${shortList(users)}; add --keep-volumes, which still restores the volumes that are missing`;
  const remove = `skep volume rm ${name}${places.length > 1 ? ' --node NODE for each' : ''}`;
  return `to get the data of the backup, first run ${remove}; to keep the present data, add --keep-volumes`;
}

function planVolume(
  restoring: Restoring,
  nodes: NodeMap,
  volume: MountedVolume,
  saved: readonly SavedVolume[],
): VolumePlan {
  const { name } = volume;
  const { emptyVolumes, keepsVolumes } = restoring.restore.choices;
  const parts = byUse(restoring, nodes, volume, saved);
  const hasData = boundNodeOf(volume) === '' ? parts.length > 0 : parts.some(({ isBound }) => isBound);
  requireStorageFolders(restoring, nodes, name);
  const places = existingPlaces(restoring, name);
  if (places.length > 0) {
    const place = shortList(places.map(nodeName).sort());
    if (hasData && !keepsVolumes) {
      throw failedPrecondition(
        `the swarm already has a volume ${name}, on ${place}, which a restore does not replace`,
        { help: helpForExisting(restoring, name, places) },
      );
    }
    if (!hasData) requireOnAllNodes(restoring, volume);
    const stored = restoring.view.volumes.get(name);
    const isKnown = stored !== undefined && whyLost(restoring.view, stored) === undefined;
    if (boundNodeOf(volume) !== '' && !(isKnown && stored.nodeId !== ''))
      requireSavedFolder(restoring, volume, parts);
    // The nodes that lack their own folder still get it.
    const isPerNode =
      boundNodeOf(volume) === '' && !(isKnown && stored.nodeId !== '') && !emptyVolumes.includes(name);
    const lacking = parts.filter(
      ({ nodeId }) => isPerNode && !places.some(({ id }) => id === newNodeOf(nodes, nodeId)?.id),
    );
    const { warnings = [], ...others } = planWithData(restoring, nodes, volume, lacking);
    return {
      ...others,
      records: isKnown ? [] : unboundRecords(volume),
      warnings: [...warnings, `volume ${name} stays as it is on ${place}`],
    };
  }
  const failed =
    hasData &&
    restoring.contents.missing.find(
      (part) => part.volume === name && (boundNodeOf(volume) === '' || part.storage !== undefined),
    );
  if (failed && !emptyVolumes.includes(name)) {
    throw failedPrecondition(`the backup lacks ${failed.what}, whose tasks would start with an empty one`, {
      help: `use a complete backup, or accept that with --empty ${name}; the other nodes still get theirs`,
    });
  }
  if (!failed && emptyVolumes.includes(name)) {
    return {
      records: unboundRecords(volume),
      omissions: [{ what: `volume ${name}`, reason: 'it starts empty' }],
    };
  }
  return hasData ? planWithData(restoring, nodes, volume, parts) : planWithoutData(restoring, volume);
}

/** Throws if a rehearsal would write to the data of the old swarm. */
function requireNoSharedWrites({ view, saved, restore }: Restoring, services: readonly Service[]): void {
  const { takesOver, allowsShares } = restore.choices;
  if (takesOver || allowsShares || view.cluster?.id === saved.cluster?.id) return;
  const shares = [...view.nodes.values()].flatMap(({ description }) => description?.sharePaths?.items ?? []);
  const isShared = (path = '') =>
    path.startsWith('/') && shares.some((share) => isWithin(path, share) || isWithin(share, path));
  const names = services
    .flatMap(({ spec }) => mountsOf(spec.task))
    .flatMap((mount) => {
      if (mount.kind === 'tmpfs' || mount.readOnly) return [];
      if (mount.kind === 'bind') return isShared(mount.source) ? mount.source : [];
      const { name = 'local', options } = mount.driver ?? {};
      const isLocal = isOnMachine(mount) || (name === 'local' && options?.type === 'tmpfs');
      return isLocal && !isShared(options?.device) ? [] : `volume ${mount.source}`;
    });
  if (names.length === 0) return;
  throw failedPrecondition(
    `services would write to ${shortList([...new Set(names)])} on other storage, which the old swarm may still use`,
    {
      help: 'if the old swarm is gone, add --take-over; to write there in a rehearsal too, add --allow-shares',
    },
  );
}

function placeImages({ view, saved, contents }: Restoring, nodes: NodeMap, services: readonly Service[]) {
  const wanted = new Map(imageParts(saved, services).map(({ id, names }) => [id, names]));
  const present = [...view.nodes.values()].flatMap(({ description }) => description?.images ?? []);
  return contents.images.flatMap((part): readonly PlacedImage[] => {
    const node = newNodeOf(nodes, part.nodeIds[0] ?? '');
    const names = wanted.get(part.id);
    if (node === undefined || names === undefined) return [];
    const isFree = (name: string) =>
      present.every(({ imageId, references }) => imageId === part.id || !references.includes(name));
    return [{ part: { ...part, names }, nodeId: node.id, names: names.filter(isFree) }];
  });
}

/** Throws if a volume would be replaced, or a service would start without its data, unless the user has chosen that. */
export function planData(asSaved: Restoring): RestoredData {
  const restoring = withBoundSlots(asSaved);
  const { view, saved, contents, restore } = restoring;
  const services = servicesToRestore(restoring);
  const mounted = mountedVolumes(saved, services);
  const byName = new Map(mounted.map((volume) => [volume.name, volume]));
  const unknown = restore.choices.emptyVolumes.find((name) => !byName.has(name));
  if (unknown !== undefined) {
    throw notFound(`no restored service mounts a volume ${unknown}`, {
      help: '--dry-run without --empty lists the volumes',
    });
  }
  requireNoSharedWrites(restoring, services);
  const partsOn = Map.groupBy(
    contents.volumes.filter(({ name }) => byName.has(name)),
    ({ nodeId }) => nodeId,
  );
  // A volume was lost with its node when the state was taken, and had data again when its turn came.
  const removed = [...partsOn.keys()]
    .filter((id) => !saved.nodes.has(id))
    .map((id) => newNode(id, { role: 'worker', availability: 'active' }, 0, ''));
  const olds = [...saved.nodes.values(), ...removed].map((node) => {
    const parts = partsOn.get(node.id) ?? [];
    const dataBytes = parts.reduce((sum, { totalBytes }) => sum + totalBytes, 0);
    const lists = parts
      .flatMap(({ name }) => byName.get(name)?.services ?? [])
      .map(({ spec }) => spec.task.placement.constraints);
    return {
      node,
      dataBytes,
      volumeNames: new Set(parts.map(({ name }) => name)),
      constraints: [...new Set(lists.flat())],
    };
  });
  const nodes = mapNodes(view, olds, restore.choices.nodes);
  const partsOf = Map.groupBy(contents.volumes, ({ name }) => name);
  const plans = mounted.map((volume) => planVolume(restoring, nodes, volume, partsOf.get(volume.name) ?? []));
  const brought = plans.flatMap((plan) => plan.volumes ?? []);
  const { volumes, warnings: ofSources } = placeSources(restoring, byName, brought);
  const parts = volumes.map(({ part }) => part);
  const images = placeImages(restoring, nodes, services);
  const takenNames = images.flatMap(({ part, names }) => part.names.filter((name) => !names.includes(name)));
  const volumesOf: Multimap<string, PlacedVolume> = new Map();
  for (const placed of volumes) {
    for (const { id } of byName.get(placed.part.name)?.services ?? []) addValue(volumesOf, id, placed);
  }
  return {
    ...{ services, mounted, nodes, images },
    volumes,
    volumesOf,
    records: plans.flatMap(({ records = [] }) => records),
    omissions: plans.flatMap(({ omissions = [] }) => omissions),
    warnings: [
      ...plans.flatMap(({ warnings = [] }) => warnings),
      ...ofSources,
      ...momentWarnings(servicesOfSeveralMoments(mounted, parts)),
      ...[...new Set(takenNames)].map(
        (name) =>
          `this swarm has another image ${name}; the restored services get theirs, but their next deploy or update --force may take the other one`,
      ),
    ],
  };
}
