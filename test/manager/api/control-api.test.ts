import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClusterSpec, NetworkSpec, NodeSpec, StoreObject } from '../../../lib/domain/objects.ts';
import type { ErrorCode } from '../../../lib/errors.ts';
import { FOURTH_FORMAT, LOG_FORMAT, THIRD_FORMAT } from '../../../proto/log-format.ts';
import { assertRefused, CLUSTER, openApi } from './api-store.ts';
import { cluster, NOW_MS, network, node, port, service, task, taskSpec } from './cluster-samples.ts';

const NO_FILTER = { serviceReferences: [], nodeReferences: [], desiredRunning: false };
const down = { status: { state: 'down', message: '', address: '' } } as const;

describe('a reference to an object', () => {
  it('is an id, a name, or a unique prefix of an id', async () => {
    const { api } = await openApi(
      service('abc1', { name: 'web' }),
      service('abd2', { name: 'abc1x' }),
      service('web', { name: 'third' }),
    );
    assert.equal((await api.getService({ reference: 'abc1' })).id, 'abc1');
    assert.equal((await api.getService({ reference: 'abc1x' })).id, 'abd2');
    assert.equal((await api.getService({ reference: 'abd' })).id, 'abd2');
    assert.equal((await api.getService({ reference: 'web' })).id, 'web');
  });

  it('is refused with the matching ids if it is ambiguous', async () => {
    const { api, store } = await openApi(service('abc1', { name: 'x' }), service('abc2', { name: 'y' }));
    const refusal = await assertRefused(
      store,
      () => api.getService({ reference: 'ab' }),
      'INVALID_ARGUMENT',
      /service "ab" is ambiguous: 2 IDs begin with it/,
    );
    assert.match(refusal.help, /abc1, abc2/);
  });

  it('is refused if several nodes have this hostname', async () => {
    const twin = { description: { hostname: 'twin' } };
    const { api, store } = await openApi(node('n1', twin), node('n2', twin));
    await assertRefused(
      store,
      () => api.getNode({ reference: 'twin' }),
      'INVALID_ARGUMENT',
      /2 nodes have this name/,
    );
  });

  it('can be the name of a task', async () => {
    const { api, store } = await openApi(task('t1', 'web', 'RUNNING', { slot: 3 }));
    assert.equal((await api.getTask({ reference: 'web.3.t1' })).id, 't1');
    await assertRefused(
      store,
      () => api.getTask({ reference: 'web.4.t1' }),
      'NOT_FOUND',
      /No such task: web\.4\.t1/,
    );
    await assertRefused(store, () => api.getTask({ reference: '' }), 'INVALID_ARGUMENT', /missing/);
  });
});

describe('listServices', () => {
  it('counts running tasks, except those that are to stop or whose node is down', async () => {
    const { api } = await openApi(
      node('n1'),
      node('n2', down),
      service('web', { mode: { kind: 'replicated', replicas: 3 } }),
      service('agent', { mode: { kind: 'global' } }),
      task('t1', 'web', 'RUNNING', { nodeId: 'n1' }),
      task('t2', 'web', 'RUNNING', { nodeId: 'n2' }),
      task('t3', 'web', 'STARTING', { nodeId: 'n1' }),
      task('t4', 'web', 'RUNNING', { nodeId: 'gone' }),
      task('t5', 'web', 'RUNNING', { nodeId: 'n1', desiredState: 'SHUTDOWN' }),
      task('g1', 'agent', 'RUNNING', { nodeId: 'n1', slot: 0 }),
      task('g2', 'agent', 'FAILED', { nodeId: 'n2', slot: 0, desiredState: 'SHUTDOWN' }),
    );
    const { services, statuses } = await api.listServices();
    assert.deepEqual(
      services.map(({ spec }) => spec.name),
      ['agent', 'web'],
    );
    assert.deepEqual(statuses, [
      { serviceId: 'agent', running: 1, desired: 1 },
      { serviceId: 'web', running: 1, desired: 3 },
    ]);
  });

  it('counts again only after a change of the service, its tasks or a node', async () => {
    const { api, store } = await openApi(
      node('n1'),
      service('web'),
      task('t1', 'web', 'RUNNING', { nodeId: 'n1' }),
    );
    const statusAfter = async (object: StoreObject) => {
      await store.update(() => [{ kind: 'put', object }]);
      return (await api.listServices()).statuses.find(({ serviceId }) => serviceId === 'web');
    };
    const first = await statusAfter(service('other'));
    assert.equal(await statusAfter(task('o1', 'other', 'RUNNING', { nodeId: 'n1' })), first);
    assert.equal((await statusAfter(task('t2', 'web', 'RUNNING', { nodeId: 'n1', slot: 2 })))?.running, 2);
    assert.equal(
      (await statusAfter(service('web', { mode: { kind: 'replicated', replicas: 7 } })))?.desired,
      7,
    );
    assert.equal((await statusAfter(node('n1', down)))?.running, 0);
  });
});

