import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import type { ImageTracking, NodeImage, Service } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, notFound } from '../../../lib/errors.ts';
import {
  formatReference,
  isDigest,
  parseReference,
  repositoryOf,
} from '../../../lib/images/image-reference.ts';
import {
  failedLookup,
  lastLookupOf,
  trackedImages,
  withLastLookup,
} from '../../../lib/services/image-tracking.ts';
import { awaitsTrial } from '../../../lib/services/previous-version.ts';
import { containerNamed, mapContainers } from '../../../lib/services/sidecars.ts';
import { withHistory } from '../../../lib/services/version-history.ts';
import { counted } from '../../../lib/text/units.ts';
import type { StoreView } from '../../store/store.ts';
import { foreignOwnerOf, repositoryOfImage, stacksOfUnverifiedName } from '../owners/image-owners.ts';
import type { Ownership } from '../owners/records.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { replaceSpec, revisionChanges, triedSpecs } from '../versions/service-revisions.ts';
import { type FoundPlatforms, withPlatforms } from './platform-rules.ts';

const MAX_TAGS_SHOWN = 8;

/** The result of looking up the digest of an image reference in its registry. */
export type RegistryAnswer =
  | {
      readonly kind: 'digest';
      readonly reference: string;
      readonly digest: string;
      /** Absent = unknown. */
      readonly platforms?: readonly string[];
    }
  | {
      readonly kind: 'failed';
      readonly reference: string;
      readonly reason: string;
      /** True if a login was sent, and the registry did not accept it. */
      readonly isLoginRefused?: boolean;
      /** True if the registry has answered that it has no such image for this caller. */
      readonly isAbsent?: boolean;
    };

/** Returns the platforms in the answers, by the references before and after pinning. */
export function platformsIn(answers: readonly (RegistryAnswer | undefined)[]): FoundPlatforms {
  const found = new Map<string, readonly string[]>();
  for (const answer of answers) {
    if (answer?.kind !== 'digest' || answer.platforms === undefined) continue;
    const { reference, digest, platforms } = answer;
    found.set(reference, platforms).set(formatReference({ ...parseReference(reference), digest }), platforms);
  }
  return found;
}

/** The information for pinning an image when a service is created or updated. */
export interface PinningFacts {
  /** The stack of the service. */
  readonly stack?: string | undefined;
  /** The service's previous container; absent for a new service. */
  readonly before?: ContainerSpec;
  /** True when the user requests the replacement of every task. */
  readonly isForced?: boolean;
  /** Absent when no registry was asked. */
  readonly answer?: RegistryAnswer;
}

export interface PinnedContainer {
  readonly container: ContainerSpec;
  readonly warnings: readonly string[];
}

/** An image that was tagged on a node, not pulled from a registry. */
interface LocalName {
  readonly imageId: string;
  readonly namedAtMs: number;
}

/** How a container's image is found. */
type ImageLookup =
  | { readonly kind: 'unchanged'; readonly image: string }
  | { readonly kind: 'id'; readonly imageId: string }
  | { readonly kind: 'local'; readonly named: readonly LocalName[] }
  | { readonly kind: 'registry'; readonly reference: string };

/** Counts the nodes by the value that `keyOf` returns for their images. */
function countNodes(
  view: StoreView,
  keyOf: (images: readonly NodeImage[]) => string | undefined,
): Map<string, number> {
  const counts = new Map<string, number>();
  for (const node of view.nodes.values()) {
    const value = keyOf(node.description?.images ?? []);
    if (value !== undefined) counts.set(value, (counts.get(value) ?? 0) + 1);
  }
  return counts;
}

/** Sorts by number of nodes, highest first. */
function byCount(counts: ReadonlyMap<string, number>): readonly (readonly [string, number])[] {
  return [...counts].sort(
    ([leftValue, left], [rightValue, right]) => right - left || (leftValue < rightValue ? -1 : 1),
  );
}

