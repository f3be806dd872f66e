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
import { invalidArgument } from '../../lib/errors.ts';
import { invalid, MAX_DURATION_MS } from '../../lib/text/requirements.ts';
import type { TokenSummary } from '../../proto/messages.ts';
import type { Handlers } from '../../proto/method.ts';
import type { controlMethods } from '../../proto/services.ts';
import { hashPassword, newDashboardAccess, requirePassword } from '../ca/dashboard-users.ts';
import { exportContext } from '../ca/docker-access.ts';
import type { AuthorityDependencies } from '../ca/root-authority.ts';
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
import { signOnCalls } from './sign-on-control.ts';
import { newTokenSecret } from './tokens.ts';

type Calls = Partial<Handlers<typeof controlMethods>>;

const MIN_TTL_MS = 1_000;
const MAX_TTL_MS = 10 * MAX_DURATION_MS;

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
      if (ttlMs !== undefined && !(ttlMs >= MIN_TTL_MS && ttlMs <= MAX_TTL_MS))
        throw invalid('token', `it must be valid for one second to ten years, not ${ttlMs} ms`);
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

export type AccountControl = ReturnType<typeof accountControl>;

/** Returns the handlers for users, tokens, grants and shares. */
export function accountControl(dependencies: AuthorityDependencies) {
  const { store, nowMs } = dependencies;
  return {
    ...userCalls(dependencies),
    ...tokenCalls(dependencies),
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
