import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Change, Secret, StoreObject } from '../../../../lib/domain/objects.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import {
  renamedConstraint,
  requireUsableNodes,
} from '../../../../manager/operations/recovery/core/node-map.ts';
import { batchesOf, type Plan } from '../../../../manager/operations/recovery/core/restore-plan.ts';
import { servicesWithoutTasks } from '../../../../manager/operations/recovery/core/restored-services.ts';
import { decideOwnProxies } from '../../../../manager/orchestrator/domains.ts';
import { whyLost } from '../../../../manager/rules/volumes/volume-places.ts';
import { MAX_ENTRY_BYTES } from '../../../../manager/store/core/pending-entry.ts';
import { transactionCodec } from '../../../../proto/messages.ts';
import { NOW_MS, network, nodeImage, port, task, viewOf, WEB_1, WEB_2 } from '../../api/cluster-samples.ts';
import {
  app,
  bound,
  host,
  META,
  NEW,
  notes,
  OLD,
  ONE_NEW,
  oldWith,
  ownBackup,
  plan,
  restored,
  restoredService,
} from './old-swarm.ts';

const SHOP = { [STACK_LABEL]: 'shop' };

const places = ({ shown }: Plan) =>
  shown.nodes.map(({ oldName, newName }) => `${oldName}>${newName}`).join(' ');

