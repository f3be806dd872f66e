import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceSpec, TaskSpec } from '../../../../lib/domain/objects.ts';
import { assertRefused, CLUSTER, openApi } from '../../api/api-store.ts';
import { service, serviceSpec, taskSpec } from '../../api/cluster-samples.ts';

const withTask = (changes: Partial<TaskSpec>) => serviceSpec({ task: taskSpec(changes) });
const withEnv = (...env: readonly string[]) => withTask({ container: { ...taskSpec().container, env } });

describe('templates in the specification of a service', () => {
  const BAD = '{{.Nothing}}';
  const container = taskSpec().container;
  const mounts = [{ kind: 'volume', source: `db-${BAD}`, target: '/db', readOnly: false }] as const;
  const places: readonly (readonly [string, Partial<TaskSpec>, RegExp])[] = [
    [
      'its environment',
      { container: { ...container, env: [`A=${BAD}`] } },
      /env A: invalid template \{\{\.Nothing\}\} in "A=\{\{\.Nothing\}\}": unknown/,
    ],
    [
      'its host name',
      { container: { ...container, hostname: `h${BAD}` } },
      /hostname: invalid template \{\{\.Nothing\}\} in "h\{\{\.Nothing\}\}": unknown/,
    ],
    [
      'a mount',
      { container: { ...container, mounts } },
      /the source of the mount at \/db: invalid template \{\{\.Nothing\}\} in/,
    ],
  ];
  for (const [what, task, reason] of places) {
    it(`are refused in ${what} with a list of valid fields if a field is unknown`, async () => {
      const { api, store } = await openApi(...CLUSTER, service('web'));
      const create = () => api.createService({ ...withTask(task), name: 'new' });
      const { help } = await assertRefused(store, create, 'INVALID_ARGUMENT', reason);
      assert.match(help, /available are \.Service\.ID, \.Service\.Name, \.Node\.ID, \.Node\.Hostname/);
      const update = () =>
        api.updateService({ reference: 'web', version: 0, rollback: false, spec: withTask(task) });
      await assertRefused(store, update, 'INVALID_ARGUMENT', reason);
    });
  }

  it('can use labels of the service', async () => {
    const { api } = await openApi(...CLUSTER);
    const spec = { ...withEnv('A={{index .Service.Labels "team"}}'), labels: { team: 'bees' } };
    await api.createService(spec);
  });

  it('that an earlier version stored must be corrected in the next update, and the error explains how', async () => {
    const old = service('web', withEnv(`A=${BAD}`, 'B={{'));
    const { api, store } = await openApi(...CLUSTER, old);
    const update = (spec: ServiceSpec) =>
      api.updateService({ reference: 'web', version: 0, rollback: false, spec });
    const scaled: ServiceSpec = { ...old.spec, mode: { kind: 'replicated', replicas: 7 } };
    const { help } = await assertRefused(
      store,
      () => update(scaled),
      'INVALID_ARGUMENT',
      /\{\{\.Nothing\}\}/,
    );
    assert.match(help, /correct it with --env-add A=… in this update; available are/);
    await update({ ...withEnv('A={{.Task.ID}}', 'B={{"{{"}}'), mode: scaled.mode });
    await api.removeService({ reference: 'web' });
  });
});

describe('the name of a service', () => {
  const named = (name: string, ...aliases: readonly string[]) => ({
    ...withTask({ networks: [{ target: 'net', aliases }] }),
    name,
  });

  it('is unique regardless of case, and references ignore case', async () => {
    const { api, store } = await openApi(...CLUSTER, service('stored', { name: 'Shop' }));
    const reason = /a service named "Shop" already exists/;
    await assertRefused(store, () => api.createService(named('shop')), 'ALREADY_EXISTS', reason);
    for (const name of ['Shop', 'shop', 'SHOP'])
      assert.equal((await api.getService({ reference: name })).id, 'stored');
  });

  it('can differ from another name only in case if an earlier version stored both', async () => {
    const twins = [service('id1', { name: 'Shop' }), service('id2', { name: 'shop' })];
    const { api, store } = await openApi(...CLUSTER, ...twins);
    await assertRefused(
      store,
      () => api.getService({ reference: 'SHOP' }),
      'INVALID_ARGUMENT',
      /ambiguous: 2 services/,
    );
    for (const [name, id] of [
      ['Shop', 'id1'],
      ['shop', 'id2'],
    ] as const) {
      const { spec, version } = await api.getService({ reference: name });
      const request = { reference: name, version, rollback: false, spec: { ...spec, labels: { a: id } } };
      assert.equal((await api.updateService(request)).service.id, id);
      assert.equal((await api.updateService({ reference: name, version: 0, rollback: true })).service.id, id);
    }
    await api.removeService({ reference: 'Shop' });
    assert.equal((await api.getService({ reference: 'Shop' })).id, 'id2');
    await api.removeService({ reference: 'shop' });
    assert.deepEqual((await api.listServices()).services, []);
  });

  it('overrides an equal alias of another service in the same network, with a warning', async () => {
    const { api } = await openApi(...CLUSTER);
    await api.createService(named('db', 'Store'));
    const { warnings } = await api.createService(named('store', 'DB'));
    assert.deepEqual(warnings, [
      'the alias "db" of service "store" resolves to the service "db", which is in the same network',
      'the alias "store" of service "db" resolves to the service "store", which is in the same network',
    ]);
    assert.deepEqual((await api.createService({ ...named('other'), task: taskSpec() })).warnings, []);
  });
});
