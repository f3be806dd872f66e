import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Service, ServiceSpec, TaskSpec } from '../../../../lib/domain/objects.ts';
import type { ErrorCode } from '../../../../lib/errors.ts';
import type { ControlApi } from '../../../../manager/api/control-api.ts';
import { healthCheck } from '../../../samples/container.ts';
import { assertRefused, CLUSTER, openApi, PRESENT_CLUSTER, withService } from '../../api/api-store.ts';
import {
  GIB,
  network,
  node,
  nodeImage,
  port,
  service,
  serviceSpec,
  task,
  taskSpec,
  WEB_1,
  WEB_2,
} from '../../api/cluster-samples.ts';

const image = (name: string): Partial<TaskSpec> => ({ container: { ...taskSpec().container, image: name } });
const UNKNOWN_IMAGE = `sha256:${'9'.repeat(64)}`;
const withTask = (changes: Partial<TaskSpec>) => serviceSpec({ task: taskSpec(changes) });
const publishing = (publishedPort: number, name = 'web') =>
  serviceSpec({ name, endpoint: { mode: 'vip', ports: [port(publishedPort)] } });
const attached = (...targets: readonly string[]) =>
  withTask({ networks: targets.map((target) => ({ target, aliases: [] })) });
const hostSetting = (name: string) => {
  const spec = attached('host');
  return { ...spec, task: { ...spec.task, container: { ...spec.task.container, sysctls: { [name]: '1' } } } };
};

const API = service(
  'api',
  { endpoint: { mode: 'vip', ports: [port(8080)] } },
  { endpoint: { mode: 'vip', ports: [port(8080), port(30_004)], vips: [] } },
);
const EDGE = service('edge', { endpoint: { mode: 'dnsrr', ports: [port(9090, { publishMode: 'host' })] } });

