import { imageVolumeTargets, temporaryTargets } from '../containers/anonymous-volumes.ts';
import type { ContainerSpec } from '../domain/container-spec.ts';
import type { Node, NodeImage, ServiceSpec, TaskSpec } from '../domain/objects.ts';
import { tryOr } from '../errors.ts';
import { formatReference, parseReference } from '../images/image-reference.ts';
import { normalizePath } from '../text/normalize-path.ts';
import { isJob } from './service-mode.ts';
import { containersOf } from './sidecars.ts';

/** Returns a test for the image that a container runs: by its pinned ID or digest, or else by its name. */
export function imageTest({ image, imageId }: ContainerSpec): (candidate: NodeImage) => boolean {
  if (imageId !== undefined) return (candidate) => candidate.imageId === imageId;
  const digest = image.split('@')[1];
  if (digest !== undefined) return ({ digests }) => digests.some((text) => text.endsWith(`@${digest}`));
  const name = tryOr(() => formatReference(parseReference(image)), image);
  return ({ references }) => references.includes(name);
}

function declaredVolumes(nodes: readonly Node[], container: ContainerSpec): readonly string[] {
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

/** Returns a warning for each VOLUME of an image that no mount keeps. A mount at the path itself is a choice. */
function unkeptWarnings(nodes: readonly Node[], container: ContainerSpec): readonly string[] {
  const { mounts } = container;
  const volumes = declaredVolumes(nodes, container);
  return temporaryTargets(mounts, { volumes }).map((path) => {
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
  return [...new Set(lasting.flatMap((container) => unkeptWarnings(nodes, container)))];
}
