import { join } from 'node:path';
import type { Platform } from '../../lib/domain/image.ts';
import { hasCode, SkepError, toSkepError } from '../../lib/errors.ts';
import { parseReference } from '../../lib/images/image-reference.ts';
import { normalArchitecture, parsePlatform, platformRank } from '../../lib/images/platform.ts';
import type { Seams } from '../../lib/seams.ts';
import { createMessageQueue } from '../../platform/message-queue.ts';
import { createSerialQueue } from '../../platform/slots.ts';
import type { BuildHeader, BuildInput, BuildMessage, BuildQuestion } from '../../proto/messages.ts';
import type { RegistrySettings } from '../../registry/registry-client.ts';
import type { BuildClient } from '../builder/build-inputs.ts';
import type { BuildBounds, SupplyOptions } from '../builder/build-session.ts';
import { type Builder, createBuilder } from '../builder/builder.ts';
import type { Emit } from '../builder/step-reporter.ts';
import type { Engine } from '../engine.ts';
import { machinePlatform } from '../images/pull/machine-platform.ts';
import type { Image } from '../images/store/image-store.ts';

/**
 * Reports whether an image on this node can be used for a platform. A merely compatible image, such as an older
 * variant, is used only if a user named it locally. For a pulled image, the registry may have an exact match.
 */
function matchesPlatform({ os, architecture, variant, localReferences }: Image, wanted: Platform): boolean {
  const isSame = normalArchitecture(architecture) === normalArchitecture(wanted.architecture);
  // Many images omit their variant, so assume the wanted variant if the architecture matches.
  const rank = platformRank(wanted, { os, architecture, variant: variant || (isSame ? wanted.variant : '') });
  return rank === 0 || (rank !== undefined && localReferences.length > 0);
}

function findImage({ images }: Engine, reference: string): Image | null {
  try {
    return images.inspect(reference);
  } catch (thrown) {
    if (hasCode(thrown, 'NOT_FOUND')) return null;
    throw thrown;
  }
}

/** Returns the image of a FROM instruction from this node or its registry. */
async function getBaseImage(
  engine: Engine,
  reference: string,
  { platform: text, pull, login: findLogin, onProgress, signal }: SupplyOptions,
): Promise<Image> {
  const platform = parsePlatform(text, machinePlatform());
  const localImage = findImage(engine, reference);
  if (
    localImage !== null &&
    matchesPlatform(localImage, platform) &&
    !(pull && localImage.digests.length > 0)
  )
    return localImage;
  const { domain } = parseReference(reference);
  const login = (await findLogin(domain)) ?? null;
  const pulled = await engine.puller.pull({ reference, login, platform }, { onProgress, signal });
  return pulled.image;
}

export interface NodeBuilderOptions extends Seams {
  readonly engine: Engine;
  readonly options: { readonly dataRoot: string; readonly runRoot: string };
  readonly registrySettings: RegistrySettings;
}

/** Opens the builder of this node, and removes unfinished work of an earlier daemon. */
export function openNodeBuilder(dependencies: NodeBuilderOptions): Promise<Builder> {
  const { options, engine, registrySettings, clock, random, log } = dependencies;
  return createBuilder({
    images: engine.images,
    executor: engine.executor,
    network: engine.network,
    facts: engine.facts,
    supplyImage: (reference, settings) => getBaseImage(engine, reference, settings),
    registrySettings,
    unpackBinaryPath: engine.unpackBinaryPath,
    folder: join(options.dataRoot, 'build'),
    secretFolder: join(options.runRoot, 'build-secrets'),
    clock,
    random,
    log,
  });
}

const EMPTY_MESSAGE: BuildMessage = { totalSteps: 0, progress: [], warnings: [] };

/** Returns the client that has sent `first`, the message with the header, and sends `rest`. */
function clientOf(first: BuildInput, rest: AsyncIterator<BuildInput>, emit: Emit): BuildClient {
  const inTurn = createSerialQueue();
  /** Set once the messages can no longer be matched with their questions. */
  let failure: SkepError | undefined;
  const next = async (): Promise<BuildInput> => {
    if (failure !== undefined) throw failure;
    try {
      const input = await rest.next();
      // A build with an incomplete context would produce a wrong image.
      if (input.done === true) throw new SkepError('CANCELLED', 'the build context is incomplete');
      return input.value;
    } catch (thrown) {
      failure = toSkepError(thrown);
      throw thrown;
    }
  };
  async function* dataFrom(start: BuildInput): AsyncGenerator<Uint8Array> {
    for (let input = start; ; input = await next()) {
      if (input.data.length > 0) yield input.data;
      if (input.end) return;
    }
  }
  async function* context(): AsyncGenerator<Uint8Array> {
    if (first.header?.contextKey !== '') await emit({ ...EMPTY_MESSAGE, contextWanted: true });
    yield* dataFrom(first);
  }
  const send = async (question: BuildQuestion): Promise<BuildInput> => {
    await emit({ ...EMPTY_MESSAGE, question });
    return next();
  };
  return {
    context: context(),
    ask: (question) => inTurn(async () => (await send(question)).answer ?? {}),
    async *archive(question) {
      const endTurn = await new Promise<() => void>((begin) => void inTurn(() => new Promise<void>(begin)));
      let isComplete = false;
      try {
        yield* dataFrom(await send(question));
        isComplete = true;
      } finally {
        if (!isComplete) failure ??= new SkepError('CANCELLED', 'another step could not receive its files');
        endTurn();
      }
    },
  };
}

/** Builds an image. Yields the progress, then the result. `boundsOf` throws if the caller may not ask for this build. */
export async function* build(
  builder: Builder,
  inputs: AsyncIterable<BuildInput>,
  signal: AbortSignal,
  boundsOf?: (header: BuildHeader) => Promise<BuildBounds>,
): AsyncGenerator<BuildMessage> {
  const rest = inputs[Symbol.asyncIterator]();
  const first = await rest.next();
  if (first.done === true || first.value.header === undefined) {
    throw new SkepError('INVALID_ARGUMENT', 'a build must begin with its header');
  }
  const { header } = first.value;
  const bounds = await boundsOf?.(header);
  const readerGone = new AbortController();
  const queue = createMessageQueue<BuildMessage>();
  const client = clientOf(first.value, rest, queue.push);
  const built = builder
    .build(header, client, queue.push, AbortSignal.any([signal, readerGone.signal]), bounds)
    .finally(() => queue.end());
  built.catch(() => undefined);
  try {
    yield* queue.read();
    const { id, references } = await built;
    yield {
      ...EMPTY_MESSAGE,
      result: { imageId: id, references: header.references.length > 0 ? references : [] },
    };
  } finally {
    readerGone.abort();
  }
}
