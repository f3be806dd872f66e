import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { newObject } from '../../../../lib/domain/new-object.ts';
import { changeTexts } from '../../../../lib/services/deploy-results.ts';
import { withDeploy } from '../../../../manager/rules/deploys/new-deploy.ts';
import { createStandings } from '../../../../manager/rules/deploys/standing.ts';
import { removeFileRule, updateFileRule } from '../../../../manager/rules/files/file-rules.ts';
import { removeServiceRule, updateServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { storeService } from '../../../../manager/rules/services/store-service.ts';
import { newStatus } from '../../../../manager/rules/stacks/repository-rules.ts';
import { removeStackRule } from '../../../../manager/rules/stacks/stack-rules.ts';
import { replaceSpec } from '../../../../manager/rules/versions/service-revisions.ts';
import { nodeImage } from '../../api/cluster-samples.ts';
import { OR_BACK, openApplication } from './application.ts';

const PRUNE = { prune: true };

function fileOf(tag: string, secret = 'one') {
  const files = { configs: ['settings'], secrets: ['key'] };
  return {
    services: {
      db: { image: 'db:1' },
      api: { image: `api:${tag}`, 'x-before-deploy': 'migrate', ...files },
      web: { image: `web:${tag}`, depends_on: ['api'], ...files },
      worker: { image: `worker:${tag}`, ...files },
    },
    configs: { settings: { content: tag } },
    secrets: { key: { file: secret } },
  };
}

function site(name: string, clients: string) {
  const labels = {
    'traefik.enable': 'true',
    [`traefik.http.routers.${name}.rule`]: 'Host(`shop.test`)',
    [`traefik.http.routers.${name}.middlewares`]: name,
    [`traefik.http.middlewares.${name}.ipallowlist.sourcerange`]: clients,
    [`traefik.http.services.${name}.loadbalancer.server.port`]: '80',
  };
  return { services: { [name]: { image: `${name}:1`, deploy: { labels } } } };
}

describe('the rollback of a stack', () => {
  it('gives the state of the earlier file, without a migration or a restart of what had not changed', async () => {
    const app = openApplication();
    for (const tag of ['1', '2', '3']) await app.deploy(fileOf(tag));
    for (const tag of ['2', '1']) {
      app.starts.length = 0;
      assert.equal(app.rollBack().state, 'succeeded');
      assert.deepEqual(app.starts.sort(), [`api:${tag}`, `web:${tag}`, `worker:${tag}`]);
      assert.deepEqual(await app.plan(fileOf(tag)), []);
    }
    assert.throws(() => app.rollBack(), /no earlier deploy that succeeded/);
    app.rollBack(3);
    assert.deepEqual(await app.plan(fileOf('3')), []);
  });

  it('returns to no step of a migration from Docker', async () => {
    const app = openApplication();
    const web = { image: 'web:1', ports: ['80:80'] };
    const closed = { ...web, ports: [{ target: 80, published: 80, 'x-allow': ['192.0.2.255'] }] };
    const opening = { ...web, deploy: { labels: { 'skep.migration': 'opening' } } };
    for (const step of [closed, opening, web]) await app.deploy({ services: { web: step } });
    for (const to of [undefined, 1, 2]) assert.throws(() => app.rollBack(to), /migration from Docker/);
    // This brings the label back.
    const request = { reference: 'app_web', version: 0, rollback: true };
    app.ask((view, context) =>
      withDeploy(view, context, updateServiceRule(view, context, request), { action: 'rollback' }),
    );
    await app.deploy({ services: { web: { ...web, image: 'web:2' } } });
    assert.equal(app.rollBack(3).state, 'succeeded');
    assert.deepEqual(await app.plan({ services: { web } }), []);
    assert.throws(() => app.rollBack(), /migration from Docker/);
  });

  it('names the commit of the built image to which it returns', async () => {
    const app = openApplication();
    await app.deploy({ services: { web: { image: 'web:latest' } } });
    const idOf = (digit: string) => `sha256:${digit.repeat(64)}`;
    const node = app.view.nodes.get('n1') ?? assert.fail();
    const images = ['a', 'b'].map((digit) => nodeImage(idOf(digit)));
    const object = { ...node, description: { ...(node.description ?? assert.fail()), images } };
    app.store(() => ({ changes: [{ kind: 'put', object }], result: undefined }));
    for (const digit of ['a', 'b']) {
      const { spec } = app.service('web');
      const container = { ...spec.task.container, imageId: idOf(digit) };
      const service = replaceSpec(app.service('web'), { ...spec, task: { ...spec.task, container } });
      const build = { commit: digit.repeat(40), buildOf: () => ({ durationMs: 1, log: '', isCut: false }) };
      app.ask((view, context) => {
        const stored = storeService(view, context, app.service('web'), { service, warnings: [] });
        return withDeploy(view, { ...context, ...build }, stored, { action: 'deploy' });
      });
    }
    assert.deepEqual(changeTexts(app.rollBack()), ['web (built from aaaaaaa)']);
  });

  it('keeps a rotated secret and scaling', async () => {
    const app = openApplication();
    await app.deploy(fileOf('1'));
    await app.deploy(fileOf('2', 'two'));
    const spec = { ...app.service('worker').spec, mode: { kind: 'replicated', replicas: 3 } } as const;
    const request = { reference: 'app_worker', version: 0, rollback: false, spec };
    app.ask((view, context) =>
      withDeploy(view, context, updateServiceRule(view, context, request), { action: 'deploy' }),
    );
    assert.equal(app.rollBack().number, 3);
    assert.deepEqual(await app.plan(fileOf('1', 'two')), ['app_worker updated']);
    assert.deepEqual(app.service('worker').spec.mode, spec.mode);
  });

  it('keeps a secret that a failed deploy has rotated, wherever it works', async () => {
    const app = openApplication();
    await app.deploy(fileOf('1'));
    await app.deploy({
      ...fileOf('2', 'two'),
      services: { ...fileOf('2').services, web: fileOf('crash').services.web },
    });
    app.rollBack();
    assert.deepEqual(await app.plan(fileOf('1', 'two')), ['app_web updated']);
  });

  it('brings back pruned services with their networks and configs, and removes the new ones', async () => {
    const app = openApplication();
    const only = (name: string) => ({
      services: {
        [name]: {
          image: `${name}:1`,
          networks: [name],
          configs: ['of-old'].filter((one) => one.endsWith(name)),
        },
      },
      networks: { [name]: {} },
      ...(name === 'old' && { configs: { 'of-old': { content: name } } }),
    });
    await app.deploy(only('old'));
    await app.deploy(only('next'), PRUNE);
    assert.equal(app.view.configs.size, 0);
    assert.equal(app.rollBack().state, 'succeeded');
    assert.deepEqual([await app.plan(only('old')), app.running()], [[], ['old:1']]);
  });

  const withAdmin = (file: string) => ({
    services: { db: { image: 'db:1' }, admin: { image: 'admin:1', secrets: ['key'] } },
    secrets: { key: { file } },
  });
  const withoutAdmin = (tag: number) => ({ services: { db: { image: `db:${tag}` } } });

  it('finds the last secret of a pruned service, unless a user has removed it', async () => {
    const app = openApplication();
    for (const file of [withAdmin('one'), withAdmin('two'), withoutAdmin(1), withoutAdmin(2)])
      await app.deploy(file, PRUNE);
    assert.equal(app.rollBack(1).state, 'succeeded');
    assert.deepEqual(await app.plan(withAdmin('two')), []);
    await app.deploy(withoutAdmin(1), PRUNE);
    app.ask((view) => removeFileRule(view, { kind: 'secret', reference: 'app_key' }));
    assert.throws(() => app.rollBack(1), /its secret app_key was removed/);
  });

  it('leaves that secret to a prune when the history no longer needs it', async () => {
    const app = openApplication();
    await app.deploy(withAdmin('one'));
    for (let tag = 1; tag <= 52; tag++) await app.deploy(withoutAdmin(tag), PRUNE);
    assert.ok([...app.view.secrets.values()].every(({ spec }) => spec.name !== 'app_key'));
  });

  it('does not let in whom the successor of a pruned service keeps out', async () => {
    const app = openApplication();
    await app.deploy(site('old', '10.0.0.0/8'));
    await app.deploy(site('next', '10.1.0.0/16'), PRUNE);
    assert.equal(app.rollBack().state, 'succeeded');
    assert.deepEqual(app.running(), ['old:1']);
    assert.match(JSON.stringify(app.service('old').spec.labels), /10\.1\.0\.0\/16/);
  });

  it('keeps a service of that deploy that was removed by hand and deployed again', async () => {
    const app = openApplication();
    await app.deploy(fileOf('1'));
    app.ask((view) => removeServiceRule(view, 'app_db'));
    await app.deploy(fileOf('2'));
    app.rollBack(1);
    assert.deepEqual(await app.plan(fileOf('1')), []);
  });

  it('starts the earlier version first where an update would', async () => {
    const app = openApplication();
    for (const image of ['web:1', 'web:2'])
      await app.deploy({ services: { web: { image, deploy: { update_config: { order: 'start-first' } } } } });
    app.rollBack();
    const { spec, inPlace = false } = app.view.tasksOfService(app.service('web').id).at(-1) ?? assert.fail();
    assert.deepEqual([spec.container.image, inPlace], ['web:1', false]);
  });

  const guarded = (name: string, host: string, ...users: readonly string[]) => ({
    [name]: {
      image: 'web:1',
      'x-ingress': { domains: [`${host}:80`], auth: users.map((user) => `${user}:pw`) },
    },
  });
  for (const [how, files] of Object.entries({
    pruned: [guarded('admin', 'a.test', 'ann'), { other: { image: 'other:1' } }],
    'renamed and moved': [guarded('next', 'a.test', 'ann', 'bob'), guarded('next', 'b.test', 'ann')],
  })) {
    it(`does not bring back the removed user of a site that was ${how}`, async () => {
      const app = openApplication();
      for (const services of [guarded('admin', 'a.test', 'ann', 'bob'), ...files])
        await app.deploy({ services }, PRUNE);
      assert.equal(app.rollBack(1).state, 'succeeded');
      const { users = [], routes } = app.service('admin').spec.ingress ?? assert.fail();
      assert.deepEqual(
        [users.map(({ name }) => name), routes.map(({ host }) => host)],
        [['ann'], ['a.test']],
      );
    });
  }

  it('reaches 50 deploys back, and the history ends with the stack', async () => {
    const app = openApplication();
    const file = (number: number) => ({
      services: { web: { image: `web:${number}`, configs: ['settings'] } },
      configs: { settings: { content: `${number}` } },
    });
    for (let number = 1; number <= 53; number++) await app.deploy(file(number));
    assert.equal(app.view.deploys.size, 50);
    for (const number of [2, 54]) assert.throws(() => app.rollBack(number), /has no deploy/);
    app.rollBack(4);
    assert.deepEqual(await app.plan(file(4)), []);
    app.ask((view, context) => removeStackRule(view, context, 'app'));
    assert.equal(app.view.deploys.size + app.view.configs.size, 0);
  });
});

it('the rollback of a service warns of a repository that would undo it', async () => {
  const app = openApplication();
  for (const image of ['web:1', 'web:2']) await app.deploy({ services: { web: { image } } });
  const warningsWith = (suspended: boolean) => {
    const source = { name: 'app', url: '/app.git', branch: '', path: '', secret: '', intervalMs: 60_000 };
    const spec = { ...source, selfHeal: true, prune: false, suspended };
    const object = {
      kind: 'repository',
      ...newObject({ nowMs: 0, newId: () => 'r1' }),
      spec,
      status: newStatus(0),
      syncRequests: 0,
    } as const;
    app.store(() => ({ changes: [{ kind: 'put', object }], result: undefined }));
    const request = { reference: 'app_web', version: 0, rollback: true };
    return app.ask((view, context) => updateServiceRule(view, context, request)).warnings.join();
  };
  assert.match(warningsWith(false), /skep gitops suspend app/);
  assert.equal(warningsWith(true), '');
});

describe('a failed deploy that asked for a rollback', () => {
  it('is taken back with its secrets, configs and new services, each time', async () => {
    const app = openApplication();
    await app.deploy(fileOf('1'));
    const bad = fileOf('unmigrated', 'two');
    for (let tries = 0; tries < 2; tries++) {
      app.starts.length = 0;
      const { state, rollbackId = '' } = await app.deploy(
        { ...bad, services: { ...bad.services, extra: { image: 'extra:1' } } },
        OR_BACK,
      );
      assert.deepEqual([state, app.view.deploys.get(rollbackId)?.state], ['failed', 'succeeded']);
      assert.deepEqual(await app.plan(fileOf('1')), []);
      assert.deepEqual(
        app.starts.filter((start) => /api|web/.test(start)),
        ['migrate api:unmigrated'],
      );
    }
    const request = { reference: 'app_worker', version: 0, rollback: true };
    assert.throws(
      () => app.ask((view, context) => updateServiceRule(view, context, request)),
      /previous version, which failed/,
    );
  });

  it('returns a port that went from one service to another', async () => {
    const app = openApplication();
    const ports = ['8080:80'];
    const good = { services: { one: { image: 'one:1', ports }, two: { image: 'two:1' } } };
    await app.deploy(good);
    await app.deploy({ services: { one: { image: 'one:1' }, two: { image: 'two:crash', ports } } }, OR_BACK);
    assert.deepEqual(await app.plan(good), []);
  });

  for (const ports of [[], ['8080:80']]) {
    it(`does not create a service whose secret has changed since ${ports.length > 0 ? 'it' : 'a user'} removed it`, async () => {
      const app = openApplication();
      const secrets = { key: { file: 'one' } };
      await app.deploy({ services: { agent: { image: 'agent:1', secrets: ['key'], ports } }, secrets });
      const api = { image: 'api:slow', 'x-before-deploy': 'migrate', ports };
      const { id } = await app.deploy({ services: { api }, secrets }, { ...PRUNE, ...OR_BACK });
      if (ports.length === 0) app.ask((view) => removeServiceRule(view, 'app_agent'));
      const update = {
        kind: 'secret',
        reference: 'app_key',
        addLabels: {},
        removeLabels: [],
        data: Buffer.from('x'),
      } as const;
      app.ask((view, context) => updateFileRule(view, context, update));
      app.moveClock(600_000);
      app.wait();
      assert.deepEqual([app.view.deploys.get(id)?.state, app.running()], ['failed', []]);
    });
  }

  it('has a rollback that succeeds although a task restarts meanwhile', async () => {
    const app = openApplication();
    await app.deploy(fileOf('1'));
    const { rollbackId = '' } = await app.deploy(fileOf('unmigrated'), OR_BACK);
    const rollback = app.view.deploys.get(rollbackId) ?? assert.fail();
    const web = rollback.parts.find(({ name }) => name === 'app_web') ?? assert.fail();
    const task = app.view.tasksOfService(web.id).at(-1) ?? assert.fail();
    const status = { state: 'PENDING', timestampMs: 0, message: 'no suitable node' } as const;
    app.store(() => ({ changes: [{ kind: 'put', object: { ...task, status } }], result: undefined }));
    assert.equal(createStandings(app.view, rollback)(web).kind, 'starting');
  });

  for (const isLimited of [false, true]) {
    it(`of ${isLimited ? 'a deployer leaves' : 'an operator takes back'} an operator's deploy that it has overtaken`, async () => {
      const app = openApplication();
      const web = (image: string, monitor = '5s') => ({ image, deploy: { update_config: { monitor } } });
      await app.deploy({ services: { web: web('web:1'), agent: { image: 'agent:1', privileged: true } } });
      await app.deploy({ services: { web: web('web:2', '5m'), agent: { image: 'agent:2' } } }, OR_BACK);
      await app.deploy({ services: { web: web('web:crash') } }, OR_BACK, { isLimited });
      assert.deepEqual(app.running(), [isLimited ? 'agent:2' : 'agent:1', 'web:1']);
    });
  }

  it('stays if it is the first', async () => {
    const app = openApplication();
    const { warnings } = await app.deploy(fileOf('unmigrated'), OR_BACK);
    assert.deepEqual(warnings, ['nothing is rolled back: this is the first deploy']);
    assert.ok(app.running().includes('db:1'));
  });
});

it('a first version that got other labels before its migration failed is nothing to roll back to', async () => {
  const app = openApplication();
  const fileOf = (image: string, labels = {}) => ({
    services: { api: { image, 'x-before-deploy': 'migrate', deploy: { labels } } },
  });
  await app.deploy(fileOf('api:slow'));
  await app.deploy(fileOf('api:slow', { team: 'shop' }));
  app.endTask('api.deploy', 'FAILED');
  await app.deploy(fileOf('api:2'));
  assert.equal(app.service('api').previousOutcome, 'failed');
});
