import type { RegistryLogin } from '../../../lib/domain/image.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { describeError, hasCode, SkepError } from '../../../lib/errors.ts';
import { formatReference, parseReference } from '../../../lib/images/image-reference.ts';
import { basePlatforms } from '../../../lib/images/platform.ts';
import type { Clock } from '../../../lib/seams.ts';
import { containerNamed } from '../../../lib/services/sidecars.ts';
import { MS_PER_SECOND } from '../../../lib/text/units.ts';
import { MAX_SIDECARS } from '../../../lib/validation/service-spec.ts';
import { pause, rejectWhenAborted, systemClock } from '../../../platform/system-clock.ts';
import { until } from '../../../platform/until.ts';
import type {
  CreateServiceRequest,
  DeployStackRequest,
  UpdateServiceRequest,
} from '../../../proto/messages.ts';
import { inspectImage } from '../../../registry/inspect-image.ts';
import type { RegistryClient } from '../../../registry/registry-client.ts';
import { lookupKey } from '../../images/tracking.ts';
import { findService } from '../../rules/find.ts';
import type { RegistryAnswer } from '../../rules/images/image-pinning.ts';
import { isOnAnyNode } from '../../rules/images/image-pinning.ts';
import { type ImageAnswers, imageToInspect, imageToLookUp } from '../../rules/services/service-rules.ts';
import { imagesToLookUp, type StackAnswers } from '../../rules/stacks/stack-services.ts';
import type { Store } from '../../store/store.ts';

/** The longest time that a node takes to report a new image to the managers. */
const NODE_REPORT_MS = 400;

/** Asks the registry for the current digest of a reference. Never throws: a failure is returned as an answer. */
export type ImageResolver = (
  reference: string,
  login: RegistryLogin | null,
  signal?: AbortSignal,
) => Promise<RegistryAnswer>;

/** Returns the registry's answer for the image of one container; undefined when it is not needed. */
async function answerForContainer(
  store: Store,
  resolve: ImageResolver,
  request: (CreateServiceRequest | UpdateServiceRequest) & { readonly spec: ServiceSpec },
  sidecar: string | undefined,
  signal: AbortSignal,
): Promise<RegistryAnswer | undefined> {
  const { spec, registryLogin, noResolveImage } = request;
  const before = 'reference' in request ? findService(store.view(), request.reference) : undefined;
  // Wait briefly for the image to appear in the store: a node may have just received it and not reported it yet.
  const reportWait = { watch: store.watch, timeoutMs: NODE_REPORT_MS, signal };
  const imageId = containerNamed(spec.task, sidecar)?.imageId;
  if (imageId !== undefined && imageId !== containerNamed(before?.spec.task, sidecar)?.imageId)
    await until(systemClock, () => isOnAnyNode(store.view(), imageId), reportWait);
  if (noResolveImage === true) return undefined;
  const referenceToResolve = () => imageToLookUp(store.view(), spec, before, sidecar);
  await until(systemClock, () => referenceToResolve() === null, reportWait);
  const reference = referenceToResolve() ?? imageToInspect(store.view(), spec, before, sidecar);
  if (reference === null) return undefined;
  return resolve(reference, registryLogin ?? before?.registryLogin ?? null, signal);
}

/** Returns the answers of registries for the images of a service. */
export async function answersForRequest(
  store: Store,
  resolve: ImageResolver,
  request: CreateServiceRequest | UpdateServiceRequest,
  signal: AbortSignal,
): Promise<ImageAnswers> {
  const { spec } = request;
  if (spec === undefined) return {};
  const ask = (sidecar?: string) => answerForContainer(store, resolve, { ...request, spec }, sidecar, signal);
  // The validation refuses more sidecars later.
  const sidecars = spec.task?.sidecars?.items.slice(0, MAX_SIDECARS) ?? [];
  const [answer, ofSidecars] = await Promise.all([
    ask(),
    Promise.all(sidecars.map(async ({ name }) => [name, await ask(name)] as const)),
  ]);
  return { answer, sidecarAnswers: new Map(ofSidecars), statedPlatforms: request.statedPlatforms?.items };
}

