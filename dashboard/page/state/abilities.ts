// Which buttons a visitor gets.

import {
  type Ability,
  allows,
  describeRight,
  type Holder,
  isLimited,
  may,
  rightsOf,
  swarmRoleOf,
} from '../../../lib/access/rights.ts';

/** Reports whether the visitor may do this with a service; without its row, with every service. */
export function mayWithService(
  visitor: Holder,
  ability: Ability,
  service: { readonly name: string; readonly stack: string } | undefined,
): boolean {
  return may(visitor, ability, { stack: service?.stack || undefined, service: service?.name });
}

/** Reports whether the visitor may change a network, secret or config. */
export function mayChange(visitor: Holder, { stack }: { readonly stack: string }): boolean {
  return may(visitor, 'deploy', { stack: stack || undefined });
}

/** Returns the stacks that the visitor may deploy by a grant of their own. */
export function deployedStacks(visitor: Holder): readonly string[] {
  const stacks = rightsOf(visitor).flatMap((right) => (allows(right, 'deploy') ? (right.stack ?? []) : []));
  return [...new Set(stacks)].sort();
}

export function mayCreate(visitor: Holder): boolean {
  return may(visitor, 'deploy', {}) || deployedStacks(visitor).length > 0;
}

export function isAdmin(visitor: Holder): boolean {
  return swarmRoleOf(rightsOf(visitor)) === 'admin';
}

/** Returns the word for the limits of a visitor; empty without limits. */
export function limitWord(visitor: Holder): string {
  if (!isLimited(visitor)) return '';
  const has = (ability: Ability) => rightsOf(visitor).some((right) => allows(right, ability));
  if (has('deploy')) return 'deployer';
  return has('terminal') ? 'viewer' : 'read-only';
}

export function rightsText(visitor: Holder): string {
  return rightsOf(visitor).map(describeRight).join(', ');
}
