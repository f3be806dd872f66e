import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { link, mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { gzipSync } from 'node:zlib';
import { clientVersion, projectRoot } from '../../platform/project.ts';
import { type CommandResult, requireCommand, runCommand } from '../../playground/command.ts';
import { closeInAnyCase } from '../harness/ended-early.ts';
import { layOutServerFiles, NEXT_VERSION } from './server/files.ts';
import { bootInNamespaces } from './server/in-namespaces.ts';
import { hangDaemon } from './server/lifecycle.ts';
import { type Machine, runOn } from './server/machine.ts';
import { loseNoQuery } from './server/steady-names.ts';

const ADDRESS = 'http://127.0.0.1:8000';
const INSTALL = `curl -fsSL ${ADDRESS}/install.sh | sh`;
const SOURCE = '/etc/apt/sources.list.d/skep.sources';
const VERSION = `dpkg-query --show --showformat='\${Version}' skep`;
/** Imports an image named `nginx`, because the server cannot connect to a registry. */
const IMPORT_NGINX = `skep image import /mnt/web.tar nginx --change 'CMD ["httpd", "-f", "-p", "80", "-h", "/www"]'`;

/** Returns the commands of a page that this test executes, with the address of the test's web server. */
function documentedCommands(page: string): readonly (readonly string[])[] {
  const text = readFileSync(join(projectRoot(), page), 'utf8');
  const blocks = text.matchAll(/<!-- executed by test\/package\/published\.ts -->\n```sh\n([\s\S]*?)\n```/g);
  return [...blocks].map(([, block = '']) => block.replaceAll('$URL', ADDRESS).split('\n'));
}

/** Tests the folder that `npm run package` makes for a web server, with a server that installs Skep from it. */
export function describePublished(packages: () => string): void {
  describe('packages on a web server', {
    skip: existsSync('/lib/systemd/systemd') ? false : 'this machine has no systemd',
  }, () => {
    let folder: string;
    /** The folder of the web server. */
    let web: string;
    let server: Machine;
    let close = async () => undefined as unknown;
    const publish = (...options: string[]): Promise<CommandResult> => {
      const script = join(projectRoot(), 'packaging', 'build.sh');
      const environment = { ...process.env, GNUPGHOME: join(folder, 'gnupg') };
      return runCommand(['sh', script, '--no-build', '--folder', web, ...options], { environment });
    };
    const requirePublished = async (...options: string[]) => {
      const { exitCode, stdout, stderr } = await publish(...options);
      assert.equal(exitCode, 0, stderr);
      return stdout;
    };
    const makeKey = (name: string) => {
      const options = ['--homedir', join(folder, 'gnupg'), '--batch', '--quiet', '--passphrase', ''];
      return requireCommand(['gpg', ...options, '--quick-generate-key', name, 'default', 'default', 'never']);
    };

    before(async () => {
      folder = await mkdtemp(join(tmpdir(), 'skep-published-'));
      let machine: Machine | undefined;
      close = closeInAnyCase(async () => {
        await machine?.close();
        await runCommand(['gpgconf', '--homedir', join(folder, 'gnupg'), '--kill', 'all']);
        await rm(folder, { recursive: true, force: true });
      });
      const files = join(folder, 'server', 'files');
      web = join(files, 'web');
      await mkdir(join(folder, 'server'));
      await mkdir(join(folder, 'gnupg'), { mode: 0o700 });
      const name = `skep_${clientVersion()}_amd64`;
      await layOutServerFiles(files, join(packages(), `${name}.deb`));
      await mkdir(web);
      await link(join(files, 'skep.deb'), join(web, `${name}.deb`));
      const archive = await readFile(join(packages(), `${name}.tar`));
      await writeFile(join(web, `${name}.tar.gz`), gzipSync(archive, { level: 0 }));
      await makeKey('release@example.com');
      await requirePublished('--url', ADDRESS, '--key', 'release@example.com');
      machine = await bootInNamespaces(join(folder, 'server'));
      server = machine;
      // The server cannot reach the mirrors of this machine.
      await runOn(server, 'rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*');
      await runOn(server, `busybox httpd -p ${ADDRESS.replace('http://', '')} -h /mnt/web`);
    });
    after(() => close());

    it('install Skep and run a service with the commands of docs/start/install.md', async () => {
      const [commands = []] = documentedCommands('docs/start/install.md');
      assert.ok(commands.length > 1 && commands.length <= 5);
      let answer = '';
      for (const command of commands) {
        answer = await runOn(server, command);
        if (command === INSTALL) await runOn(server, IMPORT_NGINX);
      }
      assert.match(answer, /^task=\S* node=\S* client=\S+ version=\S*$/m);
    });

    it('let systemd replace a daemon that hangs', () => hangDaemon(server));

    it('upgrade Skep with the commands of docs/upgrades.md, but change nothing without a newer version', async () => {
      const printState = `${VERSION}; pgrep --exact 'skep-keeper|httpd'; systemctl show --property MainPID skepd; md5sum ${SOURCE}`;
      const before = await runOn(server, printState);
      await runOn(server, INSTALL);
      assert.equal(await runOn(server, printState), before);
      await link(join(web, '..', 'next.deb'), join(web, `skep_${NEXT_VERSION}_amd64.deb`));
      // Uses the key and the address of the first call.
      assert.match(await requirePublished(), new RegExp(`^ +curl -fsSL ${ADDRESS}/install.sh`, 'm'));
      const upgrade = documentedCommands('docs/upgrades.md')[0] ?? [];
      assert.ok(upgrade.length > 0);
      await loseNoQuery(server, async () => {
        for (const command of upgrade) await runOn(server, `${command} </dev/null`);
      });
      assert.equal(await runOn(server, VERSION), NEXT_VERSION);
      const versions = await runOn(server, 'apt-cache madison skep');
      assert.ok(versions.includes(` ${clientVersion()} `), versions);
    });

    it('are only signed with another key after the old one is deleted, and servers refuse the new key', async () => {
      await makeKey('other@example.com');
      const refused = await publish('--key', 'other@example.com');
      assert.equal(refused.exitCode, 1);
      assert.match(refused.stderr, /trust the key [0-9A-F]{40}, and would refuse .*skep\.asc/);
      await runOn(server, `cp /mnt/web/install.sh earlier.sh; cp ${SOURCE} earlier.sources`);
      await rm(join(web, 'skep.asc'));
      await requirePublished('--key', 'other@example.com');
      const { exitCode, output } = await server.attempt('sh earlier.sh');
      assert.equal(exitCode, 1);
      assert.match(output, /NO_PUBKEY[\s\S]*^install\.sh: apt does not accept the packages at /m);
      await runOn(server, `cmp ${SOURCE} earlier.sources`);
    });

    it('are verified with their checksums if they are not signed', async () => {
      await rm(join(web, 'skep.asc'));
      assert.match(await requirePublished(), /not signed.*--key KEY/);
      const next = join(web, `skep_${NEXT_VERSION}_amd64.deb`);
      await rename(next, `${next}.whole`);
      await writeFile(next, 'damaged');
      const { exitCode, output } = await server.attempt(INSTALL);
      assert.equal(exitCode, 1);
      assert.match(output, /^install\.sh: skep_\S+ is damaged/m);
      await rename(`${next}.whole`, next);
      await runOn(server, INSTALL);
    });

    it('fetch the package lists for the recommended packages, and name those that stay missing', async () => {
      const control =
        'Package: rsync\\nVersion: 9\\nArchitecture: all\\nMaintainer: test\\nDescription: test\\n';
      await runOn(
        server,
        `set -e; mkdir -p /srv/debian/rsync/DEBIAN; cd /srv/debian; printf '${control}' > rsync/DEBIAN/control
        dpkg-deb --build rsync; apt-ftparchive packages . > Packages
        echo 'deb [trusted=yes] file:/srv/debian ./' > /etc/apt/sources.list
        dpkg --purge --force-depends skep rsync; rm -r /var/lib/apt/lists/*`,
      );
      assert.match(await runOn(server, INSTALL), /^install\.sh: rsync is missing on this server/m);
      await runOn(server, 'dpkg-query --status rsync | grep -x "Version: 9"');
    });

    it('install Skep from the archive on a server without apt', async () => {
      await runOn(server, 'apt-get purge --yes skep; mv /usr/bin/apt-get .');
      assert.match(await runOn(server, INSTALL), /^Skep version \S+ is installed/m);
      assert.match(await runOn(server, INSTALL), /^Skep \S+ is already installed/m);
      await runOn(server, 'test -e /usr/lib/skep/installed');
    });

    it('can only be installed by root', async () => {
      const { exitCode, output } = await server.attempt(`su --shell /bin/sh nobody --command '${INSTALL}'`);
      assert.equal(exitCode, 1);
      assert.match(output, /^install\.sh: only root can install Skep/m);
    });
  });

  it('install.sh runs no commands if its download was interrupted', async () => {
    const lines = readFileSync(join(projectRoot(), 'packaging', 'install.sh'), 'utf8').split('\n');
    const last = lines.lastIndexOf('main');
    for (let count = last - 1; count > 0; count -= 5) {
      const input = lines.slice(0, count).join('\n');
      const { stdout, stderr } = await runCommand(['/bin/sh'], { input, environment: { PATH: '/nowhere' } });
      assert.equal(stdout, '');
      assert.doesNotMatch(stderr, /not found|install\.sh/, `after ${count} lines`);
    }
  });

  it('npm run package refuses wrong options before it builds anything', async () => {
    const script = join(projectRoot(), 'packaging', 'build.sh');
    const folder = await mkdtemp(join(tmpdir(), 'skep-published-'));
    const wrong = {
      '--url packages.example.com': /is not the address of a folder on a web server, such as https:/,
      "--url https://packages.example.com/'": /contains characters that are not allowed/,
      '--key nobody@example.com': /gpg has no secret key nobody@example\.com/,
      '--key': /--key needs a value/,
      '--arch x64': /there is no package for x64: use --arch amd64/,
      '--sign': /unknown option --sign: use --folder/,
    };
    for (const [options, message] of Object.entries(wrong)) {
      const { exitCode, stderr } = await runCommand(
        ['sh', script, '--folder', folder, ...options.split(' ')],
        { environment: { ...process.env, GNUPGHOME: folder } },
      );
      assert.equal(exitCode, 1, options);
      assert.match(stderr, message);
    }
    await rm(folder, { recursive: true });
  });
}
