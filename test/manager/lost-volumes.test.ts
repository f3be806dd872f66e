import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceSpec } from '../../lib/domain/objects.ts';
import { mayMount } from '../../lib/services/volume-mounts.ts';
import { planUpgrade } from '../../lib/upgrade/upgrade-plan.ts';
import { beginSwitch, moveDelayOf } from '../../manager/operations/volumes/core/move-step.ts';
import { startHolds } from '../../manager/operations/volumes/holds.ts';
import { removeNodeRule, updateNodeRule } from '../../manager/rules/swarm/node-rules.ts';
import {
  planRemoval,
  releaseVolumeRule,
  replaceFolderRule,
} from '../../manager/rules/volumes/volume-data-rules.ts';
import { beginHold, endHolds } from '../../manager/rules/volumes/volume-holds.ts';
import { createVolumeRule, listClusterVolumes } from '../../manager/rules/volumes/volume-rules.ts';
import type { Store } from '../../manager/store/store.ts';
import { systemClock } from '../../platform/system-clock.ts';
import { LOG_FORMAT } from '../../proto/log-format.ts';
import { claim, reasons, report, type Swarm, withDatabase, worker } from './database-swarm.ts';
import { createSwarm, host, mounting } from './volume-swarm.ts';

function removeNode(swarm: Swarm, id: string, force: boolean): readonly string[] {
  const { changes, result } = removeNodeRule(swarm.plane.view, id, force, 0);
  swarm.plane.apply(changes);
  swarm.agents.run(600_000);
  return result.lostVolumes;
}

function replicas(count: number): Partial<ServiceSpec> {
  return { mode: { kind: 'replicated', replicas: count } };
}

function constrained(constraint: string): Partial<ServiceSpec> {
  const { task } = mounting('db');
  return { task: { ...task, placement: { ...task.placement, constraints: [constraint] } } };
}

function runsOn(swarm: Swarm, ...ids: readonly string[]): readonly string[] {
  return ids.filter((id) => swarm.agents.runningOn(id).length > 0);
}

describe('the identity of a volume', () => {
  it('is that of the first folder, and no task starts on another one', () => {
    const swarm = withDatabase();
    assert.equal(swarm.volume()?.identity, 'first');
    assert.equal(claim(swarm, 'h2', 'first'), undefined);
    assert.match(claim(swarm, 'h2', 'second') ?? '', /^volume data is lost.*skep volume reset data/);
    assert.equal(swarm.volume()?.identity, 'first');
  });

  it('is found on a machine that joins again with a new ID, unlike a folder with the same name', () => {
    const swarm = withDatabase();
    swarm.setState('h2', 'down');
    report(swarm, worker('h3', { data: 'other' }));
    assert.throws(() => removeNode(swarm, 'h2', false), /only copy of volume data/);
    report(swarm, worker('h3', { data: 'first' }));
    assert.match(reasons(swarm), /h3 has joined again with this volume.*skep node rm h2/);
    assert.deepEqual(removeNode(swarm, 'h2', false), []);
    assert.deepEqual(runsOn(swarm, 'h1', 'h3'), ['h3']);
  });

  it('has no second copy on the node that its machine was before', () => {
    const swarm = withDatabase();
    report(swarm, worker('h3', { data: 'first' }));
    swarm.setState('h3', 'down');
    swarm.setState('h2', 'down');
    assert.throws(() => removeNode(swarm, 'h2', false), /only copy of volume data/);
  });
});