export async function answersForStack(
  store: Store,
  resolve: ImageResolver,
  request: DeployStackRequest,
  signal: AbortSignal,
): Promise<StackAnswers> {
  // Wait briefly before looking up new images: a node may have just received one and not reported it yet.
  if (imagesToLookUp(store.view(), request).some(({ isRefresh }) => !isRefresh)) {
    await pause(systemClock, NODE_REPORT_MS);
  }
  const lookups = new Map<string, Promise<RegistryAnswer>>();
  const answers = imagesToLookUp(store.view(), request).map(async ({ key, reference, login }) => {
    const lookup = lookupKey(reference, login ?? null);
    const answer = lookups.get(lookup) ?? resolve(reference, login ?? null, signal);
    lookups.set(lookup, answer);
    return [key, await answer] as const;
  });
  return new Map(await Promise.all(answers));
}

export const RESOLVE_TIMEOUT_MS = 8_000;

/** Creates a resolver. It sends a login only to the registry that the login is for. */
export function createImageResolver(
  registry: Pick<RegistryClient, 'resolve'>,
  clock: Clock,
  timeoutMs = RESOLVE_TIMEOUT_MS,
): ImageResolver {
  return async (reference, login, signal) => {
    const abort = new AbortController();
    const onTimeout = () => {
      const message = `it did not answer within ${timeoutMs / MS_PER_SECOND} seconds`;
      abort.abort(new SkepError('DEADLINE_EXCEEDED', message));
    };
    const cancel = clock.schedule(timeoutMs, onTimeout);
    const end = () => abort.abort(new SkepError('CANCELLED', 'the answer is no longer needed'));
    signal?.addEventListener('abort', end);
    if (signal?.aborted === true) end();
    let hasLogin = false;
    try {
      abort.signal.throwIfAborted();
      const parsed = parseReference(reference);
      const matchingLogin = login !== null && login.server === parsed.domain ? login : null;
      hasLogin = matchingLogin !== null;
      const resolving = registry.resolve(parsed, { login: matchingLogin, signal: abort.signal });
      // Limits the user's wait even if the client ignores the signal.
      const digest = await Promise.race([resolving, rejectWhenAborted(abort.signal)]);
      return { kind: 'digest', reference, digest };
    } catch (thrown) {
      const isRefused = hasCode(thrown, 'UNAUTHENTICATED') || hasCode(thrown, 'PERMISSION_DENIED');
      const isLoginRefused = hasLogin && isRefused;
      // Docker Hub answers an unknown name like a private one.
      const isAbsent = hasCode(thrown, 'NOT_FOUND') || (isRefused && !hasLogin);
      return {
        kind: 'failed',
        reference,
        reason: describeError(thrown),
        ...(isLoginRefused && { isLoginRefused }),
        ...(isAbsent && { isAbsent }),
      };
    } finally {
      cancel();
      signal?.removeEventListener('abort', end);
    }
  };
}

const MAX_REMEMBERED_DIGESTS = 4_096;

/** Adds the platforms to the answers. It asks once for each digest, because registries count that as a pull. */
export function withPlatformLookup(
  resolve: ImageResolver,
  registry: Pick<RegistryClient, 'manifest' | 'blob'>,
): ImageResolver {
  const remembered = new Map<string, readonly string[]>();
  return async (reference, login, signal) => {
    const answer = await resolve(reference, login, signal);
    if (answer.kind === 'failed') return answer;
    const pinned = { ...parseReference(reference), tag: null, digest: answer.digest };
    const key = formatReference(pinned);
    const known = remembered.get(key);
    if (known !== undefined) return { ...answer, platforms: known };
    const call = {
      login: login?.server === pinned.domain ? login : null,
      signal: AbortSignal.any([AbortSignal.timeout(RESOLVE_TIMEOUT_MS), ...(signal ? [signal] : [])]),
    };
    // Without the platforms, a node still refuses an image that it cannot run.
    const inspected = await inspectImage(registry, pinned, call).catch(() => undefined);
    if (inspected === undefined) return answer;
    const platforms = basePlatforms(inspected.platforms);
    if (remembered.size >= MAX_REMEMBERED_DIGESTS) remembered.clear();
    remembered.set(key, platforms);
    return { ...answer, platforms };
  };
}
