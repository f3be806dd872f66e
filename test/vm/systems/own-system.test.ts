import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { requireCommand } from '../../../playground/command.ts';
import { closeInAnyCase } from '../../harness/ended-early.ts';
import { layOutServerFiles } from '../../package/server/files.ts';
import { bootInNamespaces } from '../../package/server/in-namespaces.ts';
import { purge, restartMachine, startService, upgradeDaemon } from '../../package/server/lifecycle.ts';
import type { Machine } from '../../package/server/machine.ts';
import { makePackage } from './package.ts';
import { skip, skipOwnSystem } from './skip.ts';
import { obtainSystem } from './system.ts';

/** The systems that are booted. Without a disk, this is a copy of this machine's system. */
const SYSTEMS = {
  'a copy of this machine': { skip: skipOwnSystem(), disk: () => '' },
  'Debian 13': { skip: skipOwnSystem() || skip, disk: () => obtainSystem('trixie').diskPath },
};

describe('a server with systemd as its first process, in namespaces', { skip: skipOwnSystem() }, () => {
  let folder: string;
  let server: Machine | undefined;
  let close = async () => undefined as unknown;

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'skep-server-'));
    close = closeInAnyCase(async () => {
      await server?.close();
      await rm(folder, { recursive: true, force: true });
    });
    await layOutServerFiles(join(folder, 'files'), await makePackage(folder));
  });
  after(() => close());

  for (const [name, system] of Object.entries(SYSTEMS)) {
    it(`keeps services running over restarts and upgrades, and is clean after a purge: ${name}`, {
      skip: system.skip,
    }, async (test) => {
      const machineFolder = await mkdtemp(join(folder, 'machine-'));
      await requireCommand(['cp', '--recursive', '--link', join(folder, 'files'), machineFolder]);
      server = await bootInNamespaces(machineFolder, system.disk());
      try {
        const seconds = await startService(server);
        test.diagnostic(`from installation to the first response: ${seconds.toFixed(1)} s`);
        await upgradeDaemon(server);
        await restartMachine(server);
        assert.equal(await purge(server), '');
      } finally {
        await server.close();
      }
    });
  }
});
