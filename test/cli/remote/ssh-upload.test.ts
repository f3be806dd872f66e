import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { connectSsh, parseSshTarget } from '../../../cli/remote/ssh.ts';
import { makeFolder } from '../../harness/folder.ts';
import { environmentWithSsh } from '../ssh-double.ts';

describe('the sockets of ssh', () => {
  it('have paths that work on macOS, whatever the temporary folder is', async (test) => {
    const folder = makeFolder(test);
    for (const name of ['x'.repeat(60), 'a b']) {
      mkdirSync(join(folder, name));
      const environment = { ...environmentWithSsh(folder), XDG_RUNTIME_DIR: join(folder, name) };
      const options = { environment, mayAsk: false, acceptsNewKeys: false };
      const path = await (await connectSsh(parseSshTarget('root@a.invalid'), options)).forward('/socket');
      assert.match(path, /^\/tmp\/skep-ssh-\w{8}\/[\w.]{25}$/);
      rmSync(dirname(path), { recursive: true });
    }
  });
});

describe('an upload over SSH', () => {
  it('succeeds only if the whole file was read', async (test) => {
    const folder = makeFolder(test);
    const options = { environment: environmentWithSsh(folder), mayAsk: false, acceptsNewKeys: false };
    const connection = await connectSsh(parseSshTarget('root@a.invalid'), options);
    const path = join(folder, 'skep.deb');
    await assert.rejects(connection.upload(path), /cannot copy .*skep\.deb to root@a\.invalid: .*ENOENT/);
    writeFileSync(path, 'content');
    assert.equal(readFileSync(await connection.upload(path), 'utf8'), 'content');
  });
});
