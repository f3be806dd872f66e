import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Service, ServiceSpec, UpdateState } from '../../../../lib/domain/objects.ts';
import { assertRefused, withService } from '../../api/api-store.ts';
import { port, serviceSpec } from '../../api/cluster-samples.ts';

const publishing = (publishedPort: number, name = 'web') =>
  serviceSpec({ name, endpoint: { mode: 'vip', ports: [port(publishedPort)] } });
const change = (web: Service, spec: Partial<ServiceSpec>, version = 0) => ({
  reference: web.spec.name,
  version,
  spec: { ...web.spec, ...spec },
  rollback: false,
});
const rollback = (reference: string) => ({ reference, version: 0, rollback: true });

describe('a rollback of a service', () => {
  it('exchanges the two specifications, so that a second rollback restores the newer one', async () => {
    const { api, web } = await withService();
    const task = { ...web.spec.task, container: { ...web.spec.task.container, image: 'web:2' } };
    const { service: updated } = await api.updateService(change(web, { task }));
    const { service: back } = await api.updateService(rollback('web'));
    assert.deepEqual(back.spec, web.spec);
    assert.deepEqual(back.previousSpec, updated.spec);
    assert.equal(back.specVersion, 3);
    assert.equal(back.updateStatus?.state, 'rollback_started');
    const { service: forward } = await api.updateService(rollback('web'));
    assert.deepEqual(forward.spec, updated.spec);
  });

  /** Returns the version after these steps: an update to a version, a rollback, or a state of the update. */
  async function after(...steps: readonly (number | 'back' | UpdateState | 'ran')[]): Promise<string> {
    const { api, store, web } = await withService();
    const now = () => store.view().services.get(web.id) ?? web;
    for (const step of steps) {
      if (typeof step === 'number') {
        const task = { ...web.spec.task, container: { ...web.spec.task.container, args: [`v${step}`] } };
        await api.updateService(change(now(), { task }));
      } else if (step === 'back') {
        await api.updateService(rollback('web'));
      } else {
        // The orchestrator stores the state of the update.
        const { unproven, ...rest } = now();
        const updateStatus = { state: step === 'ran' ? 'completed' : step, startedAtMs: 0, message: '' };
        const object = { ...rest, updateStatus, ...(step === 'ran' || !unproven ? {} : { unproven }) };
        await store.update(() => [{ kind: 'put', object: object as Service }]);
      }
    }
    return now().spec.task.container.args.join() || 'v1';
  }

  it('returns to the last version that ran', async () => {
    assert.equal(await after(2, 'paused', 3, 'paused', 'back'), 'v1');
    assert.equal(await after(2, 'paused', 3, 'paused', 4, 'back'), 'v1');
    assert.equal(await after(2, 3, 'back'), 'v1', 'a quick second update');
    assert.equal(await after(2, 'ran', 3, 'paused', 'back'), 'v2');
    assert.equal(await after(2, 'ran', 3, 'paused', 4, 'paused', 'back'), 'v2');
    assert.equal(await after(2, 'paused', 'back', 'rollback_completed', 3, 'paused', 'back'), 'v1');
    assert.equal(await after(2, 'paused', 'back', 'back', 'rollback_paused', 3, 'back'), 'v1');
  });

  it('works for services that were stored without information about which versions ran', async () => {
    const { api, store, web } = await withService();
    const args = (text: string) => ({
      ...web.spec,
      task: { ...web.spec.task, container: { ...web.spec.task.container, args: [text] } },
    });
    const updateStatus = { state: 'paused', startedAtMs: 0, message: '' } as const;
    const stored: Service = { ...web, spec: args('v2'), previousSpec: args('v1'), updateStatus };
    await store.update(() => [{ kind: 'put', object: stored }]);
    const { service: back } = await api.updateService(rollback('web'));
    assert.deepEqual(back.spec, args('v1'));
    await store.update(() => [{ kind: 'put', object: stored }]);
    const current = store.view().services.get(web.id) ?? web;
    await api.updateService(change({ ...current, spec: args('v3') }, {}));
    assert.deepEqual((await api.updateService(rollback('web'))).service.spec, args('v1'));
  });

  it('is refused if a port of the previous version is now in use', async () => {
    const { api, store, web } = await withService();
    const endpoint = { mode: 'vip', ports: [port(8080)] } as const;
    const { service: published } = await api.updateService(change(web, { endpoint }));
    const { unproven: _ran, ...object } = published;
    await store.update(() => [{ kind: 'put', object }]);
    await api.updateService(change(web, {}));
    await api.createService(publishing(8080, 'late'));
    await assertRefused(
      store,
      () => api.updateService(rollback('web')),
      'FAILED_PRECONDITION',
      /service "late"/,
    );
  });
});
