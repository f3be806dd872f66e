import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { closeInAnyCase } from '../../harness/ended-early.ts';
import { layOutServerFiles } from '../../package/server/files.ts';
import { purge, restartMachine, startService } from '../../package/server/lifecycle.ts';
import { runOn } from '../../package/server/machine.ts';
import { bootEmulated } from './emulated.ts';
import { makePackage } from './package.ts';
import { skip } from './skip.ts';
import { obtainSystem } from './system.ts';

describe('a server with Debian 13', { skip }, () => {
  it('runs services again after a restart, and is clean after a purge', async (test) => {
    const folder = await mkdtemp(join(tmpdir(), 'skep-debian-13-'));
    const closing = [() => rm(folder, { recursive: true, force: true })];
    const close = closeInAnyCase(async () => {
      for (const each of closing) await each();
    });
    try {
      const files = join(folder, 'files');
      await layOutServerFiles(files, await makePackage(folder));
      const server = await bootEmulated({
        name: 'thirteen',
        number: 1,
        system: obtainSystem('trixie'),
        files,
      });
      closing.unshift(server.close);
      assert.match(await runOn(server, 'cat /etc/debian_version'), /^13/);
      const seconds = await startService(server);
      test.diagnostic(`from installation to the first response: ${seconds.toFixed(0)} s in an emulator`);
      await runOn(server, 'skep system check');
      await restartMachine(server);
      assert.equal(await purge(server), '');
    } finally {
      await close();
    }
  });
});
