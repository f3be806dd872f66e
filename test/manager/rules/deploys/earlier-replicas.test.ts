import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { replicasOf } from '../../../../lib/services/service-mode.ts';
import { updateServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { OR_BACK, openApplication } from './application.ts';
import { deployInCalls } from './separate-calls.ts';

type Application = ReturnType<typeof openApplication>;

function fileOf(tag: string, replicas = 2, name = 'web') {
  return { services: { [name]: { image: `web:${tag}`, deploy: { replicas } } } };
}

function scale(app: Application, replicas: number): void {
  const spec = { ...app.service('web').spec, mode: { kind: 'replicated', replicas } } as const;
  const request = { reference: spec.name, version: 0, rollback: false, spec };
  app.ask((view, context) => updateServiceRule(view, context, request));
}

function replicasAfterRollback(app: Application): number {
  assert.equal(app.rollBack().state, 'succeeded');
  return replicasOf(app.service('web').spec.mode);
}

describe('the rollback of a stack', () => {
  const ways: Record<string, (app: Application) => Promise<unknown>> = {
    'a deploy': (app) => app.deploy(fileOf('2')),
    'a deploy with more replicas': (app) => app.deploy(fileOf('2', 3)),
    "Docker's client": (app) => deployInCalls(app, fileOf('2')),
    'a rename': (app) => app.deploy(fileOf('2', 2, 'front'), { prune: true }),
    async 'the second try of a deploy'(app) {
      await app.deploy(fileOf('crash'), OR_BACK);
      assert.deepEqual(app.running(), []);
      await app.deploy(fileOf('2'));
    },
  };
  for (const [way, deploy] of Object.entries(ways)) {
    it(`does not repeat a stop by hand that ${way} has ended`, async () => {
      const app = openApplication();
      await app.deploy(fileOf('1'));
      scale(app, 0);
      await deploy(app);
      assert.equal(replicasAfterRollback(app), 2);
      assert.deepEqual(app.running(), ['web:1']);
    });
  }

  it('keeps a stop by hand that still lasts', async () => {
    const app = openApplication();
    for (const tag of ['1', '2']) await app.deploy(fileOf(tag));
    scale(app, 0);
    assert.equal(replicasAfterRollback(app), 0);
  });

  it('returns to a stop in the file, also past another rollback', async () => {
    const app = openApplication();
    await app.deploy(fileOf('1', 0));
    for (const tag of ['2', '3']) {
      await app.deploy(fileOf(tag));
      assert.equal(replicasAfterRollback(app), 0);
    }
  });

  it('does not start a stopped service whose place another one had taken by then', async () => {
    const app = openApplication();
    await app.deploy(fileOf('1'));
    scale(app, 0);
    for (const prune of [false, true]) await app.deploy(fileOf('2', 2, 'front'), { prune });
    assert.equal(replicasAfterRollback(app), 0);
  });
});
