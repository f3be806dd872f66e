import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { openApplication, resultsOf } from './application.ts';

const COMPLETED = { migrate: { condition: 'service_completed_successfully' } };
const MIGRATIONS = {
  'a job': { deploy: { mode: 'replicated-job', restart_policy: { condition: 'none' } } },
  'a service that runs once': { restart: 'no' },
};

for (const [form, settings] of Object.entries(MIGRATIONS)) {
  const fileOf = (tag: string, apiTag = tag) => ({
    services: {
      web: { image: `web:${tag}`, depends_on: ['api'] },
      api: { image: `api:${apiTag}`, depends_on: COMPLETED },
      migrate: { image: `db:${tag}`, command: ['migrate'], ...settings },
    },
  });
  const deployed = async () => {
    const app = openApplication();
    assert.equal((await app.deploy(fileOf('1'))).state, 'succeeded');
    app.starts.length = 0;
    return app;
  };

  describe(`a deploy whose migration is ${form}`, () => {
    it('starts each version after those that it depends on', async () => {
      const app = await deployed();
      assert.equal((await app.deploy(fileOf('2'))).state, 'succeeded');
      assert.deepEqual(app.starts, ['migrate db:2', 'api:2', 'web:2']);
    });

    it('waits for it through a service that does not change', async () => {
      const app = await deployed();
      assert.equal((await app.deploy(fileOf('slow', '1'))).state, 'running');
      assert.deepEqual(app.starts, ['migrate db:slow']);
      assert.match(
        app.service('web').updateStatus?.message ?? '',
        /waiting for the new version of app_migrate/,
      );
    });

    it('stops what has not begun if it fails, and runs it again when repeated', async () => {
      const app = await deployed();
      for (const runs of [1, 2]) {
        const deploy = await app.deploy(fileOf('unmigrated'));
        assert.equal(resultsOf(deploy), 'failed: app_api old, app_migrate failed, app_web old');
        assert.deepEqual(app.starts, Array(runs).fill('migrate db:unmigrated'));
        assert.equal(app.service('web').spec.task.container.image, 'web:1');
      }
      assert.equal((await app.deploy(fileOf('3'))).state, 'succeeded');
      assert.deepEqual(app.running(), ['api:3', 'web:3']);
    });

    it('hands its waiting services to a deploy that takes its place', async () => {
      const app = await deployed();
      const { id } = await app.deploy(fileOf('slow'));
      assert.equal((await app.deploy(fileOf('slow'))).id, id);
      assert.equal((await app.deploy(fileOf('3'))).state, 'succeeded');
      assert.equal(app.view.deploys.get(id)?.state, 'replaced');
      assert.deepEqual(app.starts, ['migrate db:slow', 'migrate db:3', 'api:3', 'web:3']);
    });
  });
}

describe('a deploy', () => {
  const api = (tag: string) => ({ image: `api:${tag}`, 'x-before-deploy': 'migrate' });

  it('starts neither changed nor new services after a failed command of their dependency', async () => {
    const app = openApplication();
    const dependent = (image: string) => ({ image, depends_on: ['api'] });
    await app.deploy({ services: { api: api('1'), web: dependent('web:1') } });
    app.starts.length = 0;
    const services = { api: api('unmigrated'), web: dependent('web:2'), worker: dependent('worker:2') };
    for (const runs of [1, 2]) {
      assert.equal(
        resultsOf(await app.deploy({ services })),
        'failed: app_api old, app_web old, app_worker old',
      );
      assert.deepEqual(app.starts, Array(runs).fill('migrate api:unmigrated'));
      assert.throws(() => app.service('worker'), { code: 'NOT_FOUND' });
    }
  });

  it('fails again for a version that has failed', async () => {
    const app = openApplication();
    await app.deploy({ services: { web: { image: 'web:1' } } });
    const first = await app.deploy({ services: { web: { image: 'web:crash' } } });
    const second = await app.deploy({ services: { web: { image: 'web:crash' } } });
    assert.deepEqual([first.state, second.state, second.number], ['failed', 'failed', 3]);
    assert.equal(app.view.deploys.get(first.id), first);
  });

  it('prunes last', async () => {
    const app = openApplication();
    await app.deploy({ services: { old: { image: 'old:1' } } });
    const failed = await app.deploy({ services: { next: api('unmigrated') } }, { prune: true });
    assert.deepEqual([failed.state, app.running()], ['failed', ['old:1']]);
    const good = await app.deploy({ services: { next: api('2') } }, { prune: true });
    assert.deepEqual([good.state, app.running()], ['succeeded', ['api:2']]);
  });

  it('prunes at once a service whose volume another one gets', async () => {
    const app = openApplication();
    const volumes = ['/srv/data:/data'];
    await app.deploy({ services: { old: { image: 'old:1', volumes } } });
    await app.deploy({ services: { next: { ...api('slow'), volumes } } }, { prune: true });
    assert.deepEqual(app.running(), ['api:slow']);
  });

  it('ends if a task finds no node for an hour', async () => {
    const app = openApplication();
    const deploy = { placement: { constraints: ['node.hostname==none'] } };
    const { id, state } = await app.deploy({ services: { web: { image: 'web:1', deploy } } });
    assert.equal(state, 'running');
    app.moveClock(3_600_000);
    app.wait();
    assert.match(app.view.deploys.get(id)?.message ?? '', /^timeout after 1h.*app_web \(no suitable node/);
  });
});