/** Returns the references of the same repository on any node. Nodes report references in their shortest form. */
function relatedReferences(view: StoreView, reference: string): string[] {
  const repository = repositoryOf(parseReference(reference));
  const related = new Set<string>();
  for (const node of view.nodes.values()) {
    for (const { references } of node.description?.images ?? []) {
      for (const other of references) if (other.startsWith(`${repository}:`)) related.add(other);
    }
  }
  return [...related].sort();
}

export function isOnAnyNode(view: StoreView, wanted: string): boolean {
  return [...view.nodes.values()].some(({ description }) =>
    description?.images.some(({ imageId }) => imageId === wanted),
  );
}

/** Returns the requested image ID, unless it was only copied from the previous specification. */
function requestedImageId(
  view: StoreView,
  { imageId }: ContainerSpec,
  before?: ContainerSpec,
): string | undefined {
  if (imageId === undefined || imageId === before?.imageId) return undefined;
  return isOnAnyNode(view, imageId) ? imageId : undefined;
}

function localNames(view: StoreView, reference: string): readonly LocalName[] {
  return [...view.nodes.values()].flatMap(({ description }) => {
    for (const { imageId, localReferences, localNamedAtMs } of description?.images ?? []) {
      const index = localReferences.indexOf(reference);
      if (index !== -1) return [{ imageId, namedAtMs: localNamedAtMs[index] ?? 0 }];
    }
    return [];
  });
}

/**
 * Reports whether the pinned image can stay. A forced update looks up a name without a digest again, because the name
 * may refer to a new image, or the registry may be available now.
 */
function canKeepPin(view: StoreView, container: ContainerSpec, { before, isForced }: PinningFacts): boolean {
  if (before === undefined) return false;
  const { image, imageId, imagePolicy } = before;
  if (image !== container.image || imageId !== container.imageId || imagePolicy !== container.imagePolicy)
    return false;
  if (isForced !== true || imagePolicy === 'always' || image.includes('@')) return true;
  return imageId !== undefined && localNames(view, image).length === 0;
}

/** Returns the owner of an image on the nodes that has the container's name, but must not be taken for it. */
function standInOwner(
  view: StoreView,
  { image }: ContainerSpec,
  { stack, before, answer }: PinningFacts,
): Ownership | undefined {
  const hasIt = before?.imageId !== undefined && repositoryOfImage(before.image) === repositoryOfImage(image);
  if (hasIt) return undefined;
  if (localNames(view, image).length > 0) return foreignOwnerOf(view, stack, image);
  // With an open digest, the tasks would get the result of a build that is still running.
  const isSettled = answer?.kind === 'failed' && (answer.isAbsent || knownDigest(view, image) !== undefined);
  const mayFollow = !isSettled && stacksOfUnverifiedName(view, image) !== undefined;
  return mayFollow ? foreignOwnerOf(view, stack, image) : undefined;
}

/** Without a digest, nodes would run the image of the deployer. That is only right if nobody can pull the name. */
function pinStandIn(
  view: StoreView,
  container: ContainerSpec,
  owner: Ownership,
  { stack, answer }: PinningFacts,
): PinnedContainer {
  const { image } = container;
  const isAbsent = answer?.kind === 'failed' && answer.isAbsent === true;
  if (owner.maker === 'deployer' && !isAbsent) {
    const share =
      stack === undefined ? '' : `skep share add image ${repositoryOfImage(image)} --stack ${stack}, or `;
    throw failedPrecondition(
      `no registry has confirmed the image ${image}, and the one on the nodes is that of another stack`,
      {
        help: `try again with the registry; to use that image, an admin can run ${share}skep tag ${image} NEW-NAME`,
      },
    );
  }
  const pinned = pinLatestTagged(container, localNames(view, image));
  const holder = owner.stack === undefined ? 'the operators' : `stack ${owner.stack}`;
  return { ...pinned, warnings: [`${image} is the image of ${holder}`, ...pinned.warnings] };
}

