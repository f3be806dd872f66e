import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { StoreObject } from '../../../lib/domain/objects.ts';
import { applyChanges } from '../../../manager/store/core/memory-state.ts';
import { plainView } from '../../../manager/store/core/plain-view.ts';
import { modelStore } from '../orchestrator/model-store.ts';
import { cluster, node, service, task } from '../orchestrator/objects.ts';

const web = service();

describe('the plain view of a state', () => {
  const changes: readonly [string, StoreObject][] = [
    ['task', task('w1', web, { state: 'FAILED' })],
    ['service', { ...web, spec: { ...web.spec, priority: 1 } }],
    ['node', node('n1', { availability: 'drain' })],
    ['cluster', cluster(3)],
  ];
  for (const [kind, object] of changes) {
    it(`is replaced after a change of a ${kind}, because other code caches results for it`, () => {
      const { view, state } = modelStore([web, node('n1'), task('w1', web), cluster(5)]);
      const before = plainView(view);
      assert.equal(plainView(view), before);
      applyChanges(state, { changes: [{ kind: 'put', object }], proposedAtMs: 0 }, 1);
      assert.notEqual(plainView(view).journal, before.journal);
    });
  }
});
