import type { RegistryLogin } from '../../lib/domain/image.ts';
import type { Service } from '../../lib/domain/objects.ts';
import { imageWithoutDigest, isDigest } from '../../lib/images/image-reference.ts';
import type { StoreView } from '../store/store.ts';

/** The interval between registry lookups for a service that follows its image tag. */
export const TRACKING_PERIOD_MS = 5 * 60_000;
/** The lookups of services created together are spread over this time. */
const TRACKING_SPREAD_MS = 60_000;

/** A lookup of a tag at its registry, with the services that follow the tag. */
export interface TagLookup {
  readonly key: string;
  readonly reference: string;
  readonly login: RegistryLogin | null;
  readonly serviceIds: readonly string[];
}

/** Returns a number from 0 to 1 that depends only on the text. */
function fractionOf(text: string): number {
  let hash = 0;
  for (let at = 0; at < text.length; at++) hash = (Math.imul(hash, 31) + text.charCodeAt(at)) >>> 0;
  // The finalizer of MurmurHash3: even similar texts get very different numbers.
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return ((hash ^ (hash >>> 16)) >>> 0) / 2 ** 32;
}

function dueAtMs({ id, createdAtMs, imageTracking }: Service): number {
  const sinceMs = imageTracking?.lookedAtMs ?? createdAtMs;
  return sinceMs + TRACKING_PERIOD_MS + (fractionOf(id) - 0.5) * TRACKING_SPREAD_MS;
}

/** Returns the lookups that are due, oldest first. Services with the same tag and registry user share a lookup. */
export function dueLookups(view: StoreView, nowMs: number): readonly TagLookup[] {
  const due = [...view.services.values()]
    .filter(({ spec }) => spec.task.container.imagePolicy === 'track' && !isDigest(spec.task.container.image))
    .map((service) => ({ service, atMs: dueAtMs(service) }))
    .filter(({ atMs }) => atMs <= nowMs)
    .sort((left, right) => left.atMs - right.atMs);
  const lookups = new Map<string, TagLookup>();
  for (const { service } of due) {
    const reference = imageWithoutDigest(service.spec.task.container.image);
    const login = service.registryLogin ?? null;
    const key = JSON.stringify([reference, login?.server ?? '', login?.username ?? '']);
    const serviceIds = [...(lookups.get(key)?.serviceIds ?? []), service.id];
    lookups.set(key, { key, reference, login, serviceIds });
  }
  return [...lookups.values()];
}
