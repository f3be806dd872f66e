import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { projectRoot } from '../../../platform/project.ts';
import { NODE_ADDRESS, startLocalNode } from '../../daemon/local-node.ts';
import { duringSuite } from '../../harness/during-suite.ts';
import { eventually } from '../../harness/eventually.ts';
import { ask } from '../docker-client.ts';

const skip = process.getuid?.() === 0 ? false : 'needs root';

describe('the volumes of a service after skep stack deploy', { skip }, () => {
  const node = duringSuite(startLocalNode);

  function skep(...words: string[]): void {
    const host = `unix://${dirname(node.dockerSocket)}/skep.sock`;
    execFileSync(join(projectRoot(), 'bin/skep'), ['--host', host, ...words], { stdio: 'pipe' });
  }

  async function deploy(labels: object) {
    const file = join(node.folder, 'stack.yaml');
    const db = {
      image: 'box',
      deploy: { replicas: 0 },
      volumes: ['data:/data', 'theirs:/theirs', 'bare:/bare'],
    };
    const volumes = { data: { labels }, theirs: { external: true }, bare: null };
    await writeFile(file, JSON.stringify({ services: { db }, volumes }));
    skep('stack', 'deploy', '--detach', '--resolve-image', 'never', '-c', file, 'shop');
    return JSON.parse((await ask(node.dockerSocket, 'GET', '/services/shop_db')).text);
  }

  it('have the labels of the stack and the file, whose change is no new version', async () => {
    skep('swarm', 'init', '--advertise-addr', NODE_ADDRESS);
    const ofStack = { 'com.docker.stack.namespace': 'shop' };
    for (const tier of ['gold', 'silver']) {
      const { Spec, PreviousSpec } = await deploy({ tier });
      const mounts: { Target: string; VolumeOptions?: { Labels: object } }[] =
        Spec.TaskTemplate.ContainerSpec.Mounts;
      assert.deepEqual(
        Object.fromEntries(mounts.map(({ Target, VolumeOptions }) => [Target, VolumeOptions?.Labels])),
        {
          '/data': { tier, ...ofStack },
          '/theirs': undefined,
          '/bare': ofStack,
        },
      );
      assert.equal(PreviousSpec, undefined);
    }
  });

  it('outlast the request of compose down -v, but not that of volume rm', async () => {
    skep('volume', 'create', '--label', 'com.docker.compose.project=shop', 'theirs');
    const remove = async (query: string) =>
      (await ask(node.dockerSocket, 'DELETE', `/volumes/theirs${query}`)).status;
    assert.deepEqual([await remove('?force=1'), await remove('')], [409, 204]);
  });

  it('keep their snapshots and former data in a prune, unless a filter asks for snapshots', async () => {
    const [former, moved] = ['shop_data_former_20270101-000000', 'shop_data_moved_20270101-000000'];
    await node.local().createVolume({
      name: 'shop_data_monday',
      driver: '',
      labels: { 'skep.snapshot.of': 'shop_data' },
      options: {},
    });
    for (const name of [former, moved])
      await node.local().createVolume({ name, driver: '', labels: {}, options: {} });
    const prune = (...labels: string[]) => node.local().pruneVolumes({ all: true, labels });
    const { deleted, keptCopies } = await prune();
    assert.deepEqual([deleted, keptCopies], [[], ['shop_data_monday', former, moved]]);
    assert.deepEqual((await prune('skep.snapshot.of=shop_data')).deleted, ['shop_data_monday']);
  });

  it('outlast a prune while a rollback would mount them', async () => {
    skep('volume', 'create', 'shop_bare');
    skep('service', 'update', '--no-resolve-image', '--mount-rm', '/bare', 'shop_db');
    await eventually('the update to complete', async () => {
      const { UpdateStatus } = JSON.parse((await ask(node.dockerSocket, 'GET', '/services/shop_db')).text);
      return UpdateStatus?.State !== 'updating';
    });
    const prune = async () => (await node.local().pruneVolumes({ all: true, labels: [] })).deleted;
    assert.deepEqual(await prune(), []);
    skep('service', 'rm', 'shop_db');
    assert.deepEqual(await prune(), ['shop_bare']);
  });
});
