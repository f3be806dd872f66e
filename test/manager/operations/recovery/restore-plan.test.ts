import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { grantsOf, usersOf } from '../../../../lib/access/accounts.ts';
import type {
  Change,
  Cluster,
  Repository,
  Secret,
  SiteCertificate,
  StoreObject,
} from '../../../../lib/domain/objects.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { DAY_MS } from '../../../../lib/text/units.ts';
import { planBackup } from '../../../../manager/api/core/backup-rules.ts';
import { newStatus } from '../../../../manager/api/core/repository-rules.ts';
import { nextStep } from '../../../../manager/ca/sites/core/certificate-step.ts';
import { activeChannels } from '../../../../manager/operations/alerts/core/alert-steps.ts';
import { findProblems } from '../../../../manager/operations/alerts/core/problems.ts';
import { renamedConstraint } from '../../../../manager/operations/recovery/core/node-map.ts';
import { takeOverStep } from '../../../../manager/operations/recovery/core/rehearsal.ts';
import { batchesOf, type Plan } from '../../../../manager/operations/recovery/core/restore-plan.ts';
import { ownClusterIds } from '../../../../manager/operations/recovery/core/swarm-backup-rules.ts';
import { decideJobs } from '../../../../manager/orchestrator/jobs.ts';
import { decideBackups } from '../../../../manager/orchestrator/volume-backups.ts';
import { MAX_ENTRY_BYTES } from '../../../../manager/store/core/pending-entry.ts';
import { recoveryOf, requireOwnStorage } from '../../../../manager/store/core/recovery.ts';
import { whyLost } from '../../../../manager/store/core/volume-places.ts';
import { transactionCodec } from '../../../../proto/messages.ts';
import {
  cluster,
  NOW_MS,
  network,
  nodeImage,
  port,
  settle,
  task,
  viewOf,
  WEB_1,
  WEB_2,
} from '../../api/cluster-samples.ts';
import {
  after,
  app,
  bound,
  host,
  NEW,
  OLD,
  ownBackup,
  plan,
  restored,
  restoredService,
  SPEC,
} from './old-swarm.ts';

const META = { version: 1, createdAtMs: NOW_MS, updatedAtMs: NOW_MS };
const SHOP = { [STACK_LABEL]: 'shop' };
const ONE_NEW = [...NEW, host('x')];

const places = ({ shown }: Plan) =>
  shown.nodes.map(({ oldName, newName }) => `${oldName}>${newName}`).join(' ');
const notes = ({ shown }: Plan) =>
  [...shown.omissions.map(({ what, reason }) => `${what}: ${reason}`), ...shown.warnings].join('\n');

function secret(id: string, name: string, text: string, labels = {}): Secret {
  return { kind: 'secret', id, ...META, spec: { name, labels }, data: Buffer.from(text) };
}

function oldWith(changes: Partial<Cluster>, ...objects: readonly StoreObject[]): readonly StoreObject[] {
  return [cluster({ id: 'old', backupKey: 'the-old-key', ...changes }), host('a'), ...objects];
}

describe('the nodes of a restore', () => {
  const labelled = (name: string, labels: Record<string, string>) => host(name, [], { spec: { labels } });

  it('are chosen by the user, by name, by labels, and then spread', () => {
    const old = [...OLD, host('a'), labelled('b', { disk: 'ssd' }), host('c'), host('d')];
    const present = [...NEW, host('C'), host('x'), labelled('y', { disk: 'ssd' }), host('z')];
    assert.equal(places(plan(old, present)), 'a>x b>y c>C d>z');
    assert.equal(places(plan(old, present, { nodes: { c: 'z' } })), 'a>C b>y c>z d>x');
    assert.equal(places(plan(old, ONE_NEW)), 'a>x b>x c>x d>x');
    assert.throws(() => plan(old, present, { nodes: { e: 'x' } }), /the backup has no node e/);
  });

  it('suit the constraints of the services whose volumes they get', () => {
    const old = [
      ...OLD,
      host('a', ['db']),
      bound('db', 'a'),
      app('db', ['db'], { constraints: ['node.role==manager'] }),
    ];
    const present = [...NEW, host('x'), host('y', [], { spec: { role: 'manager' } })];
    assert.equal(places(plan(old, present)), 'a>y');
    assert.match(
      notes(plan(old, present, { nodes: { a: 'x' } })),
      /its constraints exclude the new node of volume db/,
    );
  });

  it('get the labels and the constraints of the old ones', () => {
    const old = [
      ...OLD,
      labelled('a', { db: 'yes', zone: '1' }),
      app('db', [], { constraints: ['node.hostname == a', 'node.labels.db==yes'] }),
    ];
    const planned = plan(old, [...NEW, labelled('x', { zone: '2' })]);
    assert.deepEqual(planned.settings[1]?.spec.labels, { db: 'yes', zone: '2' });
    assert.deepEqual(restoredService(planned, 'db').spec.task.placement.constraints, [
      'node.hostname == x',
      'node.labels.db==yes',
    ]);
    assert.match(
      notes(planned),
      /^service db gets the constraint node.hostname == x; change its stack file too[^\n]*$/,
    );
  });

  it('are only excluded in place of an old one that they alone replace', () => {
    const [x, y] = [host('x'), host('y')];
    const map = new Map([
      [host('a'), x],
      [host('b'), y],
      [host('c'), y],
    ]);
    for (const [text, expected] of [
      ['node.hostname!=a', 'node.hostname!=x'],
      ['node.hostname!=b', 'node.hostname!=b'],
      ['node.id in (a, b) || node.labels.a==a', 'node.id in (x, y) || node.labels.a==a'],
      ['node.hostname not in (A,c)', 'node.hostname not in (x,c)'],
      ['node.labels.hostname==a', 'node.labels.hostname==a'],
    ] as const)
      assert.equal(renamedConstraint(text, map), expected);
  });
});

