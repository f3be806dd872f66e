import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { serviceStatus } from '../../../../manager/rules/services/service-status.ts';
import { openApi, PRESENT_CLUSTER } from '../../api/api-store.ts';
import { serviceSpec, task } from '../../api/cluster-samples.ts';

describe('the status of a job', () => {
  it('counts a slot once if a task and its replacement have both completed', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    const { service } = await api.createService(
      serviceSpec({ mode: { kind: 'replicated-job', replicas: 2 } }),
    );
    const tasks = [1, 1, 2].map((slot, index) =>
      task(`t${index}`, service.id, 'COMPLETE', { slot, specVersion: 1 }),
    );
    await store.update(() => tasks.map((object) => ({ kind: 'put', object })));
    assert.equal(serviceStatus(store.view(), service).completed, 2);
  });
});
