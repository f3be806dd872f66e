// The settings and accounts that a swarm gets from a backup. It keeps what belongs to its nodes: its root, join tokens,
// address pools, encryption and autolock.

import {
  accessOf,
  contextsOf,
  isSameGrantee,
  usersOf,
  withAccess,
  withoutAccount,
} from '../../../../lib/access/accounts.ts';
import type { Change, Cluster, Grantee, SwarmBackup, SwarmRestore } from '../../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../../lib/errors.ts';
import { whyLabelsUnserved } from '../../../../lib/ingress/unserved-labels.ts';
import { ownProxies as findOwnProxies, labelOwner } from '../../../../lib/services/own-proxies.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import { isSameName } from '../../../../lib/text/same-name.ts';
import type { Omission } from '../../../../proto/backup-messages.ts';
import { isShared } from '../../../rules/owners/places.ts';
import { recoveryOf, withRecovery } from '../../../rules/swarm/recovery.ts';
import { proxyFactsOfTables, routesOf, whyLabelsUnservedIn } from '../../../rules/web/web-routes.ts';
import type { ObjectTables } from '../../../store/core/indexes.ts';
import type { StoreView } from '../../../store/store.ts';

export interface RestoredSettings {
  readonly cluster: Cluster;
  readonly channelIds: readonly string[];
  readonly omissions: readonly Omission[];
}

/** Throws if the data would be protected less than before. */
export function requireProtection({ spec }: Cluster, saved: Cluster): void {
  const missing = [
    ...(saved.spec.encrypt === true && spec.encrypt !== true ? ['--encrypt'] : []),
    ...(saved.spec.autolockManagers && !spec.autolockManagers ? ['--autolock'] : []),
  ].join(' ');
  if (missing === '') return;
  throw failedPrecondition(`the old swarm had ${missing}, and this one has not`, {
    help: `first run skep swarm update ${missing}, or go on without with --allow-unprotected`,
  });
}

/** Throws if nodes would serve Traefik's labels of restored services, which the old swarm left to a proxy. */
export function requireUnservedLabels(
  view: StoreView,
  saved: ObjectTables,
  changes: readonly Change[],
): void {
  const reason = whyLabelsUnserved(saved.cluster?.spec.ingress, labelOwner(proxyFactsOfTables(saved)));
  if (reason === undefined || whyLabelsUnservedIn(view, changes) !== undefined) return;
  const routes = routesOf(view, changes);
  if (!changes.some((change) => change.kind === 'put' && routes.get(change.object.id)?.rules.size)) return;
  throw failedPrecondition(
    `this swarm would serve the stack's Traefik labels, and the old one did not: ${reason}`,
    {
      help: 'first restore the proxy or run skep swarm update --traefik-labels ignore, or serve them with --allow-unprotected',
    },
  );
}

/** Adds the roles of the proxies of one old stack, or of all. Backups of 0.4.0 do not list them. */
export function withOwnProxies(cluster: Cluster, saved: ObjectTables, stack: string): Cluster {
  const ofStack = [...saved.services.values()].filter((service) => stackOf(service) === stack);
  const added = findOwnProxies(proxyFactsOfTables(saved)).filter(
    ({ name }) => stack === '' || ofStack.some(({ spec }) => spec.name === name),
  );
  const kept = cluster.ownProxies?.items.filter(({ name }) => added.every((one) => one.name !== name)) ?? [];
  return added.length === 0 ? cluster : { ...cluster, ownProxies: { items: [...kept, ...added] } };
}

/**
 * Reports whether the swarm has had the accounts of the backup: it has made it, or was restored from that swarm, which
 * has not gone on beside its rehearsal.
 */
export function isContinued(current: Cluster | undefined, saved: Cluster | undefined): boolean {
  if (current === undefined || saved === undefined) return false;
  const { formerClusterIds, rehearsal } = recoveryOf({ cluster: current });
  const hasGoneOn = rehearsal !== undefined && saved.updatedAtMs > rehearsal.sinceMs;
  return current.id === saved.id || (formerClusterIds.includes(saved.id) && !hasGoneOn);
}

function accountsOf(cluster: Cluster): readonly Grantee[] {
  const { tokens, grants } = accessOf(cluster);
  return [
    ...usersOf(cluster).map(({ name }) => ({ kind: 'user' as const, name })),
    ...tokens.map(({ name }) => ({ kind: 'token' as const, name })),
    ...contextsOf(cluster).map(({ name }) => ({ kind: 'context' as const, name })),
    ...grants.map(({ grantee }) => grantee).filter(({ kind }) => kind === 'group'),
  ];
}

/** Returns why an account of the backup would be somebody else in this swarm, or could not log in. */
function whyLeftOut(cluster: Cluster, { kind, name }: Grantee): string | undefined {
  if (kind === 'group') return accessOf(cluster).signOn && 'this swarm has its own sign-on';
  if (kind === 'context' && contextsOf(cluster).length > 0)
    return 'this swarm has its own contexts, with another root';
  const isTaken = accountsOf(cluster).some((other) => other.kind === kind && isSameName(other.name, name));
  return isTaken ? 'this swarm has one with this name' : undefined;
}

const REVOKED = 'it may have been removed on purpose, so add it again if it is needed';

