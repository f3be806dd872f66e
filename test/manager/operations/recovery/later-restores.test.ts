import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { accessOf, grantsOf, usersOf, withAccess, withoutAccount } from '../../../../lib/access/accounts.ts';
import type { Cluster, IngressSpec } from '../../../../lib/domain/objects.ts';
import { takeOverStep } from '../../../../manager/operations/recovery/core/rehearsal.ts';
import { recoveryOf, withRecovery } from '../../../../manager/rules/swarm/recovery.ts';
import { cluster, NOW_MS, settle } from '../../api/cluster-samples.ts';
import { app, host, notes, plan, SPEC } from './old-swarm.ts';

const KINDS = [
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
type Kind = (typeof KINDS)[number];

function ingressOf({ spec }: Cluster): IngressSpec {
  return spec.ingress ?? { trustedProxies: [], entryPoints: {}, middlewares: {} };
}

function withIngress(swarm: Cluster, changed: Partial<IngressSpec>): Cluster {
  return { ...swarm, spec: { ...swarm.spec, ingress: { ...ingressOf(swarm), ...changed } } };
}

function without(swarm: Cluster, kind: Kind, name: string): Cluster {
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
function withNew(before: Cluster, kind: Kind, name: string, secret: string): Cluster {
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
function doorsOf(swarm: Cluster): readonly string[] {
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

const restoring = (backup: Cluster, swarm: Cluster) => plan([backup, host('a')], [swarm, host('x')]);
const restoredInto = (backup: Cluster, swarm: Cluster) => restoring(backup, swarm).settings[0];
const later = (swarm: Cluster): Cluster => ({ ...swarm, updatedAtMs: swarm.updatedAtMs + 1 });

const takenOver = (swarm: Cluster): Cluster =>
  settle((view, { nowMs }) => ({ changes: takeOverStep(view, nowMs) }), [swarm]).view.cluster ??
  assert.fail();

/** Returns the swarm as a manager of 0.4.0 would have stored it. */
function withoutRecord(swarm: Cluster): Cluster {
  const { taken: _, ...recovery } = recoveryOf({ cluster: swarm });
  return withRecovery(swarm, recovery);
}

/** Its clock is behind that of the standby. */
const PRODUCTION = KINDS.reduce(
  (swarm, kind) => withNew(swarm, kind, 'ada', 'first'),
  cluster({ id: 'old', updatedAtMs: NOW_MS - 1_000 }),
);
const STANDBY = restoredInto(PRODUCTION, cluster({ id: 'new' }));

const SITE = app('web', [], {
  labels: {
    'traefik.enable': 'true',
    'traefik.http.routers.web.rule': 'Host(`a.example.com`)',
    'traefik.http.services.web.loadbalancer.server.port': '80',
  },
});

describe('the backup of a successor, in the swarm that it has replaced', () => {
  it('needs consent if that swarm has accounts that the successor may have revoked', () => {
    const backup = without(STANDBY, 'token', 'ada');
    assert.throws(() => restoring(backup, PRODUCTION), /may have revoked token ada$/);
    const { settings } = plan([backup, host('a')], [PRODUCTION, host('x')], { allowsUnprotected: true });
    assert.deepEqual(doorsOf(settings[0]), doorsOf(PRODUCTION));
  });

  it('needs it again when the two swarms change roles once more', () => {
    const returned = without(restoredInto(STANDBY, PRODUCTION), 'token', 'ada');
    assert.throws(
      () => restoring(returned, withoutRecord(takenOver(STANDBY))),
      /may have revoked token ada$/,
    );
  });

  it('brings back nothing that this swarm has revoked', () => {
    const production = without(PRODUCTION, 'token', 'ada');
    assert.deepEqual(doorsOf(restoredInto(STANDBY, production)), doorsOf(production));
  });
});

describe('a restore into the swarm that made the backup', () => {
  it('brings back no setting, password or storage that it has given up, and names them', () => {
    const backup = withIngress(PRODUCTION, { dashboardDomain: 'admin.example.com' });
    const changed = without(withNew(PRODUCTION, 'middleware', 'ada', 'second'), 'storage', 'ada');
    const now = withIngress(without(changed, 'grant', 'ada'), { trustedProxies: [] });
    const planned = restoring(backup, now);
    assert.deepEqual([planned.settings[0].spec, doorsOf(planned.settings[0])], [now.spec, doorsOf(now)]);
    assert.deepEqual(planned.shown.omissions.map(({ what }) => what).sort(), [
      'middleware ada',
      'setting dashboard-domain',
      'storage /ada',
      'trusted-proxy ada-first',
      'user ada',
    ]);
  });

  it('does not claim to suspend the backups to a storage that it has given up', () => {
    assert.deepEqual(restoring(PRODUCTION, PRODUCTION).shown.suspended, ['backups to /ada']);
    assert.deepEqual(restoring(PRODUCTION, without(PRODUCTION, 'storage', 'ada')).shown.suspended, []);
  });

  it('serves no labels that the backup left to a proxy', () => {
    const backup = withIngress(cluster({ id: 'old' }), { traefikLabels: 'ignore' });
    const old = [backup, host('a'), SITE];
    assert.throws(() => plan(old, [cluster({ id: 'old' }), host('x')]), /would serve .* Traefik labels/);
    assert.equal(
      plan(old, [cluster({ id: 'new' }), host('x')]).settings[0].spec.ingress?.traefikLabels,
      'ignore',
    );
  });
});

describe('a later backup on a standby', () => {
  it('ends what the old swarm has ended, and says so', () => {
    const planned = restoring(
      later(withNew(without(PRODUCTION, 'token', 'ada'), 'user', 'bob', 'x')),
      STANDBY,
    );
    const doors = doorsOf(planned.settings[0]);
    assert.deepEqual([doors.includes('token ada first'), doors.includes('user bob x')], [false, true]);
    assert.equal(
      notes(planned),
      'token ada: this swarm removes it, because the backup no longer has it or the password of its owner',
    );
  });

  it('leaves the settings that the standby has changed, and brings the others', () => {
    const first = withIngress(PRODUCTION, { dashboardDomain: 'a.example.com', traefikLabels: 'serve' });
    const standby = withIngress(restoredInto(first, cluster({ id: 'new' })), {
      dashboardDomain: 'b.example.com',
    });
    const second = withIngress(later(PRODUCTION), { dashboardDomain: 'c.example.com' });
    const { spec } = restoredInto({ ...second, spec: { ...second.spec, taskHistoryLimit: 9 } }, standby);
    assert.deepEqual(
      [spec.ingress?.dashboardDomain, spec.ingress?.traefikLabels, spec.taskHistoryLimit],
      ['b.example.com', undefined, 9],
    );
  });

  it('keeps the token of a user who has logged in there, until the password changes', () => {
    const token = {
      name: 'laptop',
      hash: 'h',
      createdAtMs: 1,
      owner: { kind: 'user', name: 'ada', groups: [] },
    } as const;
    const standby = withAccess(STANDBY, { tokens: [...accessOf(STANDBY).tokens, token] });
    const hasToken = (backup: Cluster) =>
      doorsOf(restoredInto(later(backup), standby)).includes('token laptop h');
    const backups = [
      PRODUCTION,
      withNew(PRODUCTION, 'grant', 'ada', 'x'),
      withNew(PRODUCTION, 'user', 'ada', 'x'),
    ];
    assert.deepEqual(backups.map(hasToken), [true, true, false]);
  });

  it('keeps the tokens of the sign-on when its secret changes', () => {
    const owner = { kind: 'sign-on', name: 'eve', groups: ['ada'] } as const;
    const withSecret = (clientSecret: string) =>
      withAccess(PRODUCTION, {
        signOn: { spec: { issuer: 'sso', clientSecret }, key: 'k' } as never,
        tokens: [...accessOf(PRODUCTION).tokens, { name: 'laptop', hash: 'h', createdAtMs: 1, owner }],
      });
    const standby = restoredInto(withSecret('one'), cluster({ id: 'new' }));
    assert.deepEqual(doorsOf(restoredInto(later(withSecret('two')), standby)), doorsOf(withSecret('two')));
  });

  it('brings the limits of a stack, unless the standby has changed them', () => {
    const limited = (swarm: Cluster, tasks: number): Cluster => {
      const formerNeed = { memoryBytes: 0, nanoCpus: 0, tasks: 0 };
      return { ...swarm, limitedStacks: { items: [{ name: 'shop', limits: { tasks }, formerNeed }] } };
    };
    const standby = restoredInto(limited(PRODUCTION, 5), cluster({ id: 'new' }));
    const tasksIn = (swarm: Cluster) =>
      restoredInto(later(limited(PRODUCTION, 3)), swarm).limitedStacks?.items[0]?.limits.tasks;
    assert.deepEqual([standby, limited(standby, 4)].map(tasksIn), [3, 4]);
  });

  it('says that it removes an account that both have changed', () => {
    const [backup, standby] = [withNew(PRODUCTION, 'user', 'ada', 'x'), withNew(STANDBY, 'user', 'ada', 'y')];
    const planned = restoring(later(backup), standby);
    assert.deepEqual(usersOf(planned.settings[0]), []);
    assert.match(
      notes(planned),
      /^user ada: both swarms have changed it or its owner, so this one removes it/,
    );
  });

  it('follows a middleware and a proxy that the standby had before its first restore', () => {
    const prepared = withNew(
      withNew(cluster({ id: 'new' }), 'middleware', 'Ada', 'own'),
      'proxy',
      'ada',
      'first',
    );
    const standby = restoredInto(PRODUCTION, prepared);
    assert.deepEqual(doorsOf(standby), doorsOf(PRODUCTION));
    const changed = without(withNew(standby, 'middleware', 'ada', 'second'), 'proxy', 'ada-first');
    assert.deepEqual(doorsOf(restoredInto(later(PRODUCTION), changed)), doorsOf(changed));
  });

  it('adds no grants to a group to which the standby has given its own', () => {
    const standby = withNew(STANDBY, 'group', 'ops', 'own');
    const planned = restoring(later(withNew(PRODUCTION, 'group', 'ops', 'theirs')), standby);
    assert.deepEqual(doorsOf(planned.settings[0]), doorsOf(standby));
    assert.equal(notes(planned), 'group ops: this swarm has one with this name');
  });

  it('needs consent if a manager of 0.4.0 has not stored what the standby has taken', () => {
    const backup = without(PRODUCTION, 'token', 'ada');
    for (const standby of [STANDBY, takenOver(STANDBY)].map(withoutRecord)) {
      assert.throws(
        () => restoring({ ...backup, updatedAtMs: NOW_MS + 1 }, standby),
        /may have revoked token ada$/,
      );
      assert.deepEqual(doorsOf(restoredInto(backup, standby)), doorsOf(standby));
    }
  });

  it('brings the last changes of the old swarm after the take-over too', () => {
    const changed = withNew(without(PRODUCTION, 'token', 'ada'), 'middleware', 'ada', 'second');
    const backup = later(withNew(changed, 'storage', 'new', 'x'));
    assert.deepEqual(doorsOf(restoredInto(backup, takenOver(STANDBY))), doorsOf(backup));
  });

  it('leaves the accounts that a swarm has taken over when it rehearses another one', () => {
    const successor = takenOver(STANDBY);
    for (const swarm of [successor, restoredInto(later(PRODUCTION), successor)]) {
      const next = restoredInto(cluster({ id: 'other' }), swarm);
      assert.deepEqual(
        [doorsOf(next), recoveryOf({ cluster: next }).formerClusterIds],
        [doorsOf(successor), ['old', 'other']],
      );
    }
  });

  it('replaces the rehearsal of another swarm, each time', () => {
    const other = withNew(cluster({ id: 'other' }), 'user', 'zoe', 'z');
    let standby = STANDBY;
    for (const backup of [other, PRODUCTION, other]) {
      standby = restoredInto(backup, standby);
      assert.deepEqual(doorsOf(standby), doorsOf(backup));
    }
  });

  it('can give a service the domain that the dashboard has left', () => {
    const first = withIngress(cluster({ id: 'old' }), { dashboardDomain: 'a.example.com' });
    const standby = restoredInto(first, cluster({ id: 'new' }));
    const moved = withIngress(later(first), { dashboardDomain: 'b.example.com' });
    const [next] = plan([moved, host('a'), SITE], [standby, host('x')]).settings;
    assert.equal(next.spec.ingress?.dashboardDomain, 'b.example.com');
  });

  it('adds the groups and contexts of the same sign-on and root', () => {
    const withContexts = (swarm: Cluster, ...names: readonly string[]): Cluster => {
      const added = names.map((name) => ({
        name,
        address: '',
        fingerprint: name,
        createdAtMs: 1,
        expiresAtMs: 2,
      }));
      const contexts = [...(swarm.dockerAccess?.contexts ?? []), ...added];
      return { ...swarm, dockerAccess: { authority: { certificatePem: 'root', keyPem: '' }, contexts } };
    };
    const first = withAccess(withContexts(PRODUCTION, 'old'), {
      signOn: { spec: { issuer: 'sso' }, key: 'k' },
    } as never);
    const standby = withContexts(restoredInto(first, cluster({ id: 'new' })), 'own');
    const planned = restoring(later(withNew(withContexts(first, 'new'), 'group', 'ops', 'x')), standby);
    const [next] = planned.settings;
    assert.deepEqual(
      [
        next.dockerAccess?.contexts.map(({ name }) => name),
        doorsOf(next).includes('grant group ops x'),
        notes(planned),
      ],
      [['old', 'own', 'new'], true, ''],
    );
  });

  const change = fc.record({
    kind: fc.constantFrom(...KINDS),
    name: fc.constantFrom('ada', 'bob', 'ada-first'),
    removes: fc.boolean(),
  });
  const apply = (
    swarm: Cluster,
    { kind, name, removes }: { kind: Kind; name: string; removes: boolean },
    secret: string,
  ) => (removes ? without(swarm, kind, name) : withNew(swarm, kind, name, secret));

  it('makes a standby that nobody has changed equal to the old swarm', async () => {
    const holds = (rounds: readonly (readonly Parameters<typeof apply>[1][])[]) => {
      let [production, standby] = [PRODUCTION, STANDBY];
      for (const [round, changes] of rounds.entries()) {
        production = later(
          changes.reduce((swarm, one, at) => apply(swarm, one, `s${round}-${at}`), production),
        );
        standby = restoredInto(production, standby);
        assert.deepEqual(doorsOf(standby), doorsOf(production));
      }
    };
    await fc.assert(fc.property(fc.array(fc.array(change), { maxLength: 4 }), holds), {
      seed: 1,
      numRuns: 100,
    });
  });

  it('opens nothing that either swarm has closed, whichever backups are restored in whichever order', async () => {
    const step = fc.oneof(
      fc.record({ on: fc.constantFrom('production', 'standby'), change }),
      fc.record({ backupsAgo: fc.constantFrom(0, 0, 1, 2), takesOver: fc.constantFrom(false, false, true) }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 30, size: 'max' }), (steps) => {
        const swarms = { production: PRODUCTION, standby: STANDBY };
        // The standby can only know what production has closed up to the newest backup that it has seen.
        const backups = [{ swarm: PRODUCTION, closed: [] as readonly string[] }];
        const closed = { production: new Set<string>(), standby: new Set<string>() };
        for (const [at, one] of steps.entries()) {
          if ('change' in one) {
            const before = doorsOf(swarms[one.on]);
            swarms[one.on] = apply(swarms[one.on], one.change, `s${at}`);
            const now = doorsOf(swarms[one.on]);
            for (const door of before) if (!now.includes(door)) closed[one.on].add(door);
            continue;
          }
          swarms.production = later(swarms.production);
          backups.unshift({ swarm: swarms.production, closed: [...closed.production] });
          const backup = backups[Math.min(one.backupsAgo, backups.length - 1)] ?? assert.fail();
          swarms.standby = restoredInto(backup.swarm, swarms.standby);
          if (one.takesOver) swarms.standby = takenOver(swarms.standby);
          for (const door of backup.closed) closed.standby.add(door);
          assert.deepEqual(
            doorsOf(swarms.standby).filter((door) => closed.standby.has(door)),
            [],
          );
        }
      }),
      { seed: 7, numRuns: 2_000 },
    );
  });
});
