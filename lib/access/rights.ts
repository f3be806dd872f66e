// What the roles allow, for the whole swarm, a stack or a single service.

import type { Right } from '../domain/objects.ts';
import { SkepError } from '../errors.ts';
import { isSameName } from '../text/same-name.ts';

export type Role = Right['role'];

/** Each role allows all that the earlier ones do. */
export const ROLES: readonly Role[] = ['viewer', 'deployer', 'operator', 'admin'];

export type Ability = 'view' | 'deploy' | 'terminal';

/** The fields of a caller that decide about its rights. */
export interface Holder {
  readonly kind: string;
  readonly name: string;
  readonly role?: string | undefined;
  readonly rights?: { readonly items: readonly Right[] } | undefined;
}

/** What a right can apply to. An object without a stack is covered only by a right for the swarm or for its name. */
export interface Place {
  readonly stack?: string | undefined;
  readonly service?: string | undefined;
}

/** These kinds are not limited, unless the caller comes with rights. */
const UNLIMITED_KINDS: readonly string[] = ['administrator', 'context', 'repository', 'system', 'node'];

const ADMIN: readonly Right[] = [{ role: 'admin' }];

/** A role from a later version has the rank -1, which allows nothing. */
export function rankOf(role: string | undefined): number {
  return ROLES.indexOf(role as Role);
}

export function isForSwarm({ stack, service }: Place): boolean {
  return stack === undefined && service === undefined;
}

export function rightsOf({ kind, role, rights }: Holder): readonly Right[] {
  if (rights !== undefined) return rights.items;
  if (UNLIMITED_KINDS.includes(kind)) return ADMIN;
  return kind === 'user' && (role === 'viewer' || role === 'operator') ? [{ role }] : [];
}

/** Returns the highest role for the whole swarm; undefined if there is none. */
export function swarmRoleOf(rights: readonly Right[]): Role | undefined {
  return ROLES.findLast((role) => rights.some((right) => right.role === role && isForSwarm(right)));
}

/** Reports whether the caller is neither an operator nor an admin of the whole swarm. */
export function isLimited(holder: Holder): boolean {
  return rankOf(swarmRoleOf(rightsOf(holder))) < rankOf('operator');
}

export function seesEverything(holder: Holder): boolean {
  return swarmRoleOf(rightsOf(holder)) !== undefined;
}

export function allows({ role, terminal }: Right, ability: Ability): boolean {
  const rank = rankOf(role);
  if (ability === 'view') return rank >= 0;
  if (ability === 'deploy') return rank >= rankOf('deployer');
  return rank >= rankOf('operator') || (rank >= 0 && terminal === true);
}

/** Reports whether the right lets its holder deploy, but not operate the swarm. */
export function isOfDeployer(right: Right): boolean {
  return allows(right, 'deploy') && rankOf(swarmRoleOf([right])) < rankOf('operator');
}

function covers(right: Place, { stack, service }: Place): boolean {
  if (right.service !== undefined) return service !== undefined && isSameName(right.service, service);
  return right.stack === undefined || (stack !== undefined && isSameName(right.stack, stack));
}

export function may(holder: Holder, ability: Ability, place: Place): boolean {
  return rightsOf(holder).some((right) => allows(right, ability) && covers(right, place));
}

export function isSamePlace(left: Place, right: Place): boolean {
  return (
    isSameName(left.stack ?? '', right.stack ?? '') && isSameName(left.service ?? '', right.service ?? '')
  );
}

/** Reports whether `current` still allows all that `earlier` did. */
export function includesRights(current: readonly Right[], earlier: readonly Right[]): boolean {
  return earlier.every((wanted) =>
    current.some(
      (right) =>
        (isForSwarm(right) || isSamePlace(right, wanted)) &&
        rankOf(right.role) >= rankOf(wanted.role) &&
        (allows(right, 'terminal') || !allows(wanted, 'terminal')),
    ),
  );
}

export function describePlace({ stack, service }: Place): string {
  if (service !== undefined) return `service ${service}`;
  return stack === undefined ? 'the swarm' : `stack ${stack}`;
}

/** Returns for example `deployer of stack shop with terminals`. */
export function describeRight(right: Right): string {
  return `${right.role} of ${describePlace(right)}${right.terminal === true ? ' with terminals' : ''}`;
}

export function describeHolder({ kind, name, role }: Holder): string {
  return name === '' ? (role ?? kind) : `${kind} ${name}`;
}

export const NEEDED_FOR: Readonly<Record<Ability, string>> = {
  view: 'the role viewer',
  deploy: 'the role deployer',
  terminal: 'a grant with --terminal',
};

/** The right that is needed for whatever leads to root. */
export const SWARM_OPERATOR = 'the role operator for the whole swarm';

export const RIGHTS_HELP = 'skep whoami shows your rights; an admin adds one with skep grant add';

function helpFor(holder: Holder): string {
  if (rightsOf(holder).length === 0) return 'it has no rights; an admin adds one with skep grant add';
  return holder.kind === 'repository'
    ? 'an admin lifts the limit with skep gitops add --role admin'
    : RIGHTS_HELP;
}

/** `asked` continues "may not", and `needed` continues "that needs". */
export function denied(holder: Holder, asked: string, needed: string, help = helpFor(holder)): SkepError {
  const message = `${describeHolder(holder)} may not ${asked}: that needs ${needed}`;
  return new SkepError('PERMISSION_DENIED', message, { help });
}

/** Returns the name of the token or its person from the error of an entrance; empty for an unknown caller. */
export function expiredTokenOf(thrown: unknown): string {
  return thrown instanceof SkepError && thrown.code === 'UNAUTHENTICATED' ? (thrown.subject ?? '') : '';
}
