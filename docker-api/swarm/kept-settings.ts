import type { ServiceSpec } from '../../lib/domain/objects.ts';
import { formatReference, parseReferenceOrNull } from '../../lib/images/image-reference.ts';
import { isSameData } from '../../lib/same-data.ts';
import { mainContainerOf } from '../../lib/services/sidecars.ts';
import { asUnfinished, withContainer, withKeptParts } from '../../lib/specification/kept-parts.ts';

/** A client sends no digest if the registry is away. Nodes could not find a loaded copy of its image by the tag. */
function withLoadedImage(current: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const { image, imageId } = mainContainerOf(current.task);
  const wanted = parseReferenceOrNull(mainContainerOf(spec.task).image);
  if (imageId === undefined || wanted === null || !image.startsWith(`${formatReference(wanted)}@`))
    return spec;
  return withContainer(spec, { image, imageId });
}

/** Returns what a job does, in a form that does not depend on the client. */
function workOf({ task }: ServiceSpec, imageId: string | undefined): unknown {
  const { image, command, args, env, secrets, configs } = mainContainerOf(task);
  const files = [secrets, configs].map((references) => references?.items.map(({ name }) => name).sort());
  // The ID of a local image stands in for its digest.
  return [parseReferenceOrNull(image.replace(`@${imageId}`, '')), command, args, env.toSorted(), files];
}

/** Keeps what `docker stack deploy` must not undo, although its file does not have it. */
export function withKeptSettings(current: ServiceSpec, requested: ServiceSpec): ServiceSpec {
  const spec = withLoadedImage(current, requested);
  const { imageId } = mainContainerOf(current.task);
  const isSameWork = isSameData(workOf(current, imageId), workOf(spec, imageId));
  return withKeptParts(isSameWork ? current : asUnfinished(current), spec);
}
