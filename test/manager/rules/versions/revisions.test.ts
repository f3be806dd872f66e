import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceSpec, StoreObject } from '../../../../lib/domain/objects.ts';
import type { ControlApi } from '../../../../manager/api/control-api.ts';
import { MAX_REVISIONS } from '../../../../manager/rules/versions/service-revisions.ts';
import type { ReplicatedStore } from '../../../../manager/store/memory-store.ts';
import { LOG_FORMAT } from '../../../../proto/log-format.ts';
import { assertRefused, CLUSTER, openApi } from '../../api/api-store.ts';
import { NOW_MS, node, service, serviceSpec, task, taskSpec } from '../../api/cluster-samples.ts';

const upgraded = (logFormat = LOG_FORMAT) =>
  node('m1', { spec: { role: 'manager' }, description: { logFormat } });

/** Returns an API whose cluster has a manager that supports revisions. */
const openUpgraded = (...objects: readonly StoreObject[]) => openApi(...CLUSTER, upgraded(), ...objects);

const withArgs = (...args: readonly string[]): ServiceSpec => {
  const spec = taskSpec();
  return serviceSpec({ task: { ...spec, container: { ...spec.container, args } } });
};

const change = (api: ControlApi, spec: ServiceSpec, author = 'm1') =>
  api.updateService({ reference: 'web', version: 0, spec, rollback: false }, undefined, author);

/** Returns arguments that are hard to compress and have almost the maximum size. */
function noise(seed: number): readonly string[] {
  let state = seed;
  const letters = Array.from({ length: 160_000 }, () => {
    state = (state * 48_271) % 0x7fffffff;
    return String.fromCharCode(35 + (state % 57));
  });
  return [letters.slice(0, 80_000).join(''), letters.slice(80_000).join('')];
}

/** Returns an API with a service with this number of revisions, with the arguments v1, v2, … */
async function openWith(count: number) {
  const opened = await openUpgraded();
  await opened.api.createService(withArgs('v1'), { author: 'm1' });
  for (let number = 2; number <= count; number++) await change(opened.api, withArgs(`v${number}`));
  return opened;
}

async function summaryOf(api: ControlApi): Promise<readonly string[]> {
  const { revisions } = await api.listRevisions({ reference: 'web' });
  return revisions.map(({ number, outcome, author, current }) =>
    [number, outcome, author, ...(current ? ['current'] : [])].join(' '),
  );
}

const currentArgs = async (api: ControlApi) =>
  (await api.getService({ reference: 'web' })).spec.task.container.args;

/** Reports a task of the current specification in the given state. */
async function report(store: ReplicatedStore, state: 'RUNNING' | 'FAILED'): Promise<void> {
  const [web] = store.view().services.values();
  assert.ok(web !== undefined);
  const runningSinceMs = state === 'RUNNING' ? { runningSinceMs: NOW_MS - 60_000 } : {};
  const { specVersion } = web;
  await store.update(() => [
    { kind: 'put', object: task(`t${specVersion}`, web.id, state, { specVersion, ...runningSinceMs }) },
  ]);
}

describe('the revisions of a service', () => {
  it('show author, time and outcome', async () => {
    const { api, store } = await openWith(1);
    assert.deepEqual(await summaryOf(api), ['1 pending m1 current']);
    await report(store, 'RUNNING');
    await change(api, withArgs('v2'), 'm2');
    await report(store, 'FAILED');
    await change(api, withArgs('v3'), 'm3');
    await change(api, withArgs('v4'));
    assert.deepEqual(await summaryOf(api), [
      '1 ran m1',
      '2 failed m2',
      '3 untried m3',
      '4 pending m1 current',
    ]);
    const { revisions } = await api.listRevisions({ reference: 'web' });
    assert.ok(revisions.every(({ askedAtMs, spec }) => askedAtMs === NOW_MS && spec === undefined));
  });

  it('are limited to the last ones, keep their numbers, and are written in the transaction of the update', async () => {
    const { api, store } = await openWith(MAX_REVISIONS + 3);
    const entries: number[] = [];
    store.watch((changes) => entries.push(changes.length));
    await change(api, withArgs('last'));
    // The service, its new revision, the removal of the oldest one, and the deploy.
    assert.deepEqual(entries, [4]);
    const { revisions } = await api.listRevisions({ reference: 'web' });
    assert.deepEqual(
      revisions.map(({ number }) => number),
      Array.from({ length: MAX_REVISIONS }, (_, place) => place + 5),
    );
    const { spec } = await api.getRevision({ reference: 'web', number: 7 });
    assert.deepEqual(spec?.task.container.args, ['v7']);
  });

  it('are not created by an update that changes nothing', async () => {
    const { api, store } = await openWith(2);
    await change(api, (await api.getService({ reference: 'web' })).spec);
    assert.equal(store.view().revisions.size, 2);
  });

  it('contain no registry login, and are not part of the list of services', async () => {
    const { api, store } = await openUpgraded();
    const registryLogin = { server: 'docker.io', username: 'u', password: 'hidden-word', identityToken: '' };
    await api.createService(withArgs('v1'), { registryLogin });
    await api.updateService({
      ...{ reference: 'web', version: 0, spec: withArgs('v2'), rollback: false },
      registryLogin,
    });
    assert.equal(store.view().revisions.size, 2);
    const { revisions } = await api.listRevisions({ reference: 'web' });
    const each = await Promise.all(
      revisions.map(({ number }) => api.getRevision({ reference: 'web', number })),
    );
    assert.doesNotMatch(JSON.stringify([...store.view().revisions.values(), ...each]), /hidden-word/);
    assert.doesNotMatch(JSON.stringify(await api.listServices()), /packedSpec/);
  });

  it('fit into one log entry with the update, even with the largest specifications', async () => {
    const { api, store } = await openUpgraded(service('web', withArgs(...noise(1))));
    await change(api, withArgs(...noise(2)));
    assert.equal(store.view().revisions.size, 2);
  });
});

