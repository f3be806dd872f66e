// Times the way to HTTPS on three empty servers with the commands of the README: from a fresh clone of the last commit,
// and from a published client as a user without root. Needs root and the registries of npm and Debian.
import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it, type TestContext } from 'node:test';

import { projectRoot } from '../../platform/project.ts';
import { closeInAnyCase } from '../harness/ended-early.ts';
import { CLIENT_FILE, readmeCommands } from './first-steps.ts';
import { createInstallation, type Installation, skip } from './installation.ts';
import { runOn } from './server/machine.ts';
import { bootNetwork, type ServerNetwork } from './server/network.ts';

const NAMES = ['a', 'b', 'c'];
/** A private network, which needs no WireGuard in the kernel. */
const PREFIX = '192.168.77';
const URL = `http://${PREFIX}.1:8000`;
const PROGRAMS = 'haproxy restic rsync';
/** Removes what the server has inherited from this machine, and offers it in a mirror. */
const EMPTY = `set -e; apt-get purge --yes ${PROGRAMS}; rm -rf /usr/bin/node /etc/apt/sources.list.d/* /var/lib/apt/lists/*
  echo 'deb [trusted=yes] file:/mnt ./' > /etc/apt/sources.list`;
/** The servers cannot connect to a registry. */
const IMPORT_NGINX = `bin/skep image import ../web.tar nginx --change 'CMD ["httpd", "-f", "-p", "80", "-h", "/www"]'`;
const DOCKERFILE = 'FROM scratch\nADD web.tar /\nEXPOSE 8080\nCMD ["/bin/hello-web"]\n';

describe('from nothing to HTTPS on three servers', { skip }, () => {
  let installation: Installation;
  let network: ServerNetwork | undefined;
  let close = async () => undefined as unknown;
  const shell = (script: string) => installation.run('sh', '-ec', script);

  async function bootServers(): Promise<ServerNetwork> {
    await network?.close();
    const booted = await bootNetwork(join(installation.folder, 'servers'), NAMES, [], PREFIX);
    network = booted;
    for (const name of NAMES) await shell(`ln mirror/* servers/${name}/files/`);
    await Promise.all(NAMES.map((name) => runOn(booted.server(name), EMPTY)));
    return booted;
  }

  /** Runs commands on the laptop, and reports their durations. `words` come before the shell. Returns the last output. */
  async function time(
    test: TestContext,
    words: readonly string[],
    lines: readonly string[],
  ): Promise<string> {
    const servers = NAMES.map((name, index) => `${name.toUpperCase()}=${PREFIX}.${index + 1}`);
    let output = '';
    for (const line of lines) {
      const startedAtMs = Date.now();
      const result = await network?.onLaptop(['env', ...servers, ...words, 'sh', '-ec', line]);
      output = `${result?.stdout}${result?.stderr}`;
      assert.equal(result?.exitCode, 0, `${line}\n${output}`);
      const seconds = ((Date.now() - startedAtMs) / 1000).toFixed(1);
      test.diagnostic(`${seconds} s at load ${loadavg()[0]?.toFixed(1)}: ${line}`);
    }
    return output;
  }

  before(async () => {
    installation = await createInstallation();
    close = closeInAnyCase(async () => {
      await network?.close();
      await installation.remove();
    });
    await shell(`chmod 755 .; git clone --quiet '${projectRoot()}' clone
      sh clone/cluster-examples/hello-web/build-rootfs.sh web.tar 1
      mkdir mirror; cd mirror; apt-get download ${PROGRAMS}; apt-ftparchive packages . > Packages`);
  });
  after(() => close());

  it('works from a fresh clone', async (test) => {
    const { folder } = installation;
    const servers = await bootServers();
    // The laptop only reaches the servers, so these two programs run in the network of this machine.
    await mkdir(join(folder, 'online'));
    for (const program of ['npm', 'apt-get']) {
      const path = (await shell(`command -v ${program}`)).trim();
      const script = `#!/bin/sh\nexec nsenter --net=/proc/${process.pid}/ns/net ${path} "$@"\n`;
      await writeFile(join(folder, 'online', program), script, { mode: 0o755 });
    }
    const certificates = process.env.NODE_EXTRA_CA_CERTS;
    const words = [
      ...['env', `--chdir=${folder}/clone`, `PATH=${folder}/online:${process.env.PATH}`],
      ...(certificates === undefined ? [] : [`NODE_EXTRA_CA_CERTS=${certificates}`]),
    ];
    const page = await time(test, words, readmeCommands().toSpliced(1, 0, IMPORT_NGINX));
    assert.match(page, /^task=.* version=/m);
    for (const name of NAMES) await runOn(servers.server(name), 'restic version');
  });

  it('builds the package again only after a change', async () => {
    const build = () => shell('sh clone/packaging/for-servers.sh amd64 2>&1');
    assert.match(await build(), /^\S+\.deb\n$/);
    await shell("sed -i 's/Is skepd running/Is it changed/' clone/cli/program.ts");
    assert.match(await build(), /^Building the package/);
    await shell('dpkg-deb --fsys-tarfile clone/build/for-servers/amd64/*/*.deb | grep -c "Is it changed"');
  });

  it('works from a published client, without root', async (test) => {
    const { folder } = installation;
    const servers = await bootServers();
    await shell(`web=servers/a/files/web; sh clone/packaging/client.sh $web; cp clone/build/for-servers/amd64/*/*.deb $web
      sh clone/packaging/build.sh --no-build --folder $web --url ${URL}
      mkdir -p home/shop; cp web.tar home/shop`);
    await writeFile(join(folder, 'home', 'shop', 'Dockerfile'), DOCKERFILE);
    await runOn(servers.server('a'), 'busybox httpd -p 8000 -h /mnt/web');
    const home = join(folder, 'home');
    // ssh takes the home folder from /etc/passwd, which is only replaced on the laptop.
    const addUser = `cp -r ~/.ssh ${home}; rm -f ${home}/.ssh/known_hosts; chown -R 4321:4321 ${home}
      { cat /etc/passwd; echo user:x:4321:4321::${home}:/bin/sh; } > ${folder}/passwd; mount --bind ${folder}/passwd /etc/passwd`;
    assert.equal((await servers.onLaptop(['sh', '-ec', addUser])).exitCode, 0);
    const asUser = [
      ...['setpriv', '--reuid=4321', '--regid=4321', '--clear-groups', 'env', `--chdir=${home}`],
      ...[`HOME=${home}`, `XDG_RUNTIME_DIR=${home}`, `PATH=${home}/.local/bin:${process.env.PATH}`],
    ];
    const install = `npm install --global --no-audit --no-update-notifier --prefix ~/.local ${URL}/${CLIENT_FILE}`;
    const lines = readmeCommands()
      .toSpliced(1, 0, IMPORT_NGINX)
      .map((line) => line.replace('bin/skep', 'skep'));
    assert.match(await time(test, asUser, [install, ...lines]), /^task=.* version=/m);
    const deployed = await time(test, asUser, [
      'cd shop; skep deploy --domain shop.test',
      'skep cp shop.1:/bin/hello-web copied; test -s copied',
      'skep certificate ca > root.pem; curl --silent --show-error --cacert root.pem --connect-to ::$B:443 https://shop.test/',
    ]);
    assert.match(deployed, /version=1/);
  });
});
