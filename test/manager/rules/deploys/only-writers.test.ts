import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isWanted } from '../../../../lib/domain/objects.ts';
import { rescaled } from '../../../../lib/services/autoscale.ts';
import { withDeploy } from '../../../../manager/rules/deploys/new-deploy.ts';
import { updateServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { abortServiceRule, promoteServiceRule } from '../../../../manager/rules/versions/release-rules.ts';
import { progressOfServices } from '../../../../manager/rules/versions/service-progress.ts';
import { OR_BACK, openApplication } from './application.ts';

const OLD = { image: 'db:1', volumes: ['data:/data'] };
const NEW = { image: 'db:2', deploy: { replicas: 3 } };
const FAILING = { ...NEW, image: 'db:unmigrated', 'x-before-deploy': 'migrate' };
const CANARY = { replicas: 3, 'x-canary': { steps: '50%', promote: 'manual' } };
const BLUE_GREEN = { replicas: 3, 'x-blue-green': { promote: 'manual' } };
const THREE_NEW = ['db:2', 'db:2', 'db:2'];

function fileOf(db: object, others = {}) {
  return { services: { db, ...others }, volumes: { data: {}, own: { name: 'own-{{.Task.Slot}}' } } };
}

async function openDatabase(old: object = OLD, others = {}) {
  const app = openApplication();
  await app.deploy(fileOf(old, others));
  return {
    ...app,
    oldStarts: () => app.starts.filter((image) => image === 'db:1').length,
    images: () =>
      app.view
        .tasksOfService(app.service('db').id)
        .flatMap((task) =>
          isWanted(task) && task.status.state === 'RUNNING' ? task.spec.container.image : [],
        ),
    scale(replicas: number): void {
      const spec = { ...app.service('db').spec, mode: { kind: 'replicated', replicas } } as const;
      const request = { reference: 'app_db', version: 0, rollback: false, spec };
      app.ask((view, by) => withDeploy(view, by, updateServiceRule(view, by, request), { action: 'deploy' }));
    },
    promote(reference: string): void {
      app.ask((view, by) => promoteServiceRule(view, by, { reference, full: true }));
      app.moveClock(86_400_000);
      app.wait();
    },
  };
}

for (const [name, old, next] of [
  ['drops the volume', OLD, FAILING],
  ['keeps the volume', OLD, { ...OLD, ...FAILING }],
  ['has a volume for each slot', OLD, { ...FAILING, volumes: ['own:/data'] }],
  ['scales by itself', OLD, { ...FAILING, deploy: { 'x-autoscale': { min: 3, max: 5 } } }],
  ['drops a folder of the node', { ...OLD, volumes: ['/srv/data:/data'] }, FAILING],
] as const) {
  test(`the only writer stays alone, and is replaced, behind a failed command of a version that ${name}`, async () => {
    const app = await openDatabase(old);
    assert.equal((await app.deploy(fileOf(next))).state, 'failed');
    assert.equal(app.oldStarts(), 1);
    app.crash(app.service('db'));
    app.wait();
    assert.deepEqual(app.images(), ['db:1']);
    assert.equal((await app.deploy(fileOf({ ...next, image: 'db:2' }))).state, 'succeeded');
    assert.deepEqual(app.images(), THREE_NEW);
  });
}

for (const [name, deploy] of Object.entries({ canary: CANARY, 'blue-green': BLUE_GREEN })) {
  test(`the only writer stays alone during a ${name} update`, async () => {
    const app = await openDatabase();
    await app.deploy(fileOf({ ...NEW, deploy }));
    assert.equal(app.oldStarts(), 1);
    app.promote('app_db');
    assert.deepEqual(app.images(), THREE_NEW);
  });
}

test('the only writer stays alone until its turn, and the other replicas say why they wait', async () => {
  const app = await openDatabase(OLD, { api: { image: 'api:1' } });
  await app.deploy(fileOf({ ...NEW, depends_on: ['api'] }, { api: { image: 'api:2', deploy: CANARY } }));
  assert.equal(app.oldStarts(), 1);
  const [progress] = progressOfServices(app.view, [{ serviceId: app.service('db').id, operation: 'update' }]);
  assert.equal(progress?.outcome, 'settled');
  assert.match(progress.slots[2]?.reason ?? '', /only one task .* app_data/);
  app.promote('app_api');
  assert.deepEqual(app.images(), THREE_NEW);
});

test('autoscaling a paused update adds no writer', async () => {
  const app = await openDatabase();
  await app.deploy(fileOf({ image: 'db:crash', deploy: { 'x-autoscale': { min: 1, max: 5 } } }));
  const object = rescaled(app.service('db'), 4, { cause: 'limits', changedAtMs: 0 });
  app.ask(() => ({ changes: [{ kind: 'put', object }], result: undefined }));
  assert.deepEqual(app.images(), ['db:1']);
});

test('a rollback does not give the only writer the replicas of the version without its volume', async () => {
  const app = await openDatabase();
  await app.deploy(fileOf({ ...NEW, deploy: CANARY }));
  app.scale(4);
  app.ask((view, by) => abortServiceRule(view, by, 'app_db'));
  assert.deepEqual([app.oldStarts(), app.images()], [1, ['db:1']]);
});

test('nor does a canary that fails', async () => {
  const app = await openDatabase();
  await app.deploy(fileOf({ image: 'db:crash', deploy: CANARY }));
  assert.deepEqual([app.oldStarts(), app.images()], [1, ['db:1']]);
});

test('nor does the rollback of a deploy that takes too long', async () => {
  const app = await openDatabase();
  await app.deploy(fileOf({ ...FAILING, image: 'db:slow' }), OR_BACK);
  app.scale(4);
  app.moveClock(600_000);
  app.wait();
  assert.deepEqual([app.oldStarts(), app.images()], [1, ['db:1']]);
});

test('nor does the automatic rollback of a service that scales by itself', async () => {
  const app = await openDatabase({ ...OLD, deploy: { 'x-autoscale': { min: 1, max: 1 } } });
  await app.deploy(fileOf({ image: 'db:crash', deploy: { ...CANARY, 'x-autoscale': { min: 3, max: 5 } } }));
  assert.deepEqual([app.oldStarts(), app.images()], [1, ['db:1']]);
});

for (const [name, old] of Object.entries({
  'shared its volume': { ...OLD, deploy: { replicas: 2 } },
  'only reads': { ...OLD, volumes: ['data:/data:ro'] },
  'has a volume for each slot': { ...OLD, volumes: ['own:/data'] },
})) {
  test(`a previous version that ${name} fills all slots`, async () => {
    const app = await openDatabase(old);
    await app.deploy(fileOf(FAILING));
    assert.deepEqual(app.images(), ['db:1', 'db:1', 'db:1']);
  });
}

for (const replicas of [1, 3]) {
  test(`a version that was stopped with ${replicas} writers has as many beside a canary`, async () => {
    const app = await openDatabase({ ...OLD, deploy: { replicas } });
    app.scale(0);
    await app.deploy(fileOf({ ...NEW, deploy: CANARY }));
    assert.equal(app.images().filter((image) => image === 'db:1').length, replicas);
  });
}

for (const fewer of [0, 1]) {
  test(`several writers all return after their update was scaled to ${fewer} and back`, async () => {
    const app = await openDatabase({ ...OLD, deploy: { replicas: 3 } });
    await app.deploy(fileOf({ ...NEW, deploy: CANARY }));
    app.scale(fewer);
    app.scale(3);
    app.ask((view, by) => abortServiceRule(view, by, 'app_db'));
    assert.deepEqual(app.images(), ['db:1', 'db:1', 'db:1']);
  });
}

const LOGGING = { ...OLD, volumes: ['/var/log/app:/log'] };

test('a canary stops no tasks of an update that it overtakes', async () => {
  const app = await openDatabase(LOGGING);
  await app.deploy(fileOf({ ...NEW, deploy: { replicas: 3, update_config: { monitor: '1h' } } }));
  assert.deepEqual(app.images(), THREE_NEW);
  await app.deploy(fileOf({ image: 'db:3', deploy: CANARY }));
  assert.deepEqual(
    app.images().filter((image) => image !== 'db:3'),
    THREE_NEW,
  );
  app.ask((view, by) => abortServiceRule(view, by, 'app_db'));
  assert.deepEqual(app.images(), ['db:1']);
});

test('the failing tasks of an update that a canary overtakes do not restart as the only writer', async () => {
  const app = await openDatabase();
  await app.deploy(fileOf({ ...NEW, image: 'db:crash' }));
  await app.deploy(fileOf({ ...NEW, deploy: CANARY }));
  app.moveClock(300_000);
  app.wait();
  assert.deepEqual([app.oldStarts(), app.running()], [1, ['db:2']]);
  app.ask((view, by) => abortServiceRule(view, by, 'app_db'));
  assert.deepEqual([app.oldStarts(), app.images()], [2, ['db:1']]);
});

test('nor do those that leave their nodes', async () => {
  const app = await openDatabase(LOGGING);
  await app.deploy(fileOf({ ...NEW, deploy: { replicas: 3, update_config: { monitor: '1h' } } }));
  await app.deploy(fileOf({ image: 'db:3', deploy: CANARY }));
  const node = app.view.nodes.get('n1') ?? assert.fail();
  const object = { ...node, spec: { ...node.spec, availability: 'drain' as const } };
  app.ask(() => ({ changes: [{ kind: 'put', object }], result: undefined }));
  assert.deepEqual(app.images().sort(), [...THREE_NEW, 'db:3', 'db:3']);
  app.promote('app_db');
  assert.deepEqual([app.oldStarts(), app.images()], [1, ['db:3', 'db:3', 'db:3']]);
});

test('the old tasks that 0.4.0 has added beside a canary stay', async () => {
  const app = await openDatabase({ ...LOGGING, deploy: { replicas: 3 } });
  await app.deploy(fileOf({ ...LOGGING, ...NEW, deploy: CANARY }));
  const { previousSpec = assert.fail(), ...service } = app.service('db');
  const mode = { kind: 'replicated', replicas: 1 } as const;
  const object = { ...service, previousSpec: { ...previousSpec, mode } };
  app.ask(() => ({ changes: [{ kind: 'put', object }], result: undefined }));
  app.ask((view, by) => abortServiceRule(view, by, 'app_db'));
  assert.deepEqual([app.oldStarts(), app.images()], [3, ['db:1', 'db:1', 'db:1']]);
});

const START_FIRST = { update_config: { order: 'start-first' } };

for (const [name, next] of Object.entries({
  'a failed command': { ...FAILING, deploy: { replicas: 3, ...START_FIRST } },
  'a canary': { ...NEW, deploy: CANARY },
})) {
  for (const order of ['stop-first', 'start-first']) {
    test(`the only writer leaves its node in its own order ${order} during ${name}`, async () => {
      const app = await openDatabase({
        ...OLD,
        volumes: ['/mnt/share:/data'],
        deploy: { update_config: { order } },
      });
      await app.deploy(fileOf(next));
      const writer = () =>
        app.view.tasksOfService(app.service('db').id).findLast(({ spec }) => spec.container.image === 'db:1');
      const node = app.view.nodes.get(writer()?.nodeId ?? '') ?? assert.fail();
      const object = { ...node, spec: { ...node.spec, availability: 'drain' as const } };
      app.ask(() => ({ changes: [{ kind: 'put', object }], result: undefined }));
      assert.deepEqual([app.oldStarts(), writer()?.inPlace === true], [2, order === 'stop-first']);
    });
  }

  test(`a service that depends on the only writer restarts during ${name}`, async () => {
    const others = { api: { image: 'api:1', depends_on: ['db'] } };
    const app = await openDatabase(OLD, others);
    await app.deploy(fileOf(next, others));
    app.crash(app.service('api'));
    app.wait();
    assert.ok(app.running().includes('api:1'));
  });
}

for (const [how, next, others, isAutomatic] of [
  ['its migration is late', { image: 'db:slow', 'x-before-deploy': 'migrate' }, {}, true],
  [
    'another one is late',
    { image: 'db:2' },
    { api: { image: 'api:slow', 'x-before-deploy': 'migrate' } },
    true,
  ],
  ['a user asks for it', { image: 'db:2' }, {}, false],
] as const) {
  test(`a writer that was scaled without its volume returns alone when ${how}`, async () => {
    const app = await openDatabase();
    await app.deployBriefly(fileOf(next, others), isAutomatic ? OR_BACK : {});
    app.scale(3);
    app.starts.length = 0;
    if (isAutomatic) app.moveClock(600_000);
    else app.rollBack();
    app.wait();
    assert.deepEqual(app.images(), ['db:1']);
    assert.ok(app.oldStarts() <= 1);
  });
}

test('a writer that was scaled with its volume keeps its replicas in a rollback', async () => {
  const app = await openDatabase();
  await app.deploy(fileOf({ ...OLD, image: 'db:2' }));
  app.scale(2);
  app.rollBack();
  assert.deepEqual(app.images(), ['db:1', 'db:1']);
});
