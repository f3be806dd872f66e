import {
  accessOf,
  grantsOf,
  rightsOfAccount,
  rightsOfGrantee,
  usersOf,
  withAccess,
} from '../../lib/access/accounts.ts';
import { may, rightsOf } from '../../lib/access/rights.ts';
import type { Cluster, Token } from '../../lib/domain/objects.ts';
import { invalidArgument, SkepError } from '../../lib/errors.ts';
import { invalid, MAX_DURATION_MS } from '../../lib/text/requirements.ts';
import { hasPermission } from '../../proto/gate.ts';
import type { TokenSummary } from '../../proto/messages.ts';
import type { Handlers } from '../../proto/method.ts';
import type { controlMethods } from '../../proto/services.ts';
import {
  hashPassword,
  matchesPasswordHash,
  newDashboardAccess,
  requirePassword,
} from '../ca/dashboard-users.ts';
import { exportContext } from '../ca/docker-access.ts';
import type { AuthorityDependencies } from '../ca/root-authority.ts';
import { setOwnerRule } from '../rules/owners/set-owner.ts';
import { requireAbility } from '../store/core/manager-formats.ts';
import { requireCluster } from '../store/store.ts';
import { changeAccounts } from './change-accounts.ts';
import {
  requireNewAccount,
  requireUnusedShare,
  withGrant,
  withGrants,
  withoutExistingAccount,
  withoutGrant,
  withoutShare,
  withShare,
  withToken,
} from './core/account-rules.ts';
import { requireCurrentRights } from './core/callers.ts';
import { findChangeableUser, rotatedToken, withPassword } from './core/renewal-rules.ts';
import { signOnCalls } from './sign-on-control.ts';
import { findToken, newTokenSecret } from './tokens.ts';

type Calls = Partial<Handlers<typeof controlMethods>>;

const MIN_TTL_MS = 1_000;
const MAX_TTL_MS = 10 * MAX_DURATION_MS;
/** Keeps a stolen login from guessing the password, and any from occupying the leader with hashes. */
const PASSWORD_PAUSE_MS = 10_000;

function requireTtl(ttlMs: number | undefined): void {
  if (ttlMs !== undefined && !(ttlMs >= MIN_TTL_MS && ttlMs <= MAX_TTL_MS))
    throw invalid('token', `it must be valid for one second to ten years, not ${ttlMs} ms`);
}

function byName(left: { readonly name: string }, right: { readonly name: string }): number {
  return left.name < right.name ? -1 : 1;
}

function summaryOf(cluster: Cluster, { hash: _, owner, ...token }: Token): TokenSummary {
  const { name, createdAtMs } = token;
  const rights =
    rightsOfAccount(cluster, { kind: 'token', name, createdAtMs, groups: [] }, createdAtMs) ?? [];
  return { ...token, rights, ...(owner === undefined ? {} : { owner: owner.name }) };
}

function userCalls(dependencies: AuthorityDependencies) {
  const { store, nowMs, random, log } = dependencies;
  return {
    addUser: async ({ name, password, rights }) => {
      const grantee = { kind: 'user', name } as const;
      const createdAtMs = nowMs();
      const withUser = (cluster: Cluster, passwordHash: string): Cluster => {
        requireNewAccount(cluster, 'user', name);
        const users = [...accessOf(cluster).users, { name, passwordHash, createdAtMs }];
        return withGrants(withAccess(cluster, { users }), grantee, rights, createdAtMs);
      };
      // Hashing is slow, so check the request first.
      withUser(requireCluster(store.view()), '');
      requirePassword(`user "${name}"`, password);
      const passwordHash = await hashPassword(password, random);
      const dashboardAccess = await newDashboardAccess(dependencies);
      await changeAccounts(store, (cluster) => withUser({ dashboardAccess, ...cluster }, passwordHash));
      log('info', 'Added a user.', { name });
      return { name, createdAtMs, rights: rightsOfGrantee(store.view().cluster, grantee) };
    },
    listUsers: async () => {
      const cluster = requireCluster(store.view());
      const users = usersOf(cluster).map(({ name, createdAtMs }) => ({
        name,
        createdAtMs,
        rights: rightsOfGrantee(cluster, { kind: 'user', name }),
      }));
      return { users: users.sort(byName) };
    },
    removeUser: ({ reference: name }) =>
      changeAccounts(store, (cluster) => withoutExistingAccount(cluster, { kind: 'user', name })),
  } satisfies Calls;
}

