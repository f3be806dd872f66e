import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceSpec } from '../../lib/domain/objects.ts';
import { createServiceRule } from '../../manager/rules/services/service-rules.ts';
import { namesOfTemplate } from '../../manager/rules/volumes/stack-backups.ts';
import { claimVolumesRule, volumeToReplace } from '../../manager/rules/volumes/volume-data-rules.ts';
import { newVolume } from '../../manager/rules/volumes/volume-places.ts';
import { requireOwnSlotVolumes } from '../../manager/rules/volumes/volume-tracking.ts';
import { members, slotSwarm, withEnv } from './slot-swarm.ts';

type Swarm = ReturnType<typeof slotSwarm>;

function withMount({ task, ...spec }: ServiceSpec, changes: object): ServiceSpec {
  const mounts = task.container.mounts.map((mount) => ({ ...mount, ...changes }));
  return { ...spec, task: { ...task, container: { ...task.container, mounts } } };
}

function store({ plane }: Swarm, name: string, nodeId: string): void {
  plane.apply([
    { kind: 'put', object: newVolume(plane.nowMs(), { name, labels: {}, scope: 'one-node' }, nodeId) },
  ]);
}

const GLOBAL = { mode: { kind: 'global' } } as const;

describe("the name of a slot's volume", () => {
  it('is refused to a second writer, but not to a reader', () => {
    const swarm = slotSwarm();
    swarm.create(members(2));
    assert.throws(() => swarm.create(members(2, { name: 'other' })), /service "db" writes to volume data-1/);
    swarm.create(withMount(members(2, { name: 'other' }), { readOnly: true }));
    assert.deepEqual(swarm.nodes('other'), swarm.nodes());
  });

  it('is refused to a second writer before the first has a task', () => {
    const { plane, context } = slotSwarm();
    const { service } = createServiceRule(plane.view, context(), members(2)).result;
    const view = Object.create(plane.view, { services: { value: new Map([[service.id, service]]) } });
    const other = { ...service, id: 'other', spec: members(2, { name: 'other' }) };
    assert.throws(() => requireOwnSlotVolumes(view, other), /writes to volume data-1/);
  });

  it('is not bound by an upgrade if a stopped service has other data under it', () => {
    const swarm = slotSwarm(8);
    swarm.create(members(1));
    swarm.create(members(0, { name: 'other' }));
    for (const id of ['h1', 'h3']) swarm.report(id, { 'data-1': id });
    swarm.upgrade();
    swarm.change(members(1, { name: 'other' }));
    assert.deepEqual([swarm.nodes(), swarm.nodes('other')], [['h1'], ['h3']]);
  });

  it('does not count as lost if the claim of its first task overtakes the report of its node', () => {
    const swarm = slotSwarm();
    swarm.create(members(1));
    const [task = assert.fail()] = swarm.running();
    const identities = { 'data-1': 'new' };
    assert.deepEqual(claimVolumesRule(swarm.plane.view, 'h1', { taskId: task.id, identities }), {
      changes: [],
      result: 'waiting for its node to report volume data-1',
    });
    assert.equal(swarm.claim(task, identities), undefined);
  });

  it('is bound although a global service mounts it', () => {
    const swarm = slotSwarm();
    swarm.create(members(0, { name: 'agent', ...GLOBAL }, 'data-1'));
    swarm.create(members(1));
    assert.deepEqual([swarm.volume('data-1')?.nodeId], swarm.nodes());
  });

  it('is bound if its options name a disk', () => {
    const swarm = slotSwarm();
    swarm.create(
      withMount(members(1), { driver: { options: { type: 'none', o: 'bind', device: '/srv/db' } } }),
    );
    assert.equal(swarm.volume('data-1')?.nodeId, 'h1');
  });

  it('brings its slot back, with its backups, although a lower number is free', () => {
    const swarm = slotSwarm(8);
    swarm.create(members(3));
    const second = swarm.running()[1] ?? assert.fail();
    const service = swarm.plane.view.services.get(second.serviceId) ?? assert.fail();
    swarm.plane.apply([
      { kind: 'put', object: { ...second, desiredState: 'REMOVE' } },
      { kind: 'put', object: { ...service, spec: { ...service.spec, mode: members(2).mode } } },
    ]);
    swarm.upgrade();
    swarm.change(members(0));
    swarm.change(members(2));
    assert.deepEqual(
      swarm.running().map(({ slot }) => slot),
      [1, 3],
    );
    assert.ok(namesOfTemplate(swarm.plane.view, undefined, 'data-{{.Task.Slot}}').includes('data-3'));
  });

  it('is not that of another volume that fits the template', () => {
    const swarm = slotSwarm();
    swarm.create(members(1, { name: 'old' }, 'data-16'));
    swarm.create(members(2));
    assert.deepEqual(
      swarm.running().map(({ slot }) => slot),
      [1, 2],
    );
  });

  it('stays apart for two services of 0.4.0 when they grow, or lose a node', () => {
    const swarm = slotSwarm(8);
    swarm.create(members(1));
    swarm.create(members(1, { name: 'other' }));
    swarm.upgrade();
    swarm.change(members(2));
    assert.throws(() => swarm.change(members(2, { name: 'other' })), /writes to volume data-2/);
    swarm.setState('h2', 'down');
    swarm.agents.run(120_000);
    assert.deepEqual(
      swarm.nodes('other').filter((id) => id !== 'h2'),
      [],
    );
  });

  it('soon stops moving to a node that cannot run its task', () => {
    const swarm = slotSwarm();
    const { task, ...spec } = members(2);
    const placement = { ...task.placement, antiAffinity: { rules: ['service=db'] } };
    swarm.create({ ...spec, task: { ...task, placement } });
    const id = swarm.move('h2', 'data-1');
    swarm.step(id);
    swarm.agents.run(40_000);
    assert.equal(swarm.step(id), 'fail');
    assert.match(swarm.volume('data-1')?.lastMove?.problem ?? '', /anti-affinity/);
  });

  it('does not move to such a node because its task crashes meanwhile', () => {
    const swarm = slotSwarm();
    const { task, ...spec } = members(2);
    const placement = { ...task.placement, antiAffinity: { rules: ['service=db'] } };
    swarm.create({ ...spec, task: { ...task, placement } });
    const id = swarm.move('h2', 'data-1');
    swarm.step(id);
    swarm.agents.run(1_000);
    const first = swarm.running()[0] ?? assert.fail();
    const status = { ...first.status, state: 'FAILED' } as const;
    swarm.plane.apply([
      { kind: 'put', object: { ...first, status, statusAppliedAtMs: swarm.plane.nowMs() } },
    ]);
    swarm.agents.run(1_000);
    assert.equal(swarm.step(id), 'fail');
    swarm.agents.run(20_000);
    assert.deepEqual(swarm.nodes(), ['h1', 'h2']);
  });
});

