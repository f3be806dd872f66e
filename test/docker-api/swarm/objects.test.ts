import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { filtersOf } from '../../../docker-api/filters.ts';
import { noManager, versionOf } from '../../../docker-api/swarm/no-manager.ts';
import {
  fileFilter,
  isUpToDate,
  NODE_FILTERS,
  nodeFilter,
  SECRET_FILTERS,
  SERVICE_FILTERS,
  serviceFilter,
  TASK_FILTERS,
  taskFilter,
} from '../../../docker-api/swarm/object-filters.ts';
import { serviceJson } from '../../../docker-api/swarm/service-json.ts';
import { shownTask, taskJson } from '../../../docker-api/swarm/task-json.ts';
import type { Network, Node, Service, Task } from '../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';

const META = { version: 7, createdAtMs: 1_000, updatedAtMs: 2_000 };
const PORT = { protocol: 'tcp', targetPort: 80, publishedPort: 8080, publishMode: 'ingress' } as const;

const SERVICE: Service = {
  ...{ kind: 'service', id: 'svc1', ...META, specVersion: 3 },
  spec: {
    ...blankServiceSpec('web', { kind: 'replicated', replicas: 2 }, 'web:1'),
    labels: { tier: 'gold' },
  },
  endpoint: { mode: 'vip', ports: [PORT], vips: [{ networkId: 'net1', address: '10.0.1.2' }] },
};

const NETWORK: Network = {
  ...{ kind: 'network', id: 'net1', ...META, subnet: '10.0.0.0/24', moreSubnets: ['10.0.1.0/25'] },
  spec: { name: 'back', labels: {}, driver: 'overlay', internal: false, attachable: false, ingress: false },
};
const NETWORKS = new Map([[NETWORK.id, NETWORK]]);

const TASK: Task = {
  ...{ kind: 'task', id: 'tsk1', ...META, serviceId: 'svc1', serviceName: 'web', slot: 2, nodeId: 'nod1' },
  ...{ spec: SERVICE.spec.task, specVersion: 3, desiredState: 'RUNNING', statusAppliedAtMs: 0 },
  status: {
    ...{ state: 'RUNNING', timestampMs: 3_000, message: 'started' },
    container: { containerId: 'tsk1', pid: 42 },
  },
  attachments: [{ networkId: 'net1', address: '10.0.0.9', aliases: [] }],
  ports: [{ ...PORT, publishMode: 'host' }],
};

const NODE: Node = {
  ...{ kind: 'node', id: 'nod1', ...META, routerAddress: '', certificateExpiresAtMs: 0 },
  spec: { role: 'worker', availability: 'active', labels: { zone: 'a' } },
  status: { state: 'ready', message: '', address: '192.0.2.1' },
};

function filters(value: unknown, known: readonly string[]) {
  return filtersOf(JSON.stringify(value), known);
}

