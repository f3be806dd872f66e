import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { accessOf, usersOf, withAccess } from '../../../../lib/access/accounts.ts';
import type { Cluster } from '../../../../lib/domain/objects.ts';
import { recoveryOf } from '../../../../manager/rules/swarm/recovery.ts';
import { cluster, NOW_MS } from '../../api/cluster-samples.ts';
import { app, host, notes, plan } from './old-swarm.ts';

import {
  doorsOf,
  later,
  PRODUCTION,
  restoredInto,
  restoring,
  STANDBY,
  takenOver,
  withIngress,
  withNew,
  without,
  withoutRecord,
} from './swarm-doors.ts';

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
    const choosing = (choices: object) => plan([backup, host('a')], [PRODUCTION, host('x')], choices);
    assert.throws(() => choosing({ allowsUnprotected: true }), { help: /--keep-accounts/ });
    const planned = choosing({ keepsAccounts: true });
    assert.deepEqual(doorsOf(planned.settings[0]), doorsOf(PRODUCTION));
    assert.equal(notes(planned), 'this swarm keeps token ada, which that of the backup may have revoked');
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

describe('the backup of another swarm with the same ancestor', () => {
  const revoked = later(without(PRODUCTION, 'token', 'ada'));

  it('brings back nothing that the ancestor has revoked in between', () => {
    const sibling = takenOver(STANDBY);
    const newer = restoredInto(revoked, cluster({ id: 'newer' }));
    for (const swarm of [newer, takenOver(newer)])
      assert.deepEqual(doorsOf(restoredInto(sibling, swarm)), doorsOf(revoked));
  });

  it('needs consent in a swarm that has its accounts at second hand', () => {
    const grandchild = restoredInto(takenOver(STANDBY), cluster({ id: 'third', createdAtMs: NOW_MS }));
    assert.throws(() => restoring(revoked, grandchild), /may have revoked token ada$/);
  });

  it('needs consent to keep the password of a middleware, a proxy, a channel or a storage', () => {
    for (const [kind, name] of [
      ['middleware', 'ada'],
      ['proxy', 'ada-first'],
      ['channel', 'ada'],
      ['storage', 'ada'],
    ] as const)
      assert.throws(() => restoring(without(STANDBY, kind, name), PRODUCTION), /may have revoked \S+ \S+$/);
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

  it('is still followed after the old swarm has restored one of its own', () => {
    const backup = later(without(restoredInto(PRODUCTION, PRODUCTION), 'token', 'ada'));
    assert.deepEqual(doorsOf(restoredInto(backup, STANDBY)), doorsOf(backup));
  });

  it('brings back nothing that the old swarm has restored from a past of the standby', () => {
    const other = withNew(cluster({ id: 'other' }), 'token', 'zoe', 'z');
    const successor = without(takenOver(restoredInto(other, cluster({ id: 'new' }))), 'token', 'zoe');
    const standby = restoredInto(PRODUCTION, successor);
    const backup = later(restoredInto(other, PRODUCTION));
    assert.deepEqual(doorsOf(restoredInto(backup, standby)), doorsOf(standby));
  });

  it('needs consent if the clock or the state of the old swarm has gone back', () => {
    const backup = later(without(PRODUCTION, 'token', 'ada'));
    for (const back of [{ updatedAtMs: 0 }, { version: 0 }])
      assert.throws(() => restoring({ ...backup, ...back }, STANDBY), /may have revoked token ada$/);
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
      // After a disaster, the new swarm is younger than every backup.
      for (const createdAtMs of [1, NOW_MS])
        assert.throws(() => restoring(backup, { ...standby, createdAtMs }), /may have revoked token ada$/);
      assert.deepEqual(doorsOf(restoredInto(PRODUCTION, standby)), doorsOf(standby));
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
});
