// While the registry is silent, a deployer can give its image the name of a public one. So the builds and containers of
// others only get such an image if the registry says that it has none.

import type { Builder } from '../../agent/builder/builder.ts';
import type { Image } from '../../agent/images/store/image-store.ts';
import { failedPrecondition, type SkepError } from '../../lib/errors.ts';
import { formatReference, parseReferenceOrNull } from '../../lib/images/image-reference.ts';
import type { ImageResolver } from '../../manager/operations/images/registry-answers.ts';
import { repositoryOfImage, stacksOfUnverifiedName } from '../../manager/rules/owners/image-owners.ts';
import { IMAGE_SEPARATORS, isNamedAfter, isSameStack } from '../../manager/rules/owners/places.ts';
import type { Membership } from '../cluster/membership.ts';

const LEADER_TIMEOUT_MS = 2_000;

export interface NameDependencies {
  readonly images: () => readonly Pick<Image, 'id' | 'localReferences' | 'unverifiedReferences'>[];
  /** Returns the only stacks that get the image by this name; undefined if all do. Rejects without the managers. */
  readonly stacksOf: (name: string, signal: AbortSignal) => Promise<readonly string[] | undefined>;
  readonly resolve: ImageResolver;
}

export function askManagers(membership: Pick<Membership, 'active'>): NameDependencies['stacksOf'] {
  return async (reference, signal) => {
    const member = membership.active();
    if (member?.manager) return stacksOfUnverifiedName(member.manager.replica.store.view(), reference);
    if (member === null) return undefined;
    const session = member.agent.transfer.broker.current();
    if (session === null) throw failedPrecondition('this node is not connected to a manager');
    const request = { sessionId: session.sessionId, digest: '', reference };
    return (await session.calls.locate(request, { signal, timeoutMs: LEADER_TIMEOUT_MS })).onlyFor?.items;
  };
}

interface StandIn {
  readonly refusal: SkepError;
  /** The registry's image, by its digest; undefined if the registry does not answer. */
  readonly original: string | undefined;
}

/** Returns undefined if the reference may mean the image of this node. */
export async function findStandIn(
  { images, stacksOf, resolve }: NameDependencies,
  reference: string,
  signal: AbortSignal,
  isFor: (stack: string) => boolean = () => false,
): Promise<StandIn | undefined> {
  const parsed = parseReferenceOrNull(reference);
  const repository = repositoryOfImage(reference) ?? '';
  const fitsStack =
    !repository.includes('/') && [...IMAGE_SEPARATORS].some((one) => repository.includes(one));
  if (parsed === null || !fitsStack) return undefined;
  const name = formatReference(parsed);
  const image = images().find(({ localReferences }) => localReferences.includes(name));
  if (image === undefined) return undefined;
  // Deployers do not build on workers, so only a copy can be theirs.
  const stacks = await stacksOf(name, signal).catch(() =>
    image.unverifiedReferences?.includes(name) ? [] : undefined,
  );
  if (stacks === undefined || stacks.some(isFor)) return undefined;
  const answer = await resolve(name, null, signal);
  if (answer.kind === 'failed' && answer.isAbsent) return undefined;
  const [owner] = stacks;
  const original = answer.kind === 'digest' ? `${repository}@${answer.digest}` : undefined;
  const registry =
    original === undefined ? 'no registry has said that the name is free' : 'the registry has another one';
  const vouch =
    owner === undefined ? '' : `, or an admin can run skep owner set image ${repository} --stack ${owner}`;
  const refusal = failedPrecondition(
    `${name} on this node ${owner === undefined ? 'may be' : 'is'} the image of a deployer, and ${registry}`,
    { help: `pull the public image; for this one, use its ID ${image.id}${vouch}` },
  );
  return { refusal, original };
}

/** Builds take the registry's image by its digest, which leaves the name to its owner. */
export function withoutStandIns(builder: Builder, dependencies: NameDependencies): Builder {
  return {
    ...builder,
    build(header, client, emit, signal, bounds) {
      const isFor = (stack: string) =>
        bounds === undefined
          ? isSameStack(header.stack, stack) ||
            header.references.some((name) => isNamedAfter(stack, name, IMAGE_SEPARATORS))
          : bounds.isFor(stack);
      return builder.build(header, client, emit, signal, bounds, async (reference) => {
        const standIn = await findStandIn(dependencies, reference, signal, isFor);
        if (standIn === undefined) return reference;
        if (standIn.original !== undefined) return standIn.original;
        bounds?.requireImage(reference);
        throw standIn.refusal;
      });
    },
  };
}
