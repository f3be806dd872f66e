import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { rollBackStackRule } from '../../../../manager/rules/deploys/history.ts';
import { withDeploy } from '../../../../manager/rules/deploys/new-deploy.ts';
import { updateFileRule } from '../../../../manager/rules/files/file-rules.ts';
import { updateServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { isRunning } from '../../../../manager/rules/versions/stable-tasks.ts';
import { withImage } from '../../orchestrator/rollout/shop.ts';
import { OR_BACK, openApplication } from './application.ts';

const web = { image: 'web:1' };

describe('a deploy whose version has not run when the next one repairs it', () => {
  for (const [image, repaired, result] of [
    ['next:crash', { image: 'next:1' }, 'replaced'],
    ['next:quits', { image: 'next:1' }, 'replaced'],
    ['next:unset', { image: 'next:unset', environment: ['A=1'] }, 'succeeded'],
  ] as const) {
    it(`is no target of a rollback: ${image}`, async () => {
      const app = openApplication();
      await app.deploy({ services: { web } });
      const { id, state } = await app.deploy({ services: { web, next: { image } } });
      assert.equal(state, 'running');
      assert.equal((await app.deploy({ services: { web, next: repaired } })).state, 'succeeded');
      assert.equal(app.stateOf(id), result);
      assert.equal(app.rollBack().returnsTo, 1);
    });
  }

  it('is no target of a rollback either if the repair keeps its changes', async () => {
    const app = openApplication();
    await app.deploy({ services: { web } });
    const { id, spec } = app.service('web');
    for (const env of [[], ['A=1']]) {
      const task = { ...spec.task, container: { ...spec.task.container, image: 'web:unset', env } };
      const request = { reference: id, version: 0, rollback: false, spec: { ...spec, task } };
      app.store((view, by) =>
        withDeploy(view, by, updateServiceRule(view, by, request), { action: 'deploy' }),
      );
    }
    app.wait();
    assert.deepEqual([app.rollBack().returnsTo, app.running()], [1, ['web:1']]);
  });
});

it('a renamed service that keeps ending with 0 is taken back', async () => {
  const app = openApplication();
  const ports = ['8090:80'];
  await app.deploy({ services: { web: { ...web, ports } } });
  const { id } = await app.deploy(
    { services: { next: { image: 'next:quits', ports } } },
    { prune: true, ...OR_BACK },
  );
  for (let round = 0; round < 3; round++) app.wait();
  assert.deepEqual([app.stateOf(id), app.running()], ['failed', ['web:1']]);
});

it('a rollback warns if a service returns whose volume is gone', async () => {
  const app = openApplication();
  await app.deploy({
    services: { web, db: { image: 'db:1', volumes: ['rows:/rows'] } },
    volumes: { rows: {} },
  });
  await app.deploy({ services: { web } }, { prune: true });
  app.store(() => ({
    changes: [{ kind: 'remove', objectKind: 'volume', id: 'app_rows' }],
    result: undefined,
  }));
  const { warnings } = app.ask((view, by) => rollBackStackRule(view, by, { name: 'app' }));
  assert.match(warnings.join(), /no node has its earlier volume app_rows/);
});

for (const [kind, file] of [
  ['secret', 'one'],
  ['secret', 'two'],
  ['config', 'two'],
] as const) {
  const key = `${kind}s` as const;
  it(`a deploy with the ${kind} "${file}" is taken back although that was rotated meanwhile`, async () => {
    const app = openApplication();
    const fileOf = (image: string, file: string) => ({
      services: { web: { image, 'x-before-deploy': 'migrate', [key]: ['key'] } },
      [key]: { key: { file } },
    });
    await app.deploy(fileOf('web:1', 'one'));
    await app.deploy(fileOf('web:slow', file), { rollbackOnFailure: { timeoutMs: 100_000 } });
    const data = Buffer.from('rotated');
    app.ask((view, by) =>
      updateFileRule(view, by, {
        kind,
        reference: 'app_key',
        addLabels: {},
        removeLabels: [],
        data,
      }),
    );
    app.wait();
    const { image, [key]: files } = app.service('web').spec.task.container;
    const content = app.view[key].get(files?.items[0]?.id ?? '')?.data ?? [];
    assert.deepEqual([image, Buffer.from(content).toString()], ['web:1', 'rotated']);
  });
}

it('an automatic rollback names a service that keeps a later update', async () => {
  const app = openApplication();
  await app.deploy({ services: { web } });
  const { id } = await app.deploy(
    { services: { web: { image: 'web:slow', 'x-before-deploy': 'migrate' } } },
    OR_BACK,
  );
  const request = {
    reference: 'app_web',
    version: 0,
    rollback: false,
    spec: withImage(app.service('web').spec, 'web:3'),
  };
  app.ask((view, by) => withDeploy(view, by, updateServiceRule(view, by, request), { action: 'deploy' }));
  assert.equal(app.service('web').spec.task.container.image, 'web:3');
  assert.match(app.view.deploys.get(id)?.warnings.join() ?? '', /app_web is not rolled back/);
});

it('a deploy is taken back although another part of the stack was deployed meanwhile', async () => {
  const app = openApplication();
  await app.deploy({ services: { web } });
  await app.deploy({ services: { api: { image: 'api:1' } } });
  await app.deployBriefly(
    { services: { web: { image: 'web:slow', 'x-before-deploy': 'migrate' } } },
    { rollbackOnFailure: { timeoutMs: 100_000 } },
  );
  const { id } = await app.deploy({ services: { api: { image: 'api:2' } } });
  app.wait();
  assert.equal(app.stateOf(id), 'succeeded');
  assert.equal(app.service('web').spec.task.container.image, 'web:1');
  assert.deepEqual(app.running(), ['api:2', 'web:1']);
});

describe('a rollback beside a later deploy of the stack', () => {
  const slow = { image: 'web:slow', 'x-before-deploy': 'migrate' };
  const options = { rollbackOnFailure: { timeoutMs: 100_000 } };
  const secrets = ['key'];

  for (const [how, key] of Object.entries({
    uses: { external: true, name: 'app_key' },
    defines: { file: 'two' },
  })) {
    it(`leaves it a secret that it ${how}`, async () => {
      const app = openApplication();
      await app.deploy({ services: { web: { ...web, secrets } }, secrets: { key: { file: 'one' } } });
      const before = app.service('web').spec.task;
      await app.deployBriefly(
        { services: { web: { ...slow, secrets } }, secrets: { key: { file: 'two' } } },
        options,
      );
      await app.deploy({ services: { api: { image: 'api:1', secrets } }, secrets: { key } });
      const { spec } = app.service('api');
      app.wait();
      assert.deepEqual(app.service('web').spec.task, before);
      assert.deepEqual(app.service('api').spec, spec);
    });
  }

  it('leaves it a service that both have', async () => {
    const app = openApplication();
    await app.deploy({ services: { web, db: { image: 'db:1' } } });
    await app.deployBriefly({ services: { web: slow, db: { image: 'db:2' } } }, options);
    await app.deploy({ services: { api: { image: 'api:1' }, db: { image: 'db:2' } } });
    app.wait();
    assert.equal(app.service('web').spec.task.container.image, 'web:1');
    assert.equal(app.service('db').spec.task.container.image, 'db:2');
  });

  it('also follows a prune', async () => {
    const app = openApplication();
    await app.deploy({ services: { web, old: { image: 'old:1' } } });
    await app.deployBriefly({ services: { web: slow } }, { ...options, prune: true });
    await app.deploy({ services: { api: { image: 'api:1' } } });
    app.wait();
    assert.equal(app.service('web').spec.task.container.image, 'web:1');
    assert.deepEqual(app.running(), ['api:1', 'old:1', 'web:1']);
  });

  const writer = (image: string) => ({ image, volumes: ['data:/data'] });
  const [old, next, volumes] = [writer('old:1'), writer('next:1'), { data: {} }];

  for (const [outcome, first, second, running] of [
    ['returns no writer beside a successor that stays', {}, { next }, ['next:1', 'web:1']],
    [
      'returns no writer beside a later one',
      { next: { image: 'next:0' } },
      { next: { image: 'next:0' }, old: { image: 'web:1' } },
      ['next:1', 'web:1'],
    ],
    [
      'returns a writer that has always shared its files',
      { next: writer('next:0') },
      { next, old: { image: 'web:1' } },
      ['next:1', 'old:1', 'web:1'],
    ],
  ] as const) {
    it(outcome, async () => {
      const app = openApplication();
      await app.deploy({ services: { web, old, ...first }, volumes });
      await app.deployBriefly({ services: { web: slow, ...second }, volumes }, { ...options, prune: true });
      await app.deploy({ services: { next }, volumes });
      app.wait();
      assert.equal(app.service('web').spec.task.container.image, 'web:1');
      assert.deepEqual(app.running(), running);
    });
  }
});

describe('a rollback below a later update that has not succeeded', () => {
  const migrating = { ...web, 'x-before-deploy': 'migrate' };
  const canary = { 'x-canary': { steps: '50%', promote: 'manual' } };

  for (const [undone, replicas, environment] of [
    ['replicas', 3, []],
    ['variables', 2, ['A=1']],
  ] as const) {
    for (const [image, settings, running] of [
      ['web:unmigrated', {}, ['web:1']],
      ['web:slow', {}, ['web:1']],
      ['web:crash', {}, ['web:1']],
      ['web:2', canary, ['web:1', 'web:2']],
    ] as const) {
      it(`returns the ${undone}, and spares ${image} no check`, async () => {
        const app = openApplication();
        await app.deploy({ services: { web: { ...migrating, deploy: { ...settings, replicas: 2 } } } });
        const services = {
          web: { ...migrating, environment, deploy: { ...settings, replicas } },
          api: { ...migrating, image: 'api:slow' },
        };
        const { id } = (await app.deployBriefly({ services }, OR_BACK)) ?? assert.fail();
        app.moveClock(210_000);
        const spec = withImage(app.service('web').spec, image);
        const request = { reference: 'app_web', version: 0, rollback: false, spec };
        app.ask((view, by) =>
          withDeploy(view, by, updateServiceRule(view, by, request), { action: 'deploy' }),
        );
        app.wait();
        assert.equal(app.stateOf(id), 'failed');

        const service = app.service('web');
        const images = app.view
          .tasksOfService(service.id)
          .filter(isRunning)
          .map((task) => task.spec.container.image);
        assert.deepEqual([...new Set(images)].sort(), running);
        assert.deepEqual(service.spec.task.container.env, []);
        assert.notEqual(app.stateOf(app.view.deploys.get(id)?.rollbackId ?? assert.fail()), 'succeeded');

        app.ask((view, by) =>
          updateServiceRule(view, by, { reference: 'app_web', version: 0, rollback: true }),
        );
        app.wait();
        assert.deepEqual(app.running(), ['web:1']);
        assert.deepEqual(app.service('web').spec.mode, { kind: 'replicated', replicas: 2 });
      });
    }
  }

  async function rolledBackBelow(
    image: string,
    first: object,
    added: object,
    app = openApplication(),
    meanwhile = () => {},
  ) {
    const volumes = { data: {}, slots: { name: 'data-{{.Task.Slot}}' } };
    await app.deploy({ services: { web: first, api: migrating }, volumes });
    const services = {
      web: { ...first, ...added, environment: ['A=1'] },
      api: { ...migrating, image: 'api:slow' },
    };
    const { id } = (await app.deployBriefly({ services }, OR_BACK)) ?? assert.fail();
    app.moveClock(210_000);
    meanwhile();
    const spec = withImage(app.service('web').spec, image);
    const request = { reference: 'app_web', version: 0, rollback: false, spec };
    app.ask((view, by) => withDeploy(view, by, updateServiceRule(view, by, request), { action: 'deploy' }));
    app.wait();
    assert.equal(app.stateOf(id), 'failed');
    const state = app.stateOf(app.view.deploys.get(id)?.rollbackId ?? assert.fail());
    return { state, starts: [...new Set(app.starts)].filter((start) => start.endsWith(image)) };
  }

  it('lets it begin if it waited for its turn in that deploy', async () => {
    assert.deepEqual(await rolledBackBelow('web:2', { ...migrating, depends_on: ['api'] }, {}), {
      state: 'succeeded',
      starts: ['migrate web:2', 'web:2'],
    });
  });

  it('leaves it a command that came with that deploy', async () => {
    assert.deepEqual(await rolledBackBelow('web:unmigrated', web, migrating), {
      state: 'failed',
      starts: ['migrate web:unmigrated'],
    });
  });

  it('leaves it a canary that came with that deploy', async () => {
    const [first, added] = [{ ...web, deploy: { replicas: 2 } }, { deploy: { ...canary, replicas: 2 } }];
    assert.equal((await rolledBackBelow('web:2', first, added)).state, 'awaiting-promotion');
  });

  it('leaves it a blue-green update that came with that deploy', async () => {
    const added = { deploy: { 'x-blue-green': { promote: 'manual' } } };
    assert.equal((await rolledBackBelow('web:2', web, added)).state, 'awaiting-promotion');
  });

  const onePerNode = { replicas: 2, placement: { max_replicas_per_node: 1 } };
  for (const [kind, first] of Object.entries({
    'of the only replica': { volumes: ['data:/data'] },
    'that a prune has removed': { volumes: ['data:/data'] },
    'of each replica': { volumes: ['slots:/data'], deploy: { replicas: 2 } },
    'of each node': { volumes: ['data:/data'], deploy: onePerNode },
  })) {
    it(`returns no volume ${kind}, which would end its canary`, async () => {
      const app = openApplication();
      const added = { volumes: [], deploy: { ...canary, replicas: 2 } };
      const prune = () => {
        const changes = [{ kind: 'remove', objectKind: 'volume', id: 'app_data' }] as const;
        if (kind.includes('prune')) app.store(() => ({ changes, result: undefined }));
      };
      const { state } = await rolledBackBelow('web:2', { ...web, ...first }, added, app, prune);
      assert.deepEqual([state, app.running()], ['failed', ['web:1', 'web:2']]);
      assert.equal(app.service('api').spec.task.container.image, 'web:1');
    });
  }

  it('fails if its blue-green version is withdrawn after the switch', async () => {
    const app = openApplication();
    const first = { ...web, deploy: { 'x-blue-green': { keep: '20m' } } };
    assert.equal((await rolledBackBelow('web:2', first, {}, app)).state, 'succeeded');
    app.endTask('web', 'FAILED');
    assert.deepEqual(app.service('web').spec.task.container.env, ['A=1']);
    assert.equal(app.view.deploysBy.ofStack('app').at(-1)?.state, 'failed');
    assert.equal(app.rollBack().state, 'succeeded');
    assert.deepEqual([app.running(), app.service('web').spec.task.container.env], [['web:1'], []]);
  });

  for (const owner of ['deploy', 'update']) {
    it(`leaves its new database to a service that stays for the canary of the ${owner}`, async () => {
      const app = openApplication();
      const [volumes, ports] = [{ data: {} }, ['8080:80']];
      const withCanary = { ...web, deploy: { ...canary, replicas: 2 } };
      const first = {
        web: { ...web, volumes: ['data:/data'] },
        api: { ...migrating, ports },
        other: { ...withCanary, volumes: ['data:/data:ro'] },
      };
      await app.deploy({ services: first, volumes });
      const services = {
        ...first,
        web: owner === 'deploy' ? withCanary : { ...web, deploy: { replicas: 2 } },
        api: { ...migrating, image: 'api:slow' },
        db: { image: 'db:1', depends_on: ['proxy'] },
        proxy: { ...web, ports },
      };
      const { id } = (await app.deployBriefly({ services, volumes }, OR_BACK)) ?? assert.fail();
      app.moveClock(210_000);
      const { release = assert.fail(), update } = app.service('other').spec;
      const spec = { ...withImage(app.service('web').spec, 'web:2'), release, update };
      const request = { reference: 'app_web', version: 0, rollback: false, spec };
      app.ask((view, by) => withDeploy(view, by, updateServiceRule(view, by, request), { action: 'deploy' }));
      app.wait();
      app.wait();
      assert.equal(app.stateOf(app.view.deploys.get(id)?.rollbackId ?? assert.fail()), 'failed');
      const names = [...app.view.services.values()].map((service) => service.spec.name);
      assert.deepEqual(names.sort(), ['app_api', 'app_api.deploy', 'app_db', 'app_other', 'app_web']);
      assert.equal(app.service('api').spec.endpoint.ports.length, 1);
    });
  }

  for (const [how, rollback, names] of [
    ['leaves its new database to a service that was changed again', false, ['app_db']],
    ['removes the new database of a service that was rolled back by hand', true, []],
  ] as const) {
    it(how, async () => {
      const app = openApplication();
      await app.deploy({ services: { web: migrating, api: migrating } });
      const services = {
        web: { ...migrating, image: 'web:slow', environment: ['DATABASE=db'] },
        api: { ...migrating, image: 'api:slow' },
        db: { image: 'db:1' },
      };
      const { id } = (await app.deployBriefly({ services }, OR_BACK)) ?? assert.fail();
      const spec = withImage(app.service('web').spec, 'web:2');
      const request = { reference: 'app_web', version: 0, rollback, ...(!rollback && { spec }) };
      app.ask((view, by) => withDeploy(view, by, updateServiceRule(view, by, request), { action: 'deploy' }));
      app.moveClock(600_000);
      app.wait();
      assert.notEqual(app.view.deploys.get(id)?.rollbackId, undefined);
      assert.equal(app.service('api').spec.task.container.image, 'web:1');
      assert.deepEqual(
        app.view.servicesBy.named('app_db').map((service) => service.spec.name),
        names,
      );
    });
  }

  it('leaves its new database to the tasks that run until the update has passed', async () => {
    const app = openApplication();
    await app.deploy({ services: { web: migrating, api: migrating } });
    const services = {
      web: { ...migrating, environment: ['DATABASE=db'] },
      api: { ...migrating, image: 'api:slow' },
      db: { image: 'db:1' },
    };
    const { id } = (await app.deployBriefly({ services }, OR_BACK)) ?? assert.fail();
    app.moveClock(210_000);
    const spec = withImage(app.service('web').spec, 'web:unmigrated');
    const request = { reference: 'app_web', version: 0, rollback: false, spec };
    app.ask((view, by) => withDeploy(view, by, updateServiceRule(view, by, request), { action: 'deploy' }));
    app.wait();
    assert.equal(app.stateOf(id), 'failed');
    const tasks = app.view.tasksOfService(app.service('web').id).filter(isRunning);
    assert.deepEqual(app.service('web').spec.task.container.env, []);
    assert.deepEqual(tasks[0]?.spec.container.env, ['DATABASE=db']);
    assert.deepEqual(app.running(), ['db:1', 'web:1']);
  });

  const strict = { deploy: { update_config: { monitor: '200s', failure_action: 'rollback' } } };
  const lax = {
    deploy: { update_config: { monitor: '100s', failure_action: 'continue', max_failure_ratio: 1 } },
  };

  for (const [how, first, added] of [
    ['tightened', lax, strict],
    ['loosened', strict, lax],
  ] as const) {
    it(`takes it back after a late crash, if that deploy has ${how} the monitoring`, async () => {
      const app = openApplication();
      await rolledBackBelow('web:2', { ...web, ...first }, added, app);
      app.moveClock(60_000);
      app.wait();
      app.endTask('web', 'FAILED');
      assert.deepEqual(app.running(), ['web:1']);
    });
  }
});
