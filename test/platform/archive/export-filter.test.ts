import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { before, describe, it } from 'node:test';
import { promisify } from 'node:util';

import { exportArchive } from '../../../platform/archive/export-filter.ts';
import { makeFolder } from '../../harness/folder.ts';

const exec = promisify(execFile);
const LONG = `${'long/'.repeat(30)}name`;
let folder = '';

before(async () => {
  folder = makeFolder();
  const root = join(folder, 'root');
  for (const name of ['etc', 'data/deep', 'database', 'dev', 'proc', LONG.slice(0, -'/name'.length)]) {
    await mkdir(join(root, name), { recursive: true });
  }
  await writeFile(join(root, LONG), 'far away');
  await writeFile(join(root, 'data/deep/row'), 'in a volume');
  await writeFile(join(root, 'database/row'), 'not in a volume');
  await writeFile(join(root, 'etc/hosts'), 'of the node');
  const more = [
    'ln database/row hard; ln -s ./database/row soft; mknod dev/null c 1 3; mknod own c 7 9; mkfifo pipe',
    `ln ${LONG} near; setfattr -n user.kept -v yes database/row 2>/dev/null || true`,
  ];
  await exec('sh', ['-ec', more.join('; ')], { cwd: root });
  await exec('tar', ['-C', root, '--format=pax', '--xattrs', '-cf', join(folder, 'in.tar'), '.']);
});

async function listExport(): Promise<readonly string[]> {
  const pieces: Uint8Array[] = [];
  const input = await readFile(join(folder, 'in.tar'));
  const archive = async function* () {
    yield input;
  };
  for await (const { data } of exportArchive(archive(), ['/data/'])) pieces.push(data);
  await writeFile(join(folder, 'out.tar'), Buffer.concat(pieces));
  const { stdout } = await exec('tar', ['--xattrs', '-tvvf', join(folder, 'out.tar')]);
  return stdout.trimEnd().split('\n');
}

describe('an exported container', () => {
  it('has paths relative to its root, also in links', async () => {
    const lines = await listExport();
    const names = lines.map((line) => line.replace(/.*\d\d:\d\d /, ''));
    assert.ok(
      names.some((name) => name.startsWith('database/row')),
      names.join('\n'),
    );
    assert.ok(names.every((name) => !name.startsWith('./') && !name.startsWith('/')));
    assert.ok(names.some((name) => /^(?:hard link to database\/row|database\/row link to hard)$/.test(name)));
    assert.ok(names.includes('soft -> ./database/row'));
    assert.ok(names.some((name) => name === `near link to ${LONG}` || name === `${LONG} link to near`));
  });

  it('contains mount points, but not their content', async () => {
    const names = (await listExport()).map((line) => line.replace(/.*\d\d:\d\d /, ''));
    for (const name of ['data/', 'dev/', 'proc/', 'database/']) assert.ok(names.includes(name), name);
    assert.ok(!names.some((name) => /^(?:data|dev)\/.|^etc\/hosts/.test(name)));
  });

  it('contains devices and pipes', async () => {
    const lines = await listExport();
    assert.ok(lines.some((line) => /^crw.* 7,9 .* own$/.test(line)));
    assert.ok(lines.some((line) => /^prw.* pipe$/.test(line)));
  });
});
