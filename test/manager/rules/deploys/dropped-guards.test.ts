import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { withDeploy } from '../../../../manager/rules/deploys/new-deploy.ts';
import { updateServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { withImage } from '../../orchestrator/rollout/shop.ts';
import { openApplication } from './application.ts';
import { ANN, at, labelled, own, shared, sitesIn } from './sites.ts';

describe('a renamed service keeps a dropped password until a deploy succeeds', () => {
  const ports = ['81:90'];
  for (const [what, [earlier, newer]] of Object.entries({
    'of its domain': [own(at('a.test', ANN)), own(at('a.test'))],
    'in labels': [labelled('a.test', 'm', ANN), labelled('a.test', '')],
    'in another form': [labelled('a.test', 'm', ANN), own(at('a.test'))],
    'if the old one goes at once': [
      { ...shared('a.test', ANN), ports },
      { ...own(at('a.test')), ports },
    ],
  })) {
    it(what, async () => {
      const app = openApplication();
      const deploy = (tag: string, name: string, settings = newer) => {
        const job = {
          image: `db:${tag}`,
          command: ['migrate'],
          deploy: { mode: 'replicated-job', restart_policy: { condition: 'none' } },
        };
        return app.deploy(
          { services: { job, [name]: { image: `${name}:1`, ...settings } } },
          { prune: true },
        );
      };
      await deploy('1', 'old', earlier);
      const { id, state } = await deploy('slow', 'next');
      assert.deepEqual([state, sitesIn(app.view)], ['running', ['a.test ann']]);
      app.endTask('job', 'FAILED');
      assert.deepEqual([app.stateOf(id), sitesIn(app.view)], ['failed', ['a.test ann']]);
      await deploy('unmigrated', 'third');
      assert.deepEqual(sitesIn(app.view), ['a.test ann']);
      assert.deepEqual([(await deploy('2', 'third')).state, sitesIn(app.view)], ['succeeded', ['a.test']]);
    });
  }
});

it('a renamed service opens a path when its deploy succeeds', async () => {
  const app = openApplication();
  const deploy = { update_config: { monitor: '40s' } };
  await app.deploy({ services: { old: { image: 'old:1', ...own(at('a.test'), at('a.test/x', ANN)) } } });
  await app.deploy(
    { services: { next: { image: 'next:1', deploy, ...own(at('a.test'), at('a.test/x')) } } },
    { prune: true },
  );
  assert.deepEqual(
    [app.running(), sitesIn(app.view)],
    [
      ['next:1', 'old:1'],
      ['a.test', 'a.test/x ann'],
    ],
  );
  app.wait();
  assert.deepEqual([sitesIn(app.view), app.view.cluster?.closedPaths], [['a.test', 'a.test/x'], undefined]);
});

describe('an allow list for another service, in separate updates', () => {
  const LIST = 'traefik.http.middlewares.office.ipallowlist.sourcerange';
  const [NARROW, WIDE] = ['10.1.0.0/16', '10.0.0.0/8'];
  async function deployed(action = 'rollback') {
    const app = openApplication();
    const deploy = { ...labelled('a.test', 'office').deploy, update_config: { failure_action: action } };
    const guard = { image: 'guard:1', deploy: { labels: { 'traefik.enable': 'true', [LIST]: NARROW } } };
    await app.deploy({ services: { web: { image: 'web:1', deploy }, guard } });
    const update = (name: string, edit: (spec: ServiceSpec) => ServiceSpec) => {
      const request = {
        reference: `app_${name}`,
        version: 0,
        rollback: false,
        spec: edit(app.service(name).spec),
      };
      app.store((view, context) =>
        withDeploy(view, context, updateServiceRule(view, context, request), { action: 'deploy' }),
      );
    };
    return {
      app,
      update,
      allow: (block: string) =>
        update('guard', (spec) => ({ ...spec, labels: { ...spec.labels, [LIST]: block } })),
      run: (image: string) => update('web', (spec) => withImage(spec, image)),
      outcome() {
        app.wait();
        app.wait();
        return [app.view.deploysBy.ofService(app.service('guard').id).at(-1)?.state, ...sitesIn(app.view)];
      },
    };
  }

  for (const order of ['before', 'after']) {
    for (const [image, action, state, block] of [
      ['web:2', 'rollback', 'succeeded', WIDE],
      ['web:crash', 'rollback', 'failed', NARROW],
      ['web:crash', 'pause', 'failed', NARROW],
    ] as const) {
      it(`ends as ${block} if it comes ${order} ${image} with ${action}`, async () => {
        const { app, allow, run, outcome } = await deployed(action);
        const steps = [() => allow(WIDE), () => run(image)];
        for (const step of order === 'before' ? steps : steps.reverse()) {
          step();
          assert.deepEqual(sitesIn(app.view), [`a.test ${NARROW}`]);
        }
        assert.deepEqual(outcome(), [state, `a.test ${block}`]);
      });
    }
  }

  it('is applied although its service is scaled meanwhile', async () => {
    const { allow, update, outcome } = await deployed();
    allow(WIDE);
    update('guard', (spec) => ({ ...spec, mode: { kind: 'replicated', replicas: 2 } }));
    assert.deepEqual(outcome(), ['succeeded', `a.test ${WIDE}`]);
  });

  for (const last of [NARROW, WIDE]) {
    it(`follows a second request for ${last}`, async () => {
      const { allow, outcome } = await deployed();
      allow(WIDE);
      allow(last);
      assert.deepEqual(outcome(), ['succeeded', `a.test ${last}`]);
    });
  }
});
