import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { STATE_PATH } from '../../lib/backups/snapshots.ts';
import { keyForNodes } from '../../manager/rules/swarm/recovery.ts';
import { execInHost } from '../../playground/playground.ts';
import { bringUp, eventually, requireSkep, skip, type TestCluster } from './test-cluster.ts';

const KEY = 'the-key-of-the-swarm';

describe('a repository that only the key of the swarm opens', { skip }, () => {
  let cluster: TestCluster;
  let kept = '';
  const run = (line: string) => requireSkep(cluster, 'h1', ...line.split(' '));
  const snapshotsAt = (path: string) => readdirSync(join(kept, path, 'snapshots'));

  function restic(key: string, path: string, line: string): void {
    const env = { ...process.env, RESTIC_PASSWORD: key, RESTIC_REPOSITORY: join(kept, path) };
    execFileSync('restic', ['--no-cache', ...line.split(' ')], { env, cwd: join(kept, 'files') });
  }

  /** Whoever knows the master key of `known` could read all that is added there. */
  function plantAt(path: string): void {
    cpSync(join(kept, 'known'), join(kept, path), { recursive: true });
  }

  function plantWithBackup(volume: string): void {
    plantAt(volume);
    restic(KEY, volume, `backup --host ${volume} --tag skep data`);
  }

  before(async () => {
    cluster = await bringUp('planted', { managers: 1, workers: 1 });
    kept = join(cluster.folder, 'kept');
    mkdirSync(join(kept, 'files/data'), { recursive: true });
    writeFileSync(join(kept, 'files/data/file'), 'text');
    restic(KEY, 'known', 'init');
    await execInHost(cluster.name, 'h1', ['sh', '-c', `echo ${KEY} | skep volume backup key --set`]);
    await run('run --rm -v listed:/a -v private:/b hello-web:1 touch /a/file /b/file');
    await eventually('the manager knows the volumes', async () =>
      /private +h1/.test(await run('volume ls')) ? '' : 'not listed',
    );
  });
  after(() => cluster?.close());

  it('gets a backup of the swarm only if an admin trusts it', async () => {
    plantAt(STATE_PATH);
    await assert.rejects(run(`swarm backup --to ${kept} --new-storage`), /lacks the key.*--trust-storage/s);
    assert.deepEqual(snapshotsAt(STATE_PATH), []);
    await run(`swarm backup --to ${kept} --trust-storage`);
    restic(keyForNodes(KEY, STATE_PATH), STATE_PATH, 'cat config');
  });

  it('gets a backup of a volume only if an admin trusts it, also after a worker has read it', async () => {
    plantWithBackup('listed');
    assert.match(await run(`volume backup ls -q listed --from ${kept} --node h2`), /^[0-9a-f]+\n?$/);
    await assert.rejects(
      run(`volume backup listed --to ${kept} --new-storage --share-key`),
      /lacks the key.*--trust-storage/s,
    );
    assert.equal(snapshotsAt('listed').length, 1);
    await run(`volume backup listed --to ${kept} --trust-storage`);
    assert.equal(snapshotsAt('listed').length, 2);
  });

  it('gets neither the backup nor the key of a volume that it has no backup of', async () => {
    plantAt('private');
    await assert.rejects(
      run(`volume backup private --to ${kept} --trust-storage`),
      /no backup that was made under this name/,
    );
    assert.deepEqual(snapshotsAt('private'), []);
    assert.equal(readdirSync(join(kept, 'private/keys')).length, 1);
  });

  it('gets the backups of a volume that was restored from it', async () => {
    plantWithBackup('restored');
    await run(`volume backup restore restored --from ${kept} --node h1`);
    await eventually('the manager knows the volume', async () =>
      /restored +h1/.test(await run('volume ls')) ? '' : 'not listed',
    );
    await run(`volume backup restored --to ${kept}`);
    assert.equal(snapshotsAt('restored').length, 2);
  });

  it('is not confused with a state whose creation was interrupted before its second key', async () => {
    rmSync(join(kept, STATE_PATH), { recursive: true });
    restic(keyForNodes(KEY, STATE_PATH), STATE_PATH, 'init');
    await run(`swarm backup --to ${kept}`);
    restic(KEY, STATE_PATH, 'cat config');
  });
});