describe('listTasks', () => {
  const objects = [
    node('n1'),
    node('n2'),
    service('web'),
    service('api'),
    task('old', 'web', 'FAILED', { nodeId: 'n1', slot: 2, desiredState: 'SHUTDOWN', createdAtMs: 1 }),
    task('new', 'web', 'RUNNING', { nodeId: 'n2', slot: 2, createdAtMs: 2 }),
    task('one', 'web', 'RUNNING', { nodeId: 'n1', slot: 1 }),
    task('other', 'api', 'RUNNING', { nodeId: 'n1', slot: 1 }),
  ];
  const cases: readonly (readonly [string, Partial<typeof NO_FILTER>, readonly string[]])[] = [
    ['all tasks, sorted by service and slot', {}, ['other', 'one', 'old', 'new']],
    ['the tasks of a service', { serviceReferences: ['web'] as never[] }, ['one', 'old', 'new']],
    ['the tasks of a node', { nodeReferences: ['n1'] as never[] }, ['other', 'one', 'old']],
    ['the tasks that should run', { desiredRunning: true }, ['other', 'one', 'new']],
  ];
  for (const [title, filter, expected] of cases) {
    it(`returns ${title}`, async () => {
      const { api } = await openApi(...objects);
      const { tasks } = await api.listTasks({ ...NO_FILTER, ...filter });
      assert.deepEqual(tasks.map(({ id }) => id).sort(), [...expected].sort());
      assert.equal(tasks[0]?.id, expected[0]);
    });
  }

  it('also returns the progress of an update, and listServices the number of outdated tasks', async () => {
    const before = service('web');
    const spec = { ...before.spec, task: { ...before.spec.task, forceUpdate: 1 } };
    const web = { ...before, spec, specVersion: before.specVersion + 1 };
    const { api } = await openApi(
      ...[node('n1'), web, task('t1', 'web', 'RUNNING', { nodeId: 'n1' })],
      task('t2', 'web', 'RUNNING', { nodeId: 'n1', slot: 2, specVersion: web.specVersion }),
    );
    const progress = ['web', 'gone'].map((serviceId) => ({ serviceId, operation: 'update' }) as const);
    const answer = await api.listTasks({ ...NO_FILTER, serviceReferences: ['gone'], progress });
    const judged = answer.progress?.map(({ serviceId, outcome, running }) => [serviceId, outcome, running]);
    assert.deepEqual([answer.tasks, judged], [[], [['web', 'waiting', 1]]]);
    assert.deepEqual((await api.listServices()).statuses, [
      { serviceId: 'web', running: 2, desired: 2, outdated: 1 },
    ]);
  });

  it('refuses a service that does not exist', async () => {
    const { api, store } = await openApi(...objects);
    const filter = { ...NO_FILTER, serviceReferences: ['nope'] };
    await assertRefused(store, () => api.listTasks(filter), 'NOT_FOUND', /No such service: nope/);
  });
});

