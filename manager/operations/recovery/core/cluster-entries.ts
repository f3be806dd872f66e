// The accounts and settings of a swarm as entries that can be compared with those of another swarm, and removed.

import {
  accessOf,
  contextsOf,
  rightsOfGrantee,
  usersOf,
  withAccess,
  withoutAccount,
} from '../../../../lib/access/accounts.ts';
import type { Cluster, ClusterEntry, IngressSpec, Share } from '../../../../lib/domain/objects.ts';
import { digestOf } from '../../../../lib/images/digest.ts';
import {
  BLANK_INGRESS_SPEC,
  middlewareNameOf,
  withoutMiddlewares,
} from '../../../../lib/ingress/swarm-settings.ts';
import { isRecord } from '../../../../lib/text/json-fields.ts';
import { withoutSignOn } from '../../../access/core/sign-on-rules.ts';
import { limitedStacksOf, withLimitedStacks } from '../../../rules/limits/limited-stacks.ts';
import { recoveryOf, withRecovery } from '../../../rules/swarm/recovery.ts';

export type EntryName = Pick<ClusterEntry, 'kind' | 'name'>;

/** The fields of the specification that do not belong to the nodes, with the names that users know. */
export const SWARM_SETTINGS = [
  ['name', 'name'],
  ['taskHistoryLimit', 'task-history-limit'],
  ['heartbeatPeriodMs', 'dispatcher-heartbeat'],
  ['certificateExpiryMs', 'cert-expiry'],
  ['replaceAfterMs', 'replace-after'],
  ['acme', 'acme-server'],
  ['keptSettings', 'docker-settings'],
] as const;

export const INGRESS_SETTINGS = [
  ['dashboardDomain', 'dashboard-domain'],
  ['traefikLabels', 'traefik-labels'],
] as const;

export function ingressOf({ spec }: Cluster): IngressSpec {
  return spec.ingress ?? BLANK_INGRESS_SPEC;
}

export function entryKey({ kind, name }: EntryName): string {
  return name === '' ? kind : `${kind} ${name}`;
}

export function shareEntry({ kind, name, stack }: Share): EntryName {
  return { kind: 'share', name: `of ${kind} ${name} with stack ${stack}` };
}

function entry({ kind, name }: EntryName, data: unknown): ClusterEntry {
  const sorted = (_key: string, value: unknown) =>
    isRecord(value) ? Object.entries(value).sort(([left], [right]) => (left < right ? -1 : 1)) : value;
  return { kind, name, digest: digestOf(Buffer.from(JSON.stringify([data], sorted))) };
}

/** An account includes its grants. Tokens come after their owners. */
function accessEntries(cluster: Cluster): readonly ClusterEntry[] {
  const { tokens, grants, shares, signOn } = accessOf(cluster);
  const account = (kind: 'user' | 'token' | 'context' | 'group', name: string, proof: string) =>
    entry({ kind, name }, [proof, rightsOfGrantee(cluster, { kind, name })]);
  const groups = new Set(grants.flatMap(({ grantee }) => (grantee.kind === 'group' ? grantee.name : [])));
  return [
    ...usersOf(cluster).map(({ name, passwordHash }) => account('user', name, passwordHash)),
    ...(signOn ? [entry({ kind: 'sign-on', name: '' }, signOn)] : []),
    ...tokens.map(({ name, hash }) => account('token', name, hash)),
    ...contextsOf(cluster).map(({ name, fingerprint }) => account('context', name, fingerprint)),
    ...[...groups].map((name) => account('group', name, '')),
    ...shares.map((share) => entry(shareEntry(share), '')),
  ];
}

/** Their digests leave out what changes by itself, such as the result of a backup. A setting is listed even if it is unset. */
export function entriesOf(cluster: Cluster): readonly ClusterEntry[] {
  const ingress = ingressOf(cluster);
  const middlewares = Map.groupBy(Object.entries(ingress.middlewares), ([label]) => middlewareNameOf(label));
  return [
    ...accessEntries(cluster),
    ...(cluster.alerting?.channels ?? []).map(({ failure: _, ...channel }) =>
      entry({ kind: 'channel', name: channel.name }, channel),
    ),
    ...recoveryOf({ cluster }).backups.map(({ spec }) => entry({ kind: 'storage', name: spec.to }, spec)),
    ...limitedStacksOf({ cluster }).map(({ name, limits }) => entry({ kind: 'limit', name }, limits)),
    ...ingress.trustedProxies.map((name) => entry({ kind: 'trusted-proxy', name }, '')),
    ...Object.entries(ingress.entryPoints).map(([name, port]) => entry({ kind: 'entry-point', name }, port)),
    ...[...middlewares].map(([name, labels]) =>
      entry({ kind: 'middleware', name }, Object.fromEntries(labels)),
    ),
    ...SWARM_SETTINGS.map(([field, name]) => entry({ kind: 'setting', name }, cluster.spec[field])),
    ...INGRESS_SETTINGS.map(([field, name]) => entry({ kind: 'setting', name }, ingress[field])),
  ];
}

function withoutIngressEntry(ingress: IngressSpec, { kind, name }: EntryName): IngressSpec {
  if (kind === 'middleware')
    return { ...ingress, middlewares: withoutMiddlewares(ingress.middlewares, [name]) };
  if (kind === 'entry-point') {
    const { [name]: _, ...entryPoints } = ingress.entryPoints;
    return { ...ingress, entryPoints };
  }
  return { ...ingress, trustedProxies: ingress.trustedProxies.filter((range) => range !== name) };
}

/** Also removes the tokens of a user or of the sign-on. A setting stays. */
export function withoutEntry(cluster: Cluster, { kind, name }: EntryName): Cluster {
  const { alerting, spec } = cluster;
  const { shares, signOn } = accessOf(cluster);
  const recovery = recoveryOf({ cluster });
  switch (kind) {
    case 'user':
    case 'token':
    case 'context':
    case 'group':
      return withoutAccount(cluster, { kind, name });
    case 'share':
      return withAccess(cluster, { shares: shares.filter((share) => shareEntry(share).name !== name) });
    case 'sign-on':
      return signOn === undefined ? cluster : withoutSignOn(cluster);
    case 'channel': {
      const channels = alerting?.channels.filter((channel) => channel.name !== name) ?? [];
      return { ...cluster, ...(alerting && { alerting: { ...alerting, channels } }) };
    }
    case 'storage': {
      const backups = recovery.backups.filter((backup) => backup.spec.to !== name);
      return withRecovery(cluster, { ...recovery, backups });
    }
    case 'limit':
      return withLimitedStacks(
        cluster,
        limitedStacksOf({ cluster }).filter((stack) => stack.name !== name),
      );
    case 'trusted-proxy':
    case 'entry-point':
    case 'middleware': {
      const ingress = spec.ingress && withoutIngressEntry(spec.ingress, { kind, name });
      return { ...cluster, spec: { ...spec, ...(ingress && { ingress }) } };
    }
    case 'setting':
      return cluster;
  }
}
