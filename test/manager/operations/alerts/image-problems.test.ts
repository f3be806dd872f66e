import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Node } from '../../../../lib/domain/objects.ts';
import { MINUTE_MS } from '../../../../lib/text/units.ts';
import { findProblems } from '../../../../manager/operations/alerts/core/problems.ts';
import { type RegistryAnswer, trackImageRule } from '../../../../manager/rules/images/image-pinning.ts';
import { withPlatforms } from '../../../../manager/rules/images/platform-rules.ts';
import { NOW_MS, service, taskSpec } from '../../api/cluster-samples.ts';
import { openWatchedSwarm } from './watched-swarm.ts';

it('lookups that keep failing are a problem, until one succeeds', async () => {
  const [reference, digest] = ['web:1', `sha256:${'a'.repeat(64)}`];
  const container = {
    ...taskSpec().container,
    image: `${reference}@${digest}`,
    imagePolicy: 'track',
  } as const;
  const { store } = await openWatchedSwarm(service('web', { task: taskSpec({ container }) }));
  async function problemsAfter(minutes: number, answer: RegistryAnswer): Promise<readonly string[]> {
    const nowMs = NOW_MS + minutes * MINUTE_MS;
    await store.update((view) => trackImageRule(view, { nowMs }, 'web', answer).changes);
    return findProblems(store.view(), nowMs).problems.map(({ kind, cause }) => `${kind}: ${cause}`);
  }
  const failed = { kind: 'failed', reference, reason: 'expired' } as const;
  for (const minutes of [5, 30]) assert.deepEqual(await problemsAfter(minutes, failed), []);
  assert.deepEqual(await problemsAfter(35, failed), ['lookup-failed: expired']);
  assert.deepEqual(await problemsAfter(40, { kind: 'digest', reference, digest }), []);
  assert.deepEqual(await problemsAfter(45, failed), []);
});

it('a global service whose sidecar no node can run is a problem, until one has an emulator', async () => {
  const sidecars = {
    items: [{ name: 'side', limits: {}, container: { ...taskSpec().container, image: 'web:2' } }],
  };
  const imagePlatforms = { items: [{ image: 'web:2', platforms: ['linux/s390x'] }] };
  const swarm = await openWatchedSwarm();
  await swarm.put(
    service('web', { mode: { kind: 'global' }, task: taskSpec({ sidecars }) }, { imagePlatforms }),
  );
  await swarm.pass(310);
  assert.match(swarm.problems()[0]?.cause ?? '', /image web:2 is for linux.s390x/);
  const node = swarm.store.view().nodes.get('w1');
  await swarm.put({
    ...node,
    description: { ...node?.description, emulatedPlatforms: { items: ['linux/s390x'] } },
  } as Node);
  await swarm.pass(5);
  assert.deepEqual(
    swarm.store
      .view()
      .tasksOfService('web')
      .map(({ nodeId, status }) => [nodeId, status.state]),
    [['w1', 'RUNNING']],
  );
});

it('only a task that runs shows that its image suits a platform that it does not declare', async () => {
  const swarm = await openWatchedSwarm(service('web'));
  await swarm.pass(5);
  const view = swarm.store.view();
  const [task] = view.tasksOfService('web');
  assert.ok(task?.runningSinceMs !== undefined);
  const found = new Map([[task.spec.container.image, ['linux/s390x']]]);
  const platformsWith = (state: 'RUNNING' | 'FAILED') => {
    const tasksOfService = () => [{ ...task, status: { ...task.status, state } }];
    return withPlatforms({ ...view, tasksOfService }, service('web'), found).imagePlatforms?.items[0]
      ?.platforms;
  };
  assert.deepEqual(platformsWith('RUNNING'), ['linux/s390x', 'linux/amd64']);
  assert.deepEqual(platformsWith('FAILED'), ['linux/s390x']);
});