describe('a node', () => {
  const spec = (changes: Partial<NodeSpec>) => ({ ...node('x').spec, ...changes });
  const request = (reference: string, changes: Partial<NodeSpec>, version = 0) => ({
    reference,
    version,
    spec: spec(changes),
  });

  it('can get an availability and labels', async () => {
    const { api } = await openApi(...CLUSTER);
    const changed = await api.updateNode(request('w1', { availability: 'drain', labels: { disk: 'ssd' } }));
    assert.equal(changed.spec.availability, 'drain');
    assert.deepEqual(await api.getNode({ reference: 'w1' }), changed);
    assert.deepEqual(
      (await api.listNodes()).nodes.map(({ id }) => id),
      ['m1', 'w1', 'w2'],
    );
  });

  it('gets a drain deadline, counted from the request', async () => {
    const { api } = await openApi(
      node('m1', { spec: { role: 'manager' }, description: { logFormat: LOG_FORMAT } }),
    );
    const manager = { role: 'manager', drainDeadlineMs: 60_000 } as const;
    const drained = await api.updateNode(request('m1', { ...manager, availability: 'drain' }));
    assert.equal(drained.drainUntilMs, NOW_MS + 60_000);
    const open = await api.updateNode(request('m1', { role: 'manager' }));
    assert.equal(open.drainUntilMs, undefined);
  });

  it('can be removed if it is down, and a worker that is up with force', async () => {
    const { api, store } = await openApi(
      ...CLUSTER,
      node('w3', down),
      task('t1', 'web', 'RUNNING', { nodeId: 'w3' }),
    );
    await api.removeNode({ reference: 'w3', force: false });
    await api.removeNode({ reference: 'w1', force: true });
    assert.deepEqual([...store.view().nodes.keys()], ['m1', 'w2']);
    assert.equal(store.view().tasks.size, 1);
  });

  const refused: readonly (readonly [string, string, Partial<NodeSpec>, number, ErrorCode, RegExp])[] = [
    [
      'an unknown availability',
      'w1',
      { availability: 'off' as 'drain' },
      0,
      'INVALID_ARGUMENT',
      /availability must be/,
    ],
    [
      'a deadline without a drain',
      'w1',
      { drainDeadlineMs: 1 },
      0,
      'INVALID_ARGUMENT',
      /a drain deadline needs availability drain, not active/,
    ],
    [
      'a deadline that a manager of the first version does not support',
      'w1',
      { availability: 'drain', drainDeadlineMs: 1 },
      0,
      'FAILED_PRECONDITION',
      /manager "m1" runs an earlier version of Skep without support for drain deadlines/,
    ],
    ['an old version', 'w1', {}, 77, 'CONFLICT', /node "w1": update out of sequence/],
    ['the demotion of the last manager', 'm1', { role: 'worker' }, 0, 'FAILED_PRECONDITION', /last manager/],
    ['an unknown node', 'h9', {}, 0, 'NOT_FOUND', /No such node: h9/],
  ];
  for (const [title, reference, changes, version, code, reason] of refused) {
    it(`is not updated with ${title}`, async () => {
      const { api, store } = await openApi(...CLUSTER);
      await assertRefused(store, () => api.updateNode(request(reference, changes, version)), code, reason);
    });
  }

  it('that is up is not removed without force, and the last manager not at all', async () => {
    const { api, store } = await openApi(...CLUSTER);
    const refusal = await assertRefused(
      store,
      () => api.removeNode({ reference: 'w1', force: false }),
      'FAILED_PRECONDITION',
      /node "w1" is still up; only a node that is down can be removed/,
    );
    assert.match(refusal.help, /--force/);
    await assertRefused(
      store,
      () => api.removeNode({ reference: 'm1', force: true }),
      'FAILED_PRECONDITION',
      /"m1" is a manager/,
    );
  });
});

describe('a network', () => {
  const spec = (name: string, changes: Partial<NetworkSpec> = {}) => network(name, changes).spec;

  it('is stored without a subnet, which the allocator assigns later', async () => {
    const { api } = await openApi(...CLUSTER);
    const created = await api.createNetwork({ spec: spec('front', { subnet: '10.1.7.0/24' }) });
    assert.equal(created.subnet, '');
    assert.deepEqual(await api.getNetwork({ reference: 'front' }), created);
    assert.deepEqual(
      (await api.listNetworks()).networks.map((each) => each.spec.name),
      ['front', 'host', 'ingress', 'net'],
    );
    await api.removeNetwork({ reference: 'front' });
    assert.equal((await api.listNetworks()).networks.length, 3);
  });

  const refused: readonly (readonly [string, NetworkSpec, ErrorCode, RegExp])[] = [
    ['a name that is in use', spec('net'), 'ALREADY_EXISTS', /network named "net" already exists/],
    ['a name that differs only in case', spec('Net'), 'ALREADY_EXISTS', /named "net" already exists/],
    ['an invalid name', spec('a.b'), 'INVALID_ARGUMENT', /the name "a\.b" is not a valid DNS label/],
    ['driver host', spec('mine', { driver: 'host' }), 'INVALID_ARGUMENT', /driver host cannot be created/],
    [
      'a second ingress network',
      spec('in2', { ingress: true }),
      'ALREADY_EXISTS',
      /ingress network already exists: "ingress"/,
    ],
    [
      'the subnet of another network',
      spec('b', { subnet: '10.1.0.128/25' }),
      'FAILED_PRECONDITION',
      /overlaps network "net" \(10\.1\.0\.0\/24\)/,
    ],
    [
      'the router subnet',
      spec('b', { subnet: '10.255.3.0/24' }),
      'FAILED_PRECONDITION',
      /overlaps the router addresses/,
    ],
    [
      'the address of a node',
      spec('b', { subnet: '192.168.5.0/24' }),
      'FAILED_PRECONDITION',
      /the address 192\.168\.5\.1 of node "m1"/,
    ],
  ];
  for (const [title, value, code, reason] of refused) {
    it(`is not created with ${title}`, async () => {
      const { api, store } = await openApi(...CLUSTER);
      await assertRefused(store, () => api.createNetwork({ spec: value }), code, reason);
    });
  }

  it('is not removed while a service or an active task uses it', async () => {
    const { api, store } = await openApi(
      ...CLUSTER,
      service('web', { task: taskSpec({ networks: [{ target: 'net', aliases: [] }] }) }),
      task('t1', 'gone', 'RUNNING', {
        attachments: [{ networkId: 'net', address: '10.1.0.2', aliases: [] }],
      }),
      task('t2', 'ended', 'FAILED', {
        attachments: [{ networkId: 'net', address: '10.1.0.3', aliases: [] }],
      }),
      service('front', { endpoint: { mode: 'vip', ports: [port(80)] } }),
    );
    await assertRefused(
      store,
      () => api.removeNetwork({ reference: 'net' }),
      'FAILED_PRECONDITION',
      /network "net" is in use by service "web", service "gone"$/,
    );
    await assertRefused(
      store,
      () => api.removeNetwork({ reference: 'ingress' }),
      'FAILED_PRECONDITION',
      /service "front"/,
    );
    await assertRefused(
      store,
      () => api.removeNetwork({ reference: 'host' }),
      'FAILED_PRECONDITION',
      /is predefined/,
    );
  });
});

