import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Service } from '../../../lib/domain/objects.ts';
import { loginOfTask } from '../../../manager/images/task-login.ts';
import { dueLookups, TRACKING_PERIOD_MS } from '../../../manager/images/tracking.ts';
import { decideUpdate } from '../../../manager/orchestrator/rollout/update.ts';
import { type RegistryAnswer, trackImageRule } from '../../../manager/rules/images/image-pinning.ts';
import { CLUSTER, openApi } from '../api/api-store.ts';
import { NOW_MS, service, task, taskSpec } from '../api/cluster-samples.ts';

const A = `sha256:${'a'.repeat(64)}`;
const B = `sha256:${'b'.repeat(64)}`;
const LOGIN = { server: 'docker.io', username: 'bee', password: 'secret', identityToken: '' };
const LATE_MS = NOW_MS + 2 * TRACKING_PERIOD_MS;

const spec = (image: string, imagePolicy: 'track' | 'always' | null = 'track') => ({
  task: taskSpec({
    container: { ...taskSpec().container, image, ...(imagePolicy === null ? {} : { imagePolicy }) },
  }),
});
const tracked = (id: string, changes: Partial<Service> = {}, image = `web:1@${A}`): Service =>
  service(id, spec(image), { createdAtMs: NOW_MS, ...changes });
const answer = (digest: string): RegistryAnswer => ({ kind: 'digest', reference: 'web:1', digest });
const UNREACHABLE: RegistryAnswer = { kind: 'failed', reference: 'web:1', reason: 'it is away' };

/** Returns the service after the registry has given these answers, one after another. */
async function trackedWith(web: Service, ...answers: readonly RegistryAnswer[]): Promise<Service> {
  const { store } = await openApi(...CLUSTER, web);
  for (const each of answers) {
    await store.update((view) => trackImageRule(view, { nowMs: NOW_MS + 7 }, web.id, each).changes);
  }
  return store.view().services.get(web.id) ?? assert.fail('the service is gone');
}

describe('dueLookups', () => {
  const due = async (nowMs: number, ...services: readonly Service[]) =>
    dueLookups((await openApi(...CLUSTER, ...services)).store.view(), nowMs);

  it('returns the tags of services with policy "track" after each period', async () => {
    const others = [
      service('pinned', spec(`web:2@${A}`, null)),
      service('always', spec('web:3', 'always')),
      tracked('fresh', { imageTracking: { lookedAtMs: LATE_MS - 60_000, digest: A, error: '' } }),
    ];
    const lookups = await due(LATE_MS, tracked('web'), ...others);
    assert.deepEqual(
      lookups.map(({ reference, serviceIds }) => [reference, serviceIds]),
      [['web:1', ['web']]],
    );
    assert.deepEqual(await due(NOW_MS + TRACKING_PERIOD_MS / 2, tracked('web')), []);
  });

  it('combines services with the same login', async () => {
    const services = [tracked('a'), tracked('b'), tracked('c', { registryLogin: LOGIN })];
    const lookups = await due(LATE_MS, ...services);
    assert.deepEqual(lookups.map(({ serviceIds }) => [...serviceIds].sort()).sort(), [['a', 'b'], ['c']]);
    assert.deepEqual(lookups.find(({ serviceIds }) => serviceIds.includes('c'))?.login, LOGIN);
  });

  it('distributes the lookups of services over the period', async () => {
    const services = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'].map((id) => tracked(`service-${id}`));
    const view = (await openApi(...CLUSTER, ...services)).store.view();
    const [lookup] = dueLookups(view, NOW_MS + TRACKING_PERIOD_MS);
    const count = lookup?.serviceIds.length ?? 0;
    assert.ok(count > 0 && count < services.length, `${count} of ${services.length}`);
  });
});

