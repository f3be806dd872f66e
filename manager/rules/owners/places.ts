// To which stack an object or a name belongs.

import { accessOf } from '../../../lib/access/accounts.ts';
import type { Place } from '../../../lib/access/rights.ts';
import type { Service, Share } from '../../../lib/domain/objects.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import type { StoreView } from '../../store/store.ts';

/** The job of a deploy command belongs to its service. */
export function placeOfService({ services }: Pick<StoreView, 'services'>, service: Service): Place {
  const owner = services.get(service.deployment?.ownerId ?? '') ?? service;
  return { stack: stackOf(owner), service: owner.spec.name };
}

/** Objects without a stack have nothing in common. */
export function isSameStack(left: string | undefined, right: string | undefined): boolean {
  return left !== undefined && right !== undefined && isSameName(left, right);
}

/** Returns the lowercase names of the stacks that exist, or that a grant names. */
export function knownStacks({
  cluster,
  stacks,
  services,
}: Pick<StoreView, 'cluster' | 'stacks' | 'services'>): ReadonlySet<string> {
  const names = new Set<string>();
  const add = (name: string | undefined) => name !== undefined && names.add(name.toLowerCase());
  for (const { name } of stacks.values()) add(name);
  for (const service of services.values()) add(stackOf(service));
  for (const { right } of accessOf(cluster).grants) add(right.stack);
  return names;
}

/**
 * Returns the stack for which a new name is reserved: the longest one with which it begins, so `shop_eu_db` is reserved for
 * `shop_eu` and not for `shop`. `separators` are the characters that may follow the name of the stack.
 */
export function stackOfName(stacks: ReadonlySet<string>, name: string, separators = '_'): string | undefined {
  const lower = name.toLowerCase();
  for (let end = lower.length - 1; end > 0; end--) {
    if (separators.includes(lower.charAt(end)) && stacks.has(lower.slice(0, end))) return lower.slice(0, end);
  }
  return undefined;
}

export const IMAGE_SEPARATORS = '_-';

export function isNamedAfter(stack: string, name: string, separators = '_'): boolean {
  return stackOfName(new Set([stack.toLowerCase()]), name, separators) !== undefined;
}

export function isShared(
  { cluster }: Pick<StoreView, 'cluster'>,
  stack: string | undefined,
  kind: Share['kind'],
  name: string,
): boolean {
  const isIt = (shared: string) => (kind === 'volume' ? shared === name : isSameName(shared, name));
  return accessOf(cluster).shares.some(
    (share) => share.kind === kind && isIt(share.name) && isSameStack(share.stack, stack),
  );
}

export function isSharedDomain({ cluster }: Pick<StoreView, 'cluster'>, host: string): boolean {
  return accessOf(cluster).shares.some(({ kind, name }) => kind === 'domain' && isSameName(name, host));
}
