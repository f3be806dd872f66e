import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Release, Service, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { checkedChanges } from '../../../../manager/rules/check/check-write.ts';
import { removeFileRule } from '../../../../manager/rules/files/file-rules.ts';
import { findNetwork } from '../../../../manager/rules/find.ts';
import { removeNetworkRule } from '../../../../manager/rules/networks/network-rules.ts';
import { assertRefused, openApi, PRESENT_CLUSTER } from '../../api/api-store.ts';
import { service, serviceSpec } from '../../api/cluster-samples.ts';

const POLICY = { kind: 'canary', steps: [10, 50] } as const;

function spec(image: string): ServiceSpec {
  const blank = serviceSpec({ name: 'web', release: POLICY, mode: { kind: 'replicated', replicas: 4 } });
  const { container } = blank.task;
  return {
    ...blank,
    update: { ...blank.update, order: 'start-first' },
    task: { ...blank.task, container: { ...container, image } },
  };
}

/** Returns an API with a service in the first step of a canary release. */
async function openReleasing(release: Partial<Release> = {}) {
  const state = { state: 'watching', sinceMs: 0, startedAtMs: 0, newVersion: 2, step: 0, share: 10 } as const;
  const web: Service = {
    ...service('web', spec('web:2')),
    ...{ specVersion: 2, previousSpec: spec('web:1'), unproven: 'spec' },
    release: { ...state, policy: POLICY, ...release },
  };
  const opened = await openApi(...PRESENT_CLUSTER, web);
  return { ...opened, read: () => opened.store.view().services.get('web') ?? assert.fail() };
}

describe('a canary release', () => {
  it('continues with the next step or, with "full", the last one', async () => {
    for (const [full, step] of [
      [false, 1],
      [true, 2],
    ] as const) {
      const { api, read } = await openReleasing();
      await api.promoteService({ reference: 'web', full });
      const { state, step: reached, share } = read().release ?? assert.fail();
      assert.deepEqual([state, reached, share], ['starting', step, 10]);
    }
  });

  it('cannot be promoted before its new tasks are ready', async () => {
    const { api, store } = await openReleasing({ state: 'starting' });
    const promote = () => api.promoteService({ reference: 'web', full: false });
    await assertRefused(store, promote, 'FAILED_PRECONDITION', /tasks of the new version are not ready yet/);
  });

  it('can be stopped by an abort or a rollback, which return to the old version', async () => {
    for (const how of ['abort', 'rollback'] as const) {
      const { api, read } = await openReleasing();
      if (how === 'abort') await api.abortService('web', 'ann');
      else await api.updateService({ reference: 'web', version: 0, rollback: true });
      const { release, updateStatus, spec: current, previousSpec } = read();
      assert.deepEqual(
        [release?.state, release?.share, release?.failure],
        ['withdrawing', 0, { cause: 'aborted' }],
      );
      assert.equal(updateStatus?.state, 'rollback_started');
      assert.equal(current.task.container.image, 'web:1');
      assert.equal(previousSpec?.task.container.image, 'web:2');
    }
  });

  it('keeps the secrets and networks of the old version in use until it has ended', async () => {
    for (const state of ['keeping', 'promoted'] as const) {
      const { api, store, read } = await openReleasing({ state, share: 100 });
      const { id } = await api.createFile({
        kind: 'secret',
        spec: { name: 'old', labels: {} },
        data: Buffer.from('x'),
      });
      const old = spec('web:1');
      const secrets = { items: [{ id, name: 'old', target: 'old', uid: '0', gid: '0', mode: 0o444 }] };
      const networks = [{ target: findNetwork(store.view(), 'net').id, aliases: [] }];
      const { unproven: _, ...proven } = read();
      const object: Service = {
        ...(state === 'promoted' ? proven : read()),
        previousSpec: {
          ...old,
          task: { ...old.task, networks, container: { ...old.task.container, secrets } },
        },
        updateStatus: { state: 'completed', startedAtMs: 0, message: 'update completed' },
      };
      await store.update(() => [{ kind: 'put', object }]);
      for (const remove of [
        () => removeFileRule(store.view(), { kind: 'secret', reference: 'old' }),
        () => checkedChanges(store.view(), removeNetworkRule(store.view(), 'net').changes),
      ]) {
        if (state === 'keeping') assert.throws(remove, /in use by service "?web/);
        else assert.doesNotThrow(remove);
      }
    }
  });

  it('cannot be aborted when it has ended or is ending', async () => {
    for (const state of ['promoted', 'finishing'] as const) {
      const { api, store } = await openReleasing({ state });
      const abort = () => api.abortService('web', 'ann');
      await assertRefused(store, abort, 'FAILED_PRECONDITION', /no canary|its update is ending/);
    }
  });
});
