import type { RegistryLogin } from '../../lib/domain/image.ts';
import type { Service } from '../../lib/domain/objects.ts';
import { digestOf } from '../../lib/images/digest.ts';
import { lastLookupOf, trackedImages } from '../../lib/services/image-tracking.ts';
import { managersHave } from '../store/core/manager-formats.ts';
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

/** Identifies a lookup without showing its password. Some registries have one user name for all their tokens. */
export function lookupKey(reference: string, login: RegistryLogin | null): string {
  const parts = [reference, login?.server, login?.username, login?.password, login?.identityToken];
  return digestOf(new TextEncoder().encode(JSON.stringify(parts)));
}

function dueAtMs(service: Service, sidecar: string | undefined): number {
  const sinceMs = lastLookupOf(service, sidecar)?.lookedAtMs ?? service.createdAtMs;
  return sinceMs + TRACKING_PERIOD_MS + (fractionOf(service.id) - 0.5) * TRACKING_SPREAD_MS;
}

/** Returns the lookups that are due, oldest first. Services with the same tag and login share a lookup. */
export function dueLookups(view: StoreView, nowMs: number): readonly TagLookup[] {
  // Managers with an earlier format cannot store the lookups of sidecars.
  const tracksSidecars = managersHave(view, 'sidecarTracking');
  const due = [...view.services.values()]
    .flatMap((service) =>
      trackedImages(service.spec)
        .filter(({ sidecar }) => sidecar === undefined || tracksSidecars)
        .map(({ sidecar, reference }) => ({ service, reference, atMs: dueAtMs(service, sidecar) })),
    )
    .filter(({ atMs }) => atMs <= nowMs)
    .sort((left, right) => left.atMs - right.atMs);
  const lookups = new Map<string, TagLookup>();
  for (const { service, reference } of due) {
    const login = service.registryLogin ?? null;
    const key = lookupKey(reference, login);
    const serviceIds = [...new Set(lookups.get(key)?.serviceIds).add(service.id)];
    lookups.set(key, { key, reference, login, serviceIds });
  }
  return [...lookups.values()];
}
