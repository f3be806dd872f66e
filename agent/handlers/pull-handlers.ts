import type { ImageProgress } from '../../lib/domain/image.ts';
import { SkepError } from '../../lib/errors.ts';
import { formatReference, parseReference, repositoryOf } from '../../lib/images/image-reference.ts';
import type { Clock } from '../../lib/seams.ts';
import type {
  PullImageMessage,
  PullImageRequest,
  PushImageMessage,
  PushImageRequest,
} from '../../proto/messages.ts';
import type { Cancellable } from '../../proto/method.ts';
import type { Handlers } from '../../proto/rpc.ts';
import type { imageMethods } from '../../proto/services.ts';
import type { Engine } from '../engine.ts';
import type { PulledImage, TransferOptions } from '../images/pull/image-puller.ts';
import type { ImageStore } from '../images/store/image-store.ts';

export interface PullHandlerDependencies {
  readonly engine: Pick<Engine, 'registry' | 'puller' | 'images'>;
  readonly clock: Clock;
}

function resultOf(reference: string, { image, digest, isNew }: PulledImage) {
  return { reference, imageId: image.id, digest, isNew };
}

function pull(
  { engine: { puller }, clock }: PullHandlerDependencies,
  request: PullImageRequest,
  signal: AbortSignal,
): AsyncIterable<PullImageMessage> {
  const login = request.login ?? null;
  const wanted = {
    reference: request.reference,
    login,
    platform: request.platform ?? null,
  };
  const work = async (options: TransferOptions) => {
    const reference = formatReference(parseReference(request.reference));
    if (!request.allTags) return [resultOf(reference, await puller.pull(wanted, options))];
    const repository = repositoryOf(parseReference(request.reference));
    return (await puller.pullAll(wanted, options)).map((pulled) => resultOf(repository, pulled));
  };
  return reportProgress<PullImageMessage['result']>(work, { clock, signal });
}

function localTags(images: ImageStore, reference: string): readonly string[] {
  const wanted = repositoryOf(parseReference(reference));
  const names = images.list().flatMap((image) => image.references);
  const found = names.filter((name) => repositoryOf(parseReference(name)) === wanted);
  if (found.length === 0) throw new SkepError('NOT_FOUND', `no image named ${wanted} on this node`);
  return found.toSorted();
}

function push(
  { engine: { puller, images }, clock }: PullHandlerDependencies,
  request: PushImageRequest,
  signal: AbortSignal,
): AsyncIterable<PushImageMessage> {
  const login = request.login ?? null;
  const work = async (options: TransferOptions) => {
    const references = request.allTags ? localTags(images, request.reference) : [request.reference];
    const results: NonNullable<PushImageMessage['result']>[] = [];
    for (const reference of references) {
      results.push({
        reference: formatReference(parseReference(reference)),
        ...(await puller.push({ reference, login }, options)),
      });
    }
    return results;
  };
  return reportProgress<PushImageMessage['result']>(work, { clock, signal });
}

export function pullHandlers(
  dependencies: PullHandlerDependencies,
): Pick<Handlers<typeof imageMethods, Cancellable>, 'pull' | 'push' | 'search' | 'checkLogin'> {
  return {
    pull: (request, { signal }) => pull(dependencies, request, signal),
    push: (request, { signal }) => push(dependencies, request, signal),
    search: async ({ domain, term, limit, login }, { signal }) => {
      const call = { login: login ?? null, signal };
      return { repositories: await dependencies.engine.registry.search({ domain, term, limit }, call) };
    },
    checkLogin: async ({ login }, { signal }) => {
      await dependencies.engine.registry.checkLogin(login, signal);
      return {};
    },
  };
}

const REPORT_INTERVAL_MS = 100;
const MAX_BUFFERED_NOTICES = 100;

interface ProgressMessage<Result> {
  readonly progress: readonly ImageProgress[];
  readonly result?: NonNullable<Result>;
}

/** Collects the progress since the last message: the latest state of each layer, and all notices for the user. */
function createProgressBuffer() {
  let notices: ImageProgress[] = [];
  const newest = new Map<string, ImageProgress>();
  return {
    add(progress: ImageProgress): void {
      if (progress.message !== '' && notices.length < MAX_BUFFERED_NOTICES) notices.push(progress);
      else if (progress.message === '') newest.set(progress.layer, progress);
    },
    isEmpty: () => notices.length === 0 && newest.size === 0,
    take(): readonly ImageProgress[] {
      const taken = [...notices, ...newest.values()];
      notices = [];
      newest.clear();
      return taken;
    },
  };
}

/**
 * Runs a transfer, reports its progress at most ten times a second, and then returns its results. The transfer is
 * cancelled when the client stops reading.
 */
export async function* reportProgress<Result>(
  work: (options: TransferOptions) => Promise<readonly NonNullable<Result>[]>,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): AsyncGenerator<ProgressMessage<Result>> {
  const readerGone = new AbortController();
  const buffer = createProgressBuffer();
  let isFinished = false;
  let wake = () => {};
  const results = work({
    onProgress: (progress) => buffer.add(progress),
    signal: AbortSignal.any([signal, readerGone.signal]),
  }).finally(() => {
    isFinished = true;
    wake();
  });
  results.catch(() => undefined);
  try {
    while (!isFinished) {
      await new Promise<void>((resolve) => {
        const cancel = clock.schedule(REPORT_INTERVAL_MS, resolve);
        wake = () => {
          cancel();
          resolve();
        };
      });
      if (!buffer.isEmpty()) yield { progress: buffer.take() };
    }
    if (!buffer.isEmpty()) yield { progress: buffer.take() };
    for (const result of await results) yield { progress: [], result };
  } finally {
    readerGone.abort();
    await results.catch(() => undefined);
  }
}
