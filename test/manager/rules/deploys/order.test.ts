import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Node, Task } from '../../../../lib/domain/objects.ts';
import { versionsText } from '../../../../lib/services/deploy-results.ts';
import { filesOfTask } from '../../../../lib/services/file-versions.ts';
import { findProblems } from '../../../../manager/operations/alerts/core/problems.ts';
import { reportDeploy } from '../../../../manager/rules/deploys/history.ts';
import { withWaitingReason } from '../../../../manager/rules/services/dependency-rules.ts';
import { updateServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { progressOfServices } from '../../../../manager/rules/versions/service-progress.ts';
import { routesOf } from '../../../../manager/rules/web/web-routes.ts';
import { OR_BACK, openApplication, resultsOf } from './application.ts';

const COMPLETED = { migrate: { condition: 'service_completed_successfully' } };
const MIGRATIONS = {
  'a job': { deploy: { mode: 'replicated-job', restart_policy: { condition: 'none' } } },
  'a service that runs once': { restart: 'no' },
};

type Application = ReturnType<typeof openApplication>;

const runsOf = ({ starts }: Application) => starts.filter((start) => start.startsWith('migrate'));
const drained = (node: Node): Node => ({ ...node, spec: { ...node.spec, availability: 'drain' } });

/** Changes the node of the slow migration, and returns a function that reads its task. */
function changeNodeOfRun(app: Application, change: (node: Node, nowMs: number) => Node): () => Task {
  const isRun = ({ spec, status }: Task) =>
    spec.container.image.endsWith(':slow') && status.state === 'RUNNING';
  const { id, nodeId } = [...app.view.tasks.values()].find(isRun) ?? assert.fail();
  const node = app.view.nodes.get(nodeId) ?? assert.fail();
  app.ask((_view, { nowMs }) => ({
    changes: [{ kind: 'put', object: change(node, nowMs) }],
    result: undefined,
  }));
  return () => app.view.tasks.get(id) ?? assert.fail();
}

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

    it('gives one message if it fails', async () => {
      const app = await deployed();
      const { endedAtMs = 0 } = await app.deploy(fileOf('unmigrated'));
      const { problems } = findProblems(app.view, endedAtMs + 600_000);
      const told = problems.filter(({ causedBy, stack }) => causedBy === undefined && stack === 'app');
      assert.equal(told.length, 1, told.map(({ summary }) => summary).join());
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

    it('never runs that of a first deploy which it has replaced', async () => {
      const app = openApplication();
      const withDatabase = (tag: string, constraints: readonly string[]) => ({
        services: {
          db: { image: `server:${tag}`, deploy: { placement: { constraints } } },
          migrate: { ...fileOf(tag).services.migrate, depends_on: ['db'] },
        },
      });
      await app.deploy(withDatabase('1', ['node.hostname==none']));
      assert.equal((await app.deploy(withDatabase('2', []))).state, 'succeeded');
      assert.deepEqual(app.starts, ['server:2', 'migrate db:2']);
    });

    it('starts no version of a first deploy in which it has failed', async () => {
      const app = openApplication();
      await app.deploy(fileOf('unmigrated'));
      assert.equal((await app.deploy(fileOf('2'))).state, 'succeeded');
      assert.deepEqual(app.starts, ['migrate db:unmigrated', 'migrate db:2', 'api:2', 'web:2']);
    });

    it('hands its waiting services to a deploy that takes its place', async () => {
      const app = await deployed();
      const { id } = await app.deploy(fileOf('slow'));
      assert.equal((await app.deploy(fileOf('slow'))).id, id);
      const next = await app.deploy(fileOf('3'));
      assert.deepEqual(app.running(), ['api:1', 'db:slow', 'web:1']);
      const notes = reportDeploy(app.view, next.id).progress.map(({ note }) => note);
      assert.match(notes.join(), /waiting for the run .* skep kill app_migrate\.1 ends it/);
      app.endTask('migrate', 'COMPLETE');
      assert.deepEqual([app.stateOf(id), app.stateOf(next.id)], ['replaced', 'succeeded']);
      assert.deepEqual(app.starts, ['migrate db:slow', 'migrate db:3', 'api:3', 'web:3']);
      assert.ok(app.service('migrate').history?.versions.every(({ result }) => result?.isComplete));
    });

    for (const end of ['COMPLETE', 'FAILED'] as const) {
      it(`is rolled back only when its run is ${end}`, async () => {
        const app = await deployed();
        await app.deploy(fileOf('slow'));
        const { id, state } = app.rollBack();
        assert.deepEqual([state, app.running()], ['running', ['api:1', 'db:slow', 'web:1']]);
        app.endTask('migrate', end);
        assert.deepEqual([app.stateOf(id), app.starts], ['succeeded', ['migrate db:slow']]);
      });
    }

    for (const [how, options] of Object.entries({ '': {}, ' and its rollback': OR_BACK })) {
      it(`outlasts a later deploy${how} at the deadline`, async () => {
        const app = await deployed();
        await app.deploy(fileOf('slow'));
        const { id } = await app.deploy(fileOf('3'), options);
        for (let round = 0; round < 2; round++) {
          app.moveClock(600_000);
          assert.deepEqual([app.stateOf(id), app.running()], ['failed', ['api:1', 'db:slow', 'web:1']]);
        }
        assert.match(app.view.deploys.get(id)?.message ?? '', /app_migrate\.1 .* still runs after 10m/);
        app.endTask('migrate', 'COMPLETE');
        assert.deepEqual(app.running(), ['api:1', 'web:1']);
        assert.equal((await app.deploy(fileOf('3'))).state, 'succeeded');
      });
    }

    it('neither awaits nor repeats an earlier run whose node is down', async () => {
      const app = await deployed();
      await app.deploy(fileOf('slow'));
      const { id } = await app.deploy(fileOf('3'));
      changeNodeOfRun(app, (node) => ({ ...node, status: { ...node.status, state: 'down' } }));
      assert.deepEqual([app.stateOf(id), runsOf(app)], ['succeeded', ['migrate db:slow', 'migrate db:3']]);
    });

    for (const tags of [['slow'], ['slow', '3']]) {
      it(`lets it end on a drained node, after the deploys ${tags}`, async () => {
        const app = await deployed();
        for (const tag of tags) await app.deploy(fileOf(tag));
        const task = changeNodeOfRun(app, drained);
        assert.deepEqual([task().desiredState, runsOf(app)], ['RUNNING', ['migrate db:slow']]);
        assert.match(withWaitingReason(app.view)(task()).status.message, /skep kill app_migrate\.1/);
        app.endTask('migrate', 'COMPLETE');
        assert.deepEqual(
          runsOf(app),
          tags.map((tag) => `migrate db:${tag}`),
        );
      });

      it(`stops it at the deadline of a drain, after the deploys ${tags}`, async () => {
        const app = await deployed();
        for (const tag of tags) await app.deploy(fileOf(tag));
        const task = changeNodeOfRun(app, (node, nowMs) => ({
          ...drained(node),
          drainUntilMs: nowMs + 3_600_000,
        }));
        assert.equal(task().desiredState, 'RUNNING');
        app.moveClock(3_600_000);
        app.wait();
        assert.equal(task().desiredState, 'SHUTDOWN');
      });
    }

    it('lets a run that is still starting end on a node that no longer suits it', async () => {
      const app = await deployed();
      await app.deploy(fileOf('slow'));
      const task = changeNodeOfRun(app, (node) => node);
      const { spec, status } = task();
      const placement = { ...spec.placement, constraints: ['node.labels.gone!=yes'] };
      const object: Task = {
        ...task(),
        spec: { ...spec, placement },
        status: { ...status, state: 'STARTING' },
      };
      const node = app.view.nodes.get(object.nodeId) ?? assert.fail();
      const labelled = { ...node, spec: { ...node.spec, labels: { gone: 'yes' } } };
      const service = app.service('migrate');
      const constrained = { ...service, spec: { ...service.spec, task: object.spec } };
      const changes = [object, labelled, constrained].map((one) => ({ kind: 'put', object: one }) as const);
      app.ask(() => ({ changes, result: undefined }));
      assert.equal(task().desiredState, 'RUNNING');
    });

    it('stops an earlier run at once if nothing awaits it', async () => {
      const app = openApplication();
      for (const tag of ['slow', '2'])
        await app.deploy({ services: { migrate: fileOf(tag).services.migrate } });
      assert.deepEqual([app.starts.at(-1), app.running()], ['migrate db:2', []]);
    });
  });
}

