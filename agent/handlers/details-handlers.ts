import { SkepError } from '../../lib/errors.ts';
import { formatReference, type ImageReference, parseReference } from '../../lib/images/image-reference.ts';
import { lastNamed, type NamedImage } from '../../lib/images/last-named.ts';
import type { FoundImage, ImageDistribution, RegistryRules } from '../../proto/messages.ts';
import type { Call, Handlers } from '../../proto/method.ts';
import type { controlMethods, detailsMethods } from '../../proto/services.ts';
import { OCI_CONFIG } from '../../registry/core/manifest.ts';
import { inspectImage } from '../../registry/inspect-image.ts';
import type { RegistryCall, RegistryClient } from '../../registry/registry-client.ts';
import type { Builder } from '../builder/builder.ts';
import type { Engine, SwarmLink } from '../engine.ts';

type Details = Handlers<typeof detailsMethods>;
type StoredImage = Omit<NamedImage, 'imageId'> & { readonly id: string };

export interface DistributionDependencies {
  readonly engine: {
    readonly registry: Pick<RegistryClient, 'manifest' | 'blob'>;
    readonly images: { list(): readonly StoredImage[] };
  };
  readonly control: Pick<Handlers<typeof controlMethods>, 'listNodes'>;
  readonly registryTimeoutMs: number;
}

function imagesOfThisNode({ engine }: DistributionDependencies): readonly NamedImage[] {
  return engine.images.list().map((image) => ({ ...image, imageId: image.id }));
}

/** Returns the images of this node and, on a manager, those of all other nodes. */
async function imagesOfNodes(
  dependencies: DistributionDependencies,
  call: Call,
): Promise<readonly NamedImage[]> {
  const localImages = imagesOfThisNode(dependencies);
  try {
    const { nodes } = await dependencies.control.listNodes({}, call);
    return [...localImages, ...nodes.flatMap(({ description }) => description?.images ?? [])];
  } catch (thrown) {
    // The call fails if no manager is available, for example on a worker.
    if (thrown instanceof SkepError) return localImages;
    throw thrown;
  }
}

async function askRegistry(
  { engine: { registry }, registryTimeoutMs }: DistributionDependencies,
  reference: ImageReference,
  login: RegistryCall['login'],
  call: Call,
): Promise<ImageDistribution> {
  const signal = AbortSignal.any([call.signal, AbortSignal.timeout(registryTimeoutMs)]);
  const { mediaType, digest, bytes, platforms } = await inspectImage(registry, reference, { login, signal });
  return { mediaType, digest, sizeBytes: bytes.length, platforms: platforms.filter((one) => one !== null) };
}

/**
 * Returns a function that looks up the digest of an image. A local (not pulled) image of a node comes before the
 * registry, and its ID stands in for the digest. Docker's client adds the digest to the name in a service, which is the
 * only difference between its requests for a deploy and for scaling.
 */
export function createDistributionLookup(
  dependencies: DistributionDependencies,
): Details['inspectDistribution'] {
  return async ({ reference, login = null }, call): Promise<ImageDistribution> => {
    const parsed = parseReference(reference);
    const name = formatReference(parsed);
    const local = lastNamed(await imagesOfNodes(dependencies, call), name);
    if (local === undefined) return askRegistry(dependencies, parsed, login, call);
    return { mediaType: OCI_CONFIG, digest: local.imageId, sizeBytes: 0, platforms: [] };
  };
}

/** Finds a local image of any node by its name, or by an ID in place of the digest. */
async function findLocalImage(
  dependencies: DistributionDependencies,
  reference: ImageReference,
  call: Call,
): Promise<FoundImage> {
  const images = await imagesOfNodes(dependencies, call);
  const image =
    reference.digest === null
      ? lastNamed(images, formatReference(reference))
      : images.find(({ imageId }) => imageId === reference.digest);
  return image === undefined ? {} : { imageId: image.imageId };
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
    findLocalImage: async ({ reference }, call) =>
      findLocalImage(dependencies, parseReference(reference), call),
    inspectDistribution: createDistributionLookup(dependencies),
    getRegistryRules: async () => ({ mirrors: registries.mirrors, insecure: registries.insecure }),
    measureVolume: async ({ reference }) => ({ usedBytes: await engine.volumes.usedBytes(reference) }),
    listCachedSteps: async () => ({ steps: builder.cachedSteps() }),
  };
}
