import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceSpec } from '../../lib/domain/objects.ts';
import { removeNodeRule } from '../../manager/rules/swarm/node-rules.ts';
import { planRemoval, releaseVolumeRule } from '../../manager/rules/volumes/volume-data-rules.ts';
import { beginHold, endHolds } from '../../manager/rules/volumes/volume-holds.ts';
import { createVolumeRule, listClusterVolumes } from '../../manager/rules/volumes/volume-rules.ts';
import { filler, members, slotSwarm, withEnv } from './slot-swarm.ts';

type Swarm = ReturnType<typeof slotSwarm>;

const HOMES = ['h1', 'h2', 'h3'];
const ids = (swarm: Swarm, name?: string) => swarm.running(name).map(({ id }) => id);

function withMembers(spec = members(3), nameOf = (slot: number) => `data-${slot}`): Swarm {
  const swarm = slotSwarm();
  swarm.create(spec);
  for (const task of swarm.running())
    assert.equal(swarm.claim(task, { [nameOf(task.slot)]: task.id }), undefined);
  return swarm;
}

function bind({ plane, context, agents }: Swarm, name: string, node: string): void {
  const scope = node === '' ? 'each-node' : 'one-node';
  plane.apply(createVolumeRule(plane.view, context(), { spec: { name, labels: {}, scope }, node }).changes);
  agents.run(5_000);
}

function whileHeld({ plane, agents }: Swarm, id: string, check: () => void): void {
  plane.apply(beginHold(plane.view, id, 'hold', 'the volume is being saved', plane.nowMs()));
  agents.run(30_000);
  check();
  plane.apply(endHolds(plane.view, () => true));
  agents.run(30_000);
}

describe('the volume of a slot', () => {
  const names: readonly (readonly [string, (slot: number) => string])[] = [
    ['data-{{.Task.Slot}}', (slot) => `data-${slot}`],
    ['{{ .Service.Name }}15{{ .Task.Slot }}', (slot) => `db15${slot}`],
    [
      '{{if eq .Task.Slot "1"}}main{{else}}copy{{.Task.Slot}}{{end}}',
      (slot) => (slot === 1 ? 'main' : `copy${slot}`),
    ],
  ];
  for (const [source, nameOf] of names) {
    it(`keeps its tasks through an update and scaling to zero, as ${source}`, () => {
      const swarm = withMembers(members(3, {}, source), nameOf);
      swarm.create(filler('h1'));
      swarm.change(withEnv(members(3, {}, source)));
      assert.deepEqual(swarm.nodes(), HOMES);
      swarm.change(members(0, {}, source));
      assert.deepEqual(
        listClusterVolumes(swarm.plane.view).map(({ services }) => services),
        [['db'], ['db'], ['db']],
      );
      swarm.change(members(3, {}, source));
      assert.deepEqual(swarm.nodes(), HOMES);
    });
  }

  it('starts where the user has created it', () => {
    const swarm = slotSwarm();
    bind(swarm, 'data-1', 'h4');
    swarm.create(members(2));
    assert.deepEqual(swarm.nodes(), ['h4', 'h1']);
  });

  it('never has two tasks, in spite of start-first', () => {
    const spec = members(3, { update: { ...members(3).update, order: 'start-first' } });
    const swarm = withMembers(spec);
    assert.match(swarm.update('db', withEnv(spec)).join(), /updates stop the old task first/);
    swarm.agents.run(60_000);
    assert.deepEqual(
      swarm.running().map(({ inPlace }) => inPlace),
      [true, true, true],
    );
  });

  it('waits for its node, and is lost with it, while the other slots run', () => {
    const swarm = withMembers();
    swarm.setState('h2', 'down');
    swarm.agents.run(600_000);
    assert.deepEqual(
      swarm.wanted().map(({ nodeId }) => nodeId),
      HOMES,
    );
    assert.throws(() => removeNodeRule(swarm.plane.view, 'h2', false, 0), /only copy of volume data-2/);
    swarm.plane.apply(removeNodeRule(swarm.plane.view, 'h2', true, 0).changes);
    swarm.agents.run(600_000);
    assert.deepEqual(swarm.nodes(), ['h1', 'h3']);
    assert.match(swarm.reasons(), /^volume data-2 is lost, because its node \S+ was removed/);
  });

  it('lets no update stop another member while its node is down', () => {
    const swarm = withMembers();
    const before = ids(swarm);
    swarm.setState('h3', 'down');
    swarm.change(withEnv(members(3)));
    assert.deepEqual(ids(swarm), before);
    swarm.setState('h3', 'ready');
    swarm.agents.run(60_000);
    assert.deepEqual(
      swarm.running().map(({ spec }) => spec.container.env.join()),
      ['X=1', 'X=1', 'X=1'],
    );
  });

  it('refuses another folder with its name', () => {
    const swarm = withMembers();
    assert.match(swarm.claim(swarm.running()[1], { 'data-2': 'other' }) ?? '', /data-2 is lost/);
  });

  it('moves with its own task alone', () => {
    const swarm = withMembers();
    const [first, , third] = ids(swarm);
    swarm.finishMove('h4', 'data-2');
    assert.deepEqual(swarm.nodes(), ['h1', 'h4', 'h3']);
    assert.deepEqual(ids(swarm).toSpliced(1, 1), [first, third]);
  });

  it('stops only its own task for a copy', () => {
    const swarm = withMembers();
    const [first, , third] = ids(swarm);
    whileHeld(swarm, 'data-2', () => {
      assert.deepEqual(ids(swarm), [first, third]);
      assert.equal(swarm.reasons(), 'the volume is being saved');
    });
    assert.deepEqual(swarm.nodes(), HOMES);
  });

  it('leaves from the highest number, and can then be removed', () => {
    const swarm = withMembers();
    swarm.finishMove('h1', 'data-2');
    swarm.change(members(2));
    assert.deepEqual(
      swarm.running().map(({ slot }) => slot),
      [1, 2],
    );
    assert.equal(planRemoval(swarm.plane.view, { reference: 'data-3', force: false }).volume?.id, 'data-3');
    assert.throws(
      () => planRemoval(swarm.plane.view, { reference: 'data-1', force: false }),
      /in use - \[db\.1\.\w+\]/,
    );
  });
});

