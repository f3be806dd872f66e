import {
  type ImageOrigin,
  type ImageProgress,
  imageMessage,
  type Platform,
  type RegistryLogin,
} from '../../../lib/domain/image.ts';
import { describeError, failedPrecondition, hasCode, SkepError, toSkepError } from '../../../lib/errors.ts';
import { parseReference } from '../../../lib/images/image-reference.ts';
import { formatPlatform, positionAmong } from '../../../lib/images/platform.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { pause } from '../../../platform/system-clock.ts';
import { unlessCancelled } from '../../../registry/cancellation.ts';
import type { ImagePuller } from '../pull/image-puller.ts';
import type { Image, ImageStore } from '../store/image-store.ts';
import type { ImageFetcher, LocatedImage } from '../transfer/image-fetcher.ts';
import {
  digestTest,
  imagesFor,
  nameToResolve,
  pinnedIdOf,
  planSupply,
  type SupplyRequest,
  type SupplyStep,
} from './core/supply-plan.ts';

/** Returns the nodes that have an image, by `digest` (of the image, manifest or index) or else by `reference`. */
export type Locate = (
  wanted: { readonly digest: string; readonly reference: string },
  signal: AbortSignal,
) => Promise<LocatedImage>;
/** Returns the current digest of a name in its registry, within a few seconds. */
export type ResolveDigest = (
  reference: string,
  login: RegistryLogin | null,
  signal: AbortSignal,
) => Promise<string>;
/** Returns the registry login of a task's service; null when it has none. Called for each attempt. */
export type LoginOf = (taskId: string, signal: AbortSignal) => Promise<RegistryLogin | null>;

export interface SupplyDependencies {
  readonly images: Pick<ImageStore, 'list' | 'inspect' | 'programPlatform'>;
  /** Null when this node does not pull from registries. */
  readonly puller: Pick<ImagePuller, 'pull'> | null;
  /** Null when this node does not fetch images from other nodes. */
  readonly fetcher: ImageFetcher | null;
  /** Returns the platforms that this node runs now, best first. */
  readonly platforms: () => readonly string[];
  readonly locate: Locate;
  readonly resolve: ResolveDigest;
  /** Like `resolve`, but as patient as a pull. */
  readonly prove: ResolveDigest;
  readonly loginOf: LoginOf;
  readonly clock: Clock;
  readonly log: Log;
}

export interface Supplied {
  readonly image: Image;
  readonly origin: ImageOrigin;
}

type OnProgress = (progress: ImageProgress) => void;

/** Provides images from this node, other nodes, or registries. */
export interface ImageSupply {
  /** Gets the image onto this node. On failure, the error lists each attempt and why it failed. */
  obtain(request: SupplyRequest, options: Omit<Attempt, 'request'>): Promise<Supplied>;
}

interface Attempt {
  readonly request: SupplyRequest;
  readonly onProgress: OnProgress;
  readonly signal: AbortSignal;
}

/** One image in transit, and the callers that wait for it. */
interface ActiveFetch {
  readonly result: Promise<Supplied>;
  readonly listeners: Set<OnProgress>;
  readonly abort: AbortController;
}

/** Reports progress under a heading. Messages about the whole image are shown beside it. */
function underHeadline(headline: string, onProgress: OnProgress): OnProgress {
  onProgress(imageMessage(headline));
  return (progress) => {
    if (progress.layer !== '') onProgress(progress);
    else if (progress.message !== '') onProgress(imageMessage(`${headline} (${progress.message})`));
  };
}

/** Covers an election and the node's new session. */
const LEADER_PATIENCE_MS = 15_000;
const LOCATE_AGAIN_MS = 250;

/** Waits for a new leader if the image is pinned by its ID, because no registry can stand in for the nodes then. */
async function findSources(
  { locate, clock }: SupplyDependencies,
  step: Extract<SupplyStep, { kind: 'nodes' }>,
  { request, signal }: Attempt,
): Promise<LocatedImage> {
  const deadlineMs = clock.nowMs() + LEADER_PATIENCE_MS;
  for (;;) {
    try {
      return await locate({ digest: step.digest, reference: step.name }, signal);
    } catch (thrown) {
      const mayWait = request.imageId !== undefined && clock.nowMs() < deadlineMs;
      if (!mayWait || !hasCode(thrown, 'UNAVAILABLE')) throw thrown;
    }
    await pause(clock, LOCATE_AGAIN_MS);
    signal.throwIfAborted();
  }
}

