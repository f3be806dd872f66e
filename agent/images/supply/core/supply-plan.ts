import type { ImagePolicy } from '../../../../lib/domain/image.ts';
import {
  formatReference,
  isDigest,
  parseReference,
  repositoryOf,
} from '../../../../lib/images/image-reference.ts';
import type { Image, Startup } from '../../store/image-store.ts';

/** The image for a task or container. */
export interface SupplyRequest {
  /** The reference in the specification: `web:1`, `nginx:1.25@sha256:…`. */
  readonly reference: string;
  /** The pinned image ID; absent when the reference must be resolved. */
  readonly imageId?: string;
  readonly policy: ImagePolicy;
  /** The task whose service provides the registry login; empty to pull without a login. */
  readonly taskId: string;
  /** True if the task only gets an image that the registry shows to it. */
  readonly needsProof?: boolean;
  readonly startup?: Startup;
}

/** One way to get an image. */
export type SupplyStep =
  | { readonly kind: 'here'; readonly imageId: string }
  /** From other nodes that have this image ID or digest. If `digest` is empty, the image is looked up by name. */
  | { readonly kind: 'nodes'; readonly digest: string; readonly name: string }
  | { readonly kind: 'registry'; readonly reference: string; readonly server: string };

/**
 * Returns the images to plan with in the order of their positions. Those that cannot run, at -1, lose the
 * names and digests from registries, which mean another image on this node.
 */
export function imagesFor(
  rated: readonly { readonly image: Image; readonly position: number }[],
): readonly Image[] {
  return rated
    .toSorted((left, right) => left.position - right.position)
    .map(({ image, position }) =>
      position < 0 ? { ...image, digests: [], references: image.localReferences } : image,
    );
}

function nodesStep(digest: string, name: string, images: readonly Image[]): SupplyStep {
  // If another image on this node already has the name, do not move the name to the fetched image.
  const isTaken = images.some(({ references }) => references.includes(name));
  return { kind: 'nodes', digest, name: isTaken || isDigest(name) ? '' : name };
}

function registryStep(reference: string): SupplyStep {
  return { kind: 'registry', reference, server: parseReference(reference).domain };
}

/**
 * Returns a test for the images that a digest stands for. Any registry can claim a digest, so it only leads to an image
 * from another repository if that is open, and the managers have checked the digest with the service.
 */
export function digestTest({ reference, policy, needsProof }: SupplyRequest, digest: string) {
  const parsed = parseReference(reference);
  const isChecked = parsed.digest !== null && policy === 'pinned' && needsProof !== true;
  return ({ digests, privateRepositories = [] }: Pick<Image, 'digests' | 'privateRepositories'>): boolean =>
    digests.includes(`${repositoryOf(parsed)}@${digest}`) ||
    (isChecked && privateRepositories.length === 0 && digests.some((known) => known.endsWith(`@${digest}`)));
}

export function pinnedIdOf({ imageId, reference }: SupplyRequest): string | undefined {
  return imageId ?? (isDigest(reference) ? reference : undefined);
}

/** Returns the name of a request without an ID or digest; undefined for others. */
function unpinnedName({ reference, policy, imageId }: SupplyRequest): string | undefined {
  if (imageId !== undefined || isDigest(reference) || policy === 'always') return undefined;
  const parsed = parseReference(reference);
  return parsed.digest === null ? formatReference(parsed) : undefined;
}

/**
 * Returns the name to resolve in a registry before {@link planSupply}, because a tag may have moved; undefined when the
 * answer would not matter. Throws INVALID_ARGUMENT for an invalid reference.
 */
export function nameToResolve(request: SupplyRequest, images: readonly Image[]): string | undefined {
  const name = unpinnedName(request);
  if (name === undefined) return undefined;
  return images.some(({ localReferences }) => localReferences.includes(name)) ? undefined : name;
}

/** `newest` is the tag's current digest in the registry. If it is unknown, an image on this node is preferred. */
function planUnpinned(
  request: SupplyRequest,
  name: string,
  images: readonly Image[],
  newest: string | undefined,
): readonly SupplyStep[] {
  const named = images.find(({ references }) => references.includes(name));
  const useNamed: readonly SupplyStep[] = named === undefined ? [] : [{ kind: 'here', imageId: named.id }];
  if (newest === undefined)
    return named === undefined ? [{ kind: 'nodes', digest: '', name }, registryStep(name)] : useNamed;
  const current = images.find(digestTest(request, newest));
  if (current !== undefined) return [{ kind: 'here', imageId: current.id }];
  return [{ kind: 'nodes', digest: newest, name }, registryStep(name), ...useNamed];
}

/**
 * Returns the ways to get an image, in order of preference. `images` are the images on this node, and `newest` is the
 * digest that the name from {@link nameToResolve} resolved to. An image pinned by ID is never pulled, because a
 * registry may have another image under the same name. Throws INVALID_ARGUMENT for an invalid reference.
 */
export function planSupply(
  request: SupplyRequest,
  images: readonly Image[],
  newest?: string,
): readonly SupplyStep[] {
  const { reference, policy } = request;
  const pinnedId = pinnedIdOf(request);
  if (pinnedId !== undefined) {
    const localImage = images.find(({ id }) => id === pinnedId);
    if (localImage !== undefined) return [{ kind: 'here', imageId: localImage.id }];
    // The tag beside a digest belongs to the registry: as a local name, it would hide later pushes.
    return [nodesStep(pinnedId, reference.includes('@') ? '' : reference, images)];
  }
  const unpinned = unpinnedName(request);
  if (unpinned !== undefined) return planUnpinned(request, unpinned, images, newest);
  const parsed = parseReference(reference);
  const name = formatReference({ ...parsed, digest: null });
  if (parsed.digest === null || (policy === 'always' && parsed.tag !== null)) return [registryStep(name)];
  const localImage = images.find(digestTest(request, parsed.digest));
  if (localImage !== undefined) return [{ kind: 'here', imageId: localImage.id }];
  return [nodesStep(parsed.digest, parsed.tag === null ? '' : name, images), registryStep(reference)];
}
