import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { it } from 'node:test';
import { makeFolder } from '../harness/folder.ts';
import { makeTemporaryFolder } from './temporary-files.ts';

it('temporary files are removed at the end of a run, or by a later run once no process uses them', async (test) => {
  const parent = makeFolder(test);
  const pids = [1, 2].map(() => spawnSync('true').pid);
  const [left = '', used = ''] = pids.map((pid) => join(parent, `skep-tests-${pid}`));
  for (const folder of [left, used]) mkdirSync(join(folder, 'skep-test'), { recursive: true });
  const user = spawn('sleep', ['infinity'], { env: { ...process.env, TMPDIR: used } });
  const ended = once(user, 'exit');
  await once(user, 'spawn');
  try {
    const { folder, remove } = await makeTemporaryFolder(parent);
    assert.deepEqual(readdirSync(parent).sort(), [basename(folder), basename(used)].sort());
    mkdirSync(join(folder, 'skep-test'));
    assert.deepEqual(await remove(), ['skep-test']);
    assert.deepEqual(readdirSync(parent), [basename(used)]);
  } finally {
    user.kill('SIGKILL');
    await ended;
  }
  await (await makeTemporaryFolder(parent)).remove();
  assert.deepEqual(readdirSync(parent), []);
});
