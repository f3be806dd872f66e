import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { openBuildSource } from '../../../../cli/commands/builder/build-context.ts';
import { makeFolder } from '../../../harness/folder.ts';

const NOBODY = 65_534;

describe('an archive as build context', { skip: process.geteuid?.() === 0 ? false : 'needs root' }, () => {
  it('can contain files of root for a user who is not root', async (test) => {
    const folder = makeFolder(test);
    writeFileSync(join(folder, 'Dockerfile'), 'FROM scratch\n');
    const archive = execFileSync('tar', ['-C', folder, '--owner=0', '-c', 'Dockerfile']);
    const readInput = async function* () {
      yield archive;
    };
    const { TMPDIR } = process.env;
    // The temporary folder of the test run may only be open to root.
    process.env.TMPDIR = '/tmp';
    process.seteuid?.(NOBODY);
    try {
      const source = await openBuildSource({ readInput } as never, '-', undefined);
      await source.discard();
      assert.equal(source.dockerfile, 'FROM scratch\n');
    } finally {
      process.seteuid?.(0);
      if (TMPDIR === undefined) delete process.env.TMPDIR;
      else process.env.TMPDIR = TMPDIR;
    }
  });
});
