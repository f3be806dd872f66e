import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createLoadRecorder } from '../../../../manager/dispatcher/core/load-recorder.ts';
import { decideDeploys } from '../../../../manager/orchestrator/deploys.ts';
import { reportDeploy } from '../../../../manager/rules/deploys/history.ts';
import { OR_BACK, openApplication } from './application.ts';
import { deployInCalls } from './separate-calls.ts';

describe('a deploy', () => {
  for (const [how, options] of Object.entries({ 'with a rollback': OR_BACK, 'by itself': {} })) {
    it(`returns ${how} from a renamed site that fails its requests`, async () => {
      const app = openApplication();
      const site = {
        'x-ingress': { domains: ['shop.test:80'] },
        deploy: { update_config: { monitor: '40s' } },
        volumes: ['/etc/shop:/etc/shop:ro'],
      };
      await app.deploy({ services: { old: { image: 'old:1', ...site } } });
      const { id } = await app.deploy(
        { services: { next: { image: 'next:1', ...site } } },
        { prune: true, ...options },
      );
      app.ask((view, context) => {
        const recorder = createLoadRecorder();
        const services = recorder.services(view, context.nowMs).map((serviceId) => {
          const items = view
            .tasksOfService(serviceId)
            .map((task) => ({ taskId: task.id, requests: 10, errors: 10 }));
          return { serviceId, tasks: [], lastAnswers: { items } };
        });
        recorder.record(view, 'n1', { sampledAtMs: context.nowMs, services }, context.nowMs);
        return { ...decideDeploys(view, { ...context, loads: recorder.windows }), result: undefined };
      });
      assert.match(app.view.deploys.get(id)?.message ?? '', /app_next: it failed 10 of its last 10 requests/);
      assert.deepEqual(app.running(), ['old:1']);
      assert.deepEqual(app.starts, ['old:1', 'next:1'], 'the old task has never stopped');
      assert.deepEqual(await app.plan({ services: { old: { image: 'old:1', ...site } } }), []);
    });
  }

  it("fails if a site that Docker's client has renamed fails its requests", async () => {
    const app = openApplication();
    const site = {
      'x-ingress': { domains: ['shop.test:80'] },
      deploy: { update_config: { monitor: '20s' } },
    };
    await deployInCalls(app, { services: { old: { image: 'old:1', ...site } } });
    await deployInCalls(app, { services: { next: { image: 'next:1', ...site } } });
    const { id: serviceId } = app.service('next');
    app.ask((view, context) => {
      const recorder = createLoadRecorder();
      recorder.services(view, context.nowMs);
      const items = view
        .tasksOfService(serviceId)
        .map(({ id }) => ({ taskId: id, requests: 10, errors: 10 }));
      const services = [{ serviceId, tasks: [], lastAnswers: { items } }];
      recorder.record(view, 'n1', { sampledAtMs: context.nowMs, services }, context.nowMs);
      return { ...decideDeploys(view, { ...context, loads: recorder.windows }), result: undefined };
    });
    assert.match(app.view.deploysBy.ofService(serviceId).at(-1)?.message ?? '', /^it failed 10 of/);
  });

  it('keeps a renamed site whose successor crashes after the switch', async () => {
    const app = openApplication();
    const site = {
      'x-ingress': { domains: ['shop.test:80'] },
      deploy: { update_config: { monitor: '40s' } },
      volumes: ['/etc/shop:/etc/shop:ro'],
    };
    await app.deploy({ services: { old: { image: 'old:1', ...site } } });
    await app.deploy({ services: { next: { image: 'next:1', ...site } } }, { prune: true });
    assert.ok(app.service('old').leavesAtMs);
    app.endTask('next', 'FAILED');
    assert.ok(app.running().includes('old:1'));
  });

  it('returns from a renamed site that stops listening after the switch', async () => {
    const app = openApplication();
    const site = {
      'x-ingress': { domains: ['shop.test:80'] },
      deploy: { update_config: { monitor: '40s' } },
    };
    await app.deploy({ services: { old: { image: 'old:1', ...site } } });
    const { id } = await app.deploy({ services: { next: { image: 'next:1', ...site } } }, { prune: true });
    const task = app.view.tasksOfService(app.service('next').id)[0] ?? assert.fail();
    const object = { ...task, status: { ...task.status, hasClosedPorts: true } };
    app.store(() => ({ changes: [{ kind: 'put', object }], result: undefined }));
    app.moveClock(900_000);
    app.wait();
    assert.deepEqual([app.stateOf(id), app.running()], ['failed', ['old:1']]);
  });

  it('returns from a renamed site that answers no request', async () => {
    const app = openApplication();
    const site = {
      'x-ingress': { domains: ['shop.test:80'] },
      deploy: { update_config: { monitor: '40s' } },
    };
    await app.deploy({ services: { old: { image: 'old:1', ...site } } });
    const { id } = await app.deploy({ services: { next: { image: 'next:1', ...site } } }, { prune: true });
    const requests = { requests: 0, errors: 0, open: 20, responseTimes: [], sent: 20, answered: 0 };
    app.ask((view, context) => {
      const recorder = createLoadRecorder();
      const services = recorder.services(view, context.nowMs).map((serviceId) => ({
        serviceId,
        tasks: view.tasksOfService(serviceId).map((task) => ({ taskId: task.id, requests })),
      }));
      recorder.record(view, 'n1', { sampledAtMs: 0, services }, context.nowMs - 60_000);
      return { ...decideDeploys(view, { ...context, loads: recorder.windows }), result: undefined };
    });
    assert.match(app.view.deploys.get(id)?.message ?? '', /app_next: it left 20 requests without/);
    assert.deepEqual(app.running(), ['old:1']);
  });

  it('says why it waits for a renamed site whose visitors were lost with the leader', async () => {
    const app = openApplication();
    const site = {
      'x-ingress': { domains: ['shop.test:80'] },
      deploy: { update_config: { monitor: '40s' } },
    };
    await app.deploy({ services: { old: { image: 'old:1', ...site } } });
    const { id } = await app.deploy({ services: { next: { image: 'next:1', ...site } } }, { prune: true });
    let leadingSinceMs = 0;
    const decideWith = (nodeId: string, errors: number) =>
      app.store((view, context) => {
        const recorder = createLoadRecorder();
        const requests = { requests: errors, errors, open: 0, responseTimes: [] };
        const services = recorder.services(view, context.nowMs).map((serviceId) => ({
          serviceId,
          tasks: view.tasksOfService(serviceId).map((task) => ({ taskId: task.id, requests })),
        }));
        recorder.record(view, nodeId, { sampledAtMs: context.nowMs, services }, context.nowMs);
        return {
          ...decideDeploys(view, { ...context, leadingSinceMs, loads: recorder.windows }),
          result: undefined,
        };
      });
    const [{ nodeId: survivor } = assert.fail()] = app.view.tasksOfService(app.service('next').id);
    const lost = [...app.view.nodes.values()].find((node) => node.id !== survivor) ?? assert.fail();
    decideWith(lost.id, 2);
    leadingSinceMs = app.service('next').visitedAtMs ?? assert.fail();
    app.store((_view, { nowMs }) => {
      const status = { ...lost.status, state: 'down', downSinceMs: nowMs } as const;
      const description = { ...(lost.description ?? assert.fail()), webServer: 'HAProxy 2.6' };
      return { changes: [{ kind: 'put', object: { ...lost, status, description } }], result: undefined };
    });
    app.moveClock(100_000);
    decideWith(survivor, 0);
    const notes = reportDeploy(app.view, id).progress.map(({ note }) => note);
    assert.match(notes.join(), /^the requests at node \S+ are not known$/);
    app.moveClock(600_000);
    decideWith(survivor, 0);
    app.wait();
    app.wait();
    assert.deepEqual([app.stateOf(id), app.running()], ['failed', ['old:1']]);
  });

  it('keeps a renamed site whose visitors were lost before the switch', async () => {
    const app = openApplication();
    const site = {
      'x-ingress': { domains: ['shop.test:80'] },
      deploy: { update_config: { monitor: '70s' } },
    };
    await app.deploy({ services: { old: { image: 'old:1', ...site } } });
    const { id } = await app.deploy({ services: { next: { image: 'next:1', ...site } } }, { prune: true });
    const recorder = createLoadRecorder();
    const decideWith = (nodeId: string) =>
      app.store((view, context) => {
        const services = recorder
          .services(view, context.nowMs)
          .map((serviceId) => ({ serviceId, tasks: [] }));
        recorder.record(view, nodeId, { sampledAtMs: context.nowMs, services }, context.nowMs);
        const visitedNodes = (serviceId: string) => (serviceId === app.service('old').id ? [lost.id] : []);
        return {
          ...decideDeploys(view, { ...context, visitedNodes, loads: recorder.windows }),
          result: undefined,
        };
      });
    const [{ nodeId: survivor } = assert.fail()] = app.view.tasksOfService(app.service('next').id);
    const lost = [...app.view.nodes.values()].find((node) => node.id !== survivor) ?? assert.fail();
    decideWith(lost.id);
    assert.ok(app.service('next').visitedAtMs, 'for the next leader');
    app.store((_view, { nowMs }) => {
      const status = { ...lost.status, state: 'down', downSinceMs: nowMs } as const;
      const description = { ...(lost.description ?? assert.fail()), webServer: 'HAProxy 2.6' };
      return { changes: [{ kind: 'put', object: { ...lost, status, description } }], result: undefined };
    });
    app.wait();
    app.moveClock(100_000);
    decideWith(survivor);
    assert.match(
      reportDeploy(app.view, id).progress[0]?.note ?? '',
      /^the requests at node \S+ are not known$/,
    );
  });
});