function tokenCalls(dependencies: AuthorityDependencies) {
  const { store, nowMs, random } = dependencies;
  return {
    createToken: async ({ name, rights, ttlMs }) => {
      requireTtl(ttlMs);
      const { secret, hash } = newTokenSecret(random);
      const createdAtMs = nowMs();
      const token = {
        name,
        hash,
        createdAtMs,
        ...(ttlMs === undefined ? {} : { expiresAtMs: createdAtMs + ttlMs }),
      };
      // The certificates with which managers serve tokens over TLS need this root.
      const dashboardAccess = await newDashboardAccess(dependencies);
      await changeAccounts(store, (cluster) => withToken({ dashboardAccess, ...cluster }, token, rights));
      const cluster = requireCluster(store.view());
      const authorityPem = (cluster.dashboardAccess ?? dashboardAccess).authority.certificatePem;
      return { token: summaryOf(cluster, token), secret, authorityPem };
    },
    listTokens: async () => {
      const cluster = requireCluster(store.view());
      return {
        tokens: accessOf(cluster)
          .tokens.map((token) => summaryOf(cluster, token))
          .sort(byName),
      };
    },
    removeToken: ({ reference: name }) =>
      changeAccounts(store, (cluster) => withoutExistingAccount(cluster, { kind: 'token', name })),
    noteTokenUse: ({ reference }) =>
      changeAccounts(store, (cluster) => {
        const tokens = accessOf(cluster).tokens.map((token) =>
          token.name === reference ? { ...token, lastUsedAtMs: nowMs() } : token,
        );
        return withAccess(cluster, { tokens });
      }),
  } satisfies Calls;
}

function renewalCalls({ store, nowMs, random }: AuthorityDependencies) {
  const triedAtMs = new Map<string, number>();
  const requireTurn = (name: string): void => {
    for (const [other, atMs] of triedAtMs)
      if (Math.abs(nowMs() - atMs) >= PASSWORD_PAUSE_MS) triedAtMs.delete(other);
    if (triedAtMs.has(name))
      throw new SkepError('RESOURCE_EXHAUSTED', `${name} has just tried to change the password`, {
        help: `try again in ${PASSWORD_PAUSE_MS / 1_000} seconds`,
      });
    triedAtMs.set(name, nowMs());
  };
  return {
    rotateToken: async (request, { caller }) => {
      requireTtl(request.ttlMs);
      const { secret, hash } = newTokenSecret(random);
      await changeAccounts(store, (cluster, view) => {
        requireCurrentRights(view, caller, nowMs());
        const token = rotatedToken(cluster, caller, request, { hash, nowMs: nowMs() });
        const tokens = accessOf(cluster).tokens.map((old) => (old.name === token.name ? token : old));
        return withAccess(cluster, { tokens });
      });
      const cluster = requireCluster(store.view());
      const authorityPem = cluster.dashboardAccess?.authority.certificatePem ?? '';
      return { token: summaryOf(cluster, findToken({ cluster }, secret, nowMs())), secret, authorityPem };
    },
    updateUser: async ({ name, password, currentPassword = '' }, { caller }) => {
      const user = findChangeableUser(requireCluster(store.view()), caller, name);
      requirePassword(`user "${name}"`, password);
      if (!hasPermission(caller, 'administer')) {
        requireTurn(name);
        if (!(await matchesPasswordHash(currentPassword, user.passwordHash)))
          throw new SkepError('PERMISSION_DENIED', 'the current password is wrong', {
            help: `an admin can set a new one with skep user password ${name}`,
          });
      }
      const passwordHash = await hashPassword(password, random);
      return changeAccounts(store, (cluster, view) => {
        requireCurrentRights(view, caller, nowMs());
        return withPassword(cluster, caller, user, passwordHash);
      });
    },
  } satisfies Calls;
}

export type AccountControl = ReturnType<typeof accountControl>;

/** Returns the handlers for users, tokens, grants and shares. */
export function accountControl(dependencies: AuthorityDependencies) {
  const { store, nowMs } = dependencies;
  return {
    ...userCalls(dependencies),
    ...tokenCalls(dependencies),
    ...renewalCalls(dependencies),
    ...signOnCalls(dependencies),
    exportLimitedContext: async ({ context, rights }) => {
      if (context === undefined || rights.length === 0)
        throw invalidArgument('a limited context needs a name and a role');
      const grantee = { kind: 'context', name: context.name } as const;
      return exportContext(dependencies, context, (cluster, view) => {
        requireAbility(view, 'roles', 'contexts with a role');
        return withGrants(
          withoutGrant(cluster, { grantee, right: { role: 'admin' } }),
          grantee,
          rights,
          nowMs(),
        );
      });
    },
    addGrant: (request) => changeAccounts(store, (cluster) => withGrant(cluster, request, nowMs())),
    listGrants: async () => ({ grants: grantsOf(requireCluster(store.view())) }),
    removeGrant: (request) => changeAccounts(store, (cluster) => withoutGrant(cluster, request)),
    setOwner: (request) => store.update((view) => setOwnerRule(view, request, nowMs())).then(() => ({})),
    addShare: (request) => changeAccounts(store, (cluster) => withShare(cluster, request, nowMs())),
    listShares: async (_, { caller }) => ({
      shares: accessOf(store.view().cluster).shares.filter(({ stack }) => may(caller, 'view', { stack })),
    }),
    removeShare: ({ force, ...request }) =>
      changeAccounts(store, (cluster, view) => {
        const without = withoutShare(cluster, request);
        if (force !== true) requireUnusedShare(view, request);
        return without;
      }),
    whoAmI: async (_, { caller }) => {
      const { kind, name, account } = caller;
      const { expiresAtMs } =
        accessOf(store.view().cluster).tokens.find(
          (token) => account?.kind === 'token' && token.name === account.name,
        ) ?? {};
      return { kind, name, rights: rightsOf(caller), ...(expiresAtMs === undefined ? {} : { expiresAtMs }) };
    },
  } satisfies Calls;
}
