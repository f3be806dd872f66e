// Swarms with every kind of account and setting, and their restores into each other.

import assert from 'node:assert/strict';
import { accessOf, grantsOf, usersOf, withAccess, withoutAccount } from '../../../../lib/access/accounts.ts';
import type { Cluster, IngressSpec } from '../../../../lib/domain/objects.ts';
import { takeOverStep } from '../../../../manager/operations/recovery/core/rehearsal.ts';
import { recoveryOf, withRecovery } from '../../../../manager/rules/swarm/recovery.ts';
import { cluster, NOW_MS, settle } from '../../api/cluster-samples.ts';
import { host, plan, SPEC } from './old-swarm.ts';

export const KINDS = [
  'user',
  'token',
  'group',
  'grant',
  'share',
  'channel',
  'storage',
  'proxy',
  'middleware',
] as const;
export type Kind = (typeof KINDS)[number];

function ingressOf({ spec }: Cluster): IngressSpec {
  return spec.ingress ?? { trustedProxies: [], entryPoints: {}, middlewares: {} };
}

export function withIngress(swarm: Cluster, changed: Partial<IngressSpec>): Cluster {
  return { ...swarm, spec: { ...swarm.spec, ingress: { ...ingressOf(swarm), ...changed } } };
}

export function without(swarm: Cluster, kind: Kind, name: string): Cluster {
  const { grants, shares } = accessOf(swarm);
  const { trustedProxies, middlewares } = ingressOf(swarm);
  const recovery = recoveryOf({ cluster: swarm });
  const { [`${name}.basicauth.users`]: _, ...others } = middlewares;
  const channels = (swarm.alerting?.channels ?? []).filter((channel) => channel.name !== name);
  const backups = recovery.backups.filter(({ spec }) => spec.to !== `/${name}`);
  return {
    user: withoutAccount(swarm, { kind: 'user', name }),
    token: withoutAccount(swarm, { kind: 'token', name }),
    group: withoutAccount(swarm, { kind: 'group', name }),
    grant: withAccess(swarm, {
      grants: grants.filter(({ grantee }) => grantee.kind !== 'user' || grantee.name !== name),
    }),
    share: withAccess(swarm, { shares: shares.filter(({ stack }) => stack !== name) }),
    channel: { ...swarm, alerting: { channels, silences: [] } },
    storage: withRecovery(swarm, { ...recovery, backups }),
    proxy: withIngress(swarm, { trustedProxies: trustedProxies.filter((range) => range !== name) }),
    middleware: withIngress(swarm, { middlewares: others }),
  }[kind];
}

/** Adds an entry, or gives the one with this name another `secret`. */
export function withNew(before: Cluster, kind: Kind, name: string, secret: string): Cluster {
  const swarm = without(before, kind, name);
  const { users, tokens, grants, shares } = accessOf(swarm);
  const { trustedProxies, middlewares } = ingressOf(swarm);
  const recovery = recoveryOf({ cluster: swarm });
  const made = { name, createdAtMs: 1 };
  const grant = (to: 'user' | 'token' | 'group') =>
    ({ grantee: { kind: to, name }, right: { role: 'viewer', stack: secret }, createdAtMs: 1 }) as const;
  const channel = {
    ...made,
    id: secret,
    kind: 'webhook',
    address: secret,
    recipients: [],
    sender: '',
  } as const;
  const backup = { spec: { ...SPEC, to: `/${name}`, secret }, environment: {} };
  const hasUser = users.some((user) => user.name === name);
  return {
    user: withAccess(swarm, { users: [...users, { ...made, passwordHash: secret }] }),
    token: withAccess(swarm, {
      tokens: [...tokens, { ...made, hash: secret }],
      grants: [...grants, grant('token')],
    }),
    group: withAccess(swarm, { grants: [...grants, grant('group')] }),
    grant: withAccess(swarm, { grants: hasUser ? [...grants, grant('user')] : grants }),
    share: withAccess(swarm, { shares: [...shares, { ...made, kind: 'port', name: secret, stack: name }] }),
    channel: {
      ...swarm,
      alerting: { channels: [...(swarm.alerting?.channels ?? []), channel], silences: [] },
    },
    storage: withRecovery(swarm, { ...recovery, backups: [...recovery.backups, backup] }),
    proxy: withIngress(swarm, { trustedProxies: [...trustedProxies, `${name}-${secret}`] }),
    middleware: withIngress(swarm, { middlewares: { ...middlewares, [`${name}.basicauth.users`]: secret } }),
  }[kind];
}

/** Returns everything that lets somebody in, or sends data somewhere. */
export function doorsOf(swarm: Cluster): readonly string[] {
  const { tokens, shares } = accessOf(swarm);
  return [
    ...usersOf(swarm).map(({ name, passwordHash }) => `user ${name} ${passwordHash}`),
    ...tokens.map(({ name, hash }) => `token ${name} ${hash}`),
    ...grantsOf(swarm).map(({ grantee, right }) => `grant ${grantee.kind} ${grantee.name} ${right.stack}`),
    ...shares.map(({ stack, name }) => `share ${stack} ${name}`),
    ...(swarm.alerting?.channels ?? []).map(({ name, address }) => `channel ${name} ${address}`),
    ...recoveryOf({ cluster: swarm }).backups.map(({ spec }) => `storage ${spec.to} ${spec.secret}`),
    ...ingressOf(swarm).trustedProxies.map((range) => `proxy ${range}`),
    ...Object.entries(ingressOf(swarm).middlewares).map((label) => `middleware ${label.join(' ')}`),
  ].sort();
}

export const restoring = (backup: Cluster, swarm: Cluster) => plan([backup, host('a')], [swarm, host('x')]);
export const restoredInto = (backup: Cluster, swarm: Cluster) => restoring(backup, swarm).settings[0];
export const later = (swarm: Cluster): Cluster => ({
  ...swarm,
  version: swarm.version + 1,
  updatedAtMs: swarm.updatedAtMs + 1,
});

export const takenOver = (swarm: Cluster): Cluster =>
  settle((view, { nowMs }) => ({ changes: takeOverStep(view, nowMs) }), [swarm]).view.cluster ??
  assert.fail();

/** Returns the swarm as a manager of 0.4.0 would have stored it. */
export function withoutRecord(swarm: Cluster): Cluster {
  const { taken: _, ...recovery } = recoveryOf({ cluster: swarm });
  return withRecovery(swarm, recovery);
}

/** Its clock is behind that of the standby. */
export const PRODUCTION = KINDS.reduce(
  (swarm, kind) => withNew(swarm, kind, 'ada', 'first'),
  cluster({ id: 'old', updatedAtMs: NOW_MS - 1_000 }),
);
export const STANDBY = restoredInto(PRODUCTION, cluster({ id: 'new' }));