describe('the folders of slots from 0.4.0', () => {
  function withAbandoned(): Swarm {
    const swarm = slotSwarm(8);
    swarm.create(members(2));
    swarm.report('h1', { 'data-1': 'live-1' });
    swarm.report('h2', { 'data-2': 'live-2' });
    swarm.report('h4', { 'data-1': 'old-1', 'data-2': 'old-2' });
    const spec = { name: 'data-2', labels: {}, scope: 'one-node' } as const;
    const times = { version: 0, createdAtMs: 0, updatedAtMs: 0 };
    const record = { kind: 'volume', id: 'data-2', ...times, spec, nodeId: 'h4', identity: 'old-2' } as const;
    swarm.plane.apply([{ kind: 'put', object: record }]);
    swarm.agents.run(10_000);
    return swarm;
  }

  it('are bound where they are in use, even if a record names an abandoned one', () => {
    const swarm = withAbandoned();
    const before = ids(swarm);
    swarm.upgrade();
    assert.deepEqual(ids(swarm), before);
    assert.deepEqual([swarm.volume('data-1')?.nodeId, swarm.volume('data-2')?.nodeId], ['h1', 'h2']);
    assert.notEqual(swarm.volume('data-2')?.identity, 'old-2');
    assert.equal(swarm.volume('data-1')?.lineage, 'live-1', 'its backups continue');
  });

  it('are chosen by the user if none is in use', () => {
    const swarm = withAbandoned();
    swarm.change(members(0));
    swarm.upgrade();
    swarm.change(members(2));
    assert.deepEqual(swarm.nodes(), []);
    assert.match(swarm.reasons(), /several nodes have a volume data-1.*\nseveral nodes have a volume data-2/);
    bind(swarm, 'data-2', 'h2');
    assert.deepEqual(swarm.nodes(), ['h2']);
  });

  it('stay apart if two services have different data under one name', () => {
    const swarm = slotSwarm(8);
    swarm.create(members(1));
    swarm.create(members(1, { name: 'other' }));
    const before = [...ids(swarm), ...ids(swarm, 'other')];
    swarm.upgrade();
    assert.deepEqual([...ids(swarm), ...ids(swarm, 'other')], before);
    assert.deepEqual([...swarm.plane.view.volumes.keys()], ['data-1@h1', 'data-1@h2']);
    swarm.create(filler('h2'));
    swarm.change(withEnv(members(1, { name: 'other' })));
    assert.deepEqual(swarm.nodes('other'), ['h2']);
  });
});

