// What a backup of the swarm contains, and what it lacks.

import { volumePath } from '../../../../lib/backups/snapshots.ts';
import { nodeName } from '../../../../lib/cluster/nodes.ts';
import { hiddenPaths, imageVolumeTargets } from '../../../../lib/containers/anonymous-volumes.ts';
import { MAX_REPORTED_VOLUMES } from '../../../../lib/defaults.ts';
import { nodeHas } from '../../../../lib/domain/abilities.ts';
import type { ContainerSpec } from '../../../../lib/domain/container-spec.ts';
import type {
  BackupSpec,
  Node,
  NodeImage,
  Service,
  SwarmBackupSpec,
  Volume,
} from '../../../../lib/domain/objects.ts';
import { isDigest } from '../../../../lib/images/image-reference.ts';
import { ownEntry } from '../../../../lib/same-data.ts';
import { isCommandJob } from '../../../../lib/services/deploy-commands.ts';
import { imageTest, keepInnerFolders } from '../../../../lib/services/hidden-volumes.ts';
import { specBefore } from '../../../../lib/services/previous-version.ts';
import { mayServePrevious } from '../../../../lib/services/release.ts';
import { isPerNode } from '../../../../lib/services/service-mode.ts';
import { containersOf, mountsOf } from '../../../../lib/services/sidecars.ts';
import { ownVolumes, slotsMounting } from '../../../../lib/services/task-volumes.ts';
import {
  folderVolumeNames,
  hasVolumeTemplates,
  isCopyName,
  isFolderMount,
  isOnMachine,
  mayMount,
  mayName,
  namedMounts,
  volumeMounts,
} from '../../../../lib/services/volume-mounts.ts';
import { SNAPSHOT_LABEL } from '../../../../lib/text/labels.ts';
import type { Omission, SwarmCoverage } from '../../../../proto/backup-messages.ts';
import { hasUsedKeyOfSwarm, lastGoodOf } from '../../../rules/swarm/recovery.ts';
import { isOnStorage, mayBeShared } from '../../../rules/volumes/volume-places.ts';
import type { ObjectTables } from '../../../store/core/indexes.ts';

/** A volume that services mount. */
export interface MountedVolume {
  readonly name: string;
  readonly services: readonly Service[];
  /** True if the mounts say on which other storage it is. */
  readonly hasOptions: boolean;
  /** True if tasks mount it that do not stay on the bound node, such as those of a global service. */
  readonly isMountedAnywhere: boolean;
  readonly record: Volume | undefined;
  readonly holders: readonly Node[];
}

/** One folder of a volume. */
export interface VolumePart {
  readonly name: string;
  readonly nodeId: string;
  readonly nodeName: string;
  /** False if the managers have not bound the volume to this node, and other nodes may have their own. */
  readonly isBound: boolean;
  readonly path: string;
  readonly during: BackupSpec['during'];
}

export interface ImagePart {
  readonly id: string;
  /** The names that services use, if the image still has them. */
  readonly names: readonly string[];
  readonly nodeIds: readonly string[];
  readonly totalBytes: number;
}

export function servicesOfUsers({ services }: Pick<ObjectTables, 'services'>): readonly Service[] {
  return [...services.values()].filter((service) => !isCommandJob(service));
}

function holdersByName({ nodes }: ObjectTables): ReadonlyMap<string, readonly Node[]> {
  const held = [...nodes.values()].flatMap((node) =>
    (node.description?.volumes ?? []).map((name) => ({ name, node })),
  );
  return new Map(
    [...Map.groupBy(held, ({ name }) => name)].map(([name, all]) => [name, all.map(({ node }) => node)]),
  );
}

/** Until an update has succeeded, a rollback or a restore can return to the previous version and its volumes. */
function versionsOf(service: Service): readonly Service[] {
  return mayServePrevious(service) ? [service, { ...service, spec: specBefore(service) }] : [service];
}

