import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { extname, join } from 'node:path';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import type { TarEntry } from '../images/store/tar-writer.ts';
import { listAll, reasonToSkip, UNPACK_BINARY } from '../images/store/workspace.ts';
import { user, type VolumePlace, volumePlace, wanted } from './volume-place.ts';

const skip = reasonToSkip();
const FILES = 400;
const CONTENT = 'x'.repeat(20_000);
/** The number of copied files when the daemon is killed. */
const KILLED_AFTER_FILES = [0, 1, 100, FILES - 1, FILES];

/** Starts a daemon as a process that fills the volume `db`, then creates `other`, and continues to run. */
function startDaemon(place: VolumePlace, layer: string): ChildProcess {
  const script = join(place.folder, 'fill.mjs');
  const suffix = extname(import.meta.filename);
  const modulePath = join(import.meta.dirname, `../../../agent/volumes/volume-store${suffix}`);
  writeFileSync(
    script,
    `import { createVolumeStore } from ${JSON.stringify(pathToFileURL(modulePath).href)};
     const store = await createVolumeStore({ folder: ${JSON.stringify(place.volumes)},
       copyBinaryPath: ${JSON.stringify(UNPACK_BINARY)}, nowMs: () => 1, log: () => {} });
     const volume = { name: 'db', target: '/data', copiesImage: true, anonymous: false };
     await store.hold({ taskId: 't1', name: 'web.1' }, [volume], [${JSON.stringify(layer)}]);
     await store.create({ name: 'other', driver: '', labels: {} });
     setInterval(() => {}, 1000);`,
  );
  return spawn(process.execPath, [script], { stdio: ['ignore', 'ignore', 'inherit'] });
}

function filesSoFar(place: VolumePlace): number {
  try {
    return listAll(place.volumes).filter((path) => /data\/file\d+$/.test(path)).length;
  } catch {
    // A folder was removed meanwhile.
    return 0;
  }
}

function copyPrograms(place: VolumePlace): readonly string[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .filter((pid) => {
      try {
        return (
          readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(`--copy\0`) &&
          readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(place.folder)
        );
      } catch {
        return false;
      }
    });
}

describe('a daemon that is killed while it fills a volume', { skip }, () => {
  for (const least of KILLED_AFTER_FILES) {
    it(`leaves the volume empty or complete after ${least} files`, async (test) => {
      const place = volumePlace(test);
      const entries: TarEntry[] = [{ name: 'data', type: '5' }];
      for (let index = 0; index < FILES; index++) entries.push({ name: `data/file${index}`, data: CONTENT });
      const layer = await place.layer('l', entries);
      const daemon = startDaemon(place, layer);
      const exit = once(daemon, 'exit');
      try {
        while (filesSoFar(place) < least || !existsSync(join(place.volumes, 'db', 'volume.json'))) {
          assert.equal(daemon.exitCode, null);
          await sleep(1);
        }
      } finally {
        daemon.kill('SIGKILL');
      }
      await exit;
      while (copyPrograms(place).length > 0) await sleep(5);
      const store = await place.open();
      assert.deepEqual(readdirSync(join(place.volumes, '.temporary')), []);
      const found = readdirSync(place.data('db'));
      assert.ok(found.length === 0 || found.length === FILES, `${found.length} files`);
      await store.hold(user('t2'), [wanted('db')], [layer]);
      assert.equal(readdirSync(place.data('db')).length, FILES);
      for (const name of [0, FILES - 1].map((index) => `file${index}`)) {
        assert.equal(readFileSync(place.data('db', name), 'utf8'), CONTENT);
      }
    });
  }
});
