import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { projectRoot } from '../../platform/project.ts';
import { requireCommand } from '../../playground/command.ts';
import { execInHost, killHost } from '../../playground/playground.ts';
import type { NodeVerdict } from '../../proto/messages.ts';
import {
  ask,
  bringUp,
  eventually,
  isUp,
  nodeOf,
  requireSkep,
  skep,
  skip,
  type TestCluster,
  tasksOf,
} from './test-cluster.ts';

const IMAGE = 'built:1';

describe('a service whose image was made on one worker', { skip }, () => {
  let cluster: TestCluster;
  const run = (command: string, host = 'h1') => requireSkep(cluster, host, ...command.split(' '));
  const awaitHolders = (hosts: string) =>
    eventually(`the image on ${hosts}`, async () => {
      const { nodes } = await ask(cluster, (call) => call.listNodes({}));
      const found = nodes
        .filter(({ status }) => status.state === 'ready')
        .filter(({ description }) => description?.images.some(({ references }) => references.includes(IMAGE)))
        .map(({ description }) => description?.hostname);
      return found.sort().join() === hosts ? '' : `it is on ${found.join()}`;
    });
  const afterPrune = async (host: string) => {
    await run('image prune --all --force', host);
    return run(`image ls --quiet ${IMAGE}`, host);
  };

  before(async () => {
    cluster = await bringUp('check', { managers: 1, workers: 2, replaceAfter: '5s' });
    const archive = join(cluster.folder, 'built.tar');
    await requireCommand([
      'sh',
      join(projectRoot(), 'cluster-examples', 'hello-web', 'build-rootfs.sh'),
      archive,
      'built',
    ]);
    await requireSkep(cluster, 'h2', 'image', 'import', archive, IMAGE, '--change', 'CMD ["/bin/hello-web"]');
    await awaitHolders('h2');
    await run(`service create --quiet --name web --constraint node.role==worker ${IMAGE}`);
  });
  after(() => cluster?.close());

  it('gets a copy on the other node that may run it, which a prune leaves', async () => {
    await awaitHolders('h2,h3');
    assert.notEqual(await afterPrune('h3'), '');
  });

  it('survives its node according to swarm check, unlike the quorum', async () => {
    const { exitCode, stdout } = await skep(cluster, 'h1', 'swarm', 'check');
    assert.equal(exitCode, 1);
    assert.match(stdout, /^h1 must not fail\n {2}quorum: down until .*\n +→ skep node promote h2 h3\n/);
    assert.match(
      stdout,
      /h2 may fail\n {2}service web: down for about 5s; .*\n +→ skep service scale web=2\nh3 may fail\n$/,
    );
    const lines = (await skep(cluster, 'h1', 'swarm', 'check', '--format', 'json')).stdout.trim().split('\n');
    assert.deepEqual(
      lines.map((line) => (JSON.parse(line) as NodeVerdict).mayFail),
      [false, true, true],
    );
  });

  it('is named to a viewer of the swarm, but not to the deployer of another stack', async () => {
    const checkAs = async (grant: string) => {
      const token = (await run(`token create ${grant}`)).trim();
      return execInHost(cluster.name, 'h1', ['env', `SKEP_TOKEN=${token}`, 'skep', 'swarm', 'check']);
    };
    assert.match((await checkAs('monitor --role viewer')).stdout, /service web/);
    const { stdout, stderr } = await checkAs('ci --role deployer --stack shop');
    assert.equal(stdout, '');
    assert.match(stderr, /check the swarm.*whole swarm/s);
  });

  it('starts from the copy when the worker is lost, and gets a second one again', async () => {
    const { id } = await nodeOf(cluster, 'h3');
    await killHost(cluster.name, 'h2');
    await eventually('web on h3', async () =>
      (await tasksOf(cluster, 'web')).some((task) => isUp(task) && task.nodeId === id)
        ? ''
        : 'it is not there',
    );
    await awaitHolders('h1,h3');
  });

  it('stops on a node that is removed', async () => {
    assert.notEqual(await run('ps --quiet', 'h3'), '');
    await run('node rm --force h3');
    await eventually('the end of the task on h3', () => run('ps --quiet', 'h3'));
  });

  it('releases the copies when it is removed', async () => {
    await run('service rm web');
    await eventually('a prune that removes the image', () => afterPrune('h1'));
  });
});
