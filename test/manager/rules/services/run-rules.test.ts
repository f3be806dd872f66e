import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { assertRefused, openApi, PRESENT_CLUSTER } from '../../api/api-store.ts';
import { serviceSpec } from '../../api/cluster-samples.ts';

const NIGHTLY = serviceSpec({
  name: 'backup',
  mode: { kind: 'replicated-job', replicas: 1 },
  schedule: { cron: '0 3 * * *' },
});
const reference = 'backup';

describe('a manual run of a scheduled job', () => {
  it('is refused while another run is in progress, unless runs may overlap', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    await api.createService(NIGHTLY);
    await api.runService({ reference });
    await assertRefused(
      store,
      () => api.runService({ reference }),
      'FAILED_PRECONDITION',
      /has been running for/,
    );
    const { version } = await api.getService({ reference });
    const spec = { ...NIGHTLY, schedule: { cron: '0 3 * * *', overlap: 'allow' } } as const;
    await api.updateService({ reference, version, spec, rollback: false });
    const { runs, specVersion } = await api.runService({ reference });
    assert.deepEqual(
      runs?.items.map((run) => [run.state, run.manual, run.specVersion]),
      [
        ['running', true, specVersion - 1],
        ['running', true, specVersion],
      ],
    );
    assert.equal(new Set(runs?.items.map(({ plannedAtMs }) => plannedAtMs)).size, 2);
  });

  it('is refused for a service without a schedule', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    await api.createService(serviceSpec({ name: 'web' }));
    const run = () => api.runService({ reference: 'web' });
    await assertRefused(store, run, 'FAILED_PRECONDITION', /"web" has no schedule/);
  });
});

describe('a suspended schedule', () => {
  it('remains suspended after an update, until it is resumed', async () => {
    const { api } = await openApi(...PRESENT_CLUSTER);
    await api.createService(NIGHTLY);
    const { version } = await api.suspendService({ reference, suspended: true });
    const spec = { ...NIGHTLY, labels: { changed: 'yes' } };
    const { service } = await api.updateService({ reference, version, spec, rollback: false });
    assert.deepEqual([service.runs?.suspended, service.runs?.nextAtMs], [true, undefined]);
    const { runs } = await api.suspendService({ reference, suspended: false });
    assert.deepEqual([runs?.suspended, typeof runs?.nextAtMs], [undefined, 'number']);
  });
});

describe('a service whose command before the deployment failed', () => {
  const spec = serviceSpec({ name: 'shop', deployCommands: { before: { command: ['migrate'] } } });

  async function openFailed() {
    const opened = await openApi(...PRESENT_CLUSTER);
    const { service } = await opened.api.createService(spec);
    assert.equal(service.deployment?.phase, 'before');
    const updateStatus = { state: 'paused', startedAtMs: 1, message: 'update paused' } as const;
    const failed = { ...service, updateStatus, deployment: { phase: 'failed' } } as const;
    await opened.store.update(() => [{ kind: 'put', object: failed }]);
    const { version } = await opened.api.getService({ reference: 'shop' });
    return { ...opened, version };
  }

  it('runs the command again if the same specification or another command is deployed', async () => {
    const other = { ...spec, deployCommands: { before: { command: ['migrate', '--all'] } } };
    for (const next of [spec, other]) {
      const { api, version } = await openFailed();
      const { service } = await api.updateService({
        reference: 'shop',
        version,
        spec: next,
        rollback: false,
      });
      assert.deepEqual([service.deployment?.phase, service.updateStatus], ['before', undefined]);
    }
  });

  it('does not run the command again if only labels change', async () => {
    const { api, version } = await openFailed();
    const labelled = { ...spec, labels: { changed: 'yes' } };
    const { service } = await api.updateService({
      reference: 'shop',
      version,
      spec: labelled,
      rollback: false,
    });
    assert.deepEqual([service.deployment?.phase, service.updateStatus?.state], ['failed', 'paused']);
  });

  it('refuses a rollback to the version whose command failed', async () => {
    const { api, version } = await openFailed();
    const image = { ...spec.task, container: { ...spec.task.container, image: 'shop:2' } };
    const { service } = await api.updateService({
      ...{ reference: 'shop', version, rollback: false },
      spec: { ...spec, task: image },
    });
    const back = api.updateService({ reference: 'shop', version: service.version, rollback: true });
    await assert.rejects(back, /previous version, which failed/);
  });
});
