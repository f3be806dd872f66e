import type { ImageTracking, Service, ServiceSpec } from '../domain/objects.ts';
import { imageWithoutDigest, isDigest } from '../images/image-reference.ts';
import { ownEntry } from '../same-data.ts';
import { containerNamed, containerNamesOf } from './sidecars.ts';

/** A container that follows the tag of its image. */
export interface TrackedImage {
  /** Undefined for the main container. */
  readonly sidecar: string | undefined;
  readonly reference: string;
}

export function trackedImages({ task }: ServiceSpec): readonly TrackedImage[] {
  return containerNamesOf(task).flatMap((sidecar) => {
    const container = containerNamed(task, sidecar);
    if (container?.imagePolicy !== 'track' || isDigest(container.image)) return [];
    return { sidecar, reference: imageWithoutDigest(container.image) };
  });
}

/** Returns the latest lookup for a sidecar, or for the main container. */
export function lastLookupOf(service: Service, sidecar: string | undefined): ImageTracking | undefined {
  return sidecar === undefined
    ? service.imageTracking
    : ownEntry(service.sidecarTracking?.lookups ?? {}, sidecar);
}

/** Returns the first tracked image whose latest lookup has failed. */
export function failedLookup(service: Service): (ImageTracking & TrackedImage) | undefined {
  for (const tracked of trackedImages(service.spec)) {
    const lookup = lastLookupOf(service, tracked.sidecar);
    if (lookup !== undefined && lookup.error !== '') return { ...lookup, ...tracked };
  }
  return undefined;
}

export function withLastLookup(
  service: Service,
  sidecar: string | undefined,
  lookup: ImageTracking,
): Service {
  if (sidecar === undefined) return { ...service, imageTracking: lookup };
  return {
    ...service,
    sidecarTracking: { lookups: { ...service.sidecarTracking?.lookups, [sidecar]: lookup } },
  };
}

/** Removes the lookups of the containers that have another image or policy in `next`. */
export function withoutStaleLookups(service: Service, next: ServiceSpec): Service {
  const { imageTracking: _main, sidecarTracking: _sidecars, ...bare } = service;
  return containerNamesOf(next.task).reduce<Service>((result, sidecar) => {
    const [before, after] = [service.spec, next].map(({ task }) => containerNamed(task, sidecar));
    const isSame = before?.image === after?.image && before?.imagePolicy === after?.imagePolicy;
    const lookup = isSame ? lastLookupOf(service, sidecar) : undefined;
    return lookup === undefined ? result : withLastLookup(result, sidecar, lookup);
  }, bare);
}