export function mountedVolumes(tables: ObjectTables, services: readonly Service[]): readonly MountedVolume[] {
  const holders = holdersByName(tables);
  const known = [...new Set([...holders.keys(), ...tables.volumes.keys()])];
  const uses = services.flatMap(versionsOf).flatMap((service) => {
    const { spec } = service;
    const named = new Set(volumeMounts(spec.task).map(({ source }) => source));
    const folders = folderVolumeNames(spec.task);
    const matching = (hasVolumeTemplates(spec.task) ? known : []).flatMap((name) => {
      if (named.has(name) || isCopyName(name)) return [];
      const hasSlot = slotsMounting(service, name).length > 0;
      if (!hasSlot && !(holders.has(name) && mayMount(spec, name))) return [];
      const isFollowed = hasSlot && !isPerNode(spec.mode) && tables.volumes.get(name)?.bindsSlots === true;
      return { name, service, hasOptions: false, isAnywhere: !isFollowed };
    });
    return [
      ...[...named].map((name) => ({
        name,
        service,
        hasOptions: !folders.includes(name),
        isAnywhere: isPerNode(spec.mode),
      })),
      ...matching,
    ];
  });
  return [...Map.groupBy(uses, ({ name }) => name)]
    .sort(([left], [right]) => (left < right ? -1 : 1))
    .map(([name, all]) => ({
      name,
      services: [...Map.groupBy(all, ({ service }) => service.id).values()].flatMap(
        ([newest]) => newest?.service ?? [],
      ),
      hasOptions: all.every(({ hasOptions }) => hasOptions),
      isMountedAnywhere: all.some(({ isAnywhere }) => isAnywhere),
      record: tables.volumes.get(name),
      holders: holders.get(name) ?? [],
    }));
}

/** Returns the node to which the managers have bound the volume; empty if there is none. */
export function boundNodeOf({ record }: Pick<MountedVolume, 'record'>): string {
  return record?.spec.scope === 'one-node' ? record.nodeId : '';
}

/** Reports whether a template gives the volume to one replica, also to one that is scaled away. */
export function isOfSlot({ name, services }: Pick<MountedVolume, 'name' | 'services'>): boolean {
  return services
    .flatMap(versionsOf)
    .flatMap((service) => slotsMounting(service, name).flatMap((slot) => ownVolumes(service, slot)))
    .some((one) => one.name === name && one.naming !== 'plain');
}

export function isElsewhere({ name, hasOptions, holders }: MountedVolume): boolean {
  return holders.length === 0 ? hasOptions : holders.every((node) => isOnStorage(node, name));
}

/** Returns the mounts that may mean the volume, each with its version of a service. */
export function mountsOfVolume({ name, services }: MountedVolume) {
  return services
    .flatMap(versionsOf)
    .flatMap((service) =>
      namedMounts(service.spec.task).flatMap((mount) =>
        mayName(service.spec, mount, name) ? { service, mount } : [],
      ),
    );
}

/** Returns why a backup has no folder of a volume; undefined if it needs those on the disks of the nodes. */
function whyLeftOut(spec: SwarmBackupSpec, volume: MountedVolume): string | undefined {
  const { name, holders } = volume;
  if (isExcluded(spec, name)) return 'it is excluded';
  if (!isElsewhere(volume)) return undefined;
  const mounts = mountsOfVolume(volume).map(({ mount }) => mount);
  const isBound = boundNodeOf(volume) !== '';
  const namesPath = mounts.some((mount) => !isFolderMount(mount) && isOnMachine(mount));
  if (holders.length === 0 && isBound && namesPath) return undefined;
  if (holders.every((node) => mayBeShared(node, name))) {
    if (!namesPath) return 'it is on other storage';
    const old = holders.find((node) => !nodeHas(node, 'hostFolders'));
    return old
      ? `node ${nodeName(old)} has to be upgraded first`
      : 'it is on other storage, or a folder of the system';
  }
  const isData =
    isBound || ownEntry(spec.volumes, name) !== undefined || mounts.some(({ readOnly }) => !readOnly);
  return isData ? undefined : `services only read this folder of the node; --live ${name} copies it`;
}

/** Returns the settings of the volume's own backups that do most for a consistent copy, if any do something. */
export function ownSettingsOf(
  { backups }: Pick<ObjectTables, 'backups'>,
  name: string,
): BackupSpec | undefined {
  const all = [...backups.values()].map(({ spec }) => spec).filter(({ volume }) => volume === name);
  return all.find(({ during }) => during !== 'run') ?? all.find(({ before }) => before !== '');
}