async function fromNodes(
  dependencies: SupplyDependencies,
  step: Extract<SupplyStep, { kind: 'nodes' }>,
  attempt: Attempt,
  accepts: (platform: Platform) => boolean,
): Promise<Image> {
  const { fetcher } = dependencies;
  const { request, onProgress, signal } = attempt;
  if (fetcher === null) throw new SkepError('NOT_FOUND', 'this node does not get images from other nodes');
  const located = await findSources(dependencies, step, attempt);
  const { sources } = located;
  if (sources.length === 0) throw new SkepError('NOT_FOUND', 'no other node has the image');
  const [first] = sources;
  const where = sources.length === 1 ? `node ${first?.hostname ?? ''}` : `${sources.length} nodes`;
  const reportProgress = underHeadline(`getting ${request.reference} from ${where}`, onProgress);
  const isByDigest = step.digest !== '' && pinnedIdOf(request) === undefined;
  const wanted = {
    ...located,
    digest: step.digest,
    reference: step.name,
    accepts,
    ...(isByDigest && { isMeant: digestTest(request, step.digest) }),
  };
  return fetcher.fetch(wanted, { onProgress: reportProgress, signal });
}

/** Returns the task's login if it is for this registry. It is never sent to another one. */
async function loginFor(
  { loginOf, log }: SupplyDependencies,
  server: string,
  { request, signal }: Attempt,
): Promise<RegistryLogin | null> {
  if (request.taskId === '') return null;
  try {
    const login = await loginOf(request.taskId, signal);
    return login?.server === server ? login : null;
  } catch (thrown) {
    if (signal.aborted) throw thrown;
    // Many registries need no login. A registry that needs one will report the error.
    log('warn', 'Cannot get the login for a registry; pulling without a login.', {
      taskId: request.taskId,
      error: describeError(thrown),
    });
    return null;
  }
}

async function fromRegistry(
  dependencies: SupplyDependencies,
  step: Extract<SupplyStep, { kind: 'registry' }>,
  attempt: Attempt,
): Promise<Image> {
  const { puller } = dependencies;
  if (puller === null) throw new SkepError('NOT_FOUND', 'this node does not pull from registries');
  const login = await loginFor(dependencies, step.server, attempt);
  const onProgress = underHeadline(`pulling ${step.reference} from ${step.server}`, attempt.onProgress);
  const request = { reference: step.reference, login, platform: null, runnable: dependencies.platforms() };
  return (await puller.pull(request, { onProgress, signal: attempt.signal })).image;
}

/** Returns one error that lists why each attempt failed. */
function supplyError(
  { reference, policy }: SupplyRequest,
  tried: readonly { readonly kind: SupplyStep['kind']; readonly error: SkepError }[],
): SkepError {
  const code = tried.at(-1)?.error.code ?? 'NOT_FOUND';
  // Leave out "no other node has the image", because registry errors are more helpful.
  const relevant = tried.filter(({ kind, error }) => kind === 'registry' || error.code !== 'NOT_FOUND');
  const reasons = [...new Set(relevant.map(({ error }) => describeError(error)))].join('; ');
  if (policy === 'always') {
    return new SkepError(
      code,
      `cannot pull ${reference}, which the image policy "always" requires at each start: ${reasons}`,
    );
  }
  if (relevant.length === 1 && relevant[0]?.kind === 'here')
    return new SkepError(code, `cannot run ${reference}: ${reasons}`);
  if (relevant.length === 0) return new SkepError(code, `No such image: ${reference} (no node has it)`);
  const isAbsent = relevant.every(({ error }) => error.code === 'NOT_FOUND');
  return new SkepError(
    code,
    isAbsent ? `No such image: ${reference} (${reasons})` : `cannot pull ${reference}: ${reasons}`,
  );
}

/** Returns the current digest of a name in its registry; undefined when it is not needed or unknown. */
async function newestDigest(dependencies: SupplyDependencies, attempt: Attempt): Promise<string | undefined> {
  const { images, puller, resolve, log } = dependencies;
  const { request, onProgress, signal } = attempt;
  const name = nameToResolve(request, images.list());
  if (name === undefined || puller === null) return undefined;
  const server = parseReference(name).domain;
  try {
    onProgress(imageMessage(`asking ${server} for ${name}`));
    return await resolve(name, await loginFor(dependencies, server, attempt), signal);
  } catch (thrown) {
    if (signal.aborted) throw thrown;
    log('warn', 'Cannot resolve a tag in its registry; using the image in the cluster.', {
      image: name,
      error: describeError(thrown),
    });
    return undefined;
  }
}

/** Throws unless the registry shows the image to the task's own login. */
async function proveAccess(dependencies: SupplyDependencies, attempt: Attempt): Promise<void> {
  const { request, onProgress, signal } = attempt;
  const server = parseReference(request.reference).domain;
  try {
    onProgress(imageMessage(`asking ${server} for ${request.reference}`));
    await dependencies.prove(request.reference, await loginFor(dependencies, server, attempt), signal);
  } catch (thrown) {
    if (signal.aborted) throw thrown;
    throw supplyError(request, [{ kind: 'registry', error: toSkepError(thrown) }]);
  }
}

