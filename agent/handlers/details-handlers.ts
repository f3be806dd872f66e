import { buffer } from 'node:stream/consumers';
import type { Platform } from '../../lib/domain/image.ts';
import type { NodeImage } from '../../lib/domain/objects.ts';
import { notFound, SkepError } from '../../lib/errors.ts';
import { formatReference, type ImageReference, parseReference } from '../../lib/images/image-reference.ts';
import { asRecord, parseJson, textOrEmpty } from '../../lib/text/json-fields.ts';
import type { ImageDistribution, RegistryRules } from '../../proto/messages.ts';
import type { Call, Handlers } from '../../proto/method.ts';
import type { controlMethods, detailsMethods } from '../../proto/services.ts';
import { parseManifest } from '../../registry/core/manifest.ts';
import type { BlobDescriptor, RegistryCall, RegistryClient } from '../../registry/registry-client.ts';
import type { Engine, SwarmLink } from '../engine.ts';
import type { Builder } from '../images/build/builder.ts';

/** The maximum size of an image configuration; the same limit as for pulls. */
const MAX_CONFIG_BYTES = 4 << 20;

type Details = Handlers<typeof detailsMethods>;
type NamedImage = Pick<NodeImage, 'localReferences'>;

export interface DistributionDependencies {
  readonly engine: {
    readonly registry: Pick<RegistryClient, 'manifest' | 'blob'>;
    readonly images: { list(): readonly NamedImage[] };
  };
  readonly control: Pick<Handlers<typeof controlMethods>, 'listNodes'>;
  readonly registryTimeoutMs: number;
}

/** Returns the images of this node and, on a manager, those of all other nodes. */
async function imagesOfNodes(
  { engine, control }: DistributionDependencies,
  call: Call,
): Promise<readonly NamedImage[]> {
  const localImages = engine.images.list();
  try {
    const { nodes } = await control.listNodes({}, call);
    return [...localImages, ...nodes.flatMap(({ description }) => description?.images ?? [])];
  } catch (thrown) {
    // The call fails if no manager is available, for example on a worker.
    if (thrown instanceof SkepError) return localImages;
    throw thrown;
  }
}

/** Reads the platform of a single-platform image from its configuration. */
async function platformOf(
  registry: Pick<RegistryClient, 'blob'>,
  reference: ImageReference,
  config: BlobDescriptor,
  call: RegistryCall,
): Promise<Platform> {
  if (config.sizeBytes > MAX_CONFIG_BYTES) {
    throw new SkepError('RESOURCE_EXHAUSTED', `the configuration of ${reference.path} is too large`);
  }
  const { content } = await registry.blob(reference, config, { ...call, fromByte: 0 });
  const document = asRecord(parseJson(await buffer(content), 'the configuration'), 'the configuration');
  return {
    os: textOrEmpty(document.os, 'os'),
    architecture: textOrEmpty(document.architecture, 'architecture'),
    variant: textOrEmpty(document.variant, 'variant'),
  };
}

/**
 * Returns a function that looks up an image in its registry. The function throws NOT_FOUND if any node has a local
 * (not pulled) image of that name, because services would use that image instead of the registry's.
 */
export function createDistributionLookup(
  dependencies: DistributionDependencies,
): Details['inspectDistribution'] {
  return async ({ reference, login: sentLogin }, call): Promise<ImageDistribution> => {
    const login = sentLogin ?? null;
    const parsed = parseReference(reference);
    const name = formatReference(parsed);
    const images = await imagesOfNodes(dependencies, call);
    if (images.some(({ localReferences }) => localReferences.includes(name))) {
      throw notFound(`${name} is a local image of the cluster and is not looked up in a registry`);
    }
    const signal = AbortSignal.any([call.signal, AbortSignal.timeout(dependencies.registryTimeoutMs)]);
    const fetched = await dependencies.engine.registry.manifest(parsed, { login, signal });
    const manifest = parseManifest(fetched.bytes, fetched.mediaType, name);
    const platforms =
      manifest.kind === 'index'
        ? manifest.entries.flatMap(({ platform }) => platform ?? [])
        : [await platformOf(dependencies.engine.registry, parsed, manifest.config, { login, signal })];
    return {
      mediaType: fetched.mediaType,
      digest: fetched.digest,
      sizeBytes: fetched.bytes.length,
      platforms,
    };
  };
}

export interface DetailsDependencies extends DistributionDependencies {
  readonly engine: Pick<Engine, 'registry' | 'images' | 'volumes'>;
  readonly membership: SwarmLink;
  readonly builder: Pick<Builder, 'cachedSteps'>;
  readonly registries: RegistryRules;
}

export function detailsHandlers(dependencies: DetailsDependencies): Details {
  const { engine, membership, builder, registries } = dependencies;
  return {
    tasksOnNode: async () => ({
      tasks:
        membership
          .active()
          ?.agent.worker.containers()
          .map(({ task }) => task) ?? [],
    }),
    findLocalImage: async ({ reference }) => {
      const name = formatReference(parseReference(reference));
      const image = engine.images.list().find(({ localReferences }) => localReferences.includes(name));
      return image === undefined ? {} : { imageId: image.id };
    },
    inspectDistribution: createDistributionLookup(dependencies),
    getRegistryRules: async () => ({ mirrors: registries.mirrors, insecure: registries.insecure }),
    measureVolume: async ({ reference }) => ({ usedBytes: await engine.volumes.usedBytes(reference) }),
    listCachedSteps: async () => ({ steps: builder.cachedSteps() }),
  };
}