describe('the volumes of a restore', () => {
  const old = [...OLD, host('a', ['db']), bound('db', 'a'), app('db', ['db'], { labels: SHOP })];

  it('are bound to the folders that it brings, and keep their backups', () => {
    const planned = plan(old, ONE_NEW);
    const [{ nodeId, identity, lineage } = assert.fail()] = restored(planned, 'volume');
    assert.deepEqual([nodeId, identity, lineage], ['x', planned.volumes[0]?.identity, 'first']);
    assert.ok(
      planned.groups.findIndex(([one]) => one?.kind === 'volume') <
        planned.groups.findIndex(([one]) => one?.kind === 'service'),
    );
  });

  it('are lost if the backup lacks them, unless the user accepts empty ones', () => {
    for (const lack of [{ volumes: { db: 'exclude' } }, { failed: ['db on a'] }]) {
      const planned = plan(old, ONE_NEW, lack);
      assert.equal(
        whyLost(viewOf(...ONE_NEW), restored(planned, 'volume')[0] ?? assert.fail()),
        'its node a of the old swarm was removed',
      );
      assert.match(notes(planned), /its services wait for it; --empty db/);
      assert.equal(restored(plan(old, ONE_NEW, { ...lack, emptyVolumes: ['db'] }), 'volume')[0]?.nodeId, '');
    }
    assert.throws(
      () => plan(old, ONE_NEW, { emptyVolumes: ['bd'] }),
      /no restored service mounts a volume bd/,
    );
  });

  it('do not turn from a share into an empty folder', () => {
    const onShare = (name: string) =>
      host(name, ['files'], { description: { volumeDetails: { identities: {}, onStorage: ['files'] } } });
    const shared = [...OLD, onShare('a'), app('web', ['files'], { mode: { kind: 'global' } })];
    assert.throws(() => plan(shared, ONE_NEW), /lacks volume files, because it was on other storage/);
    assert.match(notes(plan(shared, [...NEW, onShare('x')])), /volume files stays as it is on x/);
    assert.throws(() => plan(shared, [...NEW, onShare('x'), host('y')]), /node y lacks/);
  });

  it('never replace those of the swarm', () => {
    const present = [...NEW, host('x'), host('y', ['db']), bound('db', 'y')];
    assert.throws(() => plan(old, present, { stack: 'shop' }), /already has a volume db, on y/);
    const kept = plan(old, present, { stack: 'shop', keepsVolumes: true });
    assert.deepEqual([kept.volumes, restored(kept, 'volume')], [[], []]);
  });

  it('still go to the nodes that lack their own, when others keep theirs', () => {
    const global = [
      ...OLD,
      host('a', ['logs']),
      host('b', ['logs']),
      app('agent', ['logs'], { mode: { kind: 'global' } }),
    ];
    const planned = plan(global, [...NEW, host('a', ['logs']), host('b')], { keepsVolumes: true });
    assert.deepEqual(
      planned.volumes.map(({ part, nodeId }) => [part.nodeId, nodeId]),
      [['b', 'b']],
    );
    assert.equal(notes(planned), 'volume logs stays as it is on a');
  });

  it('do not start empty on one node, if its copy has failed', () => {
    const global = [
      ...OLD,
      host('a', ['logs']),
      host('b', ['logs']),
      app('agent', ['logs'], { mode: { kind: 'global' } }),
    ];
    const lack = { failed: ['logs on b'] };
    assert.throws(
      () => plan(global, ONE_NEW, lack),
      /lacks volume logs on b, whose tasks would start with an empty one/,
    );
    assert.deepEqual(
      plan(global, ONE_NEW, { ...lack, emptyVolumes: ['logs'] }).volumes.map(({ part }) => part.nodeId),
      ['a'],
    );
  });

  it('are recognized when it continues', () => {
    const first = plan(old, ONE_NEW);
    const volumeDetails = { identities: { db: first.volumes[0]?.identity ?? '' }, onStorage: [] };
    const present = after([...NEW, host('x', ['db'], { description: { volumeDetails } })], first);
    assert.deepEqual(plan(old, present, { hasSettings: true }).volumes, first.volumes);
    assert.throws(
      () => plan(old, present),
      /only restored into a swarm without services, and this one has db/,
    );
  });

  it('get the tasks that had them, if each node has its own', () => {
    const web = app('web', ['data-{{.Task.Slot}}', 'cache'], { mode: { kind: 'replicated', replicas: 2 } });
    const tasks = ['b', 'a'].map((nodeId, index) =>
      task(`t${index}`, 'web', 'RUNNING', { nodeId, slot: index + 1 }),
    );
    const spread = [...OLD, host('a', ['data-2', 'cache']), host('b', ['data-1', 'cache']), web, ...tasks];
    const planned = plan(spread, [...ONE_NEW, host('y')]);
    assert.deepEqual(
      planned.volumes.map(({ part, nodeId }) => `${part.name} ${nodeId}`),
      ['cache x', 'cache y', 'data-1 y', 'data-2 x'],
    );
    assert.deepEqual(
      restored(planned, 'task').map(({ slot, nodeId, status }) => `${slot} ${nodeId} ${status.state}`),
      ['1 y NEW', '2 x NEW'],
    );
    assert.match(
      notes(plan(spread, ONE_NEW)),
      /volume cache of b: x gets the one of a; it stays in \/backups\/_swarm\/nodes\/b\/cache/,
    );
  });

  it('have a warning if they were copied live', () => {
    assert.match(
      notes(plan(old, ONE_NEW, { volumes: { db: 'run' } })),
      /volume db was copied while its services ran/,
    );
  });
});

