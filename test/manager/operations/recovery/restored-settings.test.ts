import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { grantsOf, usersOf } from '../../../../lib/access/accounts.ts';
import type { SiteCertificate } from '../../../../lib/domain/objects.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { DAY_MS } from '../../../../lib/text/units.ts';
import { nextStep } from '../../../../manager/ca/sites/core/certificate-step.ts';
import { activeChannels } from '../../../../manager/operations/alerts/core/alert-steps.ts';
import { findProblems } from '../../../../manager/operations/alerts/core/problems.ts';
import { takeOverStep } from '../../../../manager/operations/recovery/core/rehearsal.ts';
import { ownClusterIds } from '../../../../manager/operations/recovery/core/swarm-backup-rules.ts';
import { decideBackups } from '../../../../manager/orchestrator/volume-backups.ts';
import { recoveryOf, requireOwnStorage } from '../../../../manager/rules/swarm/recovery.ts';
import { planBackup } from '../../../../manager/rules/volumes/backup-rules.ts';
import { sharePathsIn } from '../../../../platform/remote-storage.ts';
import { cluster, NOW_MS, settle, viewOf } from '../../api/cluster-samples.ts';
import {
  after,
  app,
  bound,
  GRANT,
  host,
  META,
  notes,
  ONE_NEW,
  oldWith,
  ownBackup,
  plan,
  repository,
  restored,
  SPEC,
} from './old-swarm.ts';

describe('the settings of a restore', () => {
  const access = (...names: readonly string[]) => ({
    users: names.map((name) => ({ name, passwordHash: names.join(), createdAtMs: 1 })),
    grants: names.map(
      (name) =>
        ({
          grantee: { kind: 'user', name },
          right: { role: names.length > 1 ? 'admin' : 'viewer' },
          createdAtMs: 1,
        }) as const,
    ),
    ...{ tokens: [], contexts: [], shares: [] },
  });

  it('are those of the backup, except what belongs to the nodes', () => {
    const spec = {
      ...cluster().spec,
      taskHistoryLimit: 9,
      dataPathPort: 9_999,
      defaultAddressPools: ['172.20.0.0/14'],
    };
    const [next] = plan(oldWith({ spec }), ONE_NEW).settings;
    assert.deepEqual(next.spec, { ...cluster().spec, taskHistoryLimit: 9 });
    assert.deepEqual([next.id, next.joinTokens.worker, next.backupKey], ['new', 'new-worker', 'the-old-key']);
  });

  it('include the limits of stacks, unless the new swarm has its own', () => {
    const formerNeed = { memoryBytes: 0, nanoCpus: 0, tasks: 0 };
    const limited = (name: string, tasks: number) => ({ name, limits: { tasks }, formerNeed });
    const [next] = plan(oldWith({ limitedStacks: { items: [limited('shop', 1), limited('blog', 2)] } }), [
      cluster({ id: 'new', limitedStacks: { items: [limited('blog', 3)] } }),
      ...ONE_NEW.filter(({ kind }) => kind !== 'cluster'),
    ]).settings;
    assert.deepEqual(next.limitedStacks?.items, [limited('blog', 3), limited('shop', 1)]);
  });

  it('give no user of the new swarm the rights of an old one with the same name', () => {
    const planned = plan(oldWith({ access: access('admin', 'ci') }), [
      cluster({ id: 'new', access: access('admin') }),
      host('x'),
    ]);
    const [next] = planned.settings;
    assert.deepEqual(
      usersOf(next).map(({ name, passwordHash }) => `${name} ${passwordHash}`),
      ['admin admin', 'ci admin,ci'],
    );
    assert.deepEqual(
      grantsOf(next).map(({ grantee, right }) => `${grantee.name} ${right.role}`),
      ['admin viewer', 'ci admin'],
    );
    assert.match(notes(planned), /user admin: this swarm has one with this name/);
  });

  it('give nobody back the access that this swarm has ended', () => {
    const token = { name: 'ci', secretHash: 'hash', createdAtMs: 1 };
    const group = { ...GRANT, grantee: { kind: 'group', name: 'devs' } };
    const share = { kind: 'port', name: '25', stack: 'shop', createdAtMs: 0 };
    const given = {
      ...access('ada'),
      tokens: [token],
      grants: [GRANT, group],
      shares: [share],
      signOn: { issuer: 'sso' },
    };
    const alerting = { channels: [{ id: 'agency', name: 'agency', kind: 'webhook' }], silences: [] };
    const old = oldWith({
      access: given,
      alerting,
      dashboardAccess: { authority: {}, users: access('root').users },
    } as never);
    const [successor] = plan(old, ONE_NEW).settings;
    assert.equal(usersOf(successor).length, 2);
    for (const own of [
      cluster({ id: 'old' }),
      cluster({ id: 'new', recovery: recoveryOf({ cluster: successor }) }),
    ]) {
      const planned = plan(old, [own, host('x')]);
      const [next] = planned.settings;
      assert.deepEqual([usersOf(next), next.access, next.alerting], [[], undefined, undefined]);
      for (const what of [
        'user ada',
        'user root',
        'token ci',
        'group devs',
        'sign-on',
        'channel agency',
        'share of port 25',
      ])
        assert.ok(notes(planned).includes(`${what}: `), what);
    }
    assert.doesNotMatch(
      notes(plan(old, [...old.slice(0, 1), host('x')])),
      /ada|ci|devs|sign-on|agency|port 25/,
    );
  });

  it('include the accounts that the old swarm has got since a rehearsal', () => {
    const share = { kind: 'port', name: '25', stack: 'shop', createdAtMs: 0 } as const;
    const standby = after(ONE_NEW, plan(oldWith({ access: { ...access('ada'), shares: [share] } }), ONE_NEW));
    const later = oldWith({ access: { ...access('ada', 'bob'), shares: [share] }, updatedAtMs: NOW_MS + 1 });
    const [next] = plan(later, standby).settings;
    assert.deepEqual([usersOf(next).map(({ name }) => name), next.access?.shares], [['ada', 'bob'], [share]]);
  });

  it('replace an unused key for backups, and say so', () => {
    assert.match(
      notes(plan(oldWith({}), [cluster({ backupKey: 'the-new-key' }), host('x')])),
      /key for backups replaces/,
    );
  });

  it('are refused if the swarm is protected less than the old one', () => {
    const old = oldWith({ spec: { ...cluster().spec, encrypt: true, autolockManagers: true } });
    assert.throws(() => plan(old, ONE_NEW), /the old swarm had --encrypt --autolock/);
    assert.equal(plan(old, ONE_NEW, { allowsUnprotected: true }).settings[0].spec.autolockManagers, false);
  });
});