describe('a rollback to a revision', () => {
  it('creates another revision with the same specification', async () => {
    const { api } = await openWith(3);
    const { service: back } = await api.rollBackService({ reference: 'web', version: 0, number: 1 }, 'm2');
    assert.equal(back.updateStatus?.state, 'rollback_started');
    assert.deepEqual(await currentArgs(api), ['v1']);
    assert.deepEqual((await summaryOf(api)).slice(-2), ['3 untried m1', '4 pending m2 current']);
  });

  it('does not change to which specification a plain rollback returns', async () => {
    const { api, store } = await openWith(1);
    await report(store, 'RUNNING');
    await change(api, withArgs('v2'));
    await change(api, withArgs('v3'));
    await api.rollBackService({ reference: 'web', version: 0, number: 2 }, 'm1');
    await api.updateService({ reference: 'web', version: 0, rollback: true });
    assert.deepEqual(await currentArgs(api), ['v1']);
  });

  it('from a failed specification lets a plain rollback return to the one that ran before', async () => {
    const { api, store } = await openWith(1);
    await report(store, 'RUNNING');
    await change(api, withArgs('v2'));
    const [web] = store.view().services.values();
    assert.ok(web !== undefined);
    const { unproven: _ran, ...proven } = web;
    await store.update(() => [{ kind: 'put', object: proven }]);
    await change(api, withArgs('v3'));
    await report(store, 'FAILED');
    await api.rollBackService({ reference: 'web', version: 0, number: 1 }, 'm1');
    await api.updateService({ reference: 'web', version: 0, rollback: true });
    assert.deepEqual(await currentArgs(api), ['v2']);
  });

  const refused: [string, number, 'NOT_FOUND' | 'FAILED_PRECONDITION', RegExp][] = [
    ['that does not exist', 9, 'NOT_FOUND', /no revision 9: 1 to 3 exist/],
    ['that is the current one', 3, 'FAILED_PRECONDITION', /already matches revision 3/],
  ];
  for (const [title, number, code, reason] of refused) {
    it(`${title} is refused`, async () => {
      const { api, store } = await openWith(3);
      const rollBack = () => api.rollBackService({ reference: 'web', version: 0, number }, 'm1');
      await assertRefused(store, rollBack, code, reason);
    });
  }
});

describe('a service of an earlier version of Skep', () => {
  const old = service('web', withArgs('v2'), { specVersion: 2, previousSpec: withArgs('v1') });

  it('shows its specification as the first revision, which the next update stores', async () => {
    const { api, store } = await openUpgraded(old);
    assert.deepEqual(await summaryOf(api), ['1 ran  current']);
    assert.equal(store.view().revisions.size, 0);
    await change(api, withArgs('v3'));
    assert.deepEqual(await summaryOf(api), ['1 ran ', '2 pending m1 current']);
    const { askedAtMs, spec } = await api.getRevision({ reference: 'web', number: 1 });
    assert.deepEqual([askedAtMs, spec?.task.container.args], [0, ['v2']]);
  });

  it('can be updated while a manager runs that version, but requests for revisions are refused', async () => {
    const { api, store } = await openApi(...CLUSTER, old);
    await change(api, withArgs('v3'));
    assert.deepEqual([await currentArgs(api), store.view().revisions.size], [['v3'], 0]);
    const reason = /manager "m1" runs an earlier version of Skep without support for service revisions/;
    await assertRefused(store, () => api.listRevisions({ reference: 'web' }), 'FAILED_PRECONDITION', reason);
    const rollBack = () => api.rollBackService({ reference: 'web', version: 0, number: 1 }, 'm1');
    await assertRefused(store, rollBack, 'FAILED_PRECONDITION', reason);
    await store.update(() => [{ kind: 'put', object: upgraded() }]);
    await change(api, withArgs('v4'));
    assert.deepEqual((await summaryOf(api)).length, 2);
  });
});

it('a rollback warns if no node has the volume of the earlier version', async () => {
  const mounting = (source: string): ServiceSpec => {
    const spec = taskSpec();
    const mounts = [{ kind: 'volume', source, target: '/data', readOnly: false }] as const;
    return serviceSpec({
      mode: { kind: 'global' },
      task: { ...spec, container: { ...spec.container, mounts } },
    });
  };
  const warningsWith = async (volumes: readonly string[]) => {
    const { api } = await openUpgraded(node('w9', { description: { volumes } }));
    await api.createService(mounting('old'));
    await change(api, mounting('new'));
    return (await api.rollBackService({ reference: 'web', number: 1, version: 0 }, 'm1')).warnings.join();
  };
  assert.match(await warningsWith(['new']), /no node has its earlier volume old/);
  assert.doesNotMatch(await warningsWith(['old', 'new']), /earlier volume/);
});