describe('a name that each node has a folder for', () => {
  const update = { ...members(1).update, order: 'start-first' } as const;

  for (const spec of [members(2, { update }, 'data'), members(0, { update, ...GLOBAL }, 'data')]) {
    it(`keeps one task on each folder in spite of start-first, for a ${spec.mode.kind} service`, () => {
      const swarm = slotSwarm();
      assert.match(swarm.create(spec).join(), /stop the old task first/);
      const nodes = swarm.nodes();
      swarm.change(withEnv(spec));
      assert.deepEqual(swarm.nodes(), nodes);
      assert.ok(swarm.running().every(({ inPlace }) => inPlace));
    });
  }

  it('draws no new replica to a lost folder', () => {
    const swarm = slotSwarm();
    swarm.create(members(3, {}, 'data'));
    for (const task of swarm.running()) swarm.claim(task, { data: task.id });
    swarm.change(members(2, {}, 'data'));
    swarm.report('h3', {});
    swarm.change(members(3, {}, 'data'));
    assert.deepEqual(swarm.nodes(), ['h1', 'h2', 'h4']);
  });

  it('is restored on a node without replacing the bound volume of that name', () => {
    const swarm = slotSwarm();
    store(swarm, 'data', 'h1');
    swarm.create(members(0, GLOBAL, 'data'));
    assert.equal(volumeToReplace(swarm.plane.view, 'data@h3', 'h3')?.id, 'data@h3');
    assert.equal(volumeToReplace(swarm.plane.view, 'data@gone', 'h3')?.id, 'data@h3');
  });
});

describe('a plain name whose options name a folder', () => {
  const driver = { options: { type: 'none', o: 'bind', device: '/srv/db' } };
  const CASES = [
    { title: 'keeps its task on a disk of the node', onOwnDisk: ['data'], readOnly: false, others: [] },
    { title: 'lets its task leave if that is on a share', onOwnDisk: [], readOnly: false, others: ['h2'] },
    { title: 'lets a reader leave', onOwnDisk: ['data'], readOnly: true, others: ['h2'] },
  ];
  for (const { title, onOwnDisk, readOnly, others } of CASES) {
    it(title, () => {
      const swarm = slotSwarm();
      swarm.create(withMount(members(1, {}, 'data'), { driver, readOnly }));
      const volumeDetails = { identities: { data: 'one' }, onStorage: ['data'], onOwnDisk };
      swarm.describe('h1', { volumes: ['data'], volumeDetails });
      swarm.setState('h1', 'down');
      swarm.agents.run(120_000);
      assert.deepEqual(
        swarm.nodes().filter((id) => id !== 'h1'),
        others,
      );
    });
  }
});