describe('a rehearsal', () => {
  const nightly = (name: string) =>
    app(name, [], { mode: { kind: 'replicated-job', replicas: 1 }, schedule: { cron: '@daily' } });
  const channel = {
    id: 'beat',
    name: 'beat',
    kind: 'heartbeat',
    address: '',
    recipients: [],
    sender: '',
    createdAtMs: 0,
  } as const;
  const due = { nextAtMs: NOW_MS - DAY_MS, run: { id: 'run', startedAtMs: 0 } };
  const backups = [{ spec: { ...SPEC, schedule: '@daily' }, environment: {}, ...due }];
  const names = Array.from({ length: 9 }, (_, index) => `job${index}`);
  const old = oldWith(
    {
      alerting: { channels: [channel], silences: [] },
      recovery: { backups, formerClusterIds: [], isHintDismissed: false },
    },
    ...[...names.map(nightly), repository('shop'), { ...ownBackup('db', { schedule: '@daily' }), ...due }],
    { ...nightly('off'), runs: { plannedBy: '@daily UTC', suspended: true, items: [] } },
  );
  const planned = plan(old, ONE_NEW);
  const objects = after(ONE_NEW, planned);

  it('does nothing that the old swarm may still do', () => {
    assert.deepEqual(planned.shown.suspended, [
      '9 schedules',
      '1 git stack',
      '1 alert channel',
      'backups to /backups',
      'backups to /own',
    ]);
    const { view, passes } = settle(decideBackups, objects);
    assert.equal(passes, 0);
    assert.ok([...view.services.values()].every(({ runs }) => runs?.suspended));
    assert.deepEqual([view.repositories.get('git')?.spec.suspended, activeChannels(view)], [true, []]);
    assert.throws(() => requireOwnStorage(view, '/own', 'any'), /this is a rehearsal/);
    requireOwnStorage(view, '/elsewhere');
    assert.deepEqual(
      findProblems(view, NOW_MS).problems.map(({ kind }) => kind),
      ['rehearsal'],
    );
  });

  it('removes no backup of the old swarm through another address of its storage', () => {
    const view = viewOf(
      ...objects.filter(({ kind }) => kind !== 'node'),
      host('x', ['db']),
      bound('db', 'x'),
    );
    assert.deepEqual(ownClusterIds(view), ['new']);
    const { removesExpired, warnings, order } = planBackup(view, ownBackup('db', { to: '/link' }), due.run);
    assert.deepEqual(order.tags, ['rehearsal']);
    assert.deepEqual(
      [removesExpired, warnings],
      [false, ['old backups are kept until skep swarm take-over']],
    );
  });

  it('stays one in a backup, so that the next take-over resumes the same', () => {
    assert.deepEqual(
      plan(objects, [cluster({ id: 'third' }), ...ONE_NEW.slice(1)]).shown.suspended,
      planned.shown.suspended,
    );
  });

  it('does not end with the take-over of another stack', () => {
    const inStack = (stack: string) => {
      const job = nightly(`${stack}_job`);
      return { ...job, spec: { ...job.spec, labels: { [STACK_LABEL]: stack } } };
    };
    const both = oldWith({}, inStack('shop'), inStack('blog'));
    const shop = { stack: 'shop', takesOver: true };
    const withBlog = after(ONE_NEW, plan(both, ONE_NEW, { stack: 'blog' }));
    assert.throws(
      () => plan(both, withBlog, shop),
      /stack shop cannot take over alone: .* resume 1 schedule$/,
    );
    assert.throws(() => plan(both, objects, shop), /resume 9 schedules/);
    const rehearsal = {
      sinceMs: 0,
      isWhole: false,
      ids: [],
      storages: ['/own'],
      volumes: ['of-a-removed-stack'],
    };
    const recovery = { backups: [], formerClusterIds: [], isHintDismissed: false, rehearsal };
    assert.throws(
      () => plan(both, [cluster({ id: 'new', recovery }), host('x')], shop),
      /resume backups to \/own$/,
    );
    // A new leader plans again after the objects of the stack are stored.
    const withShop = after(ONE_NEW, plan(both, ONE_NEW, shop));
    assert.deepEqual(plan(both, withShop, { ...shop, hasSettings: true }).shown.suspended, []);
  });

  it('writes to no share of the old swarm, unless the user allows it', () => {
    const mounting = (type: string, readOnly = false) =>
      oldWith(
        {},
        app('db', [
          {
            kind: 'volume',
            source: 'files',
            target: '/files',
            readOnly,
            noCopy: false,
            driver: { options: { type } },
          },
        ]),
      );
    assert.throws(() => plan(mounting('nfs'), ONE_NEW), /would write to volume files on other storage/);
    for (const choice of [{ allowsShares: true }, { takesOver: true }])
      assert.match(notes(plan(mounting('nfs'), ONE_NEW, choice)), /mount as before/);
    for (const harmless of [mounting('nfs', true), mounting('tmpfs')])
      assert.equal(restored(plan(harmless, ONE_NEW), 'service').length, 1);
  });

  it('writes to no share that a new node has mounted at a path', () => {
    const swarm = [
      cluster({ id: 'new' }),
      host('x', [], {
        description: {
          sharePaths: {
            items: sharePathsIn('nas:/all /mnt/nfs nfs4 rw 0 0\n/dev/sdb /mnt/nfs2 ext4 rw 0 0\n'),
          },
        },
      }),
    ];
    const planFor = (source: string, readOnly = false) =>
      plan(oldWith({}, app('db', [{ kind: 'bind', source, target: '/files', readOnly }])), swarm);
    for (const source of ['/mnt/nfs/db', '/mnt/'])
      assert.throws(() => planFor(source), /would write to \/mnt/);
    for (const harmless of [planFor('/mnt/nfs', true), planFor('/mnt/nfs2')])
      assert.equal(restored(harmless, 'service').length, 1);
  });

  it('orders no certificate', () => {
    const spec = { ...cluster().spec, acme: { server: 'https://ca.example.com', email: '' } };
    const times = { notBeforeMs: NOW_MS, notAfterMs: NOW_MS + 90 * DAY_MS };
    const signed: SiteCertificate = {
      kind: 'certificate',
      id: 'c',
      ...META,
      ...times,
      names: ['a.example.com'],
      source: 'acme',
      chainPem: 'certificate',
      keyPem: '',
    };
    const stepOf = (isSuspended: boolean) =>
      nextStep(signed, cluster({ spec }), { nowMs: NOW_MS, askAtMs: 0, hasWebServer: true, isSuspended })
        .kind;
    assert.deepEqual([stepOf(true), stepOf(false)], ['wait', 'order']);
  });

  it('ends with everything as it was, and with backups at their next time', () => {
    const { view } = settle((state, { nowMs }) => ({ changes: takeOverStep(state, nowMs) }), objects);
    const { rehearsal, backups, formerClusterIds } = recoveryOf(view);
    assert.deepEqual([rehearsal, formerClusterIds, activeChannels(view).length], [undefined, ['old'], 1]);
    assert.deepEqual(
      [...view.services.values()].filter(({ runs }) => runs?.suspended).map(({ id }) => id),
      ['off'],
    );
    assert.equal(view.repositories.get('git')?.spec.suspended, false);
    for (const { nextAtMs = 0, run } of [...backups, ...view.backups.values()])
      assert.ok(nextAtMs > NOW_MS && run === undefined);
  });
});
