import { hiddenPaths, imageVolumeTargets } from '../containers/anonymous-volumes.ts';
import { nodeHas } from '../domain/abilities.ts';
import type { ContainerSpec } from '../domain/container-spec.ts';
import type { Node, NodeImage, Service, ServiceSpec, TaskSpec } from '../domain/objects.ts';
import { tryOr } from '../errors.ts';
import { formatReference, parseReference } from '../images/image-reference.ts';
import { lastName, normalizePath } from '../text/normalize-path.ts';
import { isJob } from './service-mode.ts';
import { containersOf } from './sidecars.ts';
import { slotsMounting, taskVolumes } from './task-volumes.ts';

/** Returns a test for the image that a container runs: by its pinned ID or digest, or else by its name. */
export function imageTest({ image, imageId }: ContainerSpec): (candidate: NodeImage) => boolean {
  if (imageId !== undefined) return (candidate) => candidate.imageId === imageId;
  const digest = image.split('@')[1];
  if (digest !== undefined) return ({ digests }) => digests.some((text) => text.endsWith(`@${digest}`));
  const name = tryOr(() => formatReference(parseReference(image)), image);
  return ({ references }) => references.includes(name);
}

export function declaredVolumes(nodes: readonly Node[], container: ContainerSpec): readonly string[] {
  const isImage = imageTest(container);
  return nodes.flatMap(({ description }) => description?.images.find(isImage)?.volumes ?? []);
}

/** Reports whether a task on this node writes to a bind mount or a volume, also to one that its image declares. */
export function hasWritableMount(node: Node, task: TaskSpec): boolean {
  return containersOf(task).some(
    (container) =>
      container.mounts.some(({ kind, readOnly }) => kind !== 'tmpfs' && !readOnly) ||
      imageVolumeTargets(container.mounts, { volumes: declaredVolumes([node], container) }).length > 0,
  );
}

/** Reports whether all nodes keep a VOLUME below a mount in that mount, or else fail its backups. */
export function keepInnerFolders(nodes: Iterable<Node>): boolean {
  return [...nodes].every((node) => nodeHas(node, 'innerFolders'));
}

/**
 * Returns a warning for each VOLUME of an image that is below a named volume or a bind mount, or only below
 * `volumeName`. Images that no node has yet cause no warnings.
 */
export function hiddenVolumeWarnings(
  nodes: Iterable<Node>,
  task: TaskSpec,
  volumeName?: string,
): readonly string[] {
  const allNodes = [...nodes];
  return containersOf(task)
    .filter(({ mounts }) => mounts.length > 0)
    .flatMap((container) => hiddenPaths(container.mounts, { volumes: declaredVolumes(allNodes, container) }))
    .filter(({ volume }) => volumeName === undefined || volume === volumeName)
    .map(({ path, volume }) => {
      const source = `${volume && `${volume}_`}${lastName(path).replaceAll(/[^\w.-]/g, '_')}`;
      const mount = volume ? `volume ${volume}` : 'the bind mount';
      if (keepInnerFolders(allNodes))
        return `the image has VOLUME ${path} below ${mount}: if the image itself has files there, each task starts with those, and its changes stay outside of ${mount}`;
      return `the files in ${path} are not in ${mount}, because the image has VOLUME ${path}: they are not backed up or moved, and each task starts without them. Save them with skep cp, then mount a volume there: source=${source},target=${path}`;
    });
}

/** Continues a sentence about the files that a task has written to such paths. */
export const WHY_OUTSIDE =
  'the image has a VOLUME there. If the task is from before 0.5.0, replace it with skep service update --force; otherwise mount a named volume at that path, or one without a name if the files are temporary';

/** Returns a warning for each VOLUME of an image that is in no named volume at all. A mount at the path itself is a choice. */
function unkeptWarnings(nodes: readonly Node[], container: ContainerSpec): readonly string[] {
  const { mounts } = container;
  const volumes = declaredVolumes(nodes, container);
  const hidden = hiddenPaths(mounts, { volumes }).map(({ path }) => path);
  return imageVolumeTargets(mounts, { volumes })
    .filter((path) => !hidden.includes(path))
    .map((path) => {
      const inner = mounts.find(
        ({ kind, target, readOnly }) =>
          kind !== 'tmpfs' && !readOnly && normalizePath(target).startsWith(`${path}/`),
      );
      const files = inner === undefined ? 'its files' : `its files outside of ${inner.target}`;
      return `the image has VOLUME ${path}, and ${files} are deleted with each task; to keep them, mount a named volume there, or say that they are temporary with a volume without a name: target=${path}`;
    });
}

/** Returns the warnings about all data of a service that lies outside of its named volumes. */
export function imageVolumeWarnings(nodes: readonly Node[], spec: ServiceSpec): readonly string[] {
  // A job that uses the image of a database as its client keeps nothing.
  const lasting = isJob(spec.mode) ? [] : containersOf(spec.task);
  return [
    ...hiddenVolumeWarnings(nodes, spec.task),
    ...new Set(lasting.flatMap((container) => unkeptWarnings(nodes, container))),
  ];
}

/** Returns the warnings about the files that a backup of this volume lacks. */
export function hiddenInVolume(
  cluster: { readonly nodes: ReadonlyMap<string, Node>; readonly services: ReadonlyMap<string, Service> },
  volumeName: string,
): readonly string[] {
  if (keepInnerFolders(cluster.nodes.values())) return [];
  const warnings = [...cluster.services.values()].flatMap((service) =>
    slotsMounting(service, volumeName)
      .slice(0, 1)
      .flatMap(taskVolumes)
      .filter(({ name }) => name === volumeName)
      .flatMap(({ mount }) => hiddenVolumeWarnings(cluster.nodes.values(), service.spec.task, mount.source)),
  );
  return [...new Set(warnings)];
}