describe('a deploy', () => {
  const api = (tag: string) => ({ image: `api:${tag}`, 'x-before-deploy': 'migrate' });

  it('lets its command end on a drained node', async () => {
    const app = openApplication();
    await app.deploy({ services: { api: api('1') } });
    const { id } = await app.deploy({ services: { api: api('slow') } });
    const task = changeNodeOfRun(app, drained);
    assert.deepEqual([task().desiredState, app.stateOf(id)], ['RUNNING', 'running']);
  });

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

  it('lets the scaling of a service end that waits behind a promotion', async () => {
    const app = openApplication();
    const deploy = { 'x-canary': { steps: '50%', promote: 'manual' } };
    const fileOf = (tag: string) => ({
      services: { api: { image: `api:${tag}`, deploy }, web: { image: `web:${tag}`, depends_on: ['api'] } },
    });
    await app.deploy(fileOf('1'));
    const { id } = await app.deploy(fileOf('2'));
    const spec = { ...app.service('web').spec, mode: { kind: 'replicated', replicas: 2 } } as const;
    const request = { reference: 'app_web', version: 0, rollback: false, spec };
    const progress = () =>
      progressOfServices(app.view, [{ serviceId: app.service('web').id, operation: 'update' }])[0];
    app.store((view, context) => updateServiceRule(view, context, request));
    assert.equal(progress()?.outcome, 'waiting');
    assert.deepEqual(
      [app.stateOf(id), progress()?.outcome, progress()?.running],
      ['awaiting-promotion', 'settled', 2],
    );
    assert.match(progress()?.note ?? '', /app_api.*skep service promote/);
  });

  it('rests while it awaits a promotion, also if it is from a clock that was ahead', async () => {
    const app = openApplication();
    const deploy = { 'x-canary': { steps: '50%', promote: 'manual' } };
    await app.deploy({ services: { api: { image: 'api:1', deploy } } });
    app.moveClock(3_600_000);
    const { id } = await app.deploy({ services: { api: { image: 'api:2', deploy } } });
    app.moveClock(-3_600_000);
    app.wait();
    const before = app.view.deploys.get(id);
    app.wait();
    assert.deepEqual(
      [before?.state, before?.version],
      ['awaiting-promotion', app.view.deploys.get(id)?.version],
    );
  });

  it('does not call a service settled that has no task behind a promotion', async () => {
    const app = openApplication();
    const deploy = { 'x-canary': { steps: '50%', promote: 'manual' } };
    await app.deploy({ services: { api: { image: 'api:1', deploy } } });
    const { state } = await app.deploy({
      services: { api: { image: 'api:2', deploy }, web: { image: 'web:1', depends_on: ['api'] } },
    });
    const [progress] = progressOfServices(app.view, [
      { serviceId: app.service('web').id, operation: 'update' },
    ]);
    assert.deepEqual([state, progress?.outcome], ['awaiting-promotion', 'waiting']);
  });

  it('reloads a config only after the migration', async () => {
    const app = openApplication();
    const deploy = async (tag: string) => {
      const web = {
        image: 'web:1',
        depends_on: ['api'],
        configs: [{ source: 'site', 'x-on-change': 'signal=HUP' }],
      };
      const { state } = await app.deploy({
        services: { api: api(tag), web },
        configs: { site: { content: tag } },
      });
      return [
        state,
        ...app.view
          .tasksOfService(app.service('web').id)
          .map((task) => filesOfTask(task, 'config')[0]?.version ?? 1),
      ];
    };
    await deploy('1');
    assert.deepEqual(await deploy('unmigrated'), ['failed', 1]);
    assert.deepEqual(await deploy('3'), ['succeeded', 3]);
  });

  it('says that a site stays with its service after the migration of its successor has failed', async () => {
    const app = openApplication();
    const site = { image: 'web:1', 'x-ingress': { domains: ['shop.test:80'] } };
    await app.deploy({ services: { old: site } });
    const migrate = { image: 'db:unmigrated', command: ['migrate'], restart: 'no' };
    const deploy = await app.deploy(
      { services: { migrate, next: { ...site, depends_on: COMPLETED } } },
      { prune: true },
    );
    assert.equal(versionsText(deploy), 'failed: app_migrate; not created: app_next; not removed: app_old');
    assert.deepEqual(app.running(), ['web:1']);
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

  for (const [what, settings] of Object.entries({
    worker: {},
    site: { 'x-ingress': { domains: ['shop.test:80'] } },
  })) {
    it(`prunes a ${what} only after the monitor time of its successor`, async () => {
      const app = openApplication();
      await app.deploy({ services: { old: { image: 'old:1', ...settings } } });
      const next = { image: 'next:1', ...settings, deploy: { update_config: { monitor: '20m' } } };
      const { id, state } = await app.deploy({ services: { next } }, { prune: true });
      assert.deepEqual([state, app.running()], ['running', ['next:1', 'old:1']]);
      for (let monitors = 0; monitors < 8; monitors++) {
        app.moveClock(300_000);
        app.wait();
      }
      assert.deepEqual([app.view.deploys.get(id)?.state, app.running()], ['succeeded', ['next:1']]);
    });
  }

  it('prunes at once a service whose volume another one gets', async () => {
    const app = openApplication();
    const volumes = ['/srv/data:/data'];
    await app.deploy({ services: { old: { image: 'old:1', volumes } } });
    await app.deploy({ services: { next: { ...api('slow'), volumes } } }, { prune: true });
    assert.deepEqual(app.running(), ['api:slow']);
  });

  for (const [what, old, asked] of [
    [
      'widens an allow list',
      { 'ipallowlist.sourcerange': '10.1.0.0/16' },
      { 'ipallowlist.sourcerange': '10.0.0.0/8' },
    ],
    ['gives up a guard', { 'ipallowlist.sourcerange': '10.1.0.0/16' }, { compress: 'true' }],
    ['shortens a chain', { 'chain.middlewares': 'office,zip' }, { 'chain.middlewares': 'zip' }],
  ] as const) {
    it(`${what} of another service only when it has succeeded`, async () => {
      const app = openApplication();
      const fileOf = (image: string, options: object) => {
        const middlewares = {
          'traefik.enable': 'true',
          'traefik.http.middlewares.office.ipallowlist.sourcerange': '10.1.0.0/16',
          'traefik.http.middlewares.zip.compress': 'true',
          ...Object.fromEntries(
            Object.entries(options).map(([key, value]) => [`traefik.http.middlewares.guard.${key}`, value]),
          ),
        };
        const labels = {
          'traefik.enable': 'true',
          'traefik.http.routers.web.rule': 'Host(`shop.test`)',
          'traefik.http.routers.web.middlewares': 'guard',
          'traefik.http.services.web.loadbalancer.server.port': '80',
        };
        const web = { image, deploy: { labels, update_config: { failure_action: 'rollback' } } };
        return { services: { web, guard: { image: 'guard:1', deploy: { labels: middlewares } } } };
      };
      const routes = () => JSON.stringify(routesOf(app.view).get(app.service('web').id)?.web.routes);
      await app.deploy(fileOf('web:1', old));
      assert.equal((await app.deploy(fileOf('web:crash', asked))).state, 'failed');
      assert.match(routes(), /10\.1\.0\.0\/16/);
      assert.equal((await app.deploy(fileOf('web:2', asked))).state, 'succeeded');
      assert.doesNotMatch(routes(), /10\.1\.0\.0\/16/);
      assert.deepEqual(await app.plan(fileOf('web:2', asked)), []);
    });
  }

  it('prunes last a service that shared its volume before', async () => {
    const app = openApplication();
    const volumes = ['/srv/uploads:/uploads'];
    await app.deploy({ services: { api: { ...api('1'), volumes }, worker: { image: 'worker:1', volumes } } });
    await app.deploy({ services: { api: { ...api('unmigrated'), volumes } } }, { prune: true });
    assert.deepEqual(app.running(), ['api:1', 'worker:1']);
  });

  for (const [giver, rest] of Object.entries({
    pruned: {},
    changed: { web: { image: 'web:2', depends_on: ['api'] } },
  })) {
    it(`gives a ${giver} service its port back if the taker misses its turn`, async () => {
      const app = openApplication();
      const site = { depends_on: ['api'], ports: ['8080:80'] };
      const good = { services: { api: api('1'), web: { image: 'web:1', ...site } } };
      await app.deploy(good);
      await app.deploy(
        { services: { api: api('unmigrated'), front: { image: 'front:2', ...site }, ...rest } },
        { prune: true },
      );
      assert.deepEqual([await app.plan(good), app.running()], [['app_api updated'], ['api:1', 'web:1']]);
    });
  }

  it('gives a port back without taking back the version of its service', async () => {
    const app = openApplication();
    const ports = ['5432:5432'];
    await app.deploy({ services: { api: api('1'), db: { image: 'db:1', ports } } });
    const pool = { image: 'pool:1', depends_on: ['api'], ports };
    await app.deploy({
      services: { api: { ...api('unmigrated'), depends_on: ['db'] }, db: { image: 'db:2' }, pool },
    });
    assert.deepEqual([app.running(), app.service('db').spec.endpoint.ports.length], [['api:1', 'db:2'], 1]);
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
