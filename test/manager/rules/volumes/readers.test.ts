import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceMode, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { createServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { createSwarm, mounting, NAMES } from '../../volume-swarm.ts';

const THREE: ServiceMode = { kind: 'replicated', replicas: 3 };

function reader(mode: ServiceMode, maxReplicasPerNode = 0): ServiceSpec {
  const { container, placement, ...task } = mounting('web').task;
  const mounts = container.mounts.map((mount) => ({ ...mount, readOnly: true }));
  return mounting('web', {
    mode,
    task: { ...task, container: { ...container, mounts }, placement: { ...placement, maxReplicasPerNode } },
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

  it('names the readers that have to follow it, and stops none that cannot', () => {
    const swarm = createSwarm();
    swarm.create(reader(THREE, 1));
    assert.match(swarm.create(mounting('db')).join(), /its readers have to run there too/);
    swarm.agents.run(600_000);
    assert.deepEqual(nodesOf(swarm, 'web'), NAMES);
  });
});

describe('a service with one task beside several writers', () => {
  it('is told that it may find other data', () => {
    const swarm = createSwarm();
    swarm.create(mounting('web', { mode: THREE }));
    assert.match(swarm.create(mounting('db')).join(), /finds other data whenever it changes nodes/);
    assert.equal(swarm.volume(), undefined);
  });
});