describe('the volume of a node', () => {
  const global = members(0, { mode: { kind: 'global' } }, 'data');
  const replicas = (count: number) => members(count, {}, 'data');
  const onH2 = (swarm: Swarm) => swarm.running().find(({ nodeId }) => nodeId === 'h2');

  for (const spec of [global, replicas(3)]) {
    it(`is lost when its folder is replaced, for a ${spec.mode.kind} service`, () => {
      const swarm = withMembers(spec, () => 'data');
      assert.match(
        swarm.claim(onH2(swarm), { data: 'other' }) ?? '',
        /data@\S+ is lost.*skep volume reset data --node/,
      );
      const lost = listClusterVolumes(swarm.plane.view).filter(({ lostBecause }) => lostBecause);
      assert.deepEqual(
        lost.map(({ nodeId }) => nodeId),
        ['h2'],
      );
      bind(swarm, 'data', '');
      assert.equal(swarm.claim(onH2(swarm), { data: 'other' }), undefined, 'a cache may be replaced');
    });

    it(`stops only the task of its node for a copy, for a ${spec.mode.kind} service`, () => {
      const swarm = withMembers(spec, () => 'data');
      const [nodes, others] = [swarm.nodes(), ids(swarm).filter((id) => id !== onH2(swarm)?.id)];
      whileHeld(swarm, 'data@h2', () => assert.deepEqual(ids(swarm), others));
      assert.deepEqual(swarm.nodes().sort(), nodes.sort());
    });
  }

  it('is the only copy, although other nodes have its name, until the user removes it', () => {
    const swarm = withMembers(global, () => 'data');
    const identity = onH2(swarm)?.id ?? '';
    swarm.setState('h2', 'down');
    const { plane } = swarm;
    assert.throws(() => removeNodeRule(plane.view, 'h2', false, 0), /only copy of volume data/);
    const release = (wasNamed: boolean) =>
      releaseVolumeRule(plane.view, 0, 'h2', { name: 'data', identity, wasNamed });
    assert.deepEqual(release(false), []);
    assert.deepEqual(release(true), [{ kind: 'remove', objectKind: 'volume', id: 'data@h2' }]);
  });

  it('gets a replica before an empty node does', () => {
    const swarm = withMembers(replicas(3), () => 'data');
    swarm.create(filler('h1'));
    swarm.change(withEnv(replicas(3)));
    assert.deepEqual(swarm.nodes(), HOMES);
    swarm.change(replicas(0));
    swarm.change(replicas(3));
    assert.deepEqual(swarm.nodes().sort(), HOMES);
  });

  it('keeps its replica also if the mount names a disk', () => {
    const { task, ...spec } = replicas(1);
    const driver = { options: { type: 'none', o: 'bind', device: '/mnt/disk' } };
    const mounts = task.container.mounts.map((mount) => ({ ...mount, driver }));
    const onDisk = { ...spec, task: { ...task, container: { ...task.container, mounts } } };
    const swarm = withMembers(onDisk, () => 'data');
    swarm.create(filler('h1'));
    swarm.change(withEnv(onDisk));
    assert.deepEqual(swarm.nodes(), ['h1']);
  });

  it('does not draw a failed task back to a full disk', () => {
    const swarm = withMembers(replicas(2), () => 'data');
    const task = onH2(swarm) ?? assert.fail();
    swarm.describe('h2', { fullDisk: { percent: 100, sinceMs: 0 } });
    const failed = { ...task, status: { ...task.status, state: 'FAILED' as const } };
    swarm.plane.apply([{ kind: 'put', object: failed }]);
    swarm.agents.run(60_000);
    assert.deepEqual(swarm.nodes(), ['h1', 'h3']);
  });

  it('moves to a node without one, and its replica follows', () => {
    const swarm = withMembers(replicas(3), () => 'data');
    swarm.create(filler('h4'));
    assert.throws(() => swarm.move('h3', 'data@h2'), /which has its own/);
    swarm.finishMove('h4', 'data@h2');
    assert.deepEqual(swarm.nodes(), ['h1', 'h4', 'h3']);
    assert.deepEqual([...swarm.plane.view.volumes.keys()].sort(), ['data@h1', 'data@h3', 'data@h4']);
  });

  it('causes one warning that replicas may share it', () => {
    const swarm = slotSwarm();
    assert.match(swarm.create(replicas(3)).join(), /write to one folder.*--replicas-max-per-node 1/);
    assert.deepEqual(swarm.change(replicas(4)), []);
  });
});

