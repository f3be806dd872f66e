import assert from 'node:assert/strict';
import { it } from 'node:test';
import { webProblemLines } from '../../../cli/format/task-list.ts';
import { node, task } from '../../manager/api/cluster-samples.ts';

it('the problems of web servers are shown once for each listed service, with their nodes', () => {
  const webProblems = { items: ['web', 'other'].map((serviceId) => ({ serviceId, reason: 'refused' })) };
  const nodes = ['a', 'b'].map((id) => node(id, { description: { hostname: id, webProblems } }));
  const tasks = [{ ...task('t1', 'web', 'RUNNING'), serviceName: 'shop_web' }];
  assert.deepEqual(webProblemLines([...nodes, node('c')], tasks), ['Warning: shop_web: refused (on a, b)']);
});
