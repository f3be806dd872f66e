import assert from 'node:assert/strict';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { projectRoot } from '../../platform/project.ts';
import { runCommand } from '../../playground/command.ts';
import { startLocalNode } from '../daemon/local-node.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { withFolder } from '../harness/folder.ts';

const skip = process.getuid?.() === 0 ? false : 'needs root';
/** Makes standard output a pipe whose reader has left. */
const WITHOUT_READER = 'mkfifo pipe; exec 3<>pipe >pipe 3<&-';

describe('a command that cannot write its output', { skip }, () => {
  const node = duringSuite(startLocalNode);
  const run = (preparation: string, line: string) =>
    withFolder(async (folder) => {
      const skep = [
        join(projectRoot(), 'bin', 'skep'),
        '--host',
        `unix://${join(dirname(node.dockerSocket), 'skep.sock')}`,
        ...line.split(' '),
      ];
      const { exitCode, stderr } = await runCommand([
        'sh',
        '-ec',
        `cd "$0"; ${preparation}; exec "$@"`,
        folder,
        ...skep,
      ]);
      return `${exitCode} ${stderr}`.trim();
    });

  it('reports no success for work that it has not seen end', async () => {
    assert.equal(await run(WITHOUT_READER, 'run --rm box echo lost'), '141');
    assert.equal(await run(WITHOUT_READER, 'save box'), '141');
  });

  it('succeeds if its reader only wants a part of a list or of the help', async () => {
    for (const line of ['ps', 'image ls', 'image inspect box', 'run --help'])
      assert.equal(await run(WITHOUT_READER, line), '0', line);
  });

  it('names any other cause', async () => {
    assert.match(
      await run('exec >/dev/full', 'save box'),
      /^1 Error: cannot write the output: .*no space left/,
    );
  });
});
