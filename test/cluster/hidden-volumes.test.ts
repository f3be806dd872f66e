import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { execInHost } from '../../playground/playground.ts';
import { bringUp, requireSkep, skip, type TestCluster } from './test-cluster.ts';

/** A folder on the disk of the test host. */
const KEPT = '/var/lib/skep/kept';

describe("an image's VOLUME below a mount", { skip }, () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await bringUp('hidden', { managers: 1, workers: 0 });
    const command = 'CMD ["sh", "-c", "echo row >>/data/db/rows"]';
    const changes = ['VOLUME /data/db', command].flatMap((line) => ['--change', line]);
    const archive = join(cluster.folder, 'hello-web-1.tar');
    await requireSkep(cluster, 'h1', 'image', 'import', archive, 'nested:1', ...changes);
    await execInHost(cluster.name, 'h1', ['mkdir', '-p', KEPT]);
  });
  after(() => cluster?.close());

  for (const [type, source, folder] of [
    ['volume', 'nest', '/var/lib/skep/volumes/nest/data'],
    ['bind', KEPT, KEPT],
  ]) {
    it(`keeps its files in a ${type} mount from task to task`, async () => {
      const run = (line: string) => requireSkep(cluster, 'h1', ...line.split(' '));
      const mount = `type=${type},source=${source},target=/data`;
      await run(`service create --name ${type} --mode replicated-job --mount ${mount} nested:1`);
      await run(`service update --force ${type}`);
      const { stdout } = await execInHost(cluster.name, 'h1', ['cat', `${folder}/db/rows`]);
      assert.equal(stdout, 'row\nrow\n');
    });
  }
});