describe('the services of a restore', () => {
  it('get the networks of the new swarm, and keep the ports that the old one chose', () => {
    const endpoint = {
      mode: 'vip',
      ports: [port(30_007)],
      vips: [{ networkId: 'net', address: '10.0.1.2' }],
    } as const;
    const web = {
      ...app('web', [], { networks: ['net'], endpoint: { mode: 'vip', ports: [port(0)] } }),
      endpoint,
    };
    const old = [
      ...OLD,
      host('a'),
      network('net', {}, '10.0.1.0/24'),
      network('old-ingress', { ingress: true }),
      web,
      app('proxy', [], { networks: ['old-host'] }),
    ];
    const planned = plan(old, ONE_NEW);
    assert.deepEqual(
      restored(planned, 'network').map(({ id, subnet }) => [id, subnet]),
      [['net', '']],
    );
    assert.deepEqual(restoredService(planned, 'web').endpoint, { ...endpoint, vips: [] });
    assert.equal(restoredService(planned, 'proxy').spec.task.networks[0]?.target, 'new-host');
  });

  it('do not repeat a job, nor a scheduled run that was under way', () => {
    const mode = { kind: 'replicated-job', replicas: 1 } as const;
    const runs = {
      plannedBy: '@daily UTC',
      nextAtMs: NOW_MS,
      items: [{ plannedAtMs: 1, state: 'running', specVersion: 1 }],
    } as const;
    const old = oldWith(
      {},
      app('once', [], { mode }),
      task('done', 'once', 'COMPLETE', { nodeId: 'a', desiredState: 'SHUTDOWN' }),
      { ...app('nightly', [], { mode, schedule: { cron: '@daily' } }), runs },
    );
    const { view } = settle(decideJobs, after(ONE_NEW, plan(old, ONE_NEW)));
    assert.deepEqual([...view.tasks.keys()], ['done']);
  });

  it('get the version that ran, if the new one had not passed its migration', () => {
    const next = app('web', [], {
      container: { image: 'web:2' },
      deployCommands: { before: { command: ['migrate'] } },
    });
    const planned = plan(
      oldWith(
        {},
        { ...next, specVersion: 2, previousSpec: app('web').spec, deployment: { phase: 'before' } },
      ),
      ONE_NEW,
    );
    assert.equal(restoredService(planned, 'web').spec.task.container.image, 'web:1');
    assert.match(notes(planned), /service web gets its previous version/);
  });

  it('have a warning if their first migration was interrupted', () => {
    const first = app('web', [], { deployCommands: { before: { command: ['migrate'] } } });
    const old = oldWith({}, { ...first, deployment: { phase: 'before', jobId: 'job', jobVersion: 1 } });
    assert.match(notes(plan(old, ONE_NEW)), /service web does not start, because its command/);
  });

  it('fit in the entries of the log, and keep their order of age if they share a domain', () => {
    const files = Array.from({ length: 9 }, (_, index) =>
      secret(`s${index}`, `s${index}`, 'x'.repeat(400_000)),
    );
    const labels = {
      'traefik.enable': 'true',
      'traefik.http.routers.r.rule': 'Host(`shop.example.com`)',
      'traefik.http.services.r.loadbalancer.server.port': '80',
    };
    const batches = [
      ...batchesOf(
        plan(oldWith({}, ...files, app('first', [], { labels }), app('second', [], { labels })), ONE_NEW)
          .groups,
      ),
    ];
    for (const batch of batches) {
      const changes = batch.flat().map((object): Change => ({ kind: 'put', object }));
      assert.ok(transactionCodec.encode({ changes, proposedAtMs: 0 }).byteLength < MAX_ENTRY_BYTES);
    }
    assert.deepEqual(
      batches
        .at(-1)
        ?.flat()
        .map(({ id }) => id),
      ['second'],
    );
    assert.equal(batches.flat(2).length, 11);
  });
});

