import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceMode, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { createServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { createSwarm, mounting, NAMES } from '../../volume-swarm.ts';

const THREE: ServiceMode = { kind: 'replicated', replicas: 3 };

function reader(mode: ServiceMode, limits: Partial<ServiceSpec['task']['placement']> = {}): ServiceSpec {
  const { container, placement, ...task } = mounting('web').task;
  const mounts = container.mounts.map((mount) => ({ ...mount, readOnly: true }));
  return mounting('web', {
    mode,
    task: { ...task, container: { ...container, mounts }, placement: { ...placement, ...limits } },
  });
}

function nodesOf({ plane }: ReturnType<typeof createSwarm>, name: string): readonly string[] {
  return [...plane.view.tasks.values()]
    .filter(({ serviceName, status }) => serviceName === name && status.state === 'RUNNING')
    .map(({ nodeId }) => nodeId)
    .sort();
}

describe('the only writer of a volume', () => {
  for (const mode of [THREE, { kind: 'global' }] as const) {
    for (const order of ['after it', 'with it', 'before it']) {
      it(`stays with its data if a ${mode.kind} reader is created ${order}`, () => {
        const swarm = createSwarm();
        if (order === 'before it') swarm.create(reader(mode));
        const create = (spec: ServiceSpec) =>
          createServiceRule(swarm.plane.view, swarm.context(), spec).changes;
        if (order === 'with it') swarm.plane.apply(create(reader(mode)));
        swarm.create(mounting('db'));
        if (order === 'after it') swarm.create(reader(mode));
        swarm.agents.run(120_000);
        const [home = ''] = nodesOf(swarm, 'db');
        assert.deepEqual(nodesOf(swarm, 'web'), mode === THREE ? [home, home, home] : NAMES);
        swarm.setState(home, 'down');
        swarm.agents.run(600_000);
        assert.deepEqual(nodesOf(swarm, 'db'), [home]);
      });
    }
  }

  it('names the readers that have to follow it', () => {
    const swarm = createSwarm();
    swarm.create(reader(THREE));
    assert.match(swarm.create(mounting('db')).join(), /its readers have to run there too/);
  });
});

describe('readers that cannot follow a later writer', () => {
  const plain = reader(THREE);
  const ports = [{ protocol: 'tcp', targetPort: 80, publishedPort: 8080, publishMode: 'host' }] as const;
  const readers: Readonly<Record<string, ServiceSpec>> = {
    'one replica per node': reader(THREE, { maxReplicasPerNode: 1 }),
    'a constraint': reader(THREE, { constraints: ['node.id!=h1'] }),
    'a host port': { ...plain, endpoint: { ...plain.endpoint, ports } },
  };
  const { task } = mounting('db');
  const writer = mounting('db', {
    task: { ...task, placement: { ...task.placement, constraints: ['node.id==h1'] } },
  });

  for (const [limit, spec] of Object.entries(readers)) {
    for (const isRunning of [false, true]) {
      it(`${isRunning ? 'are updated' : 'start'} with ${limit}`, () => {
        const swarm = createSwarm();
        if (isRunning) swarm.create(spec);
        else swarm.plane.apply(createServiceRule(swarm.plane.view, swarm.context(), spec).changes);
        const warnings = swarm.create(writer);
        if (isRunning) swarm.update('web', { ...spec, task: { ...spec.task, forceUpdate: 1 } });
        swarm.agents.run(120_000);
        const running = [...swarm.plane.view.tasks.values()].filter(
          ({ serviceName, status }) => serviceName === 'web' && status.state === 'RUNNING',
        );
        assert.deepEqual(
          running.map((one) => one.spec.forceUpdate),
          Array(3).fill(Number(isRunning)),
        );
        assert.match(warnings.join(), /finds other data whenever it changes nodes/);
      });
    }
  }
});

describe('a service with one task beside several writers', () => {
  it('is told that it may find other data', () => {
    const swarm = createSwarm();
    swarm.create(mounting('web', { mode: THREE }));
    assert.match(swarm.create(mounting('db')).join(), /finds other data whenever it changes nodes/);
    assert.equal(swarm.volume(), undefined);
  });
});
