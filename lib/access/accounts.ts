// The accounts of a swarm as one list. The users of `dashboardAccess` and the contexts of `dockerAccess` have a role of
// their own, which counts as a grant for the whole swarm.

import type { Access, Cluster, DockerContext, Grant, Grantee, Right, User } from '../domain/objects.ts';
import { invalid, quote } from '../text/requirements.ts';

export type Accounts = Pick<Cluster, 'access' | 'dashboardAccess' | 'dockerAccess'>;

/** See the message Account in proto/callers.proto. */
export interface AccountKey {
  readonly kind: 'user' | 'sign-on' | 'token' | 'context';
  readonly name: string;
  readonly createdAtMs: number;
  readonly groups: readonly string[];
}

const NO_ACCESS: Access = { users: [], tokens: [], contexts: [], grants: [], shares: [] };

export function accessOf(accounts: Accounts | undefined): Access {
  return accounts?.access ?? NO_ACCESS;
}

export function usersOf(accounts: Accounts | undefined): readonly User[] {
  return [...(accounts?.dashboardAccess?.users ?? []), ...accessOf(accounts).users];
}

export function contextsOf(accounts: Accounts | undefined): readonly DockerContext[] {
  return [...(accounts?.dockerAccess?.contexts ?? []), ...accessOf(accounts).contexts];
}

export function grantsOf(accounts: Accounts | undefined): readonly Grant[] {
  const grant = (
    kind: Grantee['kind'],
    { name, createdAtMs }: User | DockerContext,
    role: Right['role'],
  ) => ({
    grantee: { kind, name },
    right: { role },
    createdAtMs,
  });
  return [
    ...(accounts?.dashboardAccess?.users ?? []).map((user) => grant('user', user, user.role)),
    ...(accounts?.dockerAccess?.contexts ?? []).map((context) => grant('context', context, 'admin')),
    ...accessOf(accounts).grants,
  ];
}

export function isSameGrantee(left: Grantee, right: Grantee): boolean {
  return left.kind === right.kind && left.name === right.name;
}

export function rightsOfGrantee(accounts: Accounts | undefined, wanted: Grantee): readonly Right[] {
  return grantsOf(accounts).flatMap(({ grantee, right }) => (isSameGrantee(grantee, wanted) ? [right] : []));
}

/** A person who signed on has only the grants of groups: the provider may let people choose their names. */
function rightsOfGroups(accounts: Accounts | undefined, groups: readonly string[]): readonly Right[] {
  const names = new Set(groups);
  return accessOf(accounts).grants.flatMap(({ grantee, right }) =>
    grantee.kind === 'group' && names.has(grantee.name) ? [right] : [],
  );
}

/** Returns undefined if the account was removed or has expired. */
export function rightsOfAccount(
  accounts: Accounts | undefined,
  { kind, name, createdAtMs, groups }: AccountKey,
  nowMs: number,
): readonly Right[] | undefined {
  const isIt = (account: {
    readonly name: string;
    readonly createdAtMs: number;
    readonly expiresAtMs?: number;
  }) =>
    account.name === name &&
    account.createdAtMs === createdAtMs &&
    nowMs < (account.expiresAtMs ?? Number.POSITIVE_INFINITY);
  if (kind === 'sign-on') return rightsOfGroups(accounts, groups);
  if (kind === 'user' || kind === 'context') {
    const exists = (kind === 'user' ? usersOf(accounts) : contextsOf(accounts)).some(isIt);
    return exists ? rightsOfGrantee(accounts, { kind, name }) : undefined;
  }
  const token = kind === 'token' ? accessOf(accounts).tokens.find(isIt) : undefined;
  if (token === undefined) return undefined;
  const { owner } = token;
  if (owner === undefined) return rightsOfGrantee(accounts, { kind: 'token', name });
  if (owner.kind === 'sign-on') return rightsOfGroups(accounts, owner.groups);
  return rightsOfGrantee(accounts, { kind: 'user', name: owner.name });
}

/** Returns the cluster with another `access`. Without accounts the field is absent, so earlier releases can take over. */
export function withAccess(cluster: Cluster, changed: Partial<Access>): Cluster {
  const { access: _, ...others } = cluster;
  const access = { ...accessOf(cluster), ...changed };
  const isEmpty = Object.values(access).every((part) => Array.isArray(part) && part.length === 0);
  return isEmpty ? others : { ...others, access };
}

/** Removes an account with its grants and its tokens, so that a later one with the same name inherits nothing. */
export function withoutAccount(cluster: Cluster, removed: Grantee): Cluster {
  const { users, tokens, contexts, grants } = accessOf(cluster);
  const { dashboardAccess, dockerAccess } = cluster;
  const others = <Item extends { readonly name: string }>(kind: Grantee['kind'], items: readonly Item[]) =>
    items.filter(({ name }) => !isSameGrantee({ kind, name }, removed));
  const rest = {
    ...cluster,
    ...(dashboardAccess && {
      dashboardAccess: { ...dashboardAccess, users: others('user', dashboardAccess.users) },
    }),
    ...(dockerAccess && {
      dockerAccess: { ...dockerAccess, contexts: others('context', dockerAccess.contexts) },
    }),
  };
  return withAccess(rest, {
    users: others('user', users),
    contexts: others('context', contexts),
    tokens: others('token', tokens).filter(
      ({ owner }) => owner?.kind !== 'user' || !isSameGrantee({ kind: 'user', name: owner.name }, removed),
    ),
    grants: grants.filter(({ grantee }) => !isSameGrantee(grantee, removed)),
  });
}

/** Moves an account with a role of its own to `access`, where that role is a grant that can be changed. */
export function withRoleAsGrant(cluster: Cluster, grantee: Grantee): Cluster {
  const { dashboardAccess, dockerAccess } = cluster;
  const { users, contexts } = accessOf(cluster);
  const isOther = ({ name }: { readonly name: string }) => name !== grantee.name;
  const grants = [
    ...accessOf(cluster).grants.filter((grant) => !isSameGrantee(grant.grantee, grantee)),
    ...grantsOf(cluster).filter((grant) => isSameGrantee(grant.grantee, grantee)),
  ];
  const user = dashboardAccess?.users.find((one) => grantee.kind === 'user' && !isOther(one));
  if (dashboardAccess !== undefined && user !== undefined) {
    const { role: _, ...moved } = user;
    const rest = { ...dashboardAccess, users: dashboardAccess.users.filter(isOther) };
    return withAccess({ ...cluster, dashboardAccess: rest }, { users: [...users, moved], grants });
  }
  const context = dockerAccess?.contexts.find((one) => grantee.kind === 'context' && !isOther(one));
  if (dockerAccess === undefined || context === undefined) return cluster;
  const rest = { ...dockerAccess, contexts: dockerAccess.contexts.filter(isOther) };
  return withAccess({ ...cluster, dockerAccess: rest }, { contexts: [...contexts, context], grants });
}

const NAME_PATTERN = /^[\p{L}\p{N}][\p{L}\p{N}_.@+-]{0,63}$/u;

/** Throws INVALID_ARGUMENT unless a user or token may have the name. */
export function requireAccountName(subject: string, name: string): void {
  if (NAME_PATTERN.test(name)) return;
  throw invalid(
    subject,
    `invalid name ${quote(name)}`,
    'use up to 64 letters, digits, "-", "_", ".", "@" and "+", starting with a letter or digit',
  );
}
