import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { whyNoDocker } from '../../docker-clients/docker-cli.ts';
import { bringUp, importHelloWeb, type TestCluster } from '../test-cluster.ts';
import { prepareNetworks, prepareSite, tryWay, waysOf } from './service-changes.ts';

const SEED = 26;
const SEQUENCES = 6;
const AT_ONCE = 3;

describe('a service after several changes', { skip: whyNoDocker() }, () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await bringUp('changes', { managers: 1, workers: 1 });
    await importHelloWeb(cluster, '2');
    await prepareNetworks(cluster);
  });
  after(() => cluster?.close());

  it('equals a service that was created with the final settings', async () => {
    const ways = [...(await waysOf(SEED, SEQUENCES))];
    const rows = Array.from({ length: AT_ONCE }, async (_, row) => {
      const site = await prepareSite(cluster, row);
      const differences: string[] = [];
      for (let way = ways.shift(); way !== undefined; way = ways.shift()) {
        differences.push(await tryWay(cluster, way, site));
      }
      return differences;
    });
    assert.deepEqual(
      (await Promise.all(rows)).flat().filter((difference) => difference !== ''),
      [],
    );
  });
});
