import assert from 'node:assert/strict';
import { cpSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { STATE_PATH } from '../../lib/backups/snapshots.ts';
import { bringUp, eventually, requireSkep, skip, type TestCluster } from './test-cluster.ts';

describe("the key files of one volume in another's place", { skip }, () => {
  let cluster: TestCluster;
  let kept = '';
  const run = (line: string) => requireSkep(cluster, 'h1', ...line.split(' '));
  const snapshotsAt = (path: string) => readdirSync(join(kept, path, 'snapshots'));

  /** Whoever has the key of volume `known` could read all that is added there. */
  function plantAt(path: string): void {
    cpSync(join(kept, 'known'), join(kept, path), { recursive: true });
    for (const name of snapshotsAt(path)) rmSync(join(kept, path, 'snapshots', name));
  }

  before(async () => {
    cluster = await bringUp('planted', { managers: 1, workers: 0 });
    kept = join(cluster.folder, 'kept');
    mkdirSync(kept);
    await run('run --rm -v known:/a -v private:/b hello-web:1 touch /a/file /b/file');
    await eventually('the manager knows the volumes', async () =>
      /private +h1/.test(await run('volume ls')) ? '' : 'not listed',
    );
    await run(`volume backup known --to ${kept}`);
  });
  after(() => cluster?.close());

  it('get no backup of the swarm', async () => {
    plantAt(STATE_PATH);
    await assert.rejects(run(`swarm backup --to ${kept}`), /lacks the key.*--new-storage/s);
    assert.deepEqual(snapshotsAt(STATE_PATH), []);
  });

  it('get a backup of a volume only if an admin accepts them', async () => {
    plantAt('private');
    await assert.rejects(run(`volume backup private --to ${kept}`), /lacks the key.*--new-storage/s);
    assert.deepEqual(snapshotsAt('private'), []);
    await run(`volume backup private --to ${kept} --new-storage`);
    await run('volume backup private');
    assert.equal(snapshotsAt('private').length, 2);
  });
});