describe('the restore of one stack', () => {
  const reference = { id: 'shared', name: 'token', target: 'token', uid: '0', gid: '0', mode: 0o444 };
  const container = { secrets: { items: [reference] }, imageId: WEB_1 };
  const web = app('shop_web', [], {
    labels: SHOP,
    container,
    networks: ['front'],
    endpoint: { mode: 'vip', ports: [port(8080)] },
  });
  const old = [
    ...[
      ...OLD,
      host('a', [], {
        spec: { labels: { db: 'yes' } },
        description: { images: [nodeImage(WEB_1, 'web:1')] },
      }),
    ],
    ...[web, app('other'), network('front', { internal: true }), network('unused')],
    ...[
      secret('shared', 'token', 'old'),
      secret('own', 'shop_password', 'old', SHOP),
      secret('foreign', 'foreign', 'old'),
    ],
  ];
  const restoreInto = (...objects: readonly StoreObject[]) =>
    plan(old, [...NEW, host('x'), app('blog'), ...objects], { stack: 'shop' });

  it('brings only what the stack needs, and changes nothing else', () => {
    const planned = restoreInto();
    assert.deepEqual(
      planned.groups.flat().map(({ id }) => id),
      ['front', 'shared', 'own', 'shop_web'],
    );
    assert.deepEqual(planned.settings, [NEW[0]]);
    assert.throws(() => plan(old, ONE_NEW, { stack: 'shpo' }), /has no stack shpo/);
  });

  it('uses shared secrets and networks of the swarm, and leaves it the names of its images', () => {
    const other = host('y', [], { description: { images: [nodeImage(WEB_2, 'web:1')] } });
    const planned = restoreInto(
      secret('now', 'token', 'new'),
      network('there', { name: 'front', internal: true }),
      other,
    );
    const { container, networks } = restoredService(planned, 'shop_web').spec.task;
    assert.deepEqual(
      [container.secrets?.items[0]?.id, networks[0]?.target, planned.images[0]?.names],
      ['now', 'there', []],
    );
    assert.match(notes(planned), /gets the secret token of this swarm/);
    assert.match(notes(planned), /this swarm has another image web:1/);
  });

  it('refuses whatever it would take from the swarm, or get weaker', () => {
    assert.throws(() => restoreInto(app('shop_db', [], { labels: SHOP })), /already has the stack shop/);
    assert.throws(() => restoreInto(app('x', [], { name: 'shop_web' })), /already exists/);
    assert.throws(
      () => restoreInto(app('rival', [], { endpoint: { mode: 'vip', ports: [port(8080)] } })),
      /already published by service "rival"/,
    );
    assert.throws(
      () => restoreInto(secret('now', 'shop_password', 'new')),
      /secret shop_password with other content/,
    );
    assert.throws(() => restoreInto(network('there', { name: 'front' })), /less protection/);
  });
});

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
  const repositorySpec = {
    name: 'shop',
    url: '',
    branch: '',
    path: '',
    intervalMs: 1,
    secret: '',
    selfHeal: false,
    prune: false,
    suspended: false,
  };
  const repository: Repository = {
    kind: 'repository',
    id: 'git',
    ...META,
    spec: repositorySpec,
    status: newStatus(NOW_MS),
    syncRequests: 0,
  };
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
    ...[...names.map(nightly), repository, { ...ownBackup('db', { schedule: '@daily' }), ...due }],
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
    const { removesExpired, warnings } = planBackup(view, ownBackup('db', { to: '/link' }), due.run);
    assert.deepEqual(
      [removesExpired, warnings],
      [false, ['old backups are kept until skep swarm take-over']],
    );
  });

  it('stays one in a backup, so that the next take-over resumes the same', () => {
    assert.deepEqual(plan(objects, ONE_NEW).shown.suspended, planned.shown.suspended);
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
