import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { claimedAddresses } from '../../../../lib/ingress/ingress.ts';
import { REFERENCES } from '../../../../lib/services/references.ts';
import { withDeploy } from '../../../../manager/rules/deploys/new-deploy.ts';
import { updateServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { abortServiceRule } from '../../../../manager/rules/versions/release-rules.ts';
import { withImage } from '../../orchestrator/rollout/shop.ts';
import { OR_BACK, openApplication } from './application.ts';

const ROUTER = {
  'traefik.enable': 'true',
  'traefik.http.routers.shop.rule': 'Host(`shop.test`)',
  'traefik.http.services.shop.loadbalancer.server.port': '80',
};

function withContainer(spec: ServiceSpec, change: object): ServiceSpec {
  return { ...spec, task: { ...spec.task, container: { ...spec.task.container, ...change } } };
}

function withCanary(spec: ServiceSpec): ServiceSpec {
  return {
    ...spec,
    release: { kind: 'canary', steps: [50], promote: 'manual' },
    update: { ...spec.update, order: 'start-first' },
  };
}

type Edit = (spec: ServiceSpec) => ServiceSpec;

function updateDuringDeploy(edit: Edit, deploy = {}) {
  const web = { image: 'web:2', environment: ['V=2'], volumes: ['files:/files'], deploy: { replicas: 2 } };
  const first = { web: { image: 'web:1', environment: ['V=1'], deploy } };
  return updateBetween(first, { web, db: { image: 'db:1' } }, edit);
}

/** Updates `web` after its rollout, in a deploy that then fails by its timeout. */
async function updateBetween(first: object, second: object, edit: Edit, options = {}) {
  const app = openApplication();
  const volumes = { files: {} };
  await app.deploy({ services: { ...first, api: { image: 'api:1' } }, volumes });
  const services = { ...second, api: { image: 'api:slow', 'x-before-deploy': 'migrate' } };
  const { id } = await app.deploy({ services, volumes }, OR_BACK);
  const request = { reference: 'app_web', version: 0, rollback: false, spec: edit(app.service('web').spec) };
  const asked = { action: 'deploy', ...options } as const;
  app.ask((view, by) => withDeploy(view, by, updateServiceRule(view, by, request), asked));
  app.wait();
  app.moveClock(600_000);
  assert.equal(app.stateOf(id), 'failed');
  const { warnings, rollbackId = assert.fail() } = app.view.deploys.get(id) ?? assert.fail();
  return { ...app, warnings, rollbackId, container: () => app.service('web').spec.task.container };
}

describe('an automatic rollback after an update of the same service', () => {
  const uploads = { kind: 'volume', source: 'uploads', target: '/uploads', readOnly: false };

  for (const [setting, change] of [
    ['image', () => ({ image: 'web:3' })],
    ['variable', () => ({ env: ['V=3'] })],
    ['mounts', ({ task }: ServiceSpec) => ({ mounts: [...task.container.mounts, uploads] })],
  ] as const) {
    it(`leaves the service alone if both have changed its ${setting}`, async () => {
      let asked: object | undefined;
      const app = await updateDuringDeploy((spec) => {
        const next = withContainer(spec, change(spec));
        asked = next.task.container;
        return next;
      });
      assert.deepEqual(app.container(), asked);
      assert.match(app.warnings.join(), /app_web is not rolled back/);
      assert.deepEqual(app.running().slice(0, 2), ['api:1', 'db:1']);
    });
  }

  for (const [what, claim] of Object.entries({
    port: { ports: ['8080:80'] },
    domain: { 'x-ingress': { domains: ['shop.test:80'] } },
    volume: { volumes: ['files:/files'] },
  })) {
    for (const [which, others] of Object.entries({ new: {}, earlier: { next: { image: 'next:1' } } })) {
      it(`leaves the ${which} service that has got the ${what} of one that stays`, async () => {
        const app = await updateBetween(
          { web: { image: 'web:1', ...claim }, ...others },
          { web: { image: 'web:2' }, next: { image: 'next:2', ...claim } },
          (spec) => withImage(spec, 'web:3'),
        );
        assert.deepEqual(app.running(), ['api:1', 'next:2', 'web:3']);
        assert.match(app.warnings.join(), /app_next stays, because it has .* of app_web/);
        assert.equal(app.stateOf(app.rollbackId), what === 'volume' ? 'succeeded' : 'failed');
      });
    }
  }

  const site = { domains: ['shop.test:80'] };
  const privatePort = { target: 80, published: 8080, 'x-allow': ['10.0.0.0/8'] };
  for (const [what, first, second, named] of [
    ['a new port', {}, { ports: ['5432:5432'] }, 'port 5432/tcp'],
    ['a port that became public', { ports: [privatePort] }, { ports: ['8080:80'] }, 'port 8080/tcp'],
    [
      'an automatic port beside another one',
      { ports: ['80:80'] },
      { ports: ['80:80', '80'] },
      'the automatic port for 80/tcp',
    ],
    ['the loss of a port', { ports: ['8080:80'] }, {}, 'port 8080/tcp'],
    ['a new domain', {}, { 'x-ingress': site }, 'shop.test'],
    [
      'a site without its list of clients',
      { 'x-ingress': { ...site, allow: ['10.0.0.0/8'] } },
      { 'x-ingress': site },
      'its web settings',
    ],
    [
      'a list of clients that has moved to another domain',
      { 'x-ingress': { domains: [{ host: 'admin.test', allow: '10.0.0.0/8' }, 'shop.test'] } },
      { 'x-ingress': { domains: ['admin.test', { host: 'shop.test', allow: '10.0.0.0/8' }] } },
      'its web settings',
    ],
  ] as const) {
    it(`fails if the service that stays keeps ${what}`, async () => {
      const app = await updateBetween(
        { web: { image: 'web:1', ...first } },
        { web: { image: 'web:2', ...second } },
        (spec) => withImage(spec, 'web:3'),
      );
      assert.equal(app.stateOf(app.rollbackId), 'failed');
      assert.ok(app.view.deploys.get(app.rollbackId)?.message.includes(`changed ${named}`));
      assert.deepEqual(app.running(), ['api:1', 'web:3']);
      assert.equal(app.view.deploysBy.ofService(app.service('web').id).at(-1)?.scope, 'service');
    });
  }

  it('fails if nobody is left with the port of the service that stays', async () => {
    const next = { image: 'next:slow', 'x-before-deploy': 'migrate', ports: ['8080:80'] };
    const app = await updateBetween(
      { web: { image: 'web:1', ports: ['8080:80'] }, next: { image: 'next:1' } },
      { web: { image: 'web:2' }, next },
      (spec) => withImage(spec, 'web:3'),
    );
    assert.equal(app.stateOf(app.rollbackId), 'failed');
  });

  it('succeeds if the service that stays only listens on another port', async () => {
    const app = await updateBetween(
      { web: { image: 'web:1', ports: ['8080:80'], 'x-ingress': site } },
      { web: { image: 'web:2', ports: ['8080:3000'], 'x-ingress': { domains: ['shop.test:3000'] } } },
      (spec) => withImage(spec, 'web:3'),
    );
    assert.equal(app.stateOf(app.rollbackId), 'succeeded');
  });

  it('succeeds if the update has closed the new port itself', async () => {
    const app = await updateBetween(
      { web: { image: 'web:1' } },
      { web: { image: 'web:2', ports: ['5432:5432'] } },
      (spec) => ({ ...withImage(spec, 'web:3'), endpoint: { ...spec.endpoint, ports: [] } }),
    );
    assert.equal(app.stateOf(app.rollbackId), 'succeeded');
  });

  it('leaves the service that has got the port of one that cannot return', async () => {
    const app = await updateBetween(
      { web: { image: 'web:1', volumes: ['files:/files'], ports: ['8080:80'] } },
      { web: { image: 'web:1', deploy: { replicas: 2 } }, next: { image: 'next:2', ports: ['8080:80'] } },
      (spec) => withCanary(withImage(spec, 'web:3')),
    );
    assert.equal(app.stateOf(app.rollbackId), 'failed');
    assert.ok(app.running().includes('next:2'));
  });

  it('removes a service that has never run if it also has the port of one that can return', async () => {
    const next = { image: 'next:slow', 'x-before-deploy': 'migrate', ports: ['8080:80', '9090:80'] };
    const app = await updateBetween(
      {
        web: { image: 'web:1', volumes: ['files:/files'], ports: ['8080:80'] },
        other: { image: 'other:1', ports: ['9090:80'] },
      },
      { web: { image: 'web:1', deploy: { replicas: 2 } }, other: { image: 'other:1' }, next },
      (spec) => withCanary(withImage(spec, 'web:3')),
    );
    assert.equal(app.stateOf(app.rollbackId), 'failed');
    assert.equal(app.service('other').spec.endpoint.ports[0]?.publishedPort, 9090);
  });

  it('leaves the update its own rollback, although it has failed because of that service', async () => {
    const app = await updateBetween(
      { web: { image: 'web:1' } },
      { web: { image: 'web:2', ports: ['5432:5432'] } },
      (spec) => ({ ...withImage(spec, 'web:3'), update: { ...spec.update, monitorMs: 900_000 } }),
      { rollbackOnFailure: { timeoutMs: 3_600_000 } },
    );
    assert.equal(app.stateOf(app.rollbackId), 'failed');
    app.crash(app.service('web'));
    app.wait();
    assert.deepEqual(app.running(), ['api:1', 'web:2']);
  });

  it('leaves the new database to tasks that are held by an update with nothing to take back', async () => {
    const web = { image: 'web:1', 'x-before-deploy': 'migrate' };
    const app = await updateBetween(
      { web },
      { web: { ...web, environment: ['DATABASE=db'] }, db: { image: 'db:1' } },
      (spec) => withContainer(spec, { image: 'web:unmigrated', env: [] }),
    );
    assert.deepEqual(app.running(), ['api:1', 'db:1', 'web:1']);
  });

  it('leaves the new database to tasks that run beside a canary of the earlier version', async () => {
    const web = { image: 'web:1', deploy: { replicas: 2 } };
    const app = await updateBetween(
      { web },
      { web: { ...web, environment: ['DATABASE=db'] }, db: { image: 'db:1' } },
      (spec) => withCanary(withContainer(spec, { env: [] })),
    );
    assert.deepEqual(app.running(), ['api:1', 'db:1', 'web:1']);
  });

  it('takes back the rest if the update has changed another variable', async () => {
    const app = await updateDuringDeploy((spec) => withContainer(spec, { env: ['V=2', 'X=1'] }));
    assert.deepEqual([app.container().image, app.container().env], ['web:1', ['V=1', 'X=1']]);
  });

  it('takes back both if the update has failed', async () => {
    const app = await updateDuringDeploy((spec) => withImage(spec, 'web:crash'));
    assert.deepEqual(app.running(), ['api:1', 'web:1']);
  });

  for (const [what, claim, expected] of [
    ['port', { ports: ['8080:80'] }, ['8080/tcp']],
    ['domain', { 'x-ingress': site }, ['shop.test']],
    ['labels', { deploy: { replicas: 2, labels: ROUTER } }, ['shop.test']],
  ] as const) {
    it(`keeps the ${what} that it has brought back if the update is then withdrawn`, async () => {
      const web = { image: 'web:1', deploy: { replicas: 2 } };
      const app = await updateBetween(
        { web: { ...web, ...claim } },
        { web: { ...web, environment: ['V=2'] }, next: { image: 'next:2', ...claim } },
        (spec) => withCanary(withContainer(spec, { env: ['V=2', 'X=1'] })),
      );
      app.ask((view, by) =>
        withDeploy(view, by, abortServiceRule(view, by, 'app_web'), { action: 'rollback' }),
      );
      app.wait();
      const { spec } = app.service('web');
      assert.deepEqual([...REFERENCES.port(spec), ...claimedAddresses(spec)], expected);
    });
  }

  it('fails if a user aborts the canary that it has become', async () => {
    const app = await updateDuringDeploy((spec) => withCanary(withContainer(spec, { env: ['V=2', 'X=1'] })), {
      replicas: 2,
    });
    assert.equal(app.stateOf(app.rollbackId), 'awaiting-promotion');
    app.ask((view, by) =>
      withDeploy(view, by, abortServiceRule(view, by, 'app_web'), { action: 'rollback' }),
    );
    assert.equal(app.stateOf(app.rollbackId), 'failed');
    assert.deepEqual(app.running(), ['api:1', 'db:1', 'web:2']);
  });
});