/** Only this swarm knows whose access has ended since the backup. */
function withOwnAccounts(cluster: Cluster, saved: Cluster): Omit<RestoredSettings, 'channelIds'> {
  const own = accountsOf(cluster);
  const names = accountsOf(saved)
    .filter((account) => !own.some((other) => isSameGrantee(other, account)))
    .map(({ kind, name }) => `${kind} ${name}`);
  const signOn = accessOf(saved).signOn && !accessOf(cluster).signOn ? ['sign-on'] : [];
  return { cluster, omissions: [...new Set(names), ...signOn].map((what) => ({ what, reason: REVOKED })) };
}

/** Adds the accounts of the backup. Those that the swarm has keep working, so that the user is not locked out. */
function withAccounts(cluster: Cluster, saved: Cluster): Omit<RestoredSettings, 'channelIds'> {
  const omissions = new Map<string, Omission>();
  let old = saved;
  for (const account of accountsOf(saved)) {
    const reason = whyLeftOut(cluster, account);
    if (reason === undefined) continue;
    const what = `${account.kind} ${account.name}`;
    omissions.set(what, { what, reason });
    old = withoutAccount(old, account);
  }
  const [own, added] = [accessOf(cluster), accessOf(old)];
  const isInUse = usersOf(cluster).length + own.tokens.length > 0 || own.signOn !== undefined;
  const authority = ((isInUse && cluster.dashboardAccess) || old.dashboardAccess || cluster.dashboardAccess)
    ?.authority;
  const users = [...(cluster.dashboardAccess?.users ?? []), ...(old.dashboardAccess?.users ?? [])];
  const dockerAccess =
    contextsOf(cluster).length > 0 ? cluster.dockerAccess : (old.dockerAccess ?? cluster.dockerAccess);
  const signOn = own.signOn ?? added.signOn;
  const merged = withAccess(
    {
      ...cluster,
      ...(authority && { dashboardAccess: { authority, users } }),
      ...(dockerAccess && { dockerAccess }),
    },
    {
      users: [...own.users, ...added.users],
      tokens: [...own.tokens, ...added.tokens],
      contexts: [...own.contexts, ...added.contexts],
      grants: [...own.grants, ...added.grants],
      shares: [
        ...own.shares,
        ...added.shares.filter(({ stack, kind, name }) => !isShared({ cluster }, stack, kind, name)),
      ],
      ...(signOn && { signOn }),
    },
  );
  return { cluster: merged, omissions: [...omissions.values()] };
}

function restoredBackup(
  { run: _, ...backup }: SwarmBackup,
  { from, environment }: SwarmRestore,
): SwarmBackup {
  // The credentials that have just worked may be newer.
  const isReplaced =
    backup.spec.to === from && backup.spec.secret === '' && Object.keys(environment).length > 0;
  return isReplaced ? { ...backup, environment } : backup;
}

export function restoredSettings(current: Cluster, saved: Cluster, restore: SwarmRestore): RestoredSettings {
  const isOwn = isContinued(current, saved);
  const { cluster, omissions } = isOwn ? withOwnAccounts(current, saved) : withAccounts(current, saved);
  const {
    defaultAddressPools: _pools,
    defaultAddressPoolMaskLength: _length,
    defaultAddressPool6: _pool6,
    ...rest
  } = saved.spec;
  const { dataPathPort: _port, autolockManagers: _autolock, encrypt: _encrypt, ...settings } = rest;
  const { acmeAccounts, dashboardProxyKey, backupKey } = saved;
  const own = cluster.alerting ?? { channels: [], silences: [] };
  const isTaken = (name: string): boolean => own.channels.some((channel) => isSameName(channel.name, name));
  const oldChannels = saved.alerting?.channels ?? [];
  const channels = oldChannels
    .filter(({ name }) => !isOwn && !isTaken(name))
    .map(({ failure: _, ...channel }) => channel);
  const [recovery, old] = [recoveryOf({ cluster }), recoveryOf({ cluster: saved })];
  const backups = old.backups
    .filter(({ spec }) => recovery.backups.every((other) => other.spec.to !== spec.to))
    .map((backup) => restoredBackup(backup, restore));
  const restored: Cluster = {
    ...cluster,
    spec: { ...cluster.spec, ...settings },
    ...(acmeAccounts && { acmeAccounts }),
    ...(dashboardProxyKey && { dashboardProxyKey }),
    ...(backupKey && { backupKey }),
    ...(channels.length > 0 && { alerting: { ...own, channels: [...own.channels, ...channels] } }),
  };
  return {
    cluster: withRecovery(restored, {
      ...recovery,
      backups: [...recovery.backups, ...backups],
      formerClusterIds: [...new Set([...recovery.formerClusterIds, ...old.formerClusterIds, saved.id])],
    }),
    channelIds: channels.map(({ id }) => id),
    omissions: [
      ...omissions,
      ...(saved.addresses?.items ?? []).map(({ spec }) => ({
        what: `address ${spec.name}`,
        reason: 'the old swarm may still have it; take it with skep address add',
      })),
      ...oldChannels
        .filter(({ name }) => (isOwn ? !isTaken(name) : isTaken(name)))
        .map(({ name }) => ({
          what: `channel ${name}`,
          reason: isOwn ? REVOKED : 'this swarm has one with this name',
        })),
    ],
  };
}
