import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { endMove } from '../../manager/operations/volumes/core/move-step.ts';
import { withWaitingReason } from '../../manager/rules/services/dependency-rules.ts';
import {
  createVolumeRule,
  listClusterVolumes,
  templateWarnings,
} from '../../manager/rules/volumes/volume-rules.ts';
import { nodeImage, serviceSpec } from './api/cluster-samples.ts';
import { createSwarm, host, mounting, NAMES } from './volume-swarm.ts';

describe('a volume of a service with one task', () => {
  it('belongs to the node of the first task, and later tasks wait for this node', () => {
    const swarm = createSwarm();
    swarm.create(mounting('db'));
    const [home = ''] = swarm.places();
    assert.equal(swarm.volume()?.nodeId, home);
    swarm.create(mounting('backup'));
    assert.deepEqual(swarm.places(), [home, home]);

    const running = swarm.agents.runningOn(home);
    swarm.setState(home, 'down');
    swarm.agents.run(600_000);
    assert.deepEqual(swarm.agents.runningOn(home), running, 'the tasks are not replaced');
    const [task] = swarm.plane.view.tasksOfNode(home).map(withWaitingReason(swarm.plane.view));
    const waiting = `waiting for node ${home}, which is down: it has volume data; if the node is gone for good, accept an empty one`;
    assert.ok(task?.status.error?.startsWith(waiting), task?.status.error);
    swarm.create(mounting('late'));
    const late = [...swarm.plane.view.tasks.values()].find(({ serviceName }) => serviceName === 'late');
    assert.match(late?.status.error ?? '', new RegExp(`volume data is on ${home}, which is down`));

    swarm.setState(home, 'ready');
    swarm.agents.run(10_000);
    assert.deepEqual(swarm.places(), [home, home, home]);
  });

  it('does not move to an earlier release that would hide its files', () => {
    const spec = mounting('db');
    const { image, imageId = 'sha256:1', mounts } = spec.task.container;
    const images = [{ ...nodeImage(imageId, image), volumes: [`${mounts[0]?.target}/db`] }];
    const first = host('h1', ['data'], 9);
    const swarm = createSwarm([
      { ...first, description: { ...(first.description ?? assert.fail()), images } },
      host('h2', [], 8),
    ]);
    swarm.create(spec);
    assert.throws(() => swarm.move('h2'), /hides a VOLUME/);
  });

  it('is on a node that already has a volume with this name', () => {
    const swarm = createSwarm([host('h1'), host('h2'), host('h3', ['data'])]);
    swarm.create(mounting('db'));
    assert.deepEqual(swarm.places(), ['h3']);
  });

  it('is on a node that satisfies the constraints, or the service gets a warning', () => {
    const { placement, ...task } = mounting('db').task;
    const onFirst = { task: { ...task, placement: { ...placement, constraints: ['node.hostname==h1'] } } };
    const swarm = createSwarm([host('h1', ['data']), host('h2'), host('h3', ['data'])]);
    assert.deepEqual(swarm.create(mounting('db', onFirst)), []);
    assert.deepEqual(swarm.places(), ['h1']);
    const elsewhere = ['node.hostname==h2'];
    const late = mounting('late', { task: { ...task, placement: { ...placement, constraints: elsewhere } } });
    const [warning = ''] = swarm.create(late);
    assert.match(warning, /^volume data is on h1, which does not satisfy the constraints/);
  });

  it('exists on several nodes for global services, several replicas, and services of earlier versions', () => {
    for (const mode of [{ kind: 'global' }, { kind: 'replicated', replicas: 3 }] as const) {
      const swarm = createSwarm();
      swarm.create(mounting('web', { mode }));
      assert.equal(swarm.plane.view.volumes.size, 0);
      assert.deepEqual(swarm.places(), NAMES);
      // A second service must not change where these volumes are.
      swarm.create(mounting('more'));
      assert.equal(swarm.plane.view.volumes.size, 0);
    }
    const mixed = createSwarm([host('h1'), host('h2', [], 6)]);
    mixed.create(mounting('db'));
    assert.equal(mixed.plane.view.volumes.size, 0, 'an earlier version does not support it');
  });

  it('belongs to no node if it has driver options, or is named after its task', () => {
    const swarm = createSwarm();
    const { container, ...task } = mounting('files').task;
    const [mount] = container.mounts;
    const driver = { options: { type: 'nfs', device: ':/export', o: 'addr=192.0.2.9' } };
    const mounts = mount?.kind === 'volume' ? [{ ...mount, driver }] : [];
    swarm.create(mounting('files', { task: { ...task, container: { ...container, mounts } } }));
    assert.match(
      swarm.create(mounting('once', {}, 'data-{{.Task.ID}}')).join(),
      /each task gets a new, empty volume/,
    );
    assert.equal(swarm.plane.view.volumes.size, 0);
  });

  it('is named when its path gets another volume, or none', () => {
    const swarm = createSwarm();
    swarm.create(mounting('db'));
    assert.match(
      swarm.update('db', mounting('db', {}, 'pgdata')).join(),
      /^\/data changes from volume data to volume pgdata; the data is not copied/,
    );
    assert.match(
      swarm.update('db', mounting('db', {}, '')).join(),
      /^\/data changes from volume pgdata to no named volume/,
    );
  });

  it('is named when it moves to a folder above, or a new mount hides a part of it', () => {
    const specWith = (sources: Record<string, string>) => {
      const spec = mounting('db');
      const mounts = Object.entries(sources).map(
        ([target, source]) => ({ kind: 'volume', source, target, readOnly: false }) as const,
      );
      return { ...spec, task: { ...spec.task, container: { ...spec.task.container, mounts } } };
    };
    const swarm = createSwarm();
    swarm.create(specWith({ '/data/db': 'data' }));
    assert.match(
      swarm.update('db', specWith({ '/data': 'data' })).join(),
      /volume data moves from \/data\/db to \/data, so/,
    );
    const nested = specWith({ '/data': 'data', '/data/db': 'inner' });
    assert.match(
      swarm.update('db', nested).join(),
      /volume inner hides the files that volume data has in \/data\/db/,
    );
    assert.doesNotMatch(swarm.update('db', nested).join(), /hides|moves/);
  });

  it('makes updates stop the old task first, even with start-first', () => {
    const swarm = createSwarm();
    const spec = mounting('db', { update: { ...serviceSpec().update, order: 'start-first' } });
    const warnings = swarm.create(spec);
    assert.match(warnings.join(), /only one task may use the volume data/);
    const before = swarm.places();
    swarm.update('db', { ...spec, task: { ...spec.task, forceUpdate: 1 } });
    for (let round = 0; round < 50; round++) {
      swarm.agents.run(100);
      assert.ok(swarm.places().length <= 1, 'two tasks never run at the same time');
    }
    assert.deepEqual(swarm.places(), before);
  });

  it('is removed with its last service', () => {
    const swarm = createSwarm();
    swarm.create(mounting('db'));
    swarm.plane.apply([
      { kind: 'remove', objectKind: 'service', id: [...swarm.plane.view.services.keys()][0] ?? '' },
    ]);
    swarm.agents.run(120_000);
    assert.equal(swarm.volume(), undefined);
  });
});