function secret(id: string, name: string, text: string, labels = {}): Secret {
  return { kind: 'secret', id, ...META, spec: { name, labels }, data: Buffer.from(text) };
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
    assert.deepEqual(planned.settings.find((one) => one.kind === 'node')?.spec.labels, {
      db: 'yes',
      zone: '2',
    });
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

  it('wait for the disk of an old node that their options name', () => {
    const volumeDetails = { identities: {}, onStorage: ['db'], onOwnDisk: ['db'] };
    const driver = { options: { type: 'none', o: 'bind', device: '/srv/db' } };
    const db = app('db', [{ kind: 'volume', source: 'db', target: '/data', readOnly: false, driver }]);
    const planned = plan(
      [...OLD, host('a', ['db'], { description: { volumeDetails } }), bound('db', 'a'), db],
      ONE_NEW,
      { volumes: { db: 'exclude' } },
    );
    assert.match(notes(planned), /its services wait for it/);
    assert.ok(whyLost(viewOf(...ONE_NEW), restored(planned, 'volume')[0] ?? assert.fail()));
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

  it('are not to be removed while other services have them', () => {
    const present = [...NEW, host('x'), host('y', ['db']), bound('db', 'y'), app('owner_db', ['db'])];
    assert.throws(
      () => plan(old, present, { stack: 'shop' }),
      ({ help }) => /data of owner_db.*--keep-volumes/.test(help) && !/volume rm/.test(help),
    );
  });

  it('are not left out for a folder that another one may have replaced', () => {
    const saved = [...OLD, host('a', ['db']), bound('db', 'a'), app('db', ['db'])];
    const keep = (...present: StoreObject[]) => plan(saved, [...NEW, ...present], { keepsVolumes: true });
    assert.throws(() => keep(host('a'), host('b', ['db'])), /volume db on b is not the folder/);
    assert.throws(() => keep(host('a', ['db']), host('b', ['db'])), /volume db on b is not the folder/);
    assert.match(notes(keep(host('a', ['db']))), /stays as it is on a/);
    assert.match(notes(keep(host('b', ['db']), bound('db', 'b'))), /stays as it is on b/);
    for (const identities of [{}, { db: 'cancelled-b-a' }]) {
      const prepared = host('b', ['db'], { description: { volumeDetails: { identities, onStorage: [] } } });
      assert.match(notes(keep(prepared)), /stays as it is on b/);
    }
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

  it('come back if their node was removed when the state was taken', () => {
    const lost = [...OLD, host('b'), bound('db', 'removed'), app('db', ['db'])];
    assert.deepEqual(
      plan(lost, ONE_NEW).volumes.map(({ nodeId }) => nodeId),
      ['x'],
    );
  });

  it('have a warning if their node is drained, or their backups bring a key', () => {
    const drained = [...NEW, host('x', [], { spec: { availability: 'drain' } })];
    assert.throws(() => plan(old, drained), /no active node is ready/);
    const nodes = Object.fromEntries(old.flatMap(({ kind, id }) => (kind === 'node' ? [[id, 'x']] : [])));
    assert.match(notes(plan(old, drained, { nodes })), /node x gets volumes, but accepts no tasks/);
    assert.match(
      notes(plan([...old, ownBackup('db')], ONE_NEW, { stack: 'shop' })),
      /gets the old swarm's key/,
    );
  });

  it('are not placed before a new leader has heard from all nodes', () => {
    const late = host('y');
    const view = viewOf(...ONE_NEW, { ...late, status: { ...late.status, state: 'unknown' } });
    assert.throws(() => requireUsableNodes(view, {}), /would leave out y/);
  });

  it('get the tasks that had them, if each node has its own', () => {
    const web = app('web', ['cache'], { mode: { kind: 'replicated', replicas: 2 } });
    const tasks = ['b', 'a'].map((nodeId, index) =>
      task(`t${index}`, 'web', 'RUNNING', { nodeId, slot: index + 1 }),
    );
    const spread = [...OLD, host('a', ['cache']), host('b', ['cache']), web, ...tasks];
    const planned = plan(spread, [...ONE_NEW, host('y')]);
    assert.deepEqual(
      planned.volumes.map(({ part, nodeId }) => `${part.name} ${nodeId}`),
      ['cache x', 'cache y'],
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

  it('are waited for if their only run has failed since the restore', () => {
    const { spec, ...others } = app('seed', []);
    const once = { ...spec.task, restart: { ...spec.task.restart, condition: 'none' } } as const;
    const waitsAfter = (state: 'COMPLETE' | 'FAILED', createdAtMs: number) => {
      const ended = task('t', 'seed', state, { slot: 1, desiredState: 'SHUTDOWN', spec: once, createdAtMs });
      const view = viewOf({ ...others, spec: { ...spec, task: once } }, ended);
      return servicesWithoutTasks(view, { choices: { stack: '' } as never, startedAtMs: NOW_MS }).length > 0;
    };
    assert.equal(waitsAfter('FAILED', NOW_MS + 1), true);
    assert.equal(waitsAfter('FAILED', NOW_MS - 1), false);
    assert.equal(waitsAfter('COMPLETE', NOW_MS + 1), false);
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

describe('the restore of sites behind a proxy', () => {
  const edge = app('edge', [], { labels: { 'skep.proxy': 'true' } });
  const labels = { ...SHOP, 'traefik.enable': 'true', 'traefik.http.routers.r.rule': 'Host(`shop.test`)' };
  const old = oldWith({}, edge, app('web', [], { labels }));

  it('does not serve them without it, unless the user accepts that', () => {
    assert.throws(() => plan(old, ONE_NEW, { stack: 'shop' }), /would serve the restored Traefik labels/);
    assert.ok(restoredService(plan(old, [...ONE_NEW, edge], { stack: 'shop' }), 'web'));
    assert.throws(() => plan(old, ONE_NEW, { stack: 'shop', allowsUnprotected: true }), /would serve/);
    assert.ok(restoredService(plan(old, ONE_NEW, { stack: 'shop', servesLabels: true }), 'web'));
  });

  it('knows the proxy before any service arrives', () => {
    const { ownProxies } = plan(old, ONE_NEW).settings[0];
    assert.deepEqual(ownProxies?.items, [{ name: 'edge', role: 'guarding', isGone: false }]);
  });

  it('keeps the role of a replaced proxy until its service has arrived', () => {
    const [settings] = plan(old, ONE_NEW).settings;
    const ownProxies = { items: [{ name: 'edge', role: 'replaced', isGone: false }] };
    const changesIn = (phase: string) => {
      const cluster = { ...settings, ownProxies, recovery: { ...settings.recovery, restore: { phase } } };
      return decideOwnProxies(viewOf(cluster as never), { nowMs: NOW_MS, newId: () => '' }).changes.length;
    };
    assert.deepEqual(['objects', 'done'].map(changesIn), [0, 1]);
  });

  it('brings the role of a proxy with its stack', () => {
    const inStack = app('edge', [], { labels: { ...SHOP, 'skep.proxy': 'true' } });
    const { ownProxies } = plan(oldWith({}, inStack), ONE_NEW, { stack: 'shop' }).settings[0];
    assert.deepEqual(ownProxies?.items, [{ name: 'edge', role: 'guarding', isGone: false }]);
  });
});
