import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { findProblems } from '../../manager/operations/alerts/core/problems.ts';
import { filler, HOSTS, members, slotSwarm, withEnv } from './slot-swarm.ts';

const HANGS = { diskFault: { kind: 'hanging', sinceMs: 0 } } as const;

function anywhere(replicas: number) {
  const { task, ...spec } = filler('h1', replicas);
  return { ...spec, name: 'db', task: { ...task, placement: { ...task.placement, constraints: [] } } };
}

describe('a node whose disk hangs', () => {
  it('keeps its tasks and gets no more', () => {
    const swarm = slotSwarm();
    swarm.create(anywhere(4));
    swarm.describe('h2', HANGS);
    swarm.change(anywhere(8));
    assert.equal(swarm.nodes().length, 8);
    assert.equal(swarm.nodes().filter((id) => id === 'h2').length, 1);
  });

  it('keeps a task running whose update can only start there', () => {
    const swarm = slotSwarm();
    swarm.create(members(1));
    const [task = assert.fail()] = swarm.running();
    swarm.describe(task.nodeId, HANGS);
    swarm.change(withEnv(members(1)));
    assert.equal(swarm.running()[0]?.id, task.id);
    assert.match(swarm.reasons(), /the disk hangs on 1 node/);
  });

  for (const [what, spec, stays] of [
    ['loses a task that has not started', anywhere(1), false],
    ['keeps such a task if it has no other place', members(1), true],
  ] as const) {
    it(what, () => {
      const swarm = slotSwarm();
      swarm.create(spec);
      const [task = assert.fail()] = swarm.running();
      swarm.describe(task.nodeId, HANGS);
      swarm.plane.apply([
        { kind: 'put', object: { ...task, status: { ...task.status, state: 'ASSIGNED' } } },
      ]);
      swarm.agents.run(10_000);
      assert.deepEqual(
        swarm.wanted().map(({ nodeId }) => nodeId === task.nodeId),
        [stays],
      );
    });
  }

  it('keeps such a task if it has already left another slow disk', () => {
    const swarm = slotSwarm();
    swarm.create(anywhere(1));
    const staysWhenStuck = () => {
      const [{ runningSinceMs: _, ...task } = assert.fail()] = swarm.running();
      swarm.describe(task.nodeId, HANGS);
      swarm.plane.apply([
        { kind: 'put', object: { ...task, status: { ...task.status, state: 'ASSIGNED' } } },
      ]);
      swarm.agents.run(10_000);
      return swarm.wanted()[0]?.id === task.id;
    };
    assert.deepEqual([staysWhenStuck(), staysWhenStuck()], [false, true]);
  });

  it('is awaited by the only task of a drained node', () => {
    const swarm = slotSwarm();
    swarm.create(anywhere(1));
    const [drained = ''] = swarm.nodes();
    const others = HOSTS.filter((id) => id !== drained);
    for (const id of others) swarm.describe(id, HANGS);
    const node = swarm.plane.view.nodes.get(drained) ?? assert.fail();
    swarm.plane.apply([{ kind: 'put', object: { ...node, spec: { ...node.spec, availability: 'drain' } } }]);
    swarm.agents.run(30_000);
    assert.deepEqual(swarm.nodes(), [drained]);
    const { description, ...healed } = swarm.plane.view.nodes.get(others[0] ?? '') ?? assert.fail();
    const { diskFault: _, ...working } = description ?? assert.fail();
    swarm.plane.apply([{ kind: 'put', object: { ...healed, description: working } }]);
    swarm.agents.run(30_000);
    assert.deepEqual(swarm.nodes(), [healed.id]);
  });

  it('is one problem, also if it is behind', () => {
    const { plane, describe: report } = slotSwarm();
    report('h2', HANGS);
    plane.apply([
      { kind: 'put', object: { ...(plane.view.nodes.get('h2') ?? assert.fail()), behindSinceMs: 0 } },
    ]);
    const { problems } = findProblems(plane.view, plane.nowMs() + 120_000);
    const told = problems.filter(({ causedBy, severity }) => causedBy === undefined && severity !== 'hint');
    assert.deepEqual(
      told.map(({ summary }) => summary),
      ['the disk of node h2 hangs'],
    );
  });
});
