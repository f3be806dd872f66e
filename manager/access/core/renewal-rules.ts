// A new token or password for an account that keeps its grants.

import { accessOf, usersOf, withAccess } from '../../../lib/access/accounts.ts';
import { denied } from '../../../lib/access/rights.ts';
import type { Cluster, Token, User } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, notFound } from '../../../lib/errors.ts';
import { quote } from '../../../lib/text/requirements.ts';
import { hasPermission } from '../../../proto/gate.ts';
import type { Caller, RotateTokenRequest } from '../../../proto/messages.ts';

const ADMIN = 'the role admin';
const ENDLESS = 0;

function isUsedBy({ account }: Caller, { name, createdAtMs }: Token): boolean {
  return account?.kind === 'token' && account.name === name && account.createdAtMs === createdAtMs;
}

/** Only an admin makes a token last longer, so a stolen one still ends. */
export function rotatedToken(
  cluster: Cluster,
  caller: Caller,
  { name, ttlMs, isEndless }: RotateTokenRequest,
  { hash, nowMs }: { readonly hash: string; readonly nowMs: number },
): Token {
  const old = accessOf(cluster).tokens.find((token) => token.name === name);
  const isAdmin = hasPermission(caller, 'administer');
  if (!isAdmin && (old === undefined || !isUsedBy(caller, old)))
    throw denied(caller, `replace the token ${quote(name)}`, ADMIN, 'a token can only replace itself');
  if (old === undefined) throw notFound(`No such token: ${name}`, { help: 'skep token ls lists the tokens' });
  if (old.owner !== undefined)
    throw invalidArgument(`the token "${name}" is a login of ${old.owner.name}`, {
      help: 'skep cluster login gives a new one',
    });
  const grantedMs =
    old.grantedMs ??
    (old.expiresAtMs === undefined ? ENDLESS : Math.max(old.expiresAtMs - old.createdAtMs, 1));
  // Another time of creation ends the open calls of the old token.
  const token = {
    name,
    hash,
    createdAtMs: Math.max(nowMs, old.createdAtMs + 1),
    ...(!isAdmin && { grantedMs }),
  };
  const oldEndMs = old.expiresAtMs ?? Number.POSITIVE_INFINITY;
  const lifetimeMs = grantedMs === ENDLESS ? Number.POSITIVE_INFINITY : grantedMs;
  const usualMs = isAdmin ? lifetimeMs : oldEndMs - nowMs;
  const expiresAtMs = isEndless === true ? Number.POSITIVE_INFINITY : nowMs + (ttlMs ?? usualMs);
  if (!isAdmin && expiresAtMs > oldEndMs)
    throw denied(caller, 'make itself last longer', ADMIN, 'leave out --ttl');
  return Number.isFinite(expiresAtMs) ? { ...token, expiresAtMs } : token;
}

function isLoginOf({ owner }: Token, name: string): boolean {
  return owner?.kind === 'user' && owner.name === name;
}

/** A person of a sign-on may have the name of a user, so the account decides. */
export function findChangeableUser(cluster: Cluster, caller: Caller, name: string): User {
  const isItself =
    (caller.account?.kind === 'user' && caller.account.name === name) ||
    accessOf(cluster).tokens.some((token) => isUsedBy(caller, token) && isLoginOf(token, name));
  if (!isItself && !hasPermission(caller, 'administer'))
    throw denied(
      caller,
      `change the password of ${quote(name)}`,
      ADMIN,
      'a user can only change the own one',
    );
  const user = usersOf(cluster).find((one) => one.name === name);
  if (user === undefined) throw notFound(`No such user: ${name}`, { help: 'skep user ls lists the users' });
  return user;
}

/** Ends the user's logins, except the one that makes this call. */
export function withPassword(cluster: Cluster, caller: Caller, checked: User, passwordHash: string): Cluster {
  const { name } = checked;
  if (findChangeableUser(cluster, caller, name).passwordHash !== checked.passwordHash)
    throw failedPrecondition(`the password of ${name} was changed meanwhile`, { help: 'try again' });
  const changed = <Item extends User>(all: readonly Item[]) =>
    all.map((user) => (user.name === name ? { ...user, passwordHash } : user));
  const { dashboardAccess } = cluster;
  const { users, tokens } = accessOf(cluster);
  return withAccess(
    {
      ...cluster,
      ...(dashboardAccess && {
        dashboardAccess: { ...dashboardAccess, users: changed(dashboardAccess.users) },
      }),
    },
    {
      users: changed(users),
      tokens: tokens.filter((token) => !isLoginOf(token, name) || isUsedBy(caller, token)),
    },
  );
}
