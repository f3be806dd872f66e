import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { describeVolumes } from '../../../agent/volumes/volume-claims.ts';
import { refusal } from '../../harness/refusal.ts';
import { LOCAL_CALL } from '../../samples/call.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { openNode } from './backup-node.ts';

describe('a stored backup', { skip: reasonToSkip(), concurrency: 2 }, () => {
  it('stays if its node returns from an older image', async (test) => {
    const today = await openNode(test);
    const path = join(today.place.volumes, 'data', 'volume.json');
    const image = readFileSync(path);
    const newer = await today.backUp({ id: 'newer' });
    writeFileSync(path, image);
    const { store, backUp, keepOne, list } = await openNode(test, today.place);
    const { warning = '' } = await backUp();
    await keepOne();
    assert.equal((await list()).length, 2);
    assert.match(warning, new RegExp(`older than backup ${newer.backupId.slice(0, 8)}`));
    const reported = () => describeVolumes(store.list()).volumeDetails?.ages?.[0]?.newerBackupId;
    assert.equal(reported(), newer.backupId.slice(0, 8));
    await store.accept('data');
    assert.equal(reported(), undefined);
  });

  it('gives out single files, and no new one shares its damage', async (test) => {
    const { place, copies, storage, backUp, restore } = await openNode(test);
    const large = randomBytes(300_000);
    place.write(place.data('data', 'deep', 'page'), 'hello');
    writeFileSync(place.data('data', 'large'), large);
    await backUp();
    const read = async (path: string) => {
      const pieces: Uint8Array[] = [];
      for await (const { data } of copies.readStoredFile({ storage, backupId: '', path }, LOCAL_CALL))
        pieces.push(data);
      return Buffer.concat(pieces);
    };
    assert.ok(large.equals(await read('large')));
    assert.equal(execFileSync('tar', ['-xO'], { input: await read('/deep/'), encoding: 'utf8' }), 'hello');
    await assert.rejects(read('../none'), refusal('NOT_FOUND', /has no file or folder/));

    const packs = join(storage.to, 'data', 'data');
    const paths = readdirSync(packs, { recursive: true, encoding: 'utf8' }).map((name) => join(packs, name));
    const pack = paths.find((path) => statSync(path).size > large.length) ?? '';
    writeFileSync(pack, readFileSync(pack).fill(0, 1_000, 1_016));
    await assert.rejects(restore({ verify: true }), refusal('DATA_LOSS', /damaged/));
    await assert.rejects(backUp({ readsStorage: true }), refusal('DATA_LOSS', /damaged/));
  });
});
