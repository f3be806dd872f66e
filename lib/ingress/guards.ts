// What "protected" means. A guard is a step that keeps some clients out.

import type { IngressUser, WebRoute, WebStep } from '../domain/objects.ts';
import { commonRanges, rangeContains } from '../network/port-access.ts';
import { limitsClients } from './access.ts';

export const GUARDS = ['allow', 'password', 'login'] as const;
export type GuardKind = (typeof GUARDS)[number];

export function isGuard(step: WebStep): boolean {
  return GUARDS.some((kind) => step[kind] !== undefined);
}

/** Reports whether the route keeps clients out: with a guard, or with the status 404 for all, as a refused one does. */
export function isProtected({ steps, target, matches }: WebRoute): boolean {
  const isPlain = matches.every(({ scheme }) => scheme === 'http');
  const redirects = steps.some(
    ({ redirect, otherHost, https }) =>
      (redirect ?? otherHost) !== undefined || (isPlain && https !== undefined),
  );
  return steps.some(isGuard) || (target === undefined && !redirects);
}

/** Leaves out an allow list for everybody. */
export function guardKindsOf({ steps }: WebRoute): readonly GuardKind[] {
  return GUARDS.filter((kind) =>
    steps.some((step) => (kind === 'allow' ? limitsClients(step.allow) : step[kind] !== undefined)),
  );
}

export function droppedKinds(before: WebRoute, after: WebRoute): readonly GuardKind[] {
  const kept = guardKindsOf(after);
  return guardKindsOf(before).filter((kind) => !kept.includes(kind));
}

export function areUsersAmong(users: readonly IngressUser[], all: readonly IngressUser[]): boolean {
  const hashes = new Set(all.map(({ name, passwordHash }) => `${name}:${passwordHash}`));
  return users.every(({ name, passwordHash }) => hashes.has(`${name}:${passwordHash}`));
}

export function areClientsAmong(blocks: readonly string[], all: readonly string[]): boolean {
  if (!limitsClients({ blocks: all })) return true;
  return blocks.every((block) => all.includes(block) || all.some((outer) => rangeContains(outer, block)));
}

/** Reports whether somebody passes the guards of `after` but not those of `before`. */
export function admitsMore(before: WebRoute, after: WebRoute): boolean {
  const isKept = ({ password, allow, login }: WebStep) => {
    if (login !== undefined)
      return after.steps.some(
        (step) => step.login?.serviceId === login.serviceId && step.login.path === login.path,
      );
    if (password !== undefined)
      return after.steps.some((step) => step.password && areUsersAmong(step.password.users, password.users));
    if (allow === undefined || !limitsClients(allow)) return true;
    return after.steps.some((step) => step.allow && areClientsAmong(step.allow.blocks, allow.blocks));
  };
  return droppedKinds(before, after).length > 0 || !before.steps.every(isKept);
}

/** Returns the allow lists of `before` to which `after` adds clients. Together with a wholly new list, one would admit nobody. */
export function widenedLists(before: WebRoute, after: WebRoute): readonly WebStep[] {
  const [first, ...others] = after.steps.flatMap(({ allow }) => (allow === undefined ? [] : [allow.blocks]));
  const admitted = others.reduce(commonRanges, first ?? []);
  return before.steps.filter(
    ({ allow }) =>
      allow !== undefined &&
      !areClientsAmong(admitted, allow.blocks) &&
      commonRanges(admitted, allow.blocks).length > 0,
  );
}

/** Returns the route with the guards of these kinds that `model` has, in front of its own steps. */
export function withGuardsOf(model: WebRoute, kinds: readonly GuardKind[], route: WebRoute): WebRoute {
  const guards = model.steps.filter((step) => kinds.some((kind) => step[kind] !== undefined));
  // The page of some logins is an error page.
  const pages = guards.some(({ login }) => login) ? model.steps.filter(({ errorPage }) => errorPage) : [];
  return { ...route, steps: [...pages, ...guards, ...route.steps] };
}
