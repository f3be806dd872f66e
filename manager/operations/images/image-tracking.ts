import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import type { Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { knownPlatforms } from '../../../lib/services/image-platforms.ts';
import { containersOf } from '../../../lib/services/sidecars.ts';
import { commit } from '../../api/control-api.ts';
import { dueLookups, type TagLookup, TRACKING_PERIOD_MS } from '../../images/tracking.ts';
import { platformsIn, trackImageRule } from '../../rules/images/image-pinning.ts';
import {
  type FoundPlatforms,
  isFromRegistry,
  placesByPlatform,
  reportedPlatforms,
  withPlatforms,
} from '../../rules/images/platform-rules.ts';
import type { StoreView } from '../../store/store.ts';
import { type RunnerOptions, startRunner } from '../runner.ts';
import type { ImageResolver } from './registry-answers.ts';

/** How often the leader checks which tags need to be resolved again. */
const CHECK_PERIOD_MS = 15_000;
const MAX_CONCURRENT_LOOKUPS = 4;

export interface TrackingDependencies extends RunnerOptions {
  readonly resolve: ImageResolver;
}

/**
 * Updates services with the image policy `track` when their tag points to a new image. Runs on the leader. Returns a
 * function that stops the tracking.
 */
export function startImageTracking(dependencies: TrackingDependencies): () => void {
  const learning = startLearningPlatforms(dependencies);
  const correcting = startCorrectingPlatforms(dependencies);
  const tracking = startRunner(dependencies, {
    failure: 'Cannot store the digest that a registry returned for a tag.',
    kinds: [],
    periodMs: CHECK_PERIOD_MS,
    limit: MAX_CONCURRENT_LOOKUPS,
    retryMs: CHECK_PERIOD_MS,
    pending: (view, nowMs) =>
      dueLookups(view, nowMs).map((lookup) => ({
        id: lookup.key,
        fields: { reference: lookup.reference },
        run: (signal) => lookUp(dependencies, lookup, signal),
      })),
  });
  return () => {
    tracking.close();
    learning.close();
    correcting.close();
  };
}

function lacksPlatforms(service: Service): readonly ContainerSpec[] {
  return containersOf(service.spec.task).filter(
    (container) => knownPlatforms(service, container) === undefined,
  );
}

/** Finds the platforms that a deploy did not record: it was before the upgrade, or the registry was away. */
function startLearningPlatforms(dependencies: TrackingDependencies) {
  const nextTryAtMs = new WeakMap<ServiceSpec, number>();
  const canLearn = (view: StoreView, service: Service): boolean =>
    lacksPlatforms(service).some(
      (container) => isFromRegistry(container) || reportedPlatforms(view, container) !== undefined,
    );
  return startRunner(dependencies, {
    failure: 'Cannot store the platforms of an image.',
    kinds: [],
    periodMs: CHECK_PERIOD_MS,
    limit: MAX_CONCURRENT_LOOKUPS,
    retryMs: CHECK_PERIOD_MS,
    pending: (view) =>
      (placesByPlatform(view) ? [...view.services.values()] : [])
        .filter((service) => canLearn(view, service))
        .map((service) => ({
          id: service.id,
          fields: { service: service.spec.name },
          dueAtMs: nextTryAtMs.get(service.spec) ?? 0,
          run: (signal) => {
            nextTryAtMs.set(service.spec, dependencies.clock.nowMs() + TRACKING_PERIOD_MS);
            return learnPlatforms(dependencies, service, signal);
          },
        })),
  });
}

async function learnPlatforms(
  { store, resolve }: TrackingDependencies,
  service: Service,
  signal: AbortSignal,
): Promise<void> {
  const references = lacksPlatforms(service)
    .filter(isFromRegistry)
    .map(({ image }) => image);
  const login = service.registryLogin ?? null;
  const found = platformsIn(await Promise.all(references.map((image) => resolve(image, login, signal))));
  if (!signal.aborted) await storePlatforms(store, service, found);
}

/** Follows what nodes find out about images, and which platforms the nodes have. */
function startCorrectingPlatforms(dependencies: TrackingDependencies) {
  return startRunner(dependencies, {
    failure: 'Cannot store the platforms of an image.',
    kinds: [],
    periodMs: CHECK_PERIOD_MS,
    retryMs: CHECK_PERIOD_MS,
    pending: (view) =>
      [...view.services.values()]
        .filter((service) => service.imagePlatforms !== undefined && withPlatforms(view, service) !== service)
        .map((service) => ({
          id: service.id,
          fields: { service: service.spec.name },
          run: () => storePlatforms(dependencies.store, service),
        })),
  });
}

async function storePlatforms(
  store: TrackingDependencies['store'],
  service: Service,
  found?: FoundPlatforms,
): Promise<void> {
  await store.update((view) => {
    const current = view.services.get(service.id);
    const next = current && withPlatforms(view, current, found);
    return next === undefined || next === current ? [] : [{ kind: 'put', object: next }];
  });
}

async function lookUp(
  { store, resolve, clock, log }: TrackingDependencies,
  { reference, login, serviceIds }: TagLookup,
  signal: AbortSignal,
): Promise<void> {
  const answer = await resolve(reference, login, signal);
  if (signal.aborted) return;
  for (const serviceId of serviceIds) {
    const { isUpdated } = await commit(store, (view) =>
      trackImageRule(view, { nowMs: clock.nowMs() }, serviceId, answer),
    );
    if (isUpdated) log('info', 'A service follows its tag to another image.', { serviceId, reference });
  }
}
