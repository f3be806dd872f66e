import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { gzipSync } from 'node:zlib';

import { clientVersion, projectRoot } from '../../platform/project.ts';
import { createInstallation, type Installation, runService } from './installation.ts';
import { describePublished } from './published.ts';

const version = clientVersion();
const SCRIPT = join(projectRoot(), 'test', 'package', 'install-and-remove.sh');
/** Emulates arm64, with the libraries of Debian's cross compiler. */
const ARM64 = ['qemu-aarch64-static', '-L', '/usr/aarch64-linux-gnu'];

/** Lists the processes, firewall tables and network devices of Skep on a host. */
const LIST_STATE = `{ ps -eo comm; nft list tables; ip -o link show; } |
  grep -o 'httpd\\|skep-dns\\|skep-keeper\\|table .* skep\\|skt\\|skep0' | LC_ALL=C sort -u`;
/** Stops the daemon. Without the file `hold`, the test host would restart it. */
const STOP_DAEMON = `touch /run/playground/hold; pid=$(cat /run/playground/pid); kill "$pid"
  while [ -e "/proc/$pid" ]; do sleep 0.1; done`;

/** Prints the completion of `skep swarm join-token m` in each shell, with the files of the package. */
const COMPLETIONS: Readonly<Record<string, string>> = {
  bash: `. /usr/share/bash-completion/bash_completion; . /usr/share/bash-completion/completions/skep
    COMP_WORDS=(skep swarm join-token m) COMP_CWORD=3 COMP_LINE='skep swarm join-token m' COMP_POINT=23
    _skep; echo "\${COMPREPLY[@]}"`,
  fish: 'complete --do-complete "skep swarm join-token m"',
  zsh: `_describe() { print -l \${(PM)2:#m*} }
    words=(skep swarm join-token m) CURRENT=4; . /usr/share/zsh/vendor-completions/_skep`,
};

/** Tests Debian packages and archives, which are made from the npm package. */
export function describeForDebian(npmPackage: () => string): void {
  describe('npm run package', {
    skip: process.arch === 'x64' ? false : 'packages can only be built on x64',
  }, () => {
    let installation: Installation;
    const packages = () => join(installation.folder, 'packages');
    const assemble = async (folder: string, ...architectures: string[]) => {
      await mkdir(folder);
      const script = join(projectRoot(), 'packaging', 'assemble.sh');
      await installation.run('sh', script, '--uncompressed', npmPackage(), folder, ...architectures);
    };

    before(async () => {
      installation = await createInstallation();
      const { run, system } = installation;
      await assemble(packages(), 'amd64', 'arm64');
      await run('dpkg-deb', '--extract', join(packages(), `skep_${version}_amd64.deb`), system);
    });
    after(() => installation.remove());

    it('builds identical packages each time', async () => {
      const again = join(installation.folder, 'again');
      await assemble(again, 'arm64');
      for (const kind of ['deb', 'tar']) {
        const name = `skep_${version}_arm64.${kind}`;
        await installation.run('cmp', join(packages(), name), join(again, name));
      }
    });

    it('builds packages that keep settings and disabled services in upgrades, and data after their removal', async () => {
      const { folder, run } = installation;
      const memory = join(folder, 'memory');
      await mkdir(memory);
      await run('tar', '--extract', '--file', join(packages(), `skep_${version}_amd64.tar`));
      const namespaces = ['unshare', '--mount', '--net', '--pid', '--fork', '--mount-proc'];
      const deb = join(packages(), `skep_${version}_amd64.deb`);
      const archive = join(folder, `skep_${version}_amd64`);
      const output = await run(...namespaces, 'sh', SCRIPT, memory, deb, archive);
      const service = '/etc/systemd/system/multi-user.target.wants/skepd.service';
      assert.deepEqual(output.trim().split('\n'), [
        `installed: /usr/bin/skep /usr/bin/docker /usr/lib/skep /etc/skep/skepd.conf ${service}`,
        'group: 1',
        `Skep version ${version}`,
        'upgraded when disabled: /usr/bin/skep /usr/bin/docker /usr/lib/skep /etc/skep/skepd.conf /var/lib/skep/volumes',
        'settings: SKEPD_OPTIONS="--label disk=ssd"',
        'removed: /etc/skep/skepd.conf /var/lib/skep/volumes',
        'purged: /var/lib/skep/volumes',
        'skep: volumes, images and the state of the swarm stay in /srv/skep, the --data-root of skepd.conf',
        'skep: volumes, images and the state of the swarm stay in /var/lib/skep; to remove them: rm -r --one-file-system /var/lib/skep',
        'from the archive: /usr/bin/skep /usr/bin/docker /usr/lib/skep /etc/skep/skepd.conf /var/lib/skep/volumes',
        `Skep version ${version}`,
        'archive removed: /etc/skep/skepd.conf /var/lib/skep/volumes',
        'left:',
      ]);
    });

    it('builds a package that runs services with its own Node.js, and stops them when it is removed', async () => {
      const program = await runService(installation, '/usr/lib/skep', async (onHost) => {
        assert.match(await onHost(LIST_STATE), /^httpd\nskep-dns\nskep-keeper\nskep0\nskt\ntable ip skep$/m);
        await onHost(STOP_DAEMON);
        assert.equal(await onHost(`/usr/lib/skep/packaging/end-node.sh >/dev/null; ${LIST_STATE}`), '');
      });
      assert.equal(program, '/usr/lib/skep/bin/node');
    });

    for (const [shell, script] of Object.entries(COMPLETIONS)) {
      it(`builds a package that completes commands in ${shell}`, async () => {
        const { stdout, stderr } = await installation.runAlone([shell, '-c', script]);
        assert.equal(stdout.trim(), 'manager', stderr);
      });
    }

    it('builds a package that runs on arm64', async () => {
      const { folder, run } = installation;
      const root = join(folder, 'arm64');
      await run('dpkg-deb', '--extract', join(packages(), `skep_${version}_arm64.deb`), root);
      const library = join(root, 'usr', 'lib', 'skep');
      const skep = [...ARM64, join(library, 'bin', 'node'), join(library, 'bin', 'skep')];
      assert.equal(await run(...skep, '--version'), `Skep version ${version}\n`);
      assert.match(await run(...skep, '--help'), /^Usage: skep /);
      // The keeper must not read its own path from /proc, because that is the path of the emulator.
      assert.match(await run(...ARM64, join(library, 'build', 'skep-keeper'), '--build'), /^[0-9a-f]{16}\n$/);
      await assert.rejects(run(...ARM64, join(library, 'build', 'skep-dns')), /usage: skep-dns/);
      const trim = `require(${JSON.stringify(join(library, 'build', 'system-calls.node'))}).trimHeap(); console.log('trimmed')`;
      assert.equal(await run(...ARM64, join(library, 'bin', 'node'), '--eval', trim), 'trimmed\n');
      const layer = join(folder, 'layer.gz');
      const text = 'a small layer\n'.repeat(10_000);
      await writeFile(layer, gzipSync(text));
      const unpack = [...ARM64, join(library, 'build', 'skep-unpack'), '--decode'];
      assert.equal(await run('sh', '-c', 'exec "$@" <"$0"', layer, ...unpack), text);
    });

    describePublished(packages);
  });
}
