import { invalidArgument } from '../../lib/errors.ts';
import { makeRoomIfFull } from '../../platform/disk-reserve.ts';
import type { ImageChunk, PruneImagesRequest } from '../../proto/messages.ts';
import type { Cancellable } from '../../proto/method.ts';
import type { Handlers } from '../../proto/rpc.ts';
import type { imageMethods } from '../../proto/services.ts';
import type { Builder } from '../builder/builder.ts';
import { totalBytes } from '../containers/logs/kept/core/retention.ts';
import { type Engine, requireUsageKnown, type SwarmLink } from '../engine.ts';
import { imageKeepersOf, type ServiceTasks } from '../image-use.ts';
import type { PrunedImages } from '../images/store/image-store.ts';
import type { LocalContainers } from '../standalone/local-containers.ts';
import { build } from './build-handlers.ts';
import { type PullHandlerDependencies, pullHandlers } from './pull-handlers.ts';

export interface ImageDependencies extends PullHandlerDependencies {
  readonly options: { readonly dataRoot: string };
  readonly engine: Engine;
  readonly membership: SwarmLink;
  readonly containers: Pick<LocalContainers, 'usesImage'>;
  readonly builder: Builder;
  readonly serviceTasks: ServiceTasks;
}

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

async function pruneKeptLogs({ membership }: ImageDependencies, untilMs: number): Promise<PrunedImages> {
  const { keptLogs } = membership.active()?.agent ?? {};
  const removed = (await keptLogs?.remove(({ endedAtMs }) => untilMs === 0 || endedAtMs < untilMs)) ?? [];
  const deleted = removed.map(({ serviceName, taskId }) => `${serviceName} ${taskId}`);
  return { untagged: [], deleted, reclaimedBytes: totalBytes(removed) };
}

async function prune(dependencies: ImageDependencies, request: PruneImagesRequest): Promise<PrunedImages> {
  const { engine, membership, builder } = dependencies;
  await requireUsageKnown(engine, membership, 'image');
  await makeRoomIfFull(dependencies.options.dataRoot);
  // The build cache is cleaned first, because it may be the only user of a layer.
  const cache = request.buildCache ? await builder.prune(request.all, request.untilMs) : NOTHING_PRUNED;
  const pruned = request.images
    ? await engine.images.prune(request, imageKeepersOf(dependencies))
    : NOTHING_PRUNED;
  return { ...pruned, reclaimedBytes: cache.reclaimedBytes + pruned.reclaimedBytes };
}

export function imageHandlers(dependencies: ImageDependencies): Handlers<typeof imageMethods, Cancellable> {
  const { engine, builder } = dependencies;
  const { images } = engine;
  return {
    ...pullHandlers(dependencies),
    build: (inputs, { signal }) => build(builder, inputs, signal),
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
    prune: (request) =>
      request.keptLogs === true ? pruneKeptLogs(dependencies, request.untilMs) : prune(dependencies, request),
    verify: ({ references }, { signal }) => images.verify(references, signal),
    diskUsage: async () => {
      const { bytes: buildCacheBytes, entries: buildCacheEntries } = builder.usage();
      const logs = (await dependencies.membership.active()?.agent.keptLogs.list()) ?? [];
      const kept = logs.length === 0 ? {} : { keptLogs: logs.length, keptLogsBytes: totalBytes(logs) };
      return {
        ...images.diskUsage(imageKeepersOf(dependencies)),
        buildCacheBytes,
        buildCacheEntries,
        ...kept,
      };
    },
  };
}