describe('createService', () => {
  it('stores the service with the id of its image and the ids of its networks', async () => {
    const { api, store } = await openApi(...CLUSTER, network('n7', { name: 'front' }, '10.1.9.0/24'));
    const { service: created, warnings } = await api.createService({
      ...attached('front'),
      endpoint: { mode: 'vip', ports: [port(8080)] },
    });
    assert.deepEqual(warnings, []);
    assert.equal(created.spec.task.container.imageId, WEB_1);
    assert.deepEqual(created.spec.task.networks, [{ target: 'n7', aliases: [] }]);
    assert.equal(created.specVersion, 1);
    assert.ok(created.version > 0);
    assert.deepEqual(store.view().services.get(created.id), created);
  });

  it('generates a unique name if none is specified', async () => {
    const { api } = await openApi(...CLUSTER);
    const names = new Set<string>();
    for (let count = 0; count < 20; count++) {
      const { service: created } = await api.createService(serviceSpec({ name: '' }));
      assert.match(created.spec.name, /^[a-z]+_[a-z]+\d*$/);
      names.add(created.spec.name);
    }
    assert.equal(names.size, 20);
  });

  it('sets default values for the image tag and health check, and removes limits of zero', async () => {
    const { api } = await openApi(...CLUSTER);
    const health = healthCheck({ intervalMs: 0, timeoutMs: 0, retries: 0, startIntervalMs: 0 });
    const spec = withTask({
      container: { ...taskSpec().container, image: 'docker.io/library/web', health },
      limits: { memoryBytes: 0, pids: 0 },
    });
    const { task } = (await api.createService(spec)).service.spec;
    assert.equal(task.container.image, 'web:latest');
    assert.equal(task.container.health?.intervalMs, 30_000);
    assert.equal(task.container.health?.retries, 3);
    assert.deepEqual(task.limits, {});
  });

  it('selects the image that most nodes have with this name, and returns a warning', async () => {
    const different = (id: string) => node(id, { description: { images: [nodeImage(WEB_2, 'web:1')] } });
    const { api } = await openApi(...CLUSTER, different('w3'), node('w4', { description: { images: [] } }));
    const { service: created, warnings } = await api.createService(serviceSpec());
    assert.equal(created.spec.task.container.imageId, WEB_1);
    assert.equal(warnings.length, 1);
    assert.match(warnings[0] ?? '', /using the image found on 3 nodes; 1 node has/);
  });

  it('returns a warning if no node satisfies a constraint', async () => {
    const { api, store } = await openApi(...CLUSTER);
    const spec = withTask({
      placement: { constraints: ['node.role==worker', 'node.labels.disk==ssd'], maxReplicasPerNode: 0 },
    });
    const { warnings } = await api.createService(spec);
    assert.deepEqual(warnings, ['no node satisfies node.labels.disk==ssd; the tasks wait until one does']);
    assert.equal(store.view().services.size, 1);
  });

  it('accepts several services with the same port in host mode', async () => {
    const { api } = await openApi(...CLUSTER, EDGE);
    await api.createService(serviceSpec({ endpoint: EDGE.spec.endpoint }));
  });

  const refused: readonly (readonly [string, ServiceSpec, ErrorCode, RegExp, RegExp?])[] = [
    [
      'a malformed specification',
      serviceSpec({ name: 'a b' }),
      'INVALID_ARGUMENT',
      /the name "a b" is not a valid DNS label/,
    ],
    [
      'a name that is in use',
      serviceSpec({ name: 'api' }),
      'ALREADY_EXISTS',
      /service named "api" already exists/,
    ],
    [
      'a published port that is in use',
      publishing(8080),
      'FAILED_PRECONDITION',
      /port 8080\/tcp is already published by service "api"/,
    ],
    [
      'the port of the managers',
      publishing(2377),
      'FAILED_PRECONDITION',
      /nodes use port 2377\/tcp for the managers/,
    ],
    [
      'a port that was assigned to another service',
      publishing(30_004),
      'FAILED_PRECONDITION',
      /30004\/tcp .* "api"/,
    ],
    [
      'a port that another service publishes in host mode',
      publishing(9090),
      'FAILED_PRECONDITION',
      /9090\/tcp .* "edge"/,
    ],
    ['an unknown network', attached('nowhere'), 'NOT_FOUND', /No such network: nowhere/],
    ['the ingress network', attached('ingress'), 'INVALID_ARGUMENT', /ingress network "ingress"/],
    ['the same network twice', attached('net', 'ne'), 'INVALID_ARGUMENT', /"net" is attached twice/],
    [
      'the host network and another',
      attached('host', 'net'),
      'INVALID_ARGUMENT',
      /"host" cannot be combined with others/,
    ],
    [
      'a published port on the host network',
      { ...attached('host'), endpoint: { mode: 'vip', ports: [port(8081)] } },
      'INVALID_ARGUMENT',
      /on the network "host" cannot publish ports/,
    ],
    [
      'a network sysctl on the host network',
      hostSetting('net.core.somaxconn'),
      'INVALID_ARGUMENT',
      /sysctl net\.core\.somaxconn is not allowed on the network "host"/,
    ],
    [
      'an image id that no node has',
      withTask(image(UNKNOWN_IMAGE)),
      'NOT_FOUND',
      /^No such image: sha256:9{64}$/,
      /image load$/,
    ],
    [
      'a memory reservation that exceeds every node',
      withTask({ reservations: { memoryBytes: 64 * GIB } }),
      'FAILED_PRECONDITION',
      /64 GiB of memory exceeds what any node has/,
      /8 GiB/,
    ],
    [
      'a CPU reservation that exceeds every node',
      withTask({ reservations: { nanoCpus: 5e9 } }),
      'FAILED_PRECONDITION',
      /5 CPUs exceeds/,
      /4 CPUs/,
    ],
    [
      'a malformed constraint',
      withTask({ placement: { constraints: ['node.role=worker'], maxReplicasPerNode: 0 } }),
      'INVALID_ARGUMENT',
      /invalid constraint "node\.role=worker"/,
    ],
  ];
  for (const [title, spec, code, reason, help] of refused) {
    it(`refuses ${title}`, async () => {
      const { api, store } = await openApi(...CLUSTER, API, EDGE);
      const refusal = await assertRefused(store, () => api.createService(spec), code, reason);
      if (help !== undefined) assert.match(refusal.help, help);
    });
  }

  it('accepts only one of two simultaneous requests with the same name', async () => {
    const { api } = await openApi(...CLUSTER);
    const results = await Promise.allSettled([
      api.createService(serviceSpec()),
      api.createService(serviceSpec()),
    ]);
    assert.deepEqual(
      results.map(({ status }) => status),
      ['fulfilled', 'rejected'],
    );
  });
});