function partsOf(tables: ObjectTables, spec: SwarmBackupSpec, volume: MountedVolume): readonly VolumePart[] {
  const { name, isMountedAnywhere, holders, record } = volume;
  const chosen = (['run', 'pause', 'stop'] as const).find((how) => how === ownEntry(spec.volumes, name));
  const during = chosen ?? ownSettingsOf(tables, name)?.during ?? 'pause';
  const boundId = boundNodeOf(volume);
  const hasOthers = boundId === '' || isMountedAnywhere;
  const others = holders
    .filter((node) => hasOthers && node.id !== boundId && !mayBeShared(node, name))
    .map(
      (node): VolumePart => ({
        ...{
          name,
          nodeId: node.id,
          nodeName: nodeName(node),
          isBound: false,
          path: volumePath(name, node.id),
        },
        // Only the services of a bound volume can be held.
        during: during === 'stop' ? 'pause' : during,
      }),
    );
  if (boundId === '') return others;
  const node = tables.nodes.get(boundId);
  const place = { nodeId: boundId, nodeName: node ? nodeName(node) : (record?.removedNodeName ?? boundId) };
  return [{ name, ...place, isBound: true, path: volumePath(name), during }, ...others];
}

function isExcluded(spec: SwarmBackupSpec, name: string): boolean {
  return ownEntry(spec.volumes, name) === 'exclude';
}

export function volumeParts(tables: ObjectTables, spec: SwarmBackupSpec): readonly VolumePart[] {
  return mountedVolumes(tables, servicesOfUsers(tables))
    .filter((volume) => whyLeftOut(spec, volume) === undefined)
    .flatMap((volume) => partsOf(tables, spec, volume));
}

/** Returns a function that tells whether a backup should have a volume, also one that no node has. */
export function createNeedCheck(tables: ObjectTables, spec: SwarmBackupSpec): (name: string) => boolean {
  const services = servicesOfUsers(tables).flatMap(versionsOf);
  return (name) => !isExcluded(spec, name) && services.some((service) => mayMount(service.spec, name));
}

/** Returns the nodes on which services may have more volumes than the node reports. Those of services come first. */
export function unreportedVolumes({ nodes }: ObjectTables): readonly Omission[] {
  return [...nodes.values()]
    .filter(({ description }) => {
      const identities = description?.volumeDetails?.identities ?? {};
      const ofServices = description?.volumes?.filter((name) => Object.hasOwn(identities, name)) ?? [];
      return ofServices.length >= MAX_REPORTED_VOLUMES;
    })
    .map((node) => ({
      what: `any further volumes on ${nodeName(node)}`,
      reason: `services have used ${MAX_REPORTED_VOLUMES} or more there, and a node reports no more; remove unused ones with skep volume prune --all`,
    }));
}

interface HeldImage {
  readonly nodeId: string;
  readonly image: NodeImage;
}

/** Returns a function that finds the image of a container on all nodes. */
function createImageLookup({ nodes }: ObjectTables): (container: ContainerSpec) => readonly HeldImage[] {
  const held = [...nodes.values()].flatMap(({ id, description }) =>
    (description?.images ?? []).map((image) => ({ nodeId: id, image })),
  );
  const byId = Map.groupBy(held, ({ image }) => image.imageId);
  const byName = new Map<string, readonly HeldImage[]>();
  return (container) => {
    const pinned = pinnedIdOf(container);
    if (pinned !== undefined) return byId.get(pinned) ?? [];
    const isImage = imageTest(container);
    const found = byName.get(container.image) ?? held.filter(({ image }) => isImage(image));
    byName.set(container.image, found);
    return found;
  };
}

/** An image that is pinned by its ID is never pulled. */
function pinnedIdOf({ image, imageId }: ContainerSpec): string | undefined {
  return imageId ?? (isDigest(image) ? image : undefined);
}

/** Returns the images that the services, or their rollbacks, cannot get from a registry. */
export function imageParts(tables: ObjectTables, services: readonly Service[]): readonly ImagePart[] {
  const find = createImageLookup(tables);
  const uses = services
    .flatMap(({ spec, previousSpec }) => [spec, ...(previousSpec === undefined ? [] : [previousSpec])])
    .flatMap(({ task }) => containersOf(task))
    .flatMap((container) => {
      const hasName = (image: NodeImage): boolean => image.localReferences.includes(container.image);
      const isPinned = pinnedIdOf(container) !== undefined;
      return find(container)
        .filter(({ image }) => isPinned || hasName(image))
        .map(({ nodeId, image }) => ({ image, nodeId, names: hasName(image) ? [container.image] : [] }));
    });
  return [...Map.groupBy(uses, ({ image }) => image.imageId)].map(([id, all]) => ({
    id,
    names: [...new Set(all.flatMap(({ names }) => names))],
    nodeIds: [...new Set(all.map(({ nodeId }) => nodeId))],
    totalBytes: all[0]?.image.sizeBytes ?? 0,
  }));
}

