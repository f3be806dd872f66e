import assert from 'node:assert/strict';
import { it } from 'node:test';
import { decideDeploys } from '../../../../manager/orchestrator/deploys.ts';
import { openApplication } from './application.ts';

for (const [what, lag, expected] of [
  ['stays behind', Number.POSITIVE_INFINITY, 'failed'],
  ['only lacks the latest write', 1, 'succeeded'],
] as const) {
  it(`a deploy ends although nodes keep changing, if one ${what}`, async () => {
    const app = openApplication();
    const { id, endedAtMs: _, ...deploy } = await app.deploy({ services: { web: { image: 'web:1' } } });
    app.store(() => ({ changes: [{ kind: 'put', object: { ...deploy, id, state: 'running' } }], result: 0 }));
    const at = (index: number) => ({
      behind: index > app.view.index - lag ? ['n2'] : [],
      absent: [],
      refusals: [],
      unserved: [],
    });
    for (let round = 0; round < 8; round++) {
      app.moveClock(20_000);
      app.store(({ nodes }) => ({
        changes: [...nodes.values()].map((object) => ({ kind: 'put', object })),
        result: 0,
      }));
      app.store((view, context) => ({ ...decideDeploys(view, { ...context, applied: { at } }), result: 0 }));
    }
    assert.equal(app.view.deploys.get(id)?.state, expected);
  });
}