describe('a move of a volume', () => {
  it('moves the tasks too, and stops the old one before the new one starts', () => {
    const swarm = createSwarm([host('h1', ['data']), host('h2'), host('h3')]);
    swarm.create(mounting('db'));
    assert.deepEqual(swarm.places(), ['h1']);
    const move = swarm.move('h3');
    swarm.agents.run(5_000);
    assert.deepEqual(swarm.places(), ['h1'], 'the task runs while the volume is copied');
    assert.equal(swarm.step(move), 'copy');
    swarm.agents.run(5_000);
    assert.deepEqual(swarm.places(), [], 'no task starts before the copy is complete');
    assert.equal(swarm.step(move), 'finish');
    swarm.agents.run(5_000);
    assert.deepEqual(swarm.places(), ['h3']);
    assert.deepEqual([swarm.volume()?.nodeId, swarm.volume()?.move], ['h3', undefined]);
  });

  it('stops all tasks that share the volume, whatever their update policy', () => {
    for (const policy of [{ order: 'start-first' }, { delayMs: 1_000 }] as const) {
      const swarm = createSwarm([host('h1', ['data']), host('h2'), host('h3')]);
      const spec = mounting('db', { update: { ...serviceSpec().update, ...policy } });
      swarm.create(spec);
      swarm.update('db', { ...spec, mode: { kind: 'replicated', replicas: 2 } });
      swarm.agents.run(5_000);
      assert.deepEqual(swarm.places(), ['h1', 'h1']);
      const move = swarm.move('h3');
      for (const kind of ['copy', 'finish']) {
        assert.equal(swarm.step(move), kind);
        swarm.agents.run(5_000);
      }
      assert.deepEqual(swarm.places(), ['h3', 'h3']);
    }
  });

  it('includes the other volumes of its tasks', () => {
    const swarm = createSwarm();
    const { container, ...task } = mounting('db').task;
    const mounts = [
      ...container.mounts,
      { kind: 'volume', source: 'wal', target: '/wal', readOnly: false } as const,
    ];
    swarm.create(mounting('db', { task: { ...task, container: { ...container, mounts } } }));
    const [home = ''] = swarm.places();
    const target = NAMES.find((name) => name !== home) ?? '';
    const move = swarm.move(target, 'wal');
    for (const kind of ['copy', 'finish']) {
      assert.equal(swarm.step(move), kind);
      swarm.agents.run(5_000);
    }
    assert.deepEqual([swarm.volume()?.nodeId, swarm.volume('wal')?.nodeId], [target, target]);
    assert.deepEqual(swarm.places(), [target]);
  });

  it('is refused if its tasks cannot run on the target', () => {
    const swarm = createSwarm();
    const { placement, ...task } = mounting('db').task;
    const constraints = ['node.hostname!=h3'];
    swarm.create(mounting('db', { task: { ...task, placement: { ...placement, constraints } } }));
    const [home = ''] = swarm.places();
    assert.throws(() => swarm.move('h3'), /service "db" has the constraint node.hostname!=h3/);
    assert.throws(() => swarm.move(home), /already on/);
    assert.throws(() => swarm.move('h9'), /No such node/);
    assert.throws(() => swarm.move('h3', 'other'), /no such volume/);
  });

  it('has a warning for a service whose tasks stay behind', () => {
    const swarm = createSwarm();
    swarm.create(mounting('db', {}, 'data-1'));
    swarm.create(mounting('logs', {}, 'data-{{.Node.Hostname}}'));
    assert.match(
      templateWarnings(swarm.plane.view, 'data-1').join('\n'),
      /^the tasks of service logs do not follow.*$/,
    );
  });

  it('is refused while the volume is held for a copy', () => {
    const swarm = createSwarm([host('h1', ['data']), host('h2'), host('h3')]);
    swarm.create(mounting('db'));
    const volume = swarm.volume();
    assert.ok(volume !== undefined);
    const hold = { id: 'backup', reason: 'volume data is being backed up', sinceMs: 0 };
    swarm.plane.apply([{ kind: 'put', object: { ...volume, hold } }]);
    assert.throws(() => swarm.move('h3'), /in use: volume data is being backed up/);
  });

  it('never separates a task from its data, regardless of failures', async () => {
    const event = fc.oneof(
      fc.constantFrom('step', 'fail', 'update', 'scale 0', 'scale 1').map((kind) => [kind, ''] as const),
      fc.constantFrom(...NAMES).map((name) => ['move', name] as const),
      fc.constantFrom(...NAMES).map((name) => ['down', name] as const),
    );
    const run = fc.array(fc.tuple(event, fc.integer({ min: 0, max: 20_000 })), { maxLength: 25 });
    await fc.assert(
      fc.property(run, (events) => {
        const swarm = createSwarm(NAMES.map((id) => host(id)));
        const spec = mounting('db');
        swarm.create(spec);
        let [home = ''] = swarm.places();
        let force = 0;
        const check = (): void => {
          const places = swarm.places();
          assert.ok(places.length <= 1, `two tasks use the volume, on ${places.join(' and ')}`);
          assert.ok(
            places.every((place) => place === home),
            `the data is on ${home}, a task on ${places[0]}`,
          );
        };
        for (const [[kind, name], ms] of events) {
          const moveId = swarm.volume()?.move?.id;
          const { view } = swarm.plane;
          if (kind === 'step' && moveId !== undefined) {
            if (swarm.step(moveId) === 'finish') home = swarm.volume()?.nodeId ?? '';
          } else if (kind === 'fail' && moveId !== undefined) {
            swarm.plane.apply(endMove(view, moveId, swarm.plane.nowMs(), { problem: 'the disk is full' }));
          } else if (kind === 'update') {
            force += 1;
            swarm.update('db', { ...spec, task: { ...spec.task, forceUpdate: force } });
          } else if (kind.startsWith('scale')) {
            const replicas = Number(kind.slice(-1));
            const task = { ...spec.task, forceUpdate: force };
            swarm.update('db', { ...spec, task, mode: { kind: 'replicated', replicas } });
          } else if (kind === 'move') {
            try {
              swarm.move(name);
            } catch {
              // The volume is already on this node, or is being moved.
            }
          } else if (kind === 'down') {
            swarm.setState(name, view.nodes.get(name)?.status.state === 'down' ? 'ready' : 'down');
          }
          for (let part = 0; part < 4; part++) {
            swarm.agents.run(ms / 4);
            check();
          }
        }
        for (const name of NAMES) swarm.setState(name, 'ready');
        const moveId = swarm.volume()?.move?.id;
        if (moveId !== undefined) {
          swarm.plane.apply(
            endMove(swarm.plane.view, moveId, swarm.plane.nowMs(), { problem: 'the test has ended' }),
          );
        }
        swarm.update('db', { ...spec, task: { ...spec.task, forceUpdate: force } });
        swarm.agents.run(300_000);
        assert.deepEqual(swarm.places(), [home], 'the service finally runs');
      }),
      { numRuns: 150, seed: 28 },
    );
  });
});

describe('a cluster volume', () => {
  it('is created on a node, and listed with this node', () => {
    const swarm = createSwarm([host('h1', ['cache']), host('h2'), host('h3', ['cache'])]);
    const { view } = swarm.plane;
    const spec = { name: 'data', labels: {}, scope: 'one-node' } as const;
    swarm.plane.apply(createVolumeRule(view, swarm.context(), { spec, node: 'h2' }).changes);
    assert.throws(
      () => createVolumeRule(view, swarm.context(), { spec, node: 'h1' }),
      /volume data is on h2/,
    );
    const rows = listClusterVolumes(view).map(({ name, nodeName }) => `${name} ${nodeName}`);
    assert.deepEqual(rows, ['cache h1', 'cache h3', 'data h2']);
    swarm.create(mounting('db'));
    assert.deepEqual(swarm.places(), ['h2']);
  });
});