describe('a lost volume', () => {
  it('keeps its tasks waiting with the ways out, also those of a new service', () => {
    const swarm = withDatabase();
    report(swarm, worker('h3', { data: 'leftover' }));
    swarm.setState('h2', 'down');
    assert.deepEqual(removeNode(swarm, 'h2', true), ['data']);
    const lost =
      /volume data is lost, because its node h2 was removed: use .*, or accept an empty one .*knows of no backup/;
    assert.match(reasons(swarm), lost);
    const [id = ''] = swarm.plane.view.services.keys();
    swarm.plane.apply([{ kind: 'remove', objectKind: 'service', id }]);
    swarm.agents.run(600_000);
    assert.match(swarm.create(mounting('again')).join(), lost);
    assert.deepEqual(runsOn(swarm, 'h1', 'h3'), []);
    const rows = listClusterVolumes(swarm.plane.view).map(({ nodeId, lostBecause }) => [nodeId, lostBecause]);
    assert.deepEqual(rows, [
      ['', 'its node h2 was removed'],
      ['h3', undefined],
    ]);
  });

  it('can go back to the copy that its last move left', () => {
    const swarm = withDatabase();
    report(swarm, worker('h3', { data_moved_20260101: 'a', data_moved_20260202: 'b' }));
    swarm.setState('h2', 'down');
    assert.match(reasons(swarm), /skep volume restore data data_moved_20260202,/);
  });

  it('is also shown by a task that still runs on its deleted folder', () => {
    const swarm = withDatabase();
    report(swarm, worker('h2'));
    assert.deepEqual(swarm.places(), ['h2']);
    assert.match(reasons(swarm), /volume data is lost/);
  });

  it('is also one whose node no longer has the folder', () => {
    const swarm = withDatabase(replicas(1));
    swarm.update('db', mounting('db', replicas(0)));
    report(swarm, worker('h2'));
    swarm.update('db', mounting('db'));
    swarm.agents.run(600_000);
    assert.deepEqual(swarm.places(), []);
    assert.match(reasons(swarm), /is lost, because h2 no longer has it/);
  });

  it('has no scheduled backups until it has data again', () => {
    const swarm = withDatabase();
    swarm.setState('h2', 'down');
    removeNode(swarm, 'h2', true);
    const keep = { last: 1, daily: 0, weekly: 0, monthly: 0 };
    const spec = {
      volume: 'data',
      to: '/b',
      schedule: '* * * * *',
      timeZone: 'UTC',
      keep,
      before: '',
      during: 'run',
      secret: '',
    } as const;
    const times = { version: 0, createdAtMs: 0, updatedAtMs: 0, nextAtMs: swarm.plane.nowMs() };
    swarm.plane.apply([
      { kind: 'put', object: { kind: 'backup', id: 'b', ...times, spec, environment: {} } },
    ]);
    swarm.agents.run(600_000);
    assert.equal(swarm.plane.view.backups.get('b')?.run, undefined);
    report(swarm, worker('h3', { data: 'first' }));
    assert.notEqual(swarm.plane.view.backups.get('b')?.run, undefined);
  });

  it('gets a restored folder while its node is down, but not once that is back', () => {
    const swarm = withDatabase({ onPartition: { action: 'keep' } });
    const { plane } = swarm;
    const lineage = swarm.volume()?.lineage;
    assert.ok(lineage !== undefined);
    const folder = {
      name: 'data',
      nodeId: 'h3',
      identity: 'restored',
      isSameData: true,
      replacesData: false,
      holdId: 'hold',
    };
    report(swarm, worker('h3', { data: 'restored' }));
    plane.apply(beginHold(plane.view, 'data', 'hold', 'it is being restored', 0));
    assert.throws(() => replaceFolderRule(plane.view, folder), /h2 is back with its data/);
    swarm.setState('h2', 'down');
    plane.apply(replaceFolderRule(plane.view, folder));
    plane.apply(endHolds(plane.view, () => true));
    swarm.agents.run(10_000);
    assert.deepEqual(runsOn(swarm, 'h1', 'h3'), ['h3']);
    assert.deepEqual([swarm.volume()?.identity, swarm.volume()?.lineage], ['restored', lineage]);
    // The first folder has missed what was written since, so its backups must not push out those of that time.
    plane.apply(beginHold(plane.view, 'data', 'hold', 'it gets other data', 0));
    const back = { nodeId: 'h2', identity: 'first', isSameData: false, replacesData: true };
    plane.apply(replaceFolderRule(plane.view, { ...folder, ...back }));
    assert.equal(swarm.volume()?.identity, 'first');
    assert.notEqual(swarm.volume()?.lineage, lineage);
  });
});

