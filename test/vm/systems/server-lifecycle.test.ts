import assert from 'node:assert/strict';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { closeInAnyCase } from '../../harness/ended-early.ts';
import { layOutServerFiles } from '../../package/server/files.ts';
import {
  purge,
  REQUEST,
  restartMachine,
  startService,
  upgradeDaemon,
  waitFor,
} from '../../package/server/lifecycle.ts';
import { type Machine, runOn } from '../../package/server/machine.ts';
import { bootEmulated } from './emulated.ts';
import { makePackage } from './package.ts';
import { skip } from './skip.ts';
import { obtainSystem } from './system.ts';

/** Sends requests to the service until the file `stop` exists, and writes responses and errors to a file. */
const SEND_REQUESTS = `cat >requests.sh <<'END'
while [ ! -e stop ]; do ${REQUEST} >>responses || echo "failed with $?" >>responses; done
touch stopped
END
rm -f responses; setsid sh requests.sh </dev/null >/dev/null 2>&1 &`;

describe('servers with Debian 12, systemd and AppArmor', { skip }, () => {
  let folder: string;
  let one: Machine;
  let two: Machine;
  let close = async () => undefined as unknown;

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'skep-servers-'));
    const machines: Machine[] = [];
    close = closeInAnyCase(async () => {
      await Promise.all(machines.map((machine) => machine.close()));
      await rm(folder, { recursive: true, force: true });
    });
    const files = join(folder, 'files');
    await layOutServerFiles(files, await makePackage(folder));
    const networkFolder = join(folder, 'network');
    await mkdir(networkFolder);
    const system = obtainSystem('bookworm');
    const boot = async (name: string, number: 1 | 2) => {
      const machine = await bootEmulated({ name, number, system, networkFolder, files });
      machines.push(machine);
      return machine;
    };
    [one, two] = await Promise.all([boot('one', 1), boot('two', 2)]);
  });
  after(() => close());

  it('run a service without failed requests while one restarts, and have no files of Skep after a purge', async (test) => {
    assert.equal(await runOn(one, 'cat /sys/module/apparmor/parameters/enabled'), 'Y\n');
    const seconds = await startService(one);
    test.diagnostic(`from installation to the first response: ${seconds.toFixed(0)} s in an emulator`);
    await upgradeDaemon(one);

    const [join = ''] = /skep swarm join .*/.exec(await runOn(one, 'skep swarm join-token worker')) ?? [];
    await runOn(two, '/mnt/list-system-state.sh >before');
    await runOn(two, `DEBIAN_FRONTEND=noninteractive apt-get install --yes /mnt/skep.deb && ${join}`);
    await runOn(one, 'skep service update --quiet --replicas 2 --replicas-max-per-node 1 web');
    for (const machine of [one, two]) {
      for (const node of ['one', 'two']) {
        await runOn(machine, waitFor(`${REQUEST} | grep --quiet node=${node}`));
      }
    }

    await runOn(one, SEND_REQUESTS);
    await two.reboot();
    await runOn(two, waitFor(`${REQUEST} | grep --quiet node=two`));
    const responses = await runOn(one, `touch stop; ${waitFor('[ -e stopped ]')} cat responses`);
    assert.match(responses, /^task=/m);
    assert.doesNotMatch(responses, /failed/);

    assert.equal(await purge(two), '');
    await restartMachine(one);
  });
});