const change = (web: Service, spec: Partial<ServiceSpec>, version = 0) => ({
  reference: web.spec.name,
  version,
  spec: { ...web.spec, ...spec },
  rollback: false,
});
const rollback = (reference: string) => ({ reference, version: 0, rollback: true });

describe('updateService', () => {
  it('stores the previous specification, and increments the version if the task changed', async () => {
    const { api, web } = await withService();
    const task = { ...web.spec.task, container: { ...web.spec.task.container, image: 'web:2' } };
    const { service: next } = await api.updateService(change(web, { task }, web.version));
    assert.equal(next.specVersion, 2);
    assert.equal(next.spec.task.container.imageId, WEB_2);
    assert.deepEqual(next.previousSpec, web.spec);
    assert.ok(next.version > web.version);
  });

  it('accepts a version that was read before the progress of tasks, but not before another update', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    const { service: web } = await api.createService(serviceSpec());
    const updateStatus = { state: 'completed', startedAtMs: 1, message: '' } as const;
    await store.update(() => [{ kind: 'put', object: { ...web, updateStatus } }]);
    assert.ok((await api.getService({ reference: web.id })).version > web.version);
    await api.updateService(change(web, { labels: { a: '1' } }, web.version));
    await assertRefused(
      store,
      () => api.updateService(change(web, { labels: { a: '2' } }, web.version)),
      'CONFLICT',
      /update out of sequence/,
    );
  });

  it('does not increment the version if only the number of replicas changed', async () => {
    const { api, web } = await withService();
    const { service: next } = await api.updateService(
      change(web, { mode: { kind: 'replicated', replicas: 7 } }),
    );
    assert.equal(next.specVersion, 1);
    assert.deepEqual(next.previousSpec, web.spec);
  });

  it('increments the version for the first published port, but not for further ports', async () => {
    const { api, web } = await withService();
    const versionWith = async (...ports: readonly number[]) => {
      const endpoint = { mode: 'vip', ports: ports.map((number) => port(number)) } as const;
      return (await api.updateService(change(web, { endpoint }))).service.specVersion;
    };
    assert.equal(await versionWith(8080), 2);
    assert.equal(await versionWith(8080, 8081), 2);
    assert.equal(await versionWith(), 2);
    assert.equal(await versionWith(8081), 3);
  });

  it('with the same specification continues a paused update that has outdated tasks', async () => {
    const { api, store, web } = await withService();
    const updateStatus = { state: 'paused', startedAtMs: 1, message: '' } as const;
    const object = { ...web, updateStatus, specVersion: 2 };
    await store.update(() => [
      { kind: 'put', object },
      { kind: 'put', object: task('new', web.id, 'RUNNING', { specVersion: 2 }) },
    ]);
    const again = async () => (await api.updateService(change(web, {}))).service;
    assert.deepEqual((await again()).updateStatus, updateStatus, 'no task is outdated');
    await store.update(() => [{ kind: 'put', object: task('old', web.id, 'RUNNING', { specVersion: 1 }) }]);
    const next = await again();
    assert.equal(next.updateStatus, undefined);
    assert.equal(next.previousSpec, undefined);
  });

  it('with the same specification does not restart an update in progress', async () => {
    const { api, store, web } = await withService();
    const updateStatus = { state: 'updating', startedAtMs: 1, message: '' } as const;
    await store.update(() => [
      { kind: 'put', object: { ...web, updateStatus, specVersion: 2 } },
      { kind: 'put', object: task('old', web.id, 'RUNNING', { specVersion: 1 }) },
    ]);
    assert.deepEqual((await api.updateService(change(web, {}))).service.updateStatus, updateStatus);
  });

  it('ignores the order of lists in which it has no meaning', async () => {
    const { api, store, web } = await withService();
    const { container } = web.spec.task;
    const ofOrder = (first: string, second: string) => {
      const names = [first, second];
      const hosts = names.map((name) => `10.0.0.1 ${name}`);
      const constraints = names.map((name) => `node.labels.${name}==1`);
      const task = {
        ...web.spec.task,
        container: { ...container, hosts, groups: names },
        placement: { ...web.spec.task.placement, constraints },
      };
      const ports = names.map((name) => port(name === 'a' ? 8081 : 8082));
      return { task, endpoint: { mode: 'vip', ports } } as const;
    };
    const { service: first } = await api.updateService(change(web, ofOrder('a', 'b')));
    const before = store.view().index;
    const { service: again } = await api.updateService(change(first, ofOrder('b', 'a')));
    assert.deepEqual([again.spec, store.view().index], [first.spec, before]);
  });

  it('accepts a port that the same service already publishes', async () => {
    const { api, web } = await withService();
    const endpoint = { mode: 'vip', ports: [port(8080)] } as const;
    await api.updateService(change(web, { endpoint }));
    const { service: next } = await api.updateService(change(web, { endpoint, labels: { a: '1' } }));
    assert.deepEqual(next.spec.endpoint, endpoint);
  });

  it('stores nothing if nothing changes', async () => {
    const { api, store, web } = await withService();
    const before = store.view().index;
    await api.updateService(change(web, {}));
    assert.equal(store.view().index, before);
    // Docker clients would report the state of the previous update as the result of this one.
    const updateStatus = { state: 'rollback_completed', startedAtMs: 1, message: '' } as const;
    await store.update(() => [{ kind: 'put', object: { ...web, updateStatus } }]);
    const { service } = await api.updateService({ ...change(web, {}), writtenForm: '{}' });
    assert.equal(service.updateStatus, undefined);
  });

  it('keeps the id of the image, even if no node has the image now', async () => {
    const { api, store, web } = await withService();
    await store.update((view) =>
      [...view.nodes.values()].map((each) => ({
        kind: 'put',
        object: node(each.id, { description: { images: [] } }),
      })),
    );
    const task = { ...web.spec.task, forceUpdate: 1 };
    const { service: next } = await api.updateService(change(web, { task }));
    assert.equal(next.spec.task.container.imageId, WEB_1);
    assert.equal(next.specVersion, 2);
  });

  const refused: readonly (readonly [
    string,
    (web: Service) => Parameters<ControlApi['updateService']>[0],
    ErrorCode,
    RegExp,
  ])[] = [
    [
      'an old version',
      (web) => change(web, { labels: { a: '1' } }, web.version - 1),
      'CONFLICT',
      /update out of sequence: version \d+ was read, but \d+ is stored now/,
    ],
    [
      'an unknown service',
      (web) => ({ ...change(web, {}), reference: 'nope' }),
      'NOT_FOUND',
      /No such service: nope/,
    ],
    [
      'another name',
      (web) => change(web, { name: 'web2' }),
      'INVALID_ARGUMENT',
      /cannot be renamed to "web2"/,
    ],
    [
      'another mode',
      (web) => change(web, { mode: { kind: 'global' } }),
      'INVALID_ARGUMENT',
      /cannot be changed from replicated to global/,
    ],
    [
      'a port that is in use',
      (web) => change(web, { endpoint: { mode: 'vip', ports: [port(8080)] } }),
      'FAILED_PRECONDITION',
      /service "api"/,
    ],
    [
      'an image id that no node has',
      (web) => change(web, { task: taskSpec(image(UNKNOWN_IMAGE)) }),
      'NOT_FOUND',
      /No such image: sha256:9{64}/,
    ],
    [
      'no specification',
      () => ({ reference: 'web', version: 0, rollback: false }),
      'INVALID_ARGUMENT',
      /specification is missing/,
    ],
    [
      'a rollback without a previous specification',
      () => rollback('web'),
      'FAILED_PRECONDITION',
      /"web" has no previous specification/,
    ],
    [
      'a rollback and a specification',
      (web) => ({ ...change(web, {}), rollback: true }),
      'INVALID_ARGUMENT',
      /a rollback does not accept a specification/,
    ],
  ];
  for (const [title, request, code, reason] of refused) {
    it(`refuses ${title}`, async () => {
      const { api, store, web } = await withService(API);
      await assertRefused(store, () => api.updateService(request(web)), code, reason);
    });
  }
});

describe('removeService', () => {
  it('removes only the service', async () => {
    const { api, store, web } = await withService(API);
    await api.removeService({ reference: 'web' });
    assert.equal(store.view().services.has(web.id), false);
    assert.equal(store.view().services.size, 1);
    await assertRefused(
      store,
      () => api.removeService({ reference: 'web' }),
      'NOT_FOUND',
      /No such service: web/,
    );
  });
});
