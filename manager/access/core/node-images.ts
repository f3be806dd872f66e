// Which images of a node a limited caller may read, build and remove.

import { denied, SWARM_OPERATOR } from '../../../lib/access/rights.ts';
import type { NodeImage } from '../../../lib/domain/objects.ts';
import { formatReference, parseReferenceOrNull } from '../../../lib/images/image-reference.ts';
import { blankTaskSpec } from '../../../lib/services/blank-service.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import type { BuildHeader, Caller } from '../../../proto/messages.ts';
import { findLimitedStack } from '../../rules/limits/limited-stacks.ts';
import { repositoryOfImage, stacksOfUnverifiedName } from '../../rules/owners/image-owners.ts';
import { isPrivateBase } from '../../rules/owners/image-users.ts';
import { wayToHost } from '../../rules/services/ordinary-fields.ts';
import type { StoreView } from '../../store/store.ts';
import { ALL_STACKS, createNameFilter, deployedStacks, requireOwnImageName } from './built-images.ts';
import { createImageRule, refusalOfImage, requireUsableImage } from './images.ts';

/** Clients use an image without a name only right after its build. */
const MAX_REMEMBERED_BUILDS = 1_000;

/** An image as the store of a node describes it. */
type NamedImage = Pick<NodeImage, 'references' | 'digests' | 'localReferences' | 'localNamedAtMs'> & {
  readonly id: string;
};

type ImageReader = ReturnType<typeof createImageReader>;

/** Decides which images a caller may read: those with a name that it could run, or that it has just built or pulled. */
export function createImageReader() {
  const built = new Set<string>();
  const keyOf = (caller: Caller, imageId: string) => [imageId, ...deployedStacks(caller)].join();
  const filter = (view: StoreView, caller: Caller) => {
    const withUsableNames = createNameFilter(view, caller);
    return <Image extends NamedImage>(image: Image): Image | undefined => {
      const shown = withUsableNames(image);
      const isNamed = shown.references.length + shown.digests.length > 0;
      return isNamed || built.has(keyOf(caller, image.id)) ? shown : undefined;
    };
  };
  return {
    filter,
    /** Throws PERMISSION_DENIED. */
    require<Image extends NamedImage>(
      view: StoreView,
      caller: Caller,
      reference: string,
      image: Image,
    ): Image {
      const shown = filter(view, caller)(image);
      if (shown === undefined) throw refusalOfImage(view, caller, reference);
      return shown;
    },
    remember(caller: Caller, imageId: string): void {
      built.delete(keyOf(caller, imageId));
      built.add(keyOf(caller, imageId));
      for (const oldest of built) if (built.size > MAX_REMEMBERED_BUILDS) built.delete(oldest);
    },
  };
}

/** The containers of a build meet the same list of allowed fields as those of a service. */
function specialSettingOfBuild(view: StoreView, { network, limits }: BuildHeader): string | undefined {
  if (network === 'host') return 'the network of the host';
  const task = blankTaskSpec('');
  const { memoryBytes: _, ...settings } = limits ?? {};
  return wayToHost(view, { ...task, container: { ...mainContainerOf(task), ...settings } });
}

/** Returns the highest limit, because the caller could build for that stack alone. */
function memoryOfBuild(view: StoreView, stacks: readonly string[]): number | undefined {
  const limits = stacks.flatMap((stack) => findLimitedStack(view, stack)?.limits.memoryBytes ?? []);
  return limits.length < stacks.length ? undefined : Math.max(...limits);
}

/** Returns what a build of the caller may use. Throws PERMISSION_DENIED. */
export function buildBoundsOf(
  images: readonly NamedImage[],
  reader: ImageReader,
  view: () => StoreView,
  caller: Caller,
  header: BuildHeader,
) {
  const refusal = (asked: string, help?: string) => denied(caller, asked, SWARM_OPERATOR, help);
  const named = header.references.map((name) => requireOwnImageName(view(), caller, name, images));
  const stacks = named.length === 0 ? deployedStacks(caller) : [...new Set(named)].sort();
  if (stacks.length === 0) throw denied(caller, 'build an image', 'the role deployer for a stack');
  const special = specialSettingOfBuild(view(), header);
  if (special !== undefined) throw refusal(`build with ${special}`);
  return {
    scope: stacks.join(),
    isFor: (stack: string) => stacks.includes(ALL_STACKS) || stacks.includes(stack.toLowerCase()),
    memoryBytes: memoryOfBuild(view(), stacks),
    refusal,
    needsOwnPull(reference: string, image?: NamedImage): boolean {
      const isOriginal = reference.includes('@') && stacksOfUnverifiedName(view(), reference) !== undefined;
      if (!isOriginal && !isPrivateBase(view(), repositoryOfImage(reference) ?? '')) return false;
      if (image === undefined) return !createImageRule(view(), caller)(reference);
      return image.digests.length > 0 && reader.filter(view(), caller)(image) === undefined;
    },
    allowPulled: (imageId: string) => reader.remember(caller, imageId),
    requireImage(reference: string, image?: NamedImage): void {
      if (image === undefined) requireUsableImage(view(), caller, reference);
      else reader.require(view(), caller, reference, image);
    },
  };
}

/** Returns the name or ID by which the caller removes the image. Throws unless all names that go are its own. */
export function removableReference(
  view: StoreView,
  caller: Caller,
  reference: string,
  image: NamedImage,
  images: readonly NamedImage[],
): string {
  const parsed = parseReferenceOrNull(reference);
  const name = parsed === null ? '' : formatReference(parsed);
  const isByName = image.references.includes(name);
  const names = isByName ? [name] : [...image.references, ...image.digests];
  for (const one of names) requireOwnImageName(view, caller, one, images);
  return isByName ? name : image.id;
}
