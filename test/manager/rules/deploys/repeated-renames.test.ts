import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { hasEnded } from '../../../../lib/services/deploys.ts';
import { createLoadRecorder } from '../../../../manager/dispatcher/core/load-recorder.ts';
import { decideDeploys } from '../../../../manager/orchestrator/deploys.ts';
import { OR_BACK, openApplication } from './application.ts';
import { at, labelled, own, sitesIn } from './sites.ts';

type Application = ReturnType<typeof openApplication>;

/** Lets all requests of `app_next` fail, and returns at the moment at which the newest deploy ends. */
function failRequests(app: Application): string | undefined {
  const { id } =
    app.view.deploysBy.ofStack('app').findLast(({ action }) => action === 'deploy') ?? assert.fail();
  for (let round = 0; round < 10; round++) {
    app.store((view, context) => {
      const recorder = createLoadRecorder();
      const services = recorder.services(view, context.nowMs).map((serviceId) => {
        const errors = view.services.get(serviceId)?.spec.name === 'app_next' ? 10 : 0;
        const items = view
          .tasksOfService(serviceId)
          .map((task) => ({ taskId: task.id, requests: 10, errors }));
        return { serviceId, tasks: [], lastAnswers: { items } };
      });
      recorder.record(view, 'n1', { sampledAtMs: context.nowMs, services }, context.nowMs);
      return { ...decideDeploys(view, { ...context, loads: recorder.windows }), result: undefined };
    });
    if (hasEnded(app.view.deploys.get(id) ?? assert.fail())) break;
    app.wait();
  }
  return app.view.deploys.get(id)?.state;
}

for (const [how, options] of Object.entries({ 'with a rollback': OR_BACK, 'without a rollback': {} })) {
  describe(`a failed rename ${how} that is repeated at once`, () => {
    for (const [form, site] of Object.entries<{ deploy?: object; [key: string]: unknown }>({
      'a domain': own(at('a.test')),
      labels: labelled('a.test', ''),
      'a port': { ...own(at('a.test')), ports: ['81:90'] },
    })) {
      for (const tag of ['1', '2', 'crash']) {
        it(`with ${form} and next:${tag} leaves the working service`, async () => {
          const app = openApplication();
          const deploy = { ...site.deploy, update_config: { monitor: '40s' } };
          const fileOf = (name: string, version: string) => ({
            services: { [name]: { image: `${name}:${version}`, ...site, deploy } },
          });
          await app.deploy(fileOf('old', '1'));
          await app.deploy(fileOf('next', '1'), { prune: true, ...options });
          assert.equal(failRequests(app), 'failed');
          await app.deployBriefly(fileOf('next', tag), { prune: true, ...options });
          const state = failRequests(app);
          for (let round = 0; round < 3; round++) app.wait();
          assert.deepEqual([state, app.running(), sitesIn(app.view)], ['failed', ['old:1'], ['a.test']]);
        });
      }
    }
  });
}