export function nameOfImage({ id, names }: Pick<ImagePart, 'id' | 'names'>): string {
  return names[0] ?? id.slice(0, 'sha256:'.length + 12);
}

/** Sockets, the files of the kernel and the time zone hold no data of a service. */
const MACHINE_PATH = /\.sock$|^\/(proc|sys)(\/|$)|^\/etc\/(localtime|timezone)$/;

/** Returns what the services keep outside of named volumes, and their images that no node has. */
export function serviceOmissions(tables: ObjectTables, services: readonly Service[]): readonly Omission[] {
  const find = createImageLookup(tables);
  return services.flatMap(({ spec: { name, task } }) => [
    ...mountsOf(task).flatMap((mount) =>
      mount.kind === 'bind' && !MACHINE_PATH.test(mount.source)
        ? [{ what: `${mount.source} of service ${name}`, reason: 'it is a bind mount' }]
        : [],
    ),
    ...containersOf(task).flatMap((container) => {
      const [held] = find(container);
      const declared = { volumes: held?.image.volumes ?? [] };
      const inner = keepInnerFolders(tables.nodes.values()) ? hiddenPaths(container.mounts, declared) : [];
      const anonymous = [
        ...container.mounts.flatMap((mount) =>
          mount.kind === 'volume' && mount.source === '' ? [mount.target] : [],
        ),
        ...imageVolumeTargets(container.mounts, declared).filter(
          (target) => !inner.some(({ path }) => path === target),
        ),
      ].map((path) => ({
        what: `${path} in service ${name}`,
        reason: 'it is an anonymous volume, which ends with its task',
      }));
      if (held !== undefined || pinnedIdOf(container) === undefined) return anonymous;
      return [
        ...anonymous,
        { what: `image ${container.image} of service ${name}`, reason: 'no node has it' },
      ];
    }),
  ]);
}

export function unusedVolumes(tables: ObjectTables, mounted: readonly MountedVolume[]): readonly Omission[] {
  const used = new Set(mounted.map(({ name }) => name));
  return [...holdersByName(tables).keys()]
    .filter(
      (name) =>
        !used.has(name) && !isCopyName(name) && !tables.volumes.get(name)?.spec.labels[SNAPSHOT_LABEL],
    )
    .sort()
    .map((name) => ({ what: `volume ${name}`, reason: 'no service mounts it' }));
}

function keyWarnings(tables: ObjectTables, spec: SwarmBackupSpec): readonly string[] {
  return [...tables.backups.values()].flatMap((backup) => {
    const { volume, to } = backup.spec;
    const last = lastGoodOf(backup);
    const node = last !== undefined && hasUsedKeyOfSwarm(last) ? tables.nodes.get(last.nodeId) : undefined;
    if (to !== spec.to || node?.spec.role !== 'worker') return [];
    return `worker ${nodeName(node)} has got the key of the swarm for the backups of volume ${volume} to the same storage, and could read all secrets with it; give that volume another storage`;
  });
}

export function coverageOf(tables: ObjectTables, spec: SwarmBackupSpec): SwarmCoverage {
  const services = servicesOfUsers(tables);
  const mounted = mountedVolumes(tables, services);
  const volumes = volumeParts(tables, spec).map(({ name, nodeName, during, isBound }) => ({
    ...{ name, nodeName, during },
    hasCommand: isBound && Boolean(ownSettingsOf(tables, name)?.before),
  }));
  const leftOut = mounted.flatMap((volume) => {
    const reason = whyLeftOut(spec, volume);
    return reason === undefined ? [] : { what: `volume ${volume.name}`, reason };
  });
  return {
    volumes,
    images: imageParts(tables, services).map(nameOfImage),
    omissions: [
      ...leftOut,
      ...unreportedVolumes(tables),
      ...serviceOmissions(tables, services),
      ...unusedVolumes(tables, mounted),
    ],
    warnings: keyWarnings(tables, spec),
  };
}