describe('the room of a slot', () => {
  /** Returns a swarm whose nodes are full, with more tasks waiting. Each task reserves a whole node. */
  function crowded(spec: ServiceSpec): Swarm {
    const swarm = slotSwarm();
    const reservations = { memoryBytes: swarm.plane.view.nodes.get('h1')?.description?.memoryBytes ?? 0 };
    const { task, ...big } = filler('h1', 10);
    swarm.create({ ...spec, task: { ...spec.task, reservations } });
    swarm.create({ ...big, task: { ...task, reservations, placement: spec.task.placement } });
    return swarm;
  }

  const global = members(0, { mode: { kind: 'global' } }, '');
  for (const [what, spec] of [
    ['one replica', members(1, {}, 'data')],
    ['waiting replicas', members(6)],
    ['a global service', global],
  ] as const) {
    it(`stays when its task crashes, with ${what}`, () => {
      const swarm = crowded(spec);
      const places = () =>
        swarm
          .running()
          .map(({ slot, nodeId }) => `${slot} ${nodeId}`)
          .sort();
      const [before, [task]] = [places(), swarm.running()];
      assert.ok(task);
      swarm.plane.apply([{ kind: 'put', object: { ...task, status: { ...task.status, state: 'FAILED' } } }]);
      swarm.agents.run(60_000);
      assert.deepEqual(places(), before);
    });
  }

  for (const [source, id] of [
    ['data', 'data'],
    ['data-{{.Task.Slot}}', 'data-1'],
  ] as const) {
    it(`stays while ${id} is copied, and ends with the slot`, () => {
      const swarm = crowded(members(1, {}, source));
      whileHeld(swarm, id, () => assert.deepEqual(swarm.nodes(), []));
      assert.deepEqual(swarm.nodes(), ['h1']);
      swarm.change(members(0, {}, source));
      assert.equal(swarm.running('filler-h1').length, 4);
    });
  }
});

describe('the volume of a replica of 0.4.0', () => {
  it('moves only once all managers can bind its task to it', () => {
    const swarm = slotSwarm(8);
    swarm.create(members(1));
    const [from = ''] = swarm.nodes();
    const to = from === 'h2' ? 'h3' : 'h2';
    swarm.report(from, { 'data-1': 'first' });
    assert.throws(() => swarm.move(to, 'data-1'), /runs an earlier version/);
    swarm.upgrade();
    swarm.finishMove(to, 'data-1');
    assert.deepEqual(swarm.nodes(), [to]);
  });

  it('does not wait for the removal of the node that has it, if a former entry lists it too', () => {
    const swarm = slotSwarm();
    swarm.create(members(1));
    swarm.claim(swarm.running()[0], { 'data-1': 'first' });
    const other = swarm.nodes()[0] === 'h2' ? 'h3' : 'h2';
    const isWaiting = () => listClusterVolumes(swarm.plane.view).some(({ hasRejoined }) => hasRejoined);
    swarm.report(other, { 'data-1': 'first' });
    assert.equal(isWaiting(), true);
    swarm.setState(other, 'down');
    assert.equal(isWaiting(), false);
  });
});
