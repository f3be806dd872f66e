import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { cpSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { promisify } from 'node:util';
import { projectRoot } from '../../../../platform/project.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { buildOf } from './takeover-node.ts';
import { compilerSkipReason } from './test-node.ts';

const run = promisify(execFile);
const BUILDS = 3;

describe('the build of the keeper', { skip: compilerSkipReason }, () => {
  it('can run several times in parallel, with a complete program each time', async () => {
    const keeper = join(projectRoot(), 'agent/containers/keeper');
    execFileSync('make', ['-s', '-C', keeper]);
    const folder = makeFolder();
    // Only the program remains to be built, so that the builds take equally long.
    cpSync(join(projectRoot(), 'build/keeper'), join(folder, 'keeper'), {
      recursive: true,
      preserveTimestamps: true,
    });
    const program = join(folder, 'skep-keeper');
    const builds = Array.from({ length: BUILDS }, async () => {
      await run('make', ['-s', '-C', keeper, `BUILD=${folder}`]);
      return buildOf(program);
    });
    assert.equal(new Set(await Promise.all(builds)).size, 1);
    assert.deepEqual(readdirSync(folder).sort(), ['keeper', 'skep-keeper']);
  });
});
