import { isContainerVolumeName } from '../../lib/containers/anonymous-volumes.ts';
import type { ContainerSpec, Mount } from '../../lib/domain/container-spec.ts';
import type { LocalContainerSpec } from '../../lib/domain/local-container.ts';
import { failedPrecondition, invalidArgument, SkepError } from '../../lib/errors.ts';
import { shortId } from '../../lib/identifiers.ts';
import { makeUpName } from '../../lib/made-up-name.ts';
import { version1Warnings } from '../../lib/services/version-1-settings.ts';
import { hexOf } from '../../lib/text/units.ts';
import {
  refusePortLabels,
  requireContainerName,
  splitVolumesFrom,
  validateLocalContainer,
} from '../../lib/validation/local-container.ts';
import { logOptionWarnings } from '../../lib/validation/local-log-options.ts';
import { localOperatingSystem } from '../../platform/operating-system.ts';
import { argvOf } from '../launch/request/container-request.ts';
import { CONTAINER_ID_BYTES, type JoinedNetwork, newContainer } from './core/container-record.ts';
import {
  hasOwnAddress,
  isOnBridge,
  isOnMacvlan,
  networksOfSpec,
  requireCompatible,
} from './core/joined-networks.ts';
import { findOnNode } from './find-container.ts';
import {
  addRecord,
  holdVolumes,
  type LocalContext,
  newRecord,
  subjectOf,
  volumesOf,
} from './local-context.ts';

/** Maximum number of standalone containers on a node, running or ended. */
export const MAX_LOCAL_CONTAINERS = 4_096;

/** Reports whether a container of this node has or is about to get the name. */
export function nameIsTaken({ records, reservedNames }: LocalContext, name: string): boolean {
  return reservedNames.has(name) || [...records.values()].some(({ stored }) => stored.spec.name === name);
}

export function requireFreeName(context: LocalContext, name: string): void {
  requireContainerName(name);
  if (!nameIsTaken(context, name)) return;
  const holder = [...context.records.values()].find(({ stored }) => stored.spec.name === name);
  const id = holder === undefined ? '' : ` (${shortId(holder.stored.id)})`;
  throw new SkepError('ALREADY_EXISTS', `the name ${name} is in use by another container of this node${id}`, {
    help: 'remove or rename that container, or choose another name',
  });
}

function requireOtherContainers(context: LocalContext, { network, links = [] }: LocalContainerSpec): void {
  // The other container must exist; the start checks that it is running.
  if (network.startsWith('container:')) findOnNode(context, network.slice('container:'.length));
  // In named networks, the target of a link may be created later.
  if (isOnBridge({ network })) for (const link of links) findOnNode(context, link.split(':', 1)[0] ?? '');
}

function warningsOf(spec: LocalContainerSpec, joined: readonly JoinedNetwork[]): readonly string[] {
  const publishesPorts = spec.ports.length > 0 || spec.publishAll;
  const canPublish = hasOwnAddress(spec) && !isOnMacvlan({ joined });
  if (!publishesPorts || canPublish) return [];
  return [`published ports are ignored: the container uses network ${spec.network}`];
}

async function nodeWarnings({ container }: LocalContainerSpec): Promise<readonly string[]> {
  const warnings = version1Warnings(container);
  return warnings.length > 0 && (await localOperatingSystem()).cgroupVersion === '2' ? warnings : [];
}

/** With the `host` network, the host name defaults to that of the node, as in Docker. */
function hostnameOn(
  context: LocalContext,
  { network, container }: LocalContainerSpec,
): Partial<ContainerSpec> {
  const isNamed = container.hostname !== undefined || container.utsMode !== undefined;
  return network !== 'host' || isNamed ? {} : { hostname: context.facts.hostname };
}

/** Returns the program of a container that drops the entrypoint of its image. Throws if nothing is left to run. */
function commandOf(
  { dropsEntrypoint, container }: LocalContainerSpec,
  imageCommand: readonly string[],
): Partial<ContainerSpec> {
  if (dropsEntrypoint !== true || container.command.length > 0) return {};
  const command = container.args.length > 0 ? container.args : imageCommand;
  if (command.length > 0) return { command, args: [] };
  throw invalidArgument(
    `no command specified: the entrypoint is empty, and image ${container.image} has no CMD`,
    {
      help: 'add a command',
    },
  );
}