describe('the cluster', () => {
  const update = (changes: Partial<ClusterSpec>, version = 0) => ({
    version,
    spec: { ...cluster().spec, ...changes },
    rotateWorkerToken: false,
    rotateManagerToken: false,
    rotateUnlockKey: false,
  });

  it('is returned without its private key', async () => {
    const { api } = await openApi(...CLUSTER);
    const shown = await api.getCluster();
    assert.equal(shown.rootCertificatePem, 'certificate');
    assert.doesNotMatch(JSON.stringify(shown), /private key/);
  });

  it('updates settings, and replaces only the requested join token', async () => {
    const { api, store } = await openApi(...CLUSTER);
    const shown = await api.updateCluster({ ...update({ taskHistoryLimit: 2 }), rotateWorkerToken: true });
    assert.equal(shown.spec.taskHistoryLimit, 2);
    assert.deepEqual(shown.joinTokens, {
      worker: 'SWMTKN-1-certificate-secret1',
      manager: 'SWMTKN-1-root-manager',
    });
    assert.doesNotMatch(JSON.stringify(shown), /private key/);
    const { spec: _none, ...tokenOnly } = update({});
    await api.updateCluster({ ...tokenOnly, rotateManagerToken: true });
    assert.equal(store.view().cluster?.joinTokens.manager, 'SWMTKN-1-certificate-secret2');
    assert.equal(store.view().cluster?.rootAuthority.keyPem, 'the private key');
  });

  it('keeps --replace-after for a client that does not know it, and refuses it for an earlier manager', async () => {
    const manager = (logFormat: number) =>
      node('m', { spec: { role: 'manager' }, description: { logFormat } });
    const { api } = await openApi(cluster(), manager(FOURTH_FORMAT));
    await api.updateCluster(update({ replaceAfterMs: 0 }));
    assert.equal((await api.updateCluster(update({ taskHistoryLimit: 2 }))).spec.replaceAfterMs, 0);
    const mixed = await openApi(cluster(), manager(THIRD_FORMAT));
    const change = () => mixed.api.updateCluster(update({ replaceAfterMs: 0 }));
    await assertRefused(mixed.store, change, 'FAILED_PRECONDITION', /without support for --replace-after/);
  });

  const refused: readonly (readonly [string, ReturnType<typeof update>, ErrorCode, RegExp])[] = [
    ['an old version', update({}, 99), 'CONFLICT', /cluster: update out of sequence/],
    ['a wait of two hours', update({ replaceAfterMs: 7_200_000 }), 'INVALID_ARGUMENT', /replace-after/],
    ['a heartbeat of zero', update({ heartbeatPeriodMs: 0 }), 'INVALID_ARGUMENT', /dispatcher-heartbeat/],
    [
      'other address pools',
      update({ defaultAddressPools: ['172.16.0.0/12'] }),
      'INVALID_ARGUMENT',
      /--default-addr-pool cannot be changed/,
    ],
    [
      'another data path port',
      update({ dataPathPort: 4790 }),
      'INVALID_ARGUMENT',
      /--data-path-port cannot be changed/,
    ],
  ];
  for (const [title, request, code, reason] of refused) {
    it(`is not updated with ${title}`, async () => {
      const { api, store } = await openApi(...CLUSTER);
      await assertRefused(store, () => api.updateCluster(request), code, reason);
    });
  }

  it('is reported as unavailable before it is created', async () => {
    const { api, store } = await openApi();
    await assertRefused(
      store,
      () => api.getCluster(),
      'UNAVAILABLE',
      /has not received the cluster state yet/,
    );
  });
});
