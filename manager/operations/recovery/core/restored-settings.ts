// The settings and accounts that a swarm gets from a backup. It keeps what belongs to its nodes: its root, join tokens,
// address pools, encryption and autolock.

import {
  accessOf,
  contextsOf,
  usersOf,
  withAccess,
  withoutAccount,
} from '../../../../lib/access/accounts.ts';
import type {
  Change,
  Cluster,
  ClusterSpec,
  Grantee,
  IngressSpec,
  Service,
  SwarmBackup,
  SwarmRestore,
} from '../../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../../lib/errors.ts';
import {
  BLANK_INGRESS_SPEC,
  middlewareNames,
  withoutMiddlewares,
} from '../../../../lib/ingress/swarm-settings.ts';
import { whyLabelsUnserved } from '../../../../lib/ingress/unserved-labels.ts';
import { isSameData } from '../../../../lib/same-data.ts';
import { ownProxies as findOwnProxies, labelOwner } from '../../../../lib/services/own-proxies.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import { isSameName } from '../../../../lib/text/same-name.ts';
import type { Omission } from '../../../../proto/backup-messages.ts';
import { isShared } from '../../../rules/owners/places.ts';
import { recoveryOf, withRecovery } from '../../../rules/swarm/recovery.ts';
import { proxyFactsOfTables, routesOf, whyLabelsUnservedIn } from '../../../rules/web/web-routes.ts';
import type { ObjectTables } from '../../../store/core/indexes.ts';
import { requireCluster, type StoreView } from '../../../store/store.ts';
import { INGRESS_SETTINGS, ingressOf, SWARM_SETTINGS } from './cluster-entries.ts';
import {
  type Division,
  describeDifferences,
  divideEntries,
  formerIdsAfter,
  keepsOwnEntries,
  takenEntries,
} from './later-restores.ts';
import type { Restoring } from './restored-data.ts';
import { withSavedLimits } from './restored-limits.ts';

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
    `this swarm would serve the restored Traefik labels, and the old one did not: ${reason}`,
    {
      help: 'first restore the proxy or run skep swarm update --traefik-labels ignore, or serve them with --serve-labels',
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
function whyLeftOut(cluster: Cluster, saved: Cluster, { kind, name }: Grantee): string | undefined {
  const { signOn } = accessOf(cluster);
  if (kind === 'group' && signOn && !isSameData(signOn, accessOf(saved).signOn))
    return 'this swarm has its own sign-on';
  const hasSameRoot = isSameData(cluster.dockerAccess?.authority, saved.dockerAccess?.authority);
  if (kind === 'context' && contextsOf(cluster).length > 0 && !hasSameRoot)
    return 'this swarm has its own contexts, with another root';
  const isTaken = accountsOf(cluster).some((other) => other.kind === kind && isSameName(other.name, name));
  return isTaken ? 'this swarm has one with this name' : undefined;
}

/** Adds the accounts of the backup. Those that the swarm has keep working, so that the user is not locked out. */
function withAccounts(cluster: Cluster, saved: Cluster): Pick<RestoredSettings, 'cluster' | 'omissions'> {
  const omissions = new Map<string, Omission>();
  let old = saved;
  for (const account of accountsOf(saved)) {
    const reason = whyLeftOut(cluster, saved, account);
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
  const contexts = [...(cluster.dockerAccess?.contexts ?? []), ...(old.dockerAccess?.contexts ?? [])];
  const signOn = own.signOn ?? added.signOn;
  const merged = withAccess(
    {
      ...cluster,
      ...(authority && { dashboardAccess: { authority, users } }),
      ...(dockerAccess && { dockerAccess: { ...dockerAccess, contexts } }),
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

/** Gives `target` the field of `source`, or removes it if that has none. */
function withField<Fields extends object>(target: Fields, source: Fields, field: keyof Fields): Fields {
  const next = { ...target, [field]: source[field] };
  if (source[field] === undefined) delete next[field];
  return next;
}

/** The backup wins, unless the swarm has changed the setting since an earlier one. One that it has not set stays as the user has. */
function restoredSpec({ own, offered, isSettingChanged }: Division): ClusterSpec {
  const isTaken = (name: string, value: unknown) => !(isSettingChanged.get(name) ?? value === undefined);
  const [ours, theirs] = [ingressOf(own), ingressOf(offered)];
  const kept = withoutMiddlewares(ours.middlewares, middlewareNames(theirs.middlewares));
  let ingress: IngressSpec = {
    ...ours,
    trustedProxies: [...new Set([...ours.trustedProxies, ...theirs.trustedProxies])],
    entryPoints: { ...ours.entryPoints, ...theirs.entryPoints },
    middlewares: { ...kept, ...theirs.middlewares },
  };
  for (const [field, name] of INGRESS_SETTINGS)
    if (isTaken(name, theirs[field])) ingress = withField(ingress, theirs, field);
  let spec =
    own.spec.ingress || !isSameData(ingress, BLANK_INGRESS_SPEC) ? { ...own.spec, ingress } : own.spec;
  for (const [field, name] of SWARM_SETTINGS)
    if (isTaken(name, offered.spec[field])) spec = withField(spec, offered.spec, field);
  return spec;
}

/** Adds the accounts, settings, limits, channels and storages that the backup offers. */
function withEntries(
  { saved, restore }: Restoring,
  division: Division,
  services: readonly Service[],
): RestoredSettings {
  const { offered } = division;
  const { cluster, omissions } = withAccounts(division.own, offered);
  const spec = restoredSpec(division);
  const { acmeAccounts, dashboardProxyKey } = offered;
  const alerting = cluster.alerting ?? { channels: [], silences: [] };
  const hasChannel = (name: string) => alerting.channels.some((channel) => isSameName(channel.name, name));
  const oldChannels = offered.alerting?.channels ?? [];
  const channels = oldChannels
    .filter(({ name }) => !hasChannel(name))
    .map(({ failure: _, ...channel }) => channel);
  const recovery = recoveryOf({ cluster });
  const backups = recoveryOf({ cluster: offered })
    .backups.filter(({ spec }) => recovery.backups.every((other) => other.spec.to !== spec.to))
    .map((backup) => restoredBackup(backup, restore));
  const restored: Cluster = {
    ...withSavedLimits(cluster, { ...saved, cluster: offered }, '', services),
    spec,
    ...(acmeAccounts && isSameData(spec.acme, offered.spec.acme) && { acmeAccounts }),
    ...(dashboardProxyKey && { dashboardProxyKey }),
    ...(channels.length > 0 && { alerting: { ...alerting, channels: [...alerting.channels, ...channels] } }),
  };
  return {
    cluster: withRecovery(restored, { ...recovery, backups: [...recovery.backups, ...backups] }),
    channelIds: channels.map(({ id }) => id),
    omissions: [
      ...omissions,
      ...oldChannels
        .filter(({ name }) => hasChannel(name))
        .map(({ name }) => ({ what: `channel ${name}`, reason: 'this swarm has one with this name' })),
    ],
  };
}

export function restoredSettings(
  restoring: Restoring,
  current: Cluster,
  services: readonly Service[],
): RestoredSettings {
  const saved = requireCluster(restoring.saved);
  const keepsOwn = keepsOwnEntries(current, saved);
  const { cluster, channelIds, omissions } = keepsOwn
    ? { cluster: current, channelIds: [], omissions: [] }
    : withEntries(restoring, divideEntries(current, saved), services);
  const { backupKey } = saved;
  const named = new Set(omissions.map(({ what }) => what));
  return {
    channelIds,
    cluster: withRecovery(
      { ...cluster, ...(backupKey && { backupKey }) },
      {
        ...recoveryOf({ cluster }),
        formerClusterIds: formerIdsAfter(current, saved),
        ...(!keepsOwn && { taken: takenEntries(current, saved, cluster) }),
      },
    ),
    omissions: [
      ...omissions,
      ...describeDifferences(current, saved, cluster).filter(({ what }) => !named.has(what)),
      ...(saved.addresses?.items ?? []).map(({ spec }) => ({
        what: `address ${spec.name}`,
        reason: 'the old swarm may still have it; take it with skep address add',
      })),
    ],
  };
}
