import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { updateServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { withImage } from '../../orchestrator/rollout/shop.ts';
import { OR_BACK, openApplication } from './application.ts';
import { deployInCalls, rollBackService } from './separate-calls.ts';

type Application = ReturnType<typeof openApplication>;

function fileOf(tag: string) {
  return {
    services: {
      migrate: { image: `db:${tag}`, command: ['migrate'], restart: 'no' },
      report: {
        image: 'report:1',
        command: ['report'],
        'x-schedule': '0 * * * *',
        depends_on: { migrate: { condition: 'service_completed_successfully' } },
      },
    },
  };
}

for (const [then, options] of [
  ['stays', {}],
  ['is rolled back', OR_BACK],
] as const) {
  it(`a schedule has its first run after a later migration that fails and ${then}`, async () => {
    const app = openApplication();
    assert.equal((await app.deployBriefly(fileOf('1')))?.state, 'succeeded');
    assert.equal((await app.deploy(fileOf('unmigrated'), options)).state, 'failed');
    app.moveClock(3_600_000);
    app.wait();
    assert.ok(app.starts.includes('report report:1'));
  });
}

it('nothing waits for a global job on a node that it has left', async () => {
  const app = openApplication();
  const job = { image: 'job:slow', command: 'prepare', deploy: { mode: 'global-job' } };
  const web = { image: 'web:1', depends_on: { job: { condition: 'service_completed_successfully' } } };
  await app.deploy({ services: { job, web } });
  app.endTask('job', 'COMPLETE');
  const node = app.view.nodes.get('n1') ?? assert.fail();
  const object = { ...node, spec: { ...node.spec, availability: 'drain' } } as const;
  app.ask(() => ({ changes: [{ kind: 'put', object }], result: undefined }));
  assert.deepEqual(app.running(), ['web:1']);
});

it('a version that has never run starts after its own migration, although the next one is rolled back', async () => {
  const app = openApplication();
  const shopOf = (tag: string) => ({
    services: {
      migrate: { ...fileOf(tag).services.migrate, deploy: { update_config: { failure_action: 'rollback' } } },
      api: { image: `api:${tag}`, depends_on: fileOf(tag).services.report.depends_on },
    },
  });
  await app.deploy(shopOf('slow'));
  await app.deployBriefly(shopOf('unmigrated'), OR_BACK);
  app.endTask('migrate', 'COMPLETE');
  app.wait();
  assert.deepEqual(app.running(), ['api:slow']);
});

it('such a version also starts if its rollback has ended before the next migration', async () => {
  const app = openApplication();
  const shopOf = (tag: string) => {
    const { migrate, report } = fileOf(tag).services;
    return { services: { migrate, api: { image: `api:${tag}`, depends_on: report.depends_on } } };
  };
  await app.deploy(shopOf('slow'));
  await app.deployBriefly(shopOf('slower'), { rollbackOnFailure: { timeoutMs: 70_000 } });
  app.endTask('migrate', 'COMPLETE');
  app.wait();
  app.endTask('migrate', 'FAILED');
  assert.deepEqual(app.running(), ['api:slow']);
});

it('a service restarts after the one that it depends on was removed', async () => {
  const app = openApplication();
  await app.deploy({
    services: { web: { image: 'web:1', depends_on: ['cache'] }, cache: { image: 'cache:1' } },
  });
  const { id } = app.service('cache');
  app.ask(() => ({ changes: [{ kind: 'remove', objectKind: 'service', id }], result: undefined }));
  app.endTask('web', 'FAILED');
  app.wait();
  assert.deepEqual(app.running(), ['web:1']);
});

describe('a service that the next deploy does not change, and that has never run,', () => {
  const shopOf = (tag: string, apiTag = '1') => {
    const { migrate, report } = fileOf(tag).services;
    const deploy = { update_config: { failure_action: 'rollback' } };
    const api = { image: `api:${apiTag}`, depends_on: report.depends_on };
    return { services: { migrate: { ...migrate, deploy }, api } };
  };

  for (const [who, options] of Object.entries({ stack: OR_BACK, migration: {} })) {
    it(`starts after its own migration when the ${who} is rolled back`, async () => {
      const app = openApplication();
      await app.deploy(shopOf('slow'));
      await app.deployBriefly(shopOf('unmigrated'), options);
      app.endTask('migrate', 'COMPLETE');
      app.wait();
      assert.deepEqual(app.running(), ['api:1']);
    });
  }

  it('goes on waiting if its own migration has failed both times', async () => {
    const app = openApplication();
    await app.deploy(shopOf('1'));
    await app.deploy(shopOf('unmigrated', '2'));
    await app.deploy(shopOf('unmigrated', '2'));
    assert.deepEqual(app.running(), ['api:1']);
  });
});

describe('a migration whose config is new', () => {
  const shopOf = (image: string, file: string, tag: string) => {
    const { migrate, report } = fileOf(image).services;
    const deploy = { update_config: { monitor: '90s', failure_action: 'rollback' } };
    const api = { image: `api:${tag}`, depends_on: report.depends_on };
    return {
      configs: { sql: { file } },
      services: { migrate: { ...migrate, configs: ['sql'], deploy }, api },
    };
  };
  const waitLong = (app: Application) => {
    for (let round = 0; round < 6; round++) app.wait();
  };
  const updateApi = (app: Application) => {
    const spec = withImage(app.service('api').spec, 'api:2');
    app.ask((view, context) =>
      updateServiceRule(view, context, { reference: spec.name, version: 0, rollback: false, spec }),
    );
  };

  it('holds up the version that came with it after its rollback', async () => {
    const app = openApplication();
    await app.deployBriefly(shopOf('slow', './one', '1'));
    app.endTask('migrate', 'COMPLETE');
    waitLong(app);
    await app.deployBriefly(shopOf('slow', './two', '2'));
    app.endTask('migrate', 'FAILED');
    app.wait();
    updateApi(app);
    app.wait();
    assert.deepEqual(app.running(), ['api:1']);
  });

  it('does so also if it has never begun', async () => {
    const app = openApplication();
    await app.deploy(shopOf('1', './one', '1'));
    waitLong(app);
    await app.deploy(shopOf('slow', './one', '1'));
    waitLong(app);
    await app.deploy(shopOf('1', './two', '1'));
    updateApi(app);
    rollBackService(app, 'migrate');
    app.endTask('migrate', 'COMPLETE');
    waitLong(app);
    assert.deepEqual(app.running(), ['api:1']);
  });

  it('does not hold up the version before it', async () => {
    const app = openApplication();
    await app.deploy(shopOf('slow', './one', '1'));
    await app.deployBriefly(shopOf('slow', './two', '1'));
    app.endTask('migrate', 'COMPLETE');
    app.endTask('migrate', 'FAILED');
    waitLong(app);
    assert.deepEqual(app.running(), ['api:1']);
  });
});

it('a version waits for a migration that runs again on another node', async () => {
  const app = openApplication();
  const shopOf = (tag: string) => {
    const { migrate, report } = fileOf('1').services;
    const placement = { constraints: [`node.id==n${tag}`] };
    const deploy = { replicas: 2, update_config: { delay: '300s' }, placement };
    const api = { image: `api:${tag}`, depends_on: report.depends_on };
    return { services: { migrate: { ...migrate, deploy }, api } };
  };
  await deployInCalls(app, shopOf('1'));
  for (let round = 0; round < 6; round++) app.wait();
  await deployInCalls(app, shopOf('2'));
  for (let round = 0; round < 20; round++) app.wait();
  assert.deepEqual(app.starts.slice(-3), ['migrate db:1', 'migrate db:1', 'api:2']);
});

it('a version starts after a migration that was rolled back twice while it ran', async () => {
  const app = openApplication();
  const shopOf = (tag: string) => {
    const { migrate, report } = fileOf(tag).services;
    return { services: { migrate, api: { image: `api:${tag}`, depends_on: report.depends_on } } };
  };
  await app.deploy(shopOf('1'));
  await deployInCalls(app, shopOf('slow'));
  rollBackService(app, 'migrate');
  rollBackService(app, 'migrate');
  app.endTask('migrate', 'COMPLETE');
  app.wait();
  assert.deepEqual(app.running(), ['api:slow']);
});