describe('the removal of a volume', () => {
  const request = { reference: 'data', force: false };

  it('needs a node if several have the name, and keeps the record when it is a leftover', () => {
    const swarm = withDatabase();
    swarm.update('db', mounting('db', replicas(0)));
    report(swarm, worker('h3', { data: 'leftover' }));
    const { view } = swarm.plane;
    assert.throws(() => planRemoval(view, request), /several nodes have a volume data: h2, h3/);
    assert.deepEqual(planRemoval(view, { ...request, node: 'h3' }), { node: view.nodes.get('h3') });
    assert.equal(planRemoval(view, { ...request, node: 'h2' }).volume, swarm.volume());
    assert.deepEqual(
      releaseVolumeRule(view, 0, 'h3', { name: 'data', identity: 'leftover', wasNamed: true }),
      [],
    );
  });

  it('lets its service start anew only if the user named it', () => {
    const swarm = withDatabase();
    const release = { name: 'data', identity: 'first', wasNamed: false };
    assert.deepEqual(releaseVolumeRule(swarm.plane.view, 0, 'h2', release), []);
    swarm.plane.apply(releaseVolumeRule(swarm.plane.view, 0, 'h2', { ...release, wasNamed: true }));
    assert.deepEqual([swarm.volume()?.identity, swarm.volume()?.lineage], [undefined, undefined]);
  });

  it('also counts on a machine that has joined again', () => {
    const swarm = withDatabase(replicas(1));
    swarm.setState('h2', 'down');
    const [id = ''] = swarm.plane.view.services.keys();
    swarm.plane.apply([{ kind: 'remove', objectKind: 'service', id }]);
    swarm.plane.apply(
      releaseVolumeRule(swarm.plane.view, 0, 'h3', { name: 'data', identity: 'first', wasNamed: false }),
    );
    assert.deepEqual(removeNode(swarm, 'h2', false), []);
  });

  it('is refused while tasks wait for it', () => {
    const swarm = withDatabase();
    swarm.setState('h2', 'down');
    removeNode(swarm, 'h2', true);
    assert.throws(
      () => planRemoval(swarm.plane.view, { ...request, force: true }),
      /service db waits for the volume/,
    );
  });

  it('is not done by a prune while a template of a service can produce the name', () => {
    const matches = (source: string, name: string) => mayMount(mounting('db', {}, source), name);
    assert.ok(matches('data-{{.Task.Slot}}', 'data-2'));
    assert.ok(matches('{{ .Service.Name }}-{{.Node.ID}}-log', 'db-x-log'));
    assert.ok(!matches('{{.Service.Name}}-{{.Node.ID}}-log', 'web-x-log'));
    assert.ok(!matches('a{{.Task.Slot}}a', 'a'));
    assert.ok(!matches('scratch-{{.Task.ID}}', 'scratch-x'));
  });
});

describe('a drained node', () => {
  const drain = (swarm: Swarm, more = {}) => {
    const { spec, version } = swarm.plane.view.nodes.get('h2') ?? assert.fail();
    const request = { reference: 'h2', version, spec: { ...spec, availability: 'drain', ...more } } as const;
    swarm.plane.apply(updateNodeRule(swarm.plane.view, request, swarm.plane.nowMs()).changes);
  };

  it('keeps a task with its volume until that has moved', () => {
    const swarm = withDatabase();
    const running = swarm.agents.runningOn('h2');
    drain(swarm);
    swarm.agents.run(3_600_000);
    assert.deepEqual(swarm.agents.runningOn('h2'), running);
    assert.match(reasons(swarm), /stays on the drained node with volume data: skep service move db/);
    const move = swarm.move('h3');
    for (const kind of ['copy', 'finish']) {
      assert.equal(swarm.step(move), kind);
      swarm.agents.run(5_000);
    }
    assert.deepEqual(swarm.places(), ['h3']);
  });

  it('stops that task at the deadline', () => {
    const swarm = withDatabase();
    drain(swarm, { drainDeadlineMs: 60_000 });
    swarm.agents.run(50_000);
    assert.deepEqual(swarm.places(), ['h2']);
    swarm.agents.run(20_000);
    assert.deepEqual(swarm.places(), []);
  });
});

describe('a job on a volume', () => {
  it('is not interrupted by a move, which says what it waits for and gives up in the end', () => {
    const swarm = withDatabase();
    swarm.create(mounting('import', { mode: { kind: 'replicated-job', replicas: 1 } }));
    const move = swarm.move('h3');
    assert.equal(swarm.step(move), 'wait');
    assert.equal(moveDelayOf(swarm.plane.view, 'data'), 'the job import');
    assert.deepEqual(beginSwitch(swarm.plane.view, move, 0), []);
    swarm.agents.run(7 * 3_600_000);
    assert.equal(swarm.step(move), 'fail');
    assert.deepEqual(swarm.places(), ['h2', 'h2']);
  });
});