describe("objects of the cluster in Docker's JSON", () => {
  it('show a scheduled job as completed, so that clients stop waiting for it', () => {
    const { spec } = SERVICE;
    const mode = { kind: 'replicated-job', replicas: 1 } as const;
    const job: Service = { ...SERVICE, spec: { ...spec, mode, schedule: { cron: '@daily' } } };
    const run = { plannedAtMs: 1_000, startedAtMs: 1_000, state: 'succeeded', specVersion: 2 } as const;
    const { UpdateStatus, JobStatus } = serviceJson(
      { ...job, runs: { plannedBy: '', items: [run] } },
      NETWORKS,
    ) as { UpdateStatus: { State: string }; JobStatus: unknown };
    assert.equal(UpdateStatus.State, 'completed');
    assert.deepEqual(JobStatus, { JobIteration: { Index: 2 }, LastExecution: '1970-01-01T00:00:01.000Z' });
  });

  it('have addresses with the prefix length of their subnet', () => {
    const { Endpoint } = serviceJson(SERVICE, NETWORKS) as { Endpoint: { VirtualIPs: unknown } };
    assert.deepEqual(Endpoint.VirtualIPs, [{ NetworkID: 'net1', Addr: '10.0.1.2/25' }]);
    const { NetworksAttachments } = taskJson(TASK, NETWORKS, false) as {
      NetworksAttachments: readonly { Addresses: unknown }[];
    };
    assert.deepEqual(
      NetworksAttachments.map(({ Addresses }) => Addresses),
      [['10.0.0.9/24']],
    );
  });

  it('have an address in the ingress network only with published ports', () => {
    const ingress = { ...NETWORK, id: 'net2', spec: { ...NETWORK.spec, ingress: true } };
    const attachments = [...TASK.attachments, { networkId: 'net2', address: '10.0.0.10', aliases: [] }];
    const countWith = (ports: Task['ports']) => {
      const task = { ...TASK, attachments, ports };
      const json = taskJson(task, new Map([...NETWORKS, [ingress.id, ingress]]), false);
      return (json.NetworksAttachments as readonly unknown[]).length;
    };
    assert.deepEqual([countWith([PORT]), countWith([])], [2, 1]);
  });

  it('offer Traefik no address in the ingress network if they have another one', () => {
    const ingress = { ...NETWORK, id: 'net2', spec: { ...NETWORK.spec, ingress: true } };
    const networks = new Map([...NETWORKS, [ingress.id, ingress]]);
    const attachments = [...TASK.attachments, { networkId: 'net2', address: '10.0.0.10', aliases: [] }];
    const task = { ...TASK, attachments, ports: [PORT] };
    const labelled = { ...SERVICE, spec: { ...SERVICE.spec, labels: { 'Traefik.enable': 'true' } } };
    assert.deepEqual(shownTask(task, labelled, networks).attachments, TASK.attachments);
    assert.equal(shownTask(task, SERVICE, networks), task);
    const labels = { 'traefik.swarm.network': ingress.spec.name };
    assert.deepEqual(shownTask(task, { ...SERVICE, spec: { ...SERVICE.spec, labels } }, networks), task);
  });

  it('have one address in the ingress network, at which Prometheus finds a service or task', () => {
    const ingress = {
      ...NETWORK,
      id: 'net2',
      subnet6: 'fd00::/64',
      spec: { ...NETWORK.spec, ingress: true },
    };
    const networks = new Map([...NETWORKS, [ingress.id, ingress]]);
    const addressesOf = (service: Service) =>
      (serviceJson(service, networks).Endpoint as { VirtualIPs?: unknown[] }).VirtualIPs?.slice(1);
    assert.deepEqual(addressesOf(SERVICE), [{ NetworkID: 'net2', Addr: '169.254.1.2/32' }]);
    const labels = { 'traefik.swarm.lbswarm': 'true' };
    assert.deepEqual(addressesOf({ ...SERVICE, spec: { ...SERVICE.spec, labels } }), []);
    const vips = SERVICE.endpoint?.vips ?? [];
    assert.deepEqual(addressesOf({ ...SERVICE, endpoint: { mode: 'vip', ports: TASK.ports, vips } }), []);
    const attachments = [{ networkId: 'net2', address: '10.0.0.10', address6: 'fd00::a', aliases: [] }];
    const { NetworksAttachments } = taskJson({ ...TASK, attachments }, networks, false);
    assert.deepEqual((NetworksAttachments as { Addresses: unknown }[])[0]?.Addresses, ['10.0.0.10/24']);
  });

  it('include the version that an update has to specify', () => {
    const { Version, Spec } = serviceJson(SERVICE, NETWORKS);
    assert.deepEqual(Version, { Index: 7 });
    assert.equal((Spec as { TaskTemplate: { Runtime: string } }).TaskTemplate.Runtime, 'container');
    assert.equal(versionOf('7', 'service'), 7);
    for (const text of ['', 'x', '-1']) {
      assert.throws(() => versionOf(text, 'service'), {
        code: 'INVALID_ARGUMENT',
        message: /invalid service version/,
      });
    }
    assert.throws(() => versionOf('0', 'service'), { code: 'CONFLICT', message: /update out of sequence/ });
  });

  it('number the tasks of a job from 0, with the desired state complete', () => {
    const tasks = [1, 2].map((slot) => taskJson({ ...TASK, slot }, NETWORKS, true));
    assert.deepEqual(
      tasks.map(({ Slot, DesiredState }) => [Slot, DesiredState]),
      [
        [undefined, 'complete'],
        [1, 'complete'],
      ],
    );
    const job = { ...SERVICE, spec: { ...SERVICE.spec, mode: { kind: 'global-job' } as const } };
    const isToComplete = taskFilter(filtersOf('{"desired-state":["complete"]}', TASK_FILTERS));
    assert.deepEqual([isToComplete(TASK, job), isToComplete(TASK, SERVICE)], [true, false]);
  });

  it('include the observed state of a task and its ports on the node', () => {
    const { Status, DesiredState, Slot, JobIteration } = taskJson(TASK, NETWORKS, false);
    const port = { Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' };
    assert.deepEqual(Status, {
      Timestamp: '1970-01-01T00:00:03.000Z',
      State: 'running',
      Message: 'started',
      ContainerStatus: { ContainerID: 'tsk1', PID: 42, ExitCode: 0 },
      PortStatus: { Ports: [port] },
    });
    assert.deepEqual([DesiredState, Slot, JobIteration], ['running', 2, undefined]);
    assert.deepEqual(taskJson(TASK, NETWORKS, true).JobIteration, { Index: 3 });
  });
});

describe('filters of the cluster', () => {
  it('match the start of IDs and names, in both JSON forms', () => {
    const finds = (value: unknown) => serviceFilter(filters(value, SERVICE_FILTERS))(SERVICE);
    assert.deepEqual(
      [{ name: ['we'] }, { name: { web: true } }, { id: ['svc'] }, { name: ['eb'] }, { id: ['vc1'] }].map(
        finds,
      ),
      [true, true, true, false, false],
    );
  });

  it('require all labels, but only one of the other values', () => {
    const finds = (value: unknown) => serviceFilter(filters(value, SERVICE_FILTERS))(SERVICE);
    assert.deepEqual(
      [
        { label: ['tier'] },
        { label: ['tier=gold', 'other'] },
        { mode: ['global', 'replicated'] },
        { mode: ['global'] },
      ].map(finds),
      [true, false, true, false],
    );
  });

  it('match complete names of secrets with `names`', () => {
    const file = { id: 'sec1', ...META, spec: { name: 'password', labels: {} } };
    const finds = (value: unknown) => fileFilter(filters(value, SECRET_FILTERS))(file);
    assert.deepEqual([{ name: ['pass'] }, { names: ['pass'] }, { names: ['password'] }].map(finds), [
      true,
      false,
      true,
    ]);
  });

  it('distinguish labels of nodes and of their daemons', () => {
    const finds = (value: unknown) => nodeFilter(filters(value, NODE_FILTERS))(NODE);
    assert.deepEqual(
      [{ 'node.label': ['zone=a'] }, { label: ['zone=a'] }, { role: ['manager'] }].map(finds),
      [true, false, false],
    );
  });

  it('find the tasks of a stack after its services were removed', () => {
    const container = { ...TASK.spec.container, labels: { 'com.docker.stack.namespace': 'shop' } };
    const task = { ...TASK, spec: { ...TASK.spec, container } };
    const matches = taskFilter(filters({ label: ['com.docker.stack.namespace=shop'] }, TASK_FILTERS));
    assert.equal(matches(task, undefined), true);
    assert.equal(matches(task, SERVICE), false);
  });

  it('exclude outdated tasks', () => {
    const matches = taskFilter(filters({ '_up-to-date': { true: true } }, TASK_FILTERS));
    const changed = { ...SERVICE.spec, task: { ...SERVICE.spec.task, forceUpdate: 1 } };
    assert.equal(matches(TASK, SERVICE), true);
    assert.equal(matches(TASK, { ...SERVICE, specVersion: 4, spec: changed }), false);
    assert.equal(isUpToDate(TASK, undefined), false);
  });

  it('refuse unknown keys and values', () => {
    for (const ask of [
      () => serviceFilter(filters({ nothing: ['x'] }, SERVICE_FILTERS)),
      () => serviceFilter(filters({ mode: ['none'] }, SERVICE_FILTERS)),
      () => taskFilter(filters({ 'desired-state': ['tired'] }, TASK_FILTERS)),
    ]) {
      assert.throws(ask, { code: 'INVALID_ARGUMENT', message: /invalid filter/ });
    }
  });
});

describe('a node that is not a manager', () => {
  it('returns the error messages of Docker', () => {
    const cases = [
      ['active', 'worker', /^This node is not a swarm manager\. Worker nodes can't be used/],
      ['inactive', '', /^This node is not a swarm manager\. Use "docker swarm init"/],
      ['locked', 'manager', /^Swarm is encrypted and needs to be unlocked/],
    ] as const;
    for (const [swarmState, role, message] of cases) {
      const refusal = noManager({ swarmState, role });
      assert.equal(refusal?.code, 'UNAVAILABLE');
      assert.match(refusal?.message ?? '', message);
    }
    assert.equal(noManager({ swarmState: 'active', role: 'manager' }), undefined);
  });
});
