import assert from 'node:assert/strict';
import { readdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { isMountPoint } from '../../../agent/volumes/volume-mount.ts';
import { runProgram } from '../../../platform/run-program.ts';
import { eventually } from '../../harness/eventually.ts';
import { findProgram } from '../../vm/command.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { openVolumes, user, wanted } from './volume-place.ts';

/** The file is sparse. The minimum for mkfs.xfs is 300 MiB. */
const DISK_BYTES = 400 * 1_048_576;
const timeoutMs = 60_000;

const FILE_SYSTEMS = [
  { type: 'ext4', o: 'noatime', make: ['mkfs.ext4', '-q'] },
  { type: 'xfs', o: 'noatime', make: ['mkfs.xfs', '-q'] },
  { type: 'btrfs', o: 'compress=zstd', make: ['mkfs.btrfs', '-q'] },
] as const;

describe('a volume on a separate disk', () => {
  for (const { type, o, make } of FILE_SYSTEMS) {
    const [program, ...words] = make;
    const skip = findProgram(program) === undefined ? `${program} is missing` : reasonToSkip();
    it(`with ${type} starts with the image's files, and keeps changes`, { skip }, async (test) => {
      const { place, store } = await openVolumes(test);
      const image = join(place.folder, 'disk');
      writeFileSync(image, '');
      truncateSync(image, DISK_BYTES);
      await runProgram(program, [...words, image], { timeoutMs });
      const device = (await runProgram('losetup', ['--find', '--show', image], { timeoutMs })).trim();
      test.after(() => runProgram('losetup', ['--detach', device], { timeoutMs }));
      const layer = await place.layer('one', [
        { name: 'data', type: '5' },
        { name: 'data/page', data: 'hello' },
      ]);
      await store.create({ name: 'disk', driver: 'local', labels: {}, options: { type, device, o } });
      const unmounted = () =>
        eventually('the disk to be unmounted', async () => !(await isMountPoint(place.data('disk'))));

      await store.hold(user('t1'), [wanted('disk')], [layer]);
      const mount = readFileSync('/proc/mounts', 'utf8')
        .split('\n')
        .find((line) => line.startsWith(device));
      assert.match(mount ?? '', new RegExp(` ${type} .*${o.split(/[,=]/)[0]}`));
      assert.equal(readFileSync(place.data('disk', 'page'), 'utf8'), 'hello');
      writeFileSync(place.data('disk', 'page'), 'changed');
      await store.releaseAndPrune('t1');
      await unmounted();
      assert.deepEqual(readdirSync(place.data('disk')), []);

      await store.hold(user('t2'), [wanted('disk')], [layer]);
      assert.equal(readFileSync(place.data('disk', 'page'), 'utf8'), 'changed');
      await store.releaseAndPrune('t2');
      await unmounted();
    });
  }
});
