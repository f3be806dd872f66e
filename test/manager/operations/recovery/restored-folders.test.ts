import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { StoreObject } from '../../../../lib/domain/objects.ts';
import type { Plan } from '../../../../manager/operations/recovery/core/restore-plan.ts';
import { cluster, task } from '../../api/cluster-samples.ts';
import {
  after,
  app,
  bound,
  boundEarlier,
  host,
  NEW,
  notes,
  OLD,
  ONE_NEW,
  plan,
  restored,
  restoreWith,
} from './old-swarm.ts';

const places = ({ volumes }: Plan) => volumes.map(({ part, nodeId }) => `${part.nodeId}>${nodeId}`).sort();

describe('the volumes that a restore has brought', () => {
  const old = [...OLD, host('a', ['db']), bound('db', 'a'), app('db', ['db'])];

  it('are recognized when it continues', () => {
    const first = plan(old, ONE_NEW);
    const volumeDetails = { identities: { db: first.volumes[0]?.identity ?? '' }, onStorage: [] };
    const present = after([...NEW, host('x', ['db'], { description: { volumeDetails } })], first);
    assert.deepEqual(plan(old, present, { hasSettings: true }).volumes, first.volumes);
    assert.throws(
      () => plan(old, present),
      /only restored into a swarm without services, and this one has db/,
    );
  });

  it('do not count as restored by a failed restore once something else has used them', () => {
    const first = plan(old, ONE_NEW);
    const identities = { db: first.volumes[0]?.identity ?? '' };
    const swarmWith = (usedRestores: readonly string[], unusedRestores: readonly string[] = []) => {
      const volumeDetails = { identities, onStorage: [], usedRestores, unusedRestores };
      return [...NEW, host('x', ['db'], { description: { volumeDetails } })];
    };
    assert.deepEqual(plan(old, swarmWith([], ['db'])).volumes, first.volumes);
    // A node or manager of 0.4.0 tells neither. That is enough only while the restore runs.
    assert.throws(() => plan(old, swarmWith([])), /already has a volume db/);
    assert.deepEqual(plan(old, swarmWith([]), { keepsVolumes: true }).volumes, first.volumes);
    const recovery = { backups: [], formerClusterIds: [], isHintDismissed: false, restore: restoreWith() };
    const restoring = (objects: readonly StoreObject[]) => [
      cluster({ id: 'new', recovery }),
      ...objects.slice(1),
    ];
    assert.deepEqual(plan(old, restoring(swarmWith([]))).volumes, first.volumes);
    assert.throws(() => plan(old, restoring(swarmWith(['db']))), /already has a volume db/);
    for (const hasSettings of [false, true])
      assert.throws(() => plan(old, swarmWith(['db']), { hasSettings }), /already has a volume db/);
    assert.match(notes(plan(old, swarmWith(['db']), { keepsVolumes: true })), /volume db stays as it is/);
    const running = after(swarmWith(['db']), first);
    assert.deepEqual(plan(old, running, { hasSettings: true }).volumes, first.volumes);
  });
});