function lookupOf(view: StoreView, container: ContainerSpec, facts: PinningFacts): ImageLookup {
  const { before } = facts;
  const { image, imagePolicy = 'pinned' } = container;
  if (isDigest(image)) return { kind: 'id', imageId: image };
  const parsed = parseReference(image);
  if (imagePolicy !== 'pinned' && parsed.tag === null) {
    throw invalidArgument(`image ${image} has no tag to follow`, {
      help: `add a tag, or omit --image-policy ${imagePolicy}`,
    });
  }
  if (imagePolicy === 'always')
    return { kind: 'unchanged', image: formatReference({ ...parsed, digest: null }) };
  const requestedId = imagePolicy === 'pinned' ? requestedImageId(view, container, before) : undefined;
  if (parsed.digest !== null)
    return requestedId === undefined ? { kind: 'unchanged', image } : { kind: 'id', imageId: requestedId };
  if (standInOwner(view, container, facts) !== undefined) return { kind: 'registry', reference: image };
  if (requestedId !== undefined) return { kind: 'id', imageId: requestedId };
  // A tracked image must come from a registry, even if nodes have a local image with the same name.
  const named = imagePolicy === 'pinned' ? localNames(view, image) : [];
  if (named.length > 0) return { kind: 'local', named };
  return { kind: 'registry', reference: image };
}

/**
 * Returns the reference to look up in a registry before pinning; null if no lookup is needed. `container` must have its
 * defaults applied. Throws INVALID_ARGUMENT like {@link pinContainer}.
 */
export function referenceToResolve(
  view: StoreView,
  container: ContainerSpec,
  facts: Omit<PinningFacts, 'answer'>,
): string | null {
  if (canKeepPin(view, container, facts)) return null;
  const lookup = lookupOf(view, container, facts);
  return lookup.kind === 'registry' ? lookup.reference : null;
}

function requireImageOnNode(view: StoreView, wanted: string): void {
  if (isOnAnyNode(view, wanted)) return;
  throw notFound(`No such image: ${wanted}`, {
    help: 'no node has an image with this ID; use its name, or load it on a node with skep image load',
  });
}

/**
 * Pins the image that was most recently tagged with the name. If the times are equal (earlier versions of Skep report
 * none), the image on the most nodes wins.
 */
function pinLatestTagged(container: ContainerSpec, named: readonly LocalName[]): PinnedContainer {
  const lastMs = Math.max(...named.map(({ namedAtMs }) => namedAtMs));
  const counts = new Map<string, number>();
  for (const { imageId, namedAtMs } of named) {
    if (namedAtMs === lastMs) counts.set(imageId, (counts.get(imageId) ?? 0) + 1);
  }
  return pinLocal(container, counts);
}

function pinLocal(container: ContainerSpec, counts: ReadonlyMap<string, number>): PinnedContainer {
  const [[imageId, count] = ['', 0], ...others] = byCount(counts);
  const otherNodes = others.reduce((sum, [, nodes]) => sum + nodes, 0);
  const pinned = { ...container, imageId };
  if (others.length === 0) return { container: pinned, warnings: [] };
  const verb = otherNodes === 1 ? 'has' : 'have';
  const warning = `${container.image} is not the same image on all nodes: using the image found on ${counted(count, 'node')}; ${counted(otherNodes, 'node')} ${verb} a different image`;
  return { container: pinned, warnings: [warning] };
}

/** Returns the digest that most nodes pulled for this name, and the number of these nodes. */
function knownDigest(view: StoreView, reference: string): readonly [string, number] | undefined {
  const prefix = `${repositoryOf(parseReference(reference))}@`;
  const counts = countNodes(view, (images) =>
    images
      .find(({ references }) => references.includes(reference))
      ?.digests.find((digest) => digest.startsWith(prefix))
      ?.slice(prefix.length),
  );
  return byCount(counts)[0];
}

/**
 * Pins an image whose registry is unavailable, using the copy on the nodes. If no node has the image, it stays unpinned
 * and each node pulls it separately.
 */
