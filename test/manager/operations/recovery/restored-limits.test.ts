import assert from 'node:assert/strict';
import { it } from 'node:test';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { task } from '../../api/cluster-samples.ts';
import { createControlPlane } from '../../control-plane.ts';
import { after, app, ONE_NEW, oldWith, plan } from './old-swarm.ts';

it('a restore brings back the replicas that ran before the limits of their stack, and no others', () => {
  const limits = { tasks: 1, defaultMemoryBytes: 2 ** 23 };
  const items = [{ name: 'shop', limits, formerNeed: { tasks: 3, memoryBytes: 0, nanoCpus: 0 } }];
  const db = app('db', [], { labels: { [STACK_LABEL]: 'shop' }, mode: { kind: 'replicated', replicas: 3 } });
  const running = [1, 2].map((slot) =>
    task(`t${slot}`, 'db', 'RUNNING', { slot, nodeId: 'a', spec: db.spec.task }),
  );
  const plane = createControlPlane(
    after(ONE_NEW, plan(oldWith({ limitedStacks: { items } }, db, ...running), ONE_NEW)),
  );
  plane.settle();
  assert.deepEqual(
    plane.view.tasksOfService('db').map(({ admission }) => admission?.defaults),
    [{}, {}, undefined],
  );
});