describe('the restore of a volume of which each node has its own', () => {
  const gallery = app('gallery', ['cache'], { mode: { kind: 'replicated', replicas: 2 } });
  const old = [...OLD, host('a', ['cache']), host('b', ['cache']), host('c'), gallery];

  it('brings the folders to different nodes, if there are enough', () => {
    assert.deepEqual(places(plan(old, [...NEW, host('b'), host('c')])), ['a>c', 'b>b']);
  });

  it('leaves a node of the same name its own folder', () => {
    const tasks = ['a', 'b'].map((nodeId) => task(nodeId, 'gallery', 'RUNNING', { nodeId }));
    for (const name of ['a', 'b'])
      assert.deepEqual(places(plan([...old, ...tasks], [...NEW, host(name)])), [`${name}>${name}`]);
  });

  it('keeps the folder that the only remaining node got in an earlier attempt', () => {
    const first = plan(old, [...NEW, host('a'), host('b')]);
    const { identity } = first.volumes.find(({ nodeId }) => nodeId === 'b') ?? assert.fail();
    const volumeDetails = { identities: { cache: identity }, onStorage: [], unusedRestores: ['cache'] };
    const second = plan(old, [...NEW, host('b', ['cache'], { description: { volumeDetails } })]);
    assert.deepEqual(places(second), ['b>b']);
    assert.match(notes(second), /volume cache of a: b gets the one of b; it stays in /);
  });

  it('does not take an unused folder of an earlier attempt for the data', () => {
    const used = [...old, task('one', 'gallery', 'RUNNING', { nodeId: 'a' })];
    const first = plan(used, [...NEW, host('a'), host('b')]);
    const { identity } = first.volumes.find(({ nodeId }) => nodeId === 'b') ?? assert.fail();
    const volumeDetails = { identities: { cache: identity }, onStorage: [], unusedRestores: ['cache'] };
    assert.deepEqual(places(plan(used, [...NEW, host('b', ['cache'], { description: { volumeDetails } })])), [
      'a>b',
    ]);
  });
});

describe('the restore of slots with live and abandoned folders onto one host', () => {
  const db = app('db', ['data-{{.Task.Slot}}'], { mode: { kind: 'replicated', replicas: 2 } });
  const hosts = ['a', 'b'].map((name) => host(name, ['data-1', 'data-3']));
  const tasks = Object.entries({ b: 1, a: 3 }).map(([nodeId, slot]) =>
    task(`t${slot}`, 'db', 'RUNNING', { nodeId, slot, spec: db.spec.task }),
  );
  const records = {
    'a backup of 0.4.0': [boundEarlier('data-1', 'a')],
    'a backup of this version': [bound('data-1', 'b'), bound('data-3', 'a')],
  };

  for (const [what, stored] of Object.entries(records)) {
    it(`gives each slot the folder that it had, from ${what}`, () => {
      const planned = plan([...OLD, ...hosts, db, ...tasks, ...stored], [...NEW, host('x')]);
      assert.deepEqual(
        planned.volumes.map(({ part }) => `${part.name} ${part.nodeId}`),
        ['data-1 b', 'data-3 a'],
      );
      assert.deepEqual(
        restored(planned, 'volume').map(({ identity }) => identity),
        planned.volumes.map(({ identity }) => identity),
      );
      assert.deepEqual(
        restored(planned, 'task').map(({ slot }) => slot),
        [1, 3],
      );
    });
  }

  it('lets a slot wait if nothing tells which folder it had', () => {
    const planned = plan([...OLD, ...hosts, db], [...NEW, host('x')]);
    assert.match(notes(planned), /its task waits for skep volume adopt data-1/);
    assert.deepEqual(
      restored(planned, 'volume').map(({ nodeId }) => nodeId),
      ['a', 'a'],
    );
  });
});

it('restores one task of an only writer whose update to several replicas is paused', () => {
  const previousSpec = app('db', ['data']).spec;
  const db = {
    ...app('db', ['own-{{.Task.Slot}}'], { mode: { kind: 'replicated', replicas: 3 } }),
    ...{ previousSpec, specVersion: 2, unproven: 'spec' as const },
    updateStatus: { state: 'paused', startedAtMs: 0, message: '' } as const,
  };
  const tasks = [db.spec, db.spec, previousSpec].map(({ task: spec }, index) =>
    task(`t${index}`, 'db', 'RUNNING', { nodeId: 'a', slot: index + 1, spec }),
  );
  const names = ['data', 'own-1', 'own-2'];
  const old = [...OLD, host('a', names), ...names.map((name) => bound(name, 'a')), db, ...tasks];
  assert.deepEqual(
    restored(plan(old, [...NEW, host('x')]), 'task').map(({ slot }) => slot),
    [3],
  );
});