/** Creates a container without starting it, and validates as much as is possible before the start. */
export async function createContainer(
  context: LocalContext,
  spec: LocalContainerSpec,
): Promise<{ readonly id: string; readonly warnings: readonly string[] }> {
  validateLocalContainer(spec);
  refusePortLabels(spec);
  requireOtherContainers(context, spec);
  if (context.records.size + context.reservedNames.size >= MAX_LOCAL_CONTAINERS) {
    throw new SkepError(
      'RESOURCE_EXHAUSTED',
      `this node has reached its limit of ${MAX_LOCAL_CONTAINERS} containers`,
      { help: 'remove ended containers with skep container prune' },
    );
  }
  const joined = networksOfSpec(spec, context.networks.find);
  requireCompatible(spec, joined);
  const isTaken = (candidate: string) => nameIsTaken(context, candidate);
  const name = spec.name === '' ? makeUpName(context.random.fraction, isTaken) : spec.name;
  requireFreeName(context, name);
  const { container } = withVolumesFrom(context, spec);
  const image = context.images.resolve(container.imageId ?? container.image);
  const imageId = image.image.id;
  const keptVolumes = keptVolumesOf(context, spec);
  const stored = newContainer({
    id: hexOf(context.random.bytes(CONTAINER_ID_BYTES)),
    spec: {
      ...spec,
      name,
      container: {
        ...container,
        ...hostnameOn(context, spec),
        ...commandOf(spec, image.image.config.cmd),
        imageId,
      },
    },
    imageId,
    createdAtMs: context.clock.nowMs(),
    seenBy: context.keeperInstance(),
    joined,
    ...(keptVolumes.length === 0 ? {} : { keptVolumes }),
  });
  // Throws if neither the image nor the user specifies a command.
  argvOf(subjectOf(stored), image);
  const record = newRecord(stored, undefined);
  context.reservedNames.add(name);
  try {
    // An `autoRemove` container need not survive a crash. Any other must be on disk before the user gets its ID.
    await context.files.save(stored, { durably: !spec.autoRemove });
    if (volumesOf(context, stored).length > 0) await holdVolumes(context, record, image.layerFolders);
  } catch (thrown) {
    await context.volumes.releaseAndPrune(stored.id, keptVolumes);
    await context.files.discard(stored.id);
    throw thrown;
  } finally {
    context.reservedNames.delete(name);
  }
  addRecord(context, record);
  return {
    id: stored.id,
    warnings: [
      ...warningsOf(spec, joined),
      ...logOptionWarnings(container.logDriver),
      ...(await nodeWarnings(spec)),
    ],
  };
}

/** Returns the anonymous volumes that a container mounts by name, itself or through --volumes-from. */
function keptVolumesOf(
  context: LocalContext,
  { container, volumesFrom = [] }: LocalContainerSpec,
): readonly string[] {
  const named = container.mounts.flatMap((mount) => (mount.kind === 'volume' ? mount.source : []));
  const shared = volumesFrom.flatMap((text) => {
    const found = findOnNode(context, splitVolumesFrom(text).reference);
    return found.kind === 'task' ? [] : (found.record.stored.keptVolumes ?? []);
  });
  return [...new Set([...named.filter(isContainerVolumeName), ...shared])];
}

/** Returns the mounts of another container, with the names of its volumes. */
function mountsOf(context: LocalContext, reference: string): readonly Mount[] {
  const found = findOnNode(context, reference);
  if (found.kind === 'task') {
    throw failedPrecondition(`cannot use the volumes of ${found.name}: it belongs to a service`, {
      help: 'add the volumes with --volume',
    });
  }
  const { stored } = found.record;
  const mountsByTarget = new Map(stored.spec.container.mounts.map((mount) => [mount.target, mount]));
  const volumes = volumesOf(context, stored).map(({ name, target }): Mount => {
    const mount = mountsByTarget.get(target);
    const subpath = mount?.kind === 'volume' && mount.subpath !== undefined ? { subpath: mount.subpath } : {};
    return { kind: 'volume', source: name, target, readOnly: mount?.readOnly ?? false, ...subpath };
  });
  return [...stored.spec.container.mounts.filter(({ kind }) => kind === 'bind'), ...volumes];
}

/** Adds the mounts of other containers. For the same target, the container's own mount wins, then the last one. */
function withVolumesFrom(context: LocalContext, spec: LocalContainerSpec): LocalContainerSpec {
  const { volumesFrom = [], container } = spec;
  if (volumesFrom.length === 0) return spec;
  const mounts = new Map<string, Mount>();
  for (const text of volumesFrom) {
    const { reference, readOnly } = splitVolumesFrom(text);
    for (const mount of mountsOf(context, reference))
      mounts.set(mount.target, readOnly ? { ...mount, readOnly } : mount);
  }
  for (const mount of container.mounts) mounts.set(mount.target, mount);
  return { ...spec, container: { ...container, mounts: [...mounts.values()] } };
}