async function takeStep(
  dependencies: SupplyDependencies,
  step: SupplyStep,
  attempt: Attempt,
  accepts: (platform: Platform) => boolean,
): Promise<Supplied> {
  switch (step.kind) {
    case 'here': {
      const image = dependencies.images.inspect(step.imageId);
      return { image, origin: image.localReferences.length > 0 ? 'local' : 'registry' };
    }
    case 'nodes': {
      const image = await fromNodes(dependencies, step, attempt, accepts);
      return { image, origin: attempt.request.imageId === undefined ? 'registry' : 'local' };
    }
    case 'registry':
      return { image: await fromRegistry(dependencies, step, attempt), origin: 'registry' };
  }
}

async function supply(dependencies: SupplyDependencies, attempt: Attempt): Promise<Supplied> {
  const { request, signal } = attempt;
  const tried: { kind: SupplyStep['kind']; error: SkepError }[] = [];
  const newest = await newestDigest(dependencies, attempt);
  const platforms = dependencies.platforms();
  const positionOf = async (image: Image): Promise<number> => {
    const declared = positionAmong(platforms, image);
    if (declared >= 0) return declared;
    const real = await dependencies.images.programPlatform(image, request.startup);
    return real !== undefined && platforms.includes(real) ? platforms.length : -1;
  };
  const rating = dependencies.images
    .list()
    .map(async (image) => ({ image, position: await positionOf(image) }));
  const steps = [...planSupply(request, imagesFor(await Promise.all(rating)), newest)];
  for (let step = steps.shift(); step !== undefined; step = steps.shift()) {
    // A copy that declares another platform comes after the registry, which may have a better one.
    let isPutOff = false;
    const accepts = (offered: Platform): boolean => {
      if (positionAmong(platforms, offered) === 0 || !steps.some(({ kind }) => kind === 'registry'))
        return true;
      isPutOff = true;
      return false;
    };
    try {
      const supplied = await takeStep(dependencies, step, attempt, accepts);
      if ((await positionOf(supplied.image)) >= 0) return supplied;
      throw failedPrecondition(
        `the image is for ${formatPlatform(supplied.image)}, and this node is ${platforms[0]}`,
        {
          help: `build it with --platform ${platforms[0]}`,
        },
      );
    } catch (thrown) {
      if (signal.aborted) throw thrown;
      if (isPutOff) steps.push(step);
      else tried.push({ kind: step.kind, error: toSkepError(thrown) });
    }
  }
  throw supplyError(request, tried);
}

/**
 * Fetches images to this node, each once for all waiting tasks. The fetch ends when the last of them gives up. Tasks of
 * several services may wait for the same image; the login of the first is used.
 */
export function createImageSupply(dependencies: SupplyDependencies): ImageSupply {
  const activeFetches = new Map<string, ActiveFetch>();

  function start(key: string, request: SupplyRequest): ActiveFetch {
    const listeners = new Set<OnProgress>();
    const abort = new AbortController();
    const onProgress = (progress: ImageProgress) => {
      for (const listener of listeners) listener(progress);
    };
    const result = Promise.resolve()
      .then(() => supply(dependencies, { request, onProgress, signal: abort.signal }))
      .finally(() => {
        if (activeFetches.get(key) === activeFetch) activeFetches.delete(key);
      });
    const activeFetch: ActiveFetch = { result, listeners, abort };
    // Prevent an unhandled rejection if all callers have cancelled.
    result.catch(() => undefined);
    activeFetches.set(key, activeFetch);
    return activeFetch;
  }

  return {
    async obtain(request, { onProgress, signal }) {
      if (request.needsProof) await proveAccess(dependencies, { request, onProgress, signal });
      signal.throwIfAborted();
      const key = `${request.policy === 'always'} ${request.imageId ?? ''} ${request.reference}`;
      const activeFetch = activeFetches.get(key) ?? start(key, request);
      // Wrap `onProgress`, because two calls may pass the same function and each needs its own entry in the set.
      const listener: OnProgress = (progress) => onProgress(progress);
      activeFetch.listeners.add(listener);
      try {
        return await unlessCancelled(activeFetch.result, signal);
      } finally {
        activeFetch.listeners.delete(listener);
        if (activeFetch.listeners.size === 0) {
          if (activeFetches.get(key) === activeFetch) activeFetches.delete(key);
          activeFetch.abort.abort(new SkepError('CANCELLED', 'the image is no longer needed'));
        }
      }
    },
  };
}
