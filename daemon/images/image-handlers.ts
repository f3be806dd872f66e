import type { LocalContainers } from '../../agent/container/local-containers.ts';
import type { PrunedImages } from '../../agent/image/image-store.ts';
import { invalidArgument } from '../../lib/errors.ts';
import type { ImageChunk, ImageDiskUsage, PruneImagesRequest } from '../../proto/messages.ts';
import type { Handlers } from '../../proto/rpc.ts';
import type { imageMethods } from '../../proto/services.ts';
import type { Membership } from '../cluster/membership.ts';
import { requireKnownUsers } from '../containers/volume-handlers.ts';
import type { Engine } from '../engine.ts';
import { imageUsersOf } from './image-use.ts';

export interface ImageDependencies {
  readonly engine: Pick<Engine, 'images' | 'executor'>;
  readonly membership: Pick<Membership, 'active'>;
  readonly containers: Pick<LocalContainers, 'usesImage'>;
  /** The build cache; absent when this node does not build. */
  readonly buildCache?: {
    prune(request: PruneImagesRequest): Promise<PrunedImages>;
    usage(): Promise<Pick<ImageDiskUsage, 'buildCacheBytes' | 'buildCacheEntries'>>;
  };
}

export type OtherImageHandlers = Pick<
  Handlers<typeof imageMethods>,
  'pull' | 'push' | 'search' | 'checkLogin' | 'build'
>;

type ImageHandlers = Handlers<typeof imageMethods>;

/** The accepted values of `format`. Both select Docker's archive format. */
const ARCHIVE_FORMATS: readonly string[] = ['', 'docker-archive'];
/** Large enough that the overhead of messages is small. */
const CHUNK_BYTES = 256 * 1024;
const NOTHING_PRUNED: PrunedImages = { untagged: [], deleted: [], reclaimedBytes: 0 };

async function* chunks(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<ImageChunk> {
  for await (const chunk of bytes) {
    for (let offset = 0; offset < chunk.length; offset += CHUNK_BYTES)
      yield { data: chunk.subarray(offset, offset + CHUNK_BYTES) };
  }
}

async function prune(dependencies: ImageDependencies, request: PruneImagesRequest): Promise<PrunedImages> {
  const { engine, membership, buildCache } = dependencies;
  await requireKnownUsers(engine, membership, 'image');
  // The build cache is cleaned first, because it may be the only user of a layer.
  const cache = request.buildCache ? await buildCache?.prune(request) : undefined;
  const parts = [cache ?? NOTHING_PRUNED];
  if (request.images) parts.push(await engine.images.prune(request, imageUsersOf(dependencies)));
  return {
    untagged: parts.flatMap(({ untagged }) => untagged),
    deleted: parts.flatMap(({ deleted }) => deleted),
    reclaimedBytes: parts.reduce((sum, { reclaimedBytes }) => sum + reclaimedBytes, 0),
  };
}

export function imageHandlers(dependencies: ImageDependencies, others: OtherImageHandlers): ImageHandlers {
  const { images } = dependencies.engine;
  return {
    ...others,
    tag: async ({ source, target }) => {
      await images.tag(source, target);
      return {};
    },
    save: ({ references, format }, { signal }) => {
      if (!ARCHIVE_FORMATS.includes(format)) {
        throw invalidArgument(`cannot save images in the format ${JSON.stringify(format)}`, {
          help: 'omit the format, or use docker-archive, which is also a valid OCI layout',
        });
      }
      return chunks(images.save(references, signal));
    },
    history: async ({ reference }) => ({ entries: await images.history(reference) }),
    prune: (request) => prune(dependencies, request),
    verify: ({ references }, { signal }) => images.verify(references, signal),
    diskUsage: async () => ({
      ...images.diskUsage(imageUsersOf(dependencies)),
      ...((await dependencies.buildCache?.usage()) ?? { buildCacheBytes: 0, buildCacheEntries: 0 }),
    }),
  };
}