describe('a new service with a volume', () => {
  it('waits if only a node that it may not use has the volume', () => {
    const swarm = createSwarm([host('h1', ['data']), host('h2'), host('h3')]);
    const warnings = swarm.create(mounting('db', constrained('node.hostname==h3')));
    assert.match(warnings.join(), /volume data is on h1, which does not satisfy the constraints/);
    assert.deepEqual(swarm.places(), []);
  });

  it('waits for a choice if several nodes have the volume', () => {
    const swarm = createSwarm([host('h1', ['data']), host('h2'), host('h3', ['data'])]);
    assert.match(swarm.create(mounting('db')).join(), /several nodes have a volume data \(h1, h3\)/);
    assert.deepEqual(swarm.places(), []);
    const spec = { name: 'data', labels: {}, scope: 'one-node' } as const;
    swarm.plane.apply(createVolumeRule(swarm.plane.view, swarm.context(), { spec, node: 'h3' }).changes);
    swarm.agents.run(5_000);
    assert.deepEqual(swarm.places(), ['h3']);
  });

  it('gets a warning if it is global, and the data is on one node', () => {
    const warnings = withDatabase().create(mounting('all', { mode: { kind: 'global' } }));
    assert.match(
      warnings.join(),
      /volume data is on h2; the tasks of a global service get a separate, empty one/,
    );
  });

  it('runs only where the volume was created with its storage', () => {
    const swarm = createSwarm([host('h1'), worker('h2'), worker('h3', { data: 'share' }, ['data'])]);
    assert.match(swarm.create(mounting('web', replicas(2))).join(), /with its storage only on h3/);
    assert.deepEqual(swarm.places(), ['h3', 'h3']);
  });

  it('gets a warning when several tasks write to one folder, or one task has several folders', () => {
    assert.match(
      withDatabase()
        .update('db', mounting('db', replicas(3)))
        .join(),
      /3 tasks will write to the same/,
    );
    const swarm = createSwarm();
    swarm.create(mounting('web', replicas(3)));
    assert.match(swarm.update('web', mounting('web')).join(), /each node has a separate volume data/);
    swarm.agents.run(60_000);
    assert.equal(swarm.volume(), undefined, 'more tasks can still use other nodes');
  });
});

describe('a volume of an earlier version', () => {
  /** Returns a swarm with a service from before the managers tracked volumes, and a function that upgrades it. */
  function beforeUpgrade(spec: ServiceSpec) {
    const swarm = createSwarm([host('h1', [], 6), host('h2', [], 6), host('h3', [], 6)]);
    swarm.create(spec);
    const upgrade = (...holders: readonly string[]) => {
      swarm.plane.apply(
        ['h1', 'h2', 'h3'].map((id) => ({
          kind: 'put',
          object: host(id, holders.includes(id) ? ['data'] : []),
        })),
      );
      swarm.agents.run(5_000);
    };
    const doubts = () => {
      const { nodes, services, tasks, volumes } = swarm.plane.view;
      const { findings } = planUpgrade({
        ...{
          nodes: [...nodes.values()],
          services: [...services.values()],
          tasks: [...tasks.values()],
          volumes: [...volumes.values()],
        },
        ...{ target: { name: 'next', logFormat: LOG_FORMAT }, heartbeatPeriodMs: 10_000, managersVote: true },
        replaceAfterMs: 15_000,
      });
      return JSON.stringify(findings).match(/it is not clear which node[^;]*/g) ?? [];
    };
    return { swarm, upgrade, doubts };
  }

  it('belongs to the node of its running task, whichever nodes have the name', () => {
    const { swarm, upgrade, doubts } = beforeUpgrade(mounting('db'));
    const [home] = swarm.places();
    assert.deepEqual([swarm.volume(), doubts()], [undefined, []]);
    upgrade('h1', 'h2', 'h3');
    assert.equal(swarm.volume()?.nodeId, home);
  });

  it('belongs to the only node that has it, if no task runs', () => {
    const { swarm, upgrade } = beforeUpgrade(mounting('db', replicas(0)));
    upgrade('h3');
    assert.equal(swarm.volume()?.nodeId, 'h3');
  });

  it('is listed by the plan and waits for a choice, if several nodes may have the data', () => {
    const { swarm, upgrade, doubts } = beforeUpgrade(mounting('db', replicas(0)));
    assert.match(doubts().join(), /volume data, because no task uses it now/);
    upgrade('h1', 'h3');
    assert.match(doubts().join(), /volume data, because h1(,| and) h3 each have one/);
    swarm.update('db', mounting('db'));
    swarm.agents.run(60_000);
    assert.match(reasons(swarm), /several nodes have a volume data/);
  });
});

describe('the wait for the services of a volume to stop', () => {
  it('ends when the manager no longer leads', { timeout: 30_000 }, async (test) => {
    const { view } = withDatabase().plane;
    const update = async (decide: (current: typeof view) => unknown) => void decide(view);
    const store = { view: () => view, update, watch: () => () => undefined };
    const holds = startHolds({ store: store as unknown as Store, clock: systemClock, log: () => undefined });
    const stopped = holds.stopServices({ volume: 'data', id: 'hold', reason: '', signal: test.signal });
    holds.close();
    await assert.rejects(stopped, /the leader changed while the services of volume data were stopping/);
  });
});
