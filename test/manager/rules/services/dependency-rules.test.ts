import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Dependency, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { assertRefused, openApi, PRESENT_CLUSTER } from '../../api/api-store.ts';
import { node, serviceSpec, task } from '../../api/cluster-samples.ts';

function dependent(name: string, ...items: readonly Dependency[]): ServiceSpec {
  return serviceSpec({ name, dependsOn: { items } });
}

const on = (service: string, condition: string = 'started') => ({ service, condition }) as Dependency;

describe('services that depend on others', () => {
  it('are accepted before the other service exists, with a warning', async () => {
    const { api } = await openApi(...PRESENT_CLUSTER);
    const { service, warnings } = await api.createService(dependent('web', on('db', 'healthy')));
    assert.deepEqual(service.spec.dependsOn, { items: [on('db', 'healthy')] });
    assert.deepEqual(warnings, [
      'there is no service for db:healthy yet; the tasks wait until it is created',
    ]);
  });

  it('get a warning if the other service scales to zero', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    const { service } = await api.createService(serviceSpec({ name: 'db' }));
    const spec = { ...service.spec, autoscale: { minReplicas: 0, maxReplicas: 2 } };
    await store.update(() => [{ kind: 'put', object: { ...service, spec } }]);
    assert.match((await api.createService(dependent('web', on('db')))).warnings.join(), /db scales to zero/);
  });

  it('are refused with circular dependencies, which the error lists', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    await api.createService(dependent('web', on('api')));
    await api.createService(dependent('api', on('db')));
    const create = () => api.createService(dependent('db', on('web')));
    await assertRefused(
      store,
      create,
      'INVALID_ARGUMENT',
      /"db" has a circular dependency: db → web → api → db/,
    );
  });

  it('are refused with unknown conditions, duplicates or invalid names', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    for (const [items, reason] of [
      [[on('db', 'happy')], /condition of "db"/],
      [[on('db'), on('DB', 'healthy')], /duplicate dependency on "DB"/],
      [[on('no name')], /no name/],
    ] as const) {
      const create = () => api.createService(dependent('web', ...items));
      await assertRefused(store, create, 'INVALID_ARGUMENT', reason);
    }
  });

  it('are refused while a manager does not support dependencies', async () => {
    const manager = {
      raftId: 2,
      address: '',
      leader: false,
      reachability: 'reachable',
      raftAddress: '',
    } as const;
    const { api, store } = await openApi(...PRESENT_CLUSTER, {
      ...node('old', { spec: { role: 'manager' } }),
      manager,
    });
    const create = () => api.createService(dependent('web', on('db')));
    await assertRefused(store, create, 'FAILED_PRECONDITION', /manager "old" runs an earlier version/);
  });

  it('have tasks that show what they wait for', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    const { service } = await api.createService(dependent('web', on('db')));
    const held = { ...task('t1', service.id, 'READY', { desiredState: 'READY' }), spec: service.spec.task };
    await store.update(() => [{ kind: 'put', object: held }]);
    const filter = { serviceReferences: ['web'], nodeReferences: [], desiredRunning: false };
    const reason = 'waits until db has started: the service does not exist yet';
    assert.equal((await api.listTasks(filter)).tasks[0]?.status.error, reason);
    assert.equal((await api.getTask({ reference: 't1' })).status.error, reason);
  });
});
