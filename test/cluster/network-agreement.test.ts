import { it } from 'node:test';
import { disagreements } from './network-agreement.ts';
import { awaitUp, bringUp, eventually, requireSkep, skip } from './test-cluster.ts';

it('the kernels of a swarm have the network that its store describes', { skip }, async (test) => {
  const cluster = await bringUp('agreement', { managers: 1, workers: 1 });
  test.after(() => cluster.close());
  const flags = ['--detach', '--name', 'web', '--publish', '8080:8080', '--replicas', '2'];
  await requireSkep(cluster, 'h1', 'service', 'create', ...flags, 'hello-web:1');
  await awaitUp(cluster, 'web', 2);
  await eventually('the kernels match the store', async () =>
    (await disagreements(cluster, 'h1')).join('; '),
  );
});
