import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { connectSsh, parseSshTarget } from '../../../cli/remote/ssh.ts';
import { makeFolder } from '../../harness/folder.ts';
import { environmentWithSsh } from '../ssh-double.ts';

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
