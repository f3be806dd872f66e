import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { emulatedPlatforms } from '../../../../agent/images/supply/emulators.ts';
import { makeFolder } from '../../../harness/folder.ts';

it('emulators are known by the programs that they match, unless they are disabled', async (test) => {
  const folder = makeFolder();
  test.after(() => rmSync(folder, { recursive: true, force: true }));
  const register = (name: string, state: string, magic: string) =>
    writeFileSync(
      join(folder, name),
      `${state}\ninterpreter /bin/${name}\nflags: F\noffset 0\nmagic ${magic}\n`,
    );
  register('qemu-aarch64', 'enabled', '7f454c460201010000000000000000000200b700');
  register('qemu-s390x', 'enabled', '7f454c4602020100000000000000000000020016');
  register('qemu-arm', 'disabled', '7f454c4601010100000000000000000002002800');
  register('python3.11', 'enabled', 'a70d0d0a');
  assert.deepEqual(await emulatedPlatforms(folder), []);
  writeFileSync(join(folder, 'status'), 'enabled\n');
  assert.deepEqual(await emulatedPlatforms(folder), ['linux/arm64', 'linux/s390x']);
});