function pinWithoutRegistry(
  view: StoreView,
  container: ContainerSpec,
  { reference, reason }: { readonly reference: string; readonly reason: string },
): PinnedContainer {
  // Docker's wording, which scripts search for.
  const inaccessible = `image ${reference} could not be accessed on a registry to record its digest: ${reason}`;
  const known = knownDigest(view, reference);
  if (known !== undefined) {
    const [digest, count] = known;
    return {
      container: { ...container, image: `${reference}@${digest}` },
      warnings: [`${inaccessible}. Using the image that ${counted(count, 'node')} pulled earlier`],
    };
  }
  const nodeImages = countNodes(
    view,
    (images) => images.find(({ references }) => references.includes(reference))?.imageId,
  );
  if (nodeImages.size > 0) {
    const { container: pinned, warnings } = pinLocal(container, nodeImages);
    const warning = `${inaccessible}. Using the image on the nodes`;
    return { container: pinned, warnings: [warning, ...warnings] };
  }
  const related = relatedReferences(view, reference);
  const shown = related.slice(0, MAX_TAGS_SHOWN).join(', ');
  const others =
    related.length === 0 ? '' : `; the nodes have ${shown}${related.length > MAX_TAGS_SHOWN ? ', …' : ''}`;
  return {
    container,
    warnings: [
      `${inaccessible}${others}. Each node will access ${reference} independently, possibly leading to different nodes running different versions of the image`,
    ],
  };
}

/** An image that was loaded from an archive has lost its digest, so only the service knows which ID that stands for. */
function withLoadedCopy(view: StoreView, container: ContainerSpec, { before }: PinningFacts): ContainerSpec {
  if (before?.imageId === undefined) return container;
  const { image, imageId, imagePolicy } = before;
  const isSame = image.includes('@') && image === container.image && imagePolicy === container.imagePolicy;
  return isSame && isOnAnyNode(view, imageId) ? { ...container, imageId } : container;
}

/**
 * Pins the container's image: by digest if a registry or node knows it, or by ID if only nodes have the image. Keeps
 * what `before` has pinned. Throws NOT_FOUND for an ID that no node has, and INVALID_ARGUMENT for a policy that the
 * reference does not support.
 */
export function pinContainer(
  view: StoreView,
  container: ContainerSpec,
  facts: PinningFacts = {},
): PinnedContainer {
  if (canKeepPin(view, container, facts)) return { container, warnings: [] };
  const { imageId: _pinnedBefore, ...unpinned } = container;
  const lookup = lookupOf(view, container, facts);
  switch (lookup.kind) {
    case 'unchanged':
      return { container: withLoadedCopy(view, { ...unpinned, image: lookup.image }, facts), warnings: [] };
    case 'id':
      requireImageOnNode(view, lookup.imageId);
      return { container: { ...unpinned, imageId: lookup.imageId }, warnings: [] };
    case 'local':
      return pinLatestTagged(unpinned, lookup.named);
    case 'registry': {
      const { answer } = facts;
      const isResolved = answer?.kind === 'digest' && answer.reference === lookup.reference;
      const owner = isResolved ? undefined : standInOwner(view, container, facts);
      if (owner !== undefined) return pinStandIn(view, unpinned, owner, facts);
      if (answer === undefined || answer.reference !== lookup.reference)
        return { container: unpinned, warnings: [] };
      if (answer.kind === 'failed' && answer.isLoginRefused === true) {
        throw failedPrecondition(
          `the registry has refused the login for ${answer.reference}: ${answer.reason}`,
          {
            help: 'send a new login with --with-registry-auth; a stack keeps its images with --resolve-image changed',
          },
        );
      }
      if (answer.kind === 'failed') return pinWithoutRegistry(view, unpinned, answer);
      const image = `${lookup.reference}@${answer.digest}`;
      return { container: withLoadedCopy(view, { ...unpinned, image }, facts), warnings: [] };
    }
  }
}

/**
 * Reports whether the service has given up the image. Before the first lookup, this includes an image that ran, because
 * a user may have rolled back from it.
 */
