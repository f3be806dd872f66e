import assert from 'node:assert/strict';
import { chmodSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { openBrowser } from '../../../../cli/commands/dashboard/dashboard.ts';
import type { AddDashboardUserRequest } from '../../../../proto/messages.ts';
import { withFolder } from '../../../harness/folder.ts';
import { withDaemon } from '../../daemon-double.ts';

const URL = 'http://127.0.0.1:8947/link/one-time';

describe('skep dashboard', () => {
  it('prints a link, which is read-only with --read-only', async () => {
    const asked: boolean[] = [];
    const openDashboard = async ({ readOnly }: { readonly readOnly: boolean }) => {
      asked.push(readOnly);
      return { url: URL, expiresAtMs: 0 };
    };
    await withDaemon({ local: { openDashboard } }, async ({ run }) => {
      for (const words of [['dashboard'], ['dashboard', '--read-only']]) {
        const { exitCode, stdout } = await run(words);
        assert.deepEqual([exitCode, stdout], [0, `${URL}\n`]);
      }
    });
    assert.deepEqual(asked, [false, true]);
  });

  it('opens the browser with a private temporary file that contains the link', async () => {
    await withFolder(async (folder) => {
      const seen = join(folder, 'seen');
      // This browser fails, so that openBrowser returns immediately.
      const program = `#!/bin/sh\n{ echo "$@"; stat -c %a "$1"; cat "$1"; } > ${seen}\nexit 3\n`;
      writeFileSync(join(folder, 'xdg-open'), program);
      chmodSync(join(folder, 'xdg-open'), 0o755);
      const path = process.env.PATH;
      process.env.PATH = `${folder}:${path}`;
      try {
        assert.equal(await openBrowser(URL), false);
      } finally {
        process.env.PATH = path;
      }
      const [file = '', mode, content = ''] = readFileSync(seen, 'utf8').split('\n');
      assert.equal(mode, '600');
      assert.ok(content.includes(URL) && !file.includes('one-time'));
      assert.ok(!existsSync(file));
    });
  });
});

describe('skep dashboard user', () => {
  it('reads the password from standard input or the terminal', async () => {
    const added: AddDashboardUserRequest[] = [];
    const addDashboardUser = async (request: AddDashboardUserRequest) => {
      added.push(request);
      return { name: request.name, role: request.role, createdAtMs: 0 };
    };
    await withDaemon({ control: { addDashboardUser } }, async ({ run }) => {
      const words = ['dashboard', 'user', 'add'];
      assert.equal((await run([...words, 'ada'], { input: 'from a file \n' })).stdout, 'ada\n');
      assert.equal((await run([...words, 'grace', '--role', 'operator'], { secret: 'typed' })).exitCode, 0);
      const { exitCode, stderr } = await run([...words, 'eve', '--role', 'admin'], { input: 'x' });
      assert.deepEqual([exitCode, /unknown role "admin"/.test(stderr)], [2, true]);
    });
    assert.deepEqual(added, [
      { name: 'ada', role: 'viewer', password: 'from a file ' },
      { name: 'grace', role: 'operator', password: 'typed' },
    ]);
  });
});
