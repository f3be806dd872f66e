import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { execInHost, killDaemon, releaseDaemon } from '../../../playground/playground.ts';
import {
  bringUp,
  containersOf,
  eventually,
  requireSkep,
  skep,
  skip,
  type TestCluster,
} from '../test-cluster.ts';

const DATA = '/var/lib/skep';
/** Large writes leave some blocks of ext4 free, which folders then take. */
const FILL = `cd ${DATA}; mkdir -p filler; sync -f .; cat /dev/zero >> filler/file; sync -f .
  while mkdir filler/$$-$((count += 1)); do :; done`;

describe('a daemon that cannot write', { skip }, () => {
  let cluster: TestCluster;
  let containers: unknown;
  const pids = async () => (await containersOf(cluster)).map(({ pid }) => pid).sort();
  const run = (host: string, line: string) => requireSkep(cluster, host, ...line.split(' '));
  const shows = (host: string, line: string, pattern: RegExp) =>
    eventually(`${line} shows ${pattern}`, async () => {
      const { stdout, stderr } = await skep(cluster, host, ...line.split(' '));
      return pattern.test(stdout + stderr) ? '' : `not yet: ${stdout}${stderr}`;
    });
  async function shell(host: string, script: string): Promise<void> {
    const { exitCode, stderr } = await execInHost(cluster.name, host, ['sh', '-c', script]);
    assert.equal(exitCode, 0, stderr);
  }
  async function startAfter(host: string, script: string): Promise<void> {
    await killDaemon(cluster.name, host, { hold: true });
    await shell(host, script);
    await releaseDaemon(cluster.name, host);
    await shows(host, 'image ls', /hello-web/);
  }

  before(async () => {
    cluster = await bringUp('start', {
      managers: 1,
      workers: 1,
      hasDisks: true,
      dataLimitBytes: 64 * 1024 ** 2,
    });
    await run('h1', 'service create -q --name web --mode global --update-monitor 1ms hello-web:1');
    containers = await pids();
  });
  after(() => cluster?.close());

  it('starts on a full disk without a reserve, reports it, and removes things', async () => {
    await run('h1', 'tag hello-web:1 spare:1');
    await run('h1', 'create --name old hello-web:1');
    await run('h1', 'run -d --name writer hello-web:1');
    await run('h1', 'volume create uploads');
    await shell('h1', `head -c 5000000 /dev/zero > ${DATA}/volumes/uploads/data/file`);
    await startAfter('h1', `cd ${DATA}; rm -rf reserve probe skepd.lock; ${FILL}`);
    await shows('h1', 'alert ls --format json', /h1 is full/);
    for (const line of ['rm -f writer', 'rm old', 'volume rm uploads']) {
      await shell('h1', FILL);
      await run('h1', line);
    }
    await run('h1', 'image rm spare:1');
    await shell('h1', `rm -r ${DATA}/filler`);
    assert.deepEqual(await pids(), containers);
  });

  it('starts on a read-only disk, reports it, keeps its tasks, and returns by itself', async () => {
    const leftovers = 'image/temporary/left build/work/left worker/tasks/left.new containers/left';
    const protect = `cd ${DATA}; touch ${leftovers}; cd /; mount -o bind,ro ${DATA} ${DATA}`;
    await startAfter('h2', protect);
    await shows('h1', 'alert ls --format json', /h2 is read-only/);
    await startAfter('h1', protect);
    await shows('h1', 'node ls', /manager of this node is not running: .*read-only/);
    for (const host of cluster.hosts) await shell(host, `mount -o remount,bind,rw ${DATA}`);
    await shows('h1', 'service ls', /2\/2/);
    assert.deepEqual(await pids(), containers);
  });
});
