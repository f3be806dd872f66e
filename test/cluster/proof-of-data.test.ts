import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { execInHost } from '../../playground/playground.ts';
import { bringUp, eventually, skip, type TestCluster } from './test-cluster.ts';

const BIND = 'volume-opt=type=none,volume-opt=o=bind,volume-opt=device=$PWD/mnt';

describe('a volume on a disk of its own', { skip }, () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await bringUp('proof', { managers: 1, workers: 0 });
  });
  after(() => cluster?.close());

  const run = async (script: string): Promise<string> => {
    const argv = ['sh', '-ec', `cd /var/lib/skep; ${script}`];
    const { exitCode, stdout, stderr } = await execInHost(cluster.name, 'h1', argv, { timeoutMs: 180_000 });
    assert.equal(exitCode, 0, `${script}: ${stderr}`);
    return stdout + stderr;
  };
  const awaitText = (script: string, pattern: RegExp) =>
    eventually(`${script} shows ${pattern}`, async () => {
      const text = await run(script);
      return pattern.test(text) ? '' : `only: ${text}`;
    });

  it('keeps its task waiting until the disk is mounted', async () => {
    await run('mkdir disk mnt kept; echo precious > disk/rows; mount --bind disk mnt');
    await run(`skep service create -q --name db --mount source=data,target=/data,${BIND} hello-web:1`);
    await run('skep service scale db=0');
    await awaitText('ls volumes/data/data', /^$/);
    await run('umount -l mnt; skep service scale -d db=1');
    await awaitText('skep service ps --no-trunc db', /nothing is mounted at .*is its disk mounted/);
    await awaitText('skep alert ls', /volume-lost/);
    await run('mount --bind disk mnt');
    await awaitText('skep exec db.1 cat /data/rows || true', /precious/);
  });

  it('gets no backup that shares the damage which verify has found', async () => {
    await run('head -c 300000 /dev/urandom > disk/large; skep volume backup data --to $PWD/kept');
    assert.match(await run('skep volume backup get data rows'), /^precious\n/);
    await run('dd if=/dev/zero of=$(find kept -size +200k) bs=16 seek=99 count=1 conv=notrunc');
    assert.match(await run('! skep volume backup verify data'), /damaged files/);
    assert.match(await run('skep volume backup ls; skep alert ls'), /found damage.*verify-failed/s);
    assert.match(await run('! skep volume backup data'), /damaged files/);
  });
});