function wasGivenUp(view: StoreView, service: Service, sidecar: string | undefined, image: string): boolean {
  const tried = triedSpecs(view, service).filter(
    ({ spec }) => containerNamed(spec.task, sidecar)?.image === image,
  );
  if (tried.length > 0 && (lastLookupOf(service, sidecar)?.digest ?? '') === '') return true;
  return tried.some(({ outcome }) => outcome === 'failed') && tried.every(({ outcome }) => outcome !== 'ran');
}

/** Reports whether the container that follows a tag must get the digest that the registry answered. */
function isNewImage(
  view: StoreView,
  service: Service,
  sidecar: string | undefined,
  { reference, digest }: Extract<RegistryAnswer, { kind: 'digest' }>,
): boolean {
  // A known digest is not rolled out again, because the service may have been rolled back from it.
  if (digest === lastLookupOf(service, sidecar)?.digest) return false;
  const current = containerNamed(service.spec.task, sidecar)?.image ?? reference;
  if (parseReference(current).digest === digest) return false;
  return !wasGivenUp(view, service, sidecar, formatReference({ ...parseReference(reference), digest }));
}

/** Records a registry's response for the containers that follow its tag; a new digest replaces theirs. */
function withRegistryAnswer(
  view: StoreView,
  service: Service,
  followers: readonly (string | undefined)[],
  answer: RegistryAnswer,
  nowMs: number,
): Service {
  const { spec } = service;
  const foundFor = (sidecar: string | undefined): ImageTracking =>
    answer.kind === 'failed'
      ? { lookedAtMs: nowMs, digest: lastLookupOf(service, sidecar)?.digest ?? '', error: answer.reason }
      : { lookedAtMs: nowMs, digest: answer.digest, error: '' };
  const { lookupsFailingSinceMs = nowMs, ...looked } = followers.reduce<Service>(
    (result, sidecar) => withLastLookup(result, sidecar, foundFor(sidecar)),
    service,
  );
  const sinceMs = failedLookup(service) === undefined ? nowMs : lookupsFailingSinceMs;
  const tracked = failedLookup(looked) === undefined ? looked : { ...looked, lookupsFailingSinceMs: sinceMs };
  if (answer.kind === 'failed') return tracked;
  const outdated = followers.filter((sidecar) => isNewImage(view, service, sidecar, answer));
  if (outdated.length === 0) return tracked;
  const image = formatReference({ ...parseReference(answer.reference), digest: answer.digest });
  const task = mapContainers(spec.task, (container, sidecar) => {
    const { imageId: _before, ...unpinned } = container;
    return outdated.includes(sidecar?.name) ? { ...unpinned, image } : container;
  });
  const replaced = withHistory(
    replaceSpec(tracked, { ...spec, task }),
    tracked,
    view.tasksOfService(tracked.id),
  );
  const next = withPlatforms(view, replaced, platformsIn([answer]));
  // Leave the status unset: a canary, or the waking of an idle service, only begins if no update is in progress.
  if (spec.release !== undefined || awaitsTrial(next)) return next;
  const message = `${answer.reference} refers to a new image in its registry`;
  return { ...next, updateStatus: { state: 'updating', startedAtMs: nowMs, message, reason: message } };
}

/**
 * Stores a registry's response for a service that follows its tag. A new digest starts a normal update. Ignored when
 * the service was removed or no longer follows the tag.
 */
export function trackImageRule(
  view: StoreView,
  context: Pick<RuleContext, 'nowMs'>,
  serviceId: string,
  answer: RegistryAnswer,
): Outcome<{ readonly isUpdated: boolean }> {
  const service = view.services.get(serviceId);
  const followers = (service === undefined ? [] : trackedImages(service.spec))
    .filter(({ reference }) => reference === answer.reference)
    .map(({ sidecar }) => sidecar);
  if (service === undefined || followers.length === 0) return { changes: [], result: { isUpdated: false } };
  const next = withRegistryAnswer(view, service, followers, answer, context.nowMs);
  const authorship = { nowMs: context.nowMs, author: 'new image in the registry' };
  return {
    changes: [{ kind: 'put', object: next }, ...revisionChanges(view, service, next, authorship)],
    result: { isUpdated: next.specVersion !== service.specVersion },
  };
}