describe('a service that tracks its tag', () => {
  it('is updated to a new digest, and the update contains the reason', async () => {
    const next = await trackedWith(tracked('web'), answer(B));
    assert.equal(next.spec.task.container.image, `web:1@${B}`);
    assert.equal(next.specVersion, 2);
    assert.equal(next.previousSpec?.task.container.image, `web:1@${A}`);
    assert.equal(next.updateStatus?.state, 'updating');
    assert.match(next.updateStatus?.message ?? '', /^web:1 refers to a new image in its registry$/);
    assert.deepEqual(next.imageTracking, { lookedAtMs: NOW_MS + 7, digest: B, error: '' });
  });

  it('gets a new digest with a canary update, if it has that policy', async () => {
    const release = { kind: 'canary', steps: [10], promote: 'manual' } as const;
    const web = service('web', { ...spec(`web:1@${A}`), release });
    const running = task('t1', 'web', 'RUNNING', { spec: web.spec.task, desiredState: 'RUNNING' });
    const { store } = await openApi(...CLUSTER, await trackedWith(web, answer(B)), running);
    await store.update((view) => decideUpdate(view, { nowMs: NOW_MS, newId: () => 'new' }).changes);
    assert.equal(store.view().services.get('web')?.release?.state, 'starting');
  });

  it('is not updated while the digest is the same', async () => {
    const next = await trackedWith(tracked('web'), answer(A), answer(A));
    assert.equal(next.specVersion, 1);
    assert.equal(next.updateStatus, undefined);
    assert.equal(next.imageTracking?.digest, A);
  });

  it('only stores the error if the registry does not respond', async () => {
    const known = await trackedWith(tracked('web'), answer(B));
    const next = await trackedWith(known, UNREACHABLE);
    assert.deepEqual(next.spec, known.spec);
    assert.equal(next.specVersion, known.specVersion);
    assert.deepEqual(next.imageTracking, { lookedAtMs: NOW_MS + 7, digest: B, error: 'it is away' });
    assert.equal((await trackedWith(next, answer(B))).imageTracking?.error, '');
  });

  it('is not updated to the image that was rolled back, until the tag has another one', async () => {
    const { api, store } = await openApi(...CLUSTER, await trackedWith(tracked('web'), answer(B)));
    await api.updateService({ reference: 'web', version: 0, rollback: true });
    const back = store.view().services.get('web') ?? assert.fail();
    assert.equal(back.spec.task.container.image, `web:1@${A}`);
    assert.equal((await trackedWith(back, answer(B))).spec.task.container.image, `web:1@${A}`);
    const C = `sha256:${'c'.repeat(64)}`;
    assert.equal((await trackedWith(back, answer(B), answer(C))).spec.task.container.image, `web:1@${C}`);
  });

  it('loses the tracking state when the user changes its image', async () => {
    const { api, store } = await openApi(...CLUSTER, await trackedWith(tracked('web'), answer(B)));
    const { spec: now } = await api.getService({ reference: 'web' });
    const container = { ...now.task.container, image: `web:2@${A}` };
    await api.updateService({
      reference: 'web',
      version: 0,
      spec: { ...now, task: { ...now.task, container } },
      rollback: false,
    });
    assert.equal(store.view().services.get('web')?.imageTracking, undefined);
  });

  it('ignores a response for a tag that it no longer tracks', async () => {
    for (const other of [tracked('web', {}, `web:2@${A}`), service('web', spec(`web:1@${A}`, null))]) {
      const { store } = await openApi(...CLUSTER, other);
      assert.deepEqual(trackImageRule(store.view(), { nowMs: NOW_MS }, 'web', answer(B)).changes, []);
    }
    const { store } = await openApi(...CLUSTER);
    assert.deepEqual(trackImageRule(store.view(), { nowMs: NOW_MS }, 'gone', answer(B)).changes, []);
  });
});

describe('the registry login for a task', () => {
  const objects = [
    service('web', {}, { registryLogin: LOGIN }),
    service('open'),
    task('t1', 'web', 'PREPARING', { nodeId: 'w1' }),
    task('t2', 'web', 'FAILED', { nodeId: 'w1' }),
    task('t3', 'open', 'PREPARING', { nodeId: 'w1' }),
  ];

  it('is only sent to the node that runs the task', async () => {
    const view = (await openApi(...CLUSTER, ...objects)).store.view();
    assert.deepEqual(loginOfTask(view, 'w1', 't1'), LOGIN);
    assert.equal(loginOfTask(view, 'w1', 't3'), null);
    for (const [nodeId, taskId] of [
      ['w2', 't1'],
      ['m1', 't1'],
      ['w1', 't2'],
      ['w1', 'nope'],
    ] as const) {
      assert.throws(() => loginOfTask(view, nodeId, taskId), { code: 'PERMISSION_DENIED' });
    }
  });
});
