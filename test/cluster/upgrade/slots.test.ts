import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { execInHost } from '../../../playground/playground.ts';
import { ask, eventually, skip } from '../test-cluster.ts';
import { bringUpRelease } from './mixed-cluster.ts';
import { buildRelease, FOURTH_RELEASE, isInHistory, PRESENT } from './release.ts';

const noHistory = (await isInHistory(FOURTH_RELEASE))
  ? false
  : '0.4.0 is not in the history of this checkout';

const WRITER = ['--no-healthcheck', '--init', '--env', 'NODE={{.Node.Hostname}}', 'hello-web:1'];
const COMMAND = ['sh', '-c', 'echo $NODE >>/data/log; exec sleep 9999'];

describe('slots of 0.4.0 with live and abandoned folders', { skip: skip || noHistory }, () => {
  it('keep their tasks, are bound to the folders in use, lose no folder, and get owners', async () => {
    const cluster = await bringUpRelease(
      'slots',
      { managers: 1, workers: 1 },
      await buildRelease(FOURTH_RELEASE),
    );
    const run = (line: string, ...more: readonly string[]) => cluster.run('h1', ...line.split(' '), ...more);
    const running = () => run('service ps db -q --filter desired-state=running');
    const untilLogs = (host: string, wanted: string) =>
      eventually(`the folders of ${host} have their lines`, async () => {
        const files = [1, 2].map((slot) => `/var/lib/skep/volumes/data-${slot}/data/log`);
        const { stdout } = await execInHost(cluster.name, host, ['cat', ...files], { timeoutMs: 60_000 });
        return stdout.trim().replaceAll('\n', ' ') === wanted ? '' : `they have "${stdout}"`;
      });
    try {
      await run('swarm update --dispatcher-heartbeat 30s');
      await run('volume create data-2 --node h1');
      await run('node update --availability pause h2');
      await run(
        'service create --detach --name db --replicas 2 --mount source=data-{{.Task.Slot}},target=/data',
        ...WRITER,
        ...COMMAND,
      );
      await untilLogs('h1', 'h1 h1');
      await run('node update --availability active h2');
      await run('node update --availability drain h1');
      await untilLogs('h2', 'h2 h2');
      await eventually('only the new tasks run', async () => {
        const nodes = await run('service ps db --filter desired-state=running --format {{.Node}}');
        return nodes === 'h2\nh2\n' ? '' : `tasks run on ${nodes}`;
      });
      await run('node update --availability active h1');
      await run('tag hello-web:1 shop-web');
      await run(
        'service create --detach --name shop_web --label com.docker.stack.namespace=shop --mode global --mount source=shop_file_cache,target=/data shop-web',
      );
      await eventually('both nodes have the cache', async () => {
        const list = await run('volume ls');
        return list.match(/shop_file_cache/g)?.length === 2 ? '' : list;
      });
      await run('grant add group:x deployer --stack shop_file');
      const before = await running();

      for (const host of ['h1', 'h2']) await cluster.install(host, PRESENT);
      await eventually('both volumes are bound to h2', async () => {
        const { volumes } = await ask(cluster, (control) => control.listClusterVolumes({}));
        const bound = volumes.filter(
          ({ nodeId, volume, lostBecause }) => volume?.nodeId === nodeId && volume.identity && !lostBecause,
        );
        return bound.map(({ nodeName }) => nodeName).join() === 'h2,h2' ? '' : JSON.stringify(volumes);
      });
      assert.equal(await running(), before);
      assert.match(
        await run('volume df --format {{.Name}}={{.Stack}}'),
        /^data-1=$.*^shop_file_cache=shop$/ms,
      );

      await run('service update --detach --update-parallelism 0 --env-add A=b db');
      await untilLogs('h2', 'h2 h2 h2 h2');
      await run('volume prune --all --force');
      await untilLogs('h1', 'h1 h1');
    } finally {
      await cluster.close();
    }
  });
});
