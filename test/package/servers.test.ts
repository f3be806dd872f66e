import assert from 'node:assert/strict';
import { copyFile, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';

import { clientVersion, projectRoot } from '../../platform/project.ts';
import { closeInAnyCase } from '../harness/ended-early.ts';
import { eventually } from '../harness/eventually.ts';
import { installClient, readmeCommands } from './first-steps.ts';
import { createInstallation, type Installation, skip } from './installation.ts';
import { runOn } from './server/machine.ts';
import { bootNetwork, type ServerNetwork } from './server/network.ts';

/** A firewall that only lets SSH through. */
const ENABLE_FIREWALL = 'ufw allow 22/tcp; ufw --force enable';
const PASSWORD = 'a password';
/** A user who needs a password for sudo. */
const ADD_USER = `useradd --create-home --groups sudo --shell /bin/bash admin; echo 'admin:${PASSWORD}' | chpasswd
  cp -r .ssh ~admin/; chown -R admin ~admin/.ssh`;
/** A server that forwards nothing, has a talkative profile, and lacks a recommended program. */
const HARDEN = `echo 'AllowTcpForwarding no' > /etc/ssh/sshd_config.d/hard.conf; systemctl reload ssh
  sed -i '1i echo welcome' ~admin/.bashrc; rm -f /usr/bin/rsync /etc/apt/sources.list /etc/apt/sources.list.d/*`;
/** A server whose apt skips recommended packages, and offers an empty one named restic. */
const WITHOUT_RESTIC = `set -e; dpkg --purge --force-depends restic; rm -rf /etc/apt/sources.list.d/* /var/lib/apt/lists/*
  echo 'APT::Install-Recommends "false";' > /etc/apt/apt.conf.d/99lean
  mkdir -p /srv/debian/restic/DEBIAN; cd /srv/debian
  printf 'Package: restic\\nVersion: 9\\nArchitecture: all\\nMaintainer: test\\nDescription: test\\n' > restic/DEBIAN/control
  dpkg-deb --build restic; apt-ftparchive packages . > Packages
  echo 'deb [trusted=yes] file:/srv/debian ./' > /etc/apt/sources.list`;
/** Unlike dash, bash does not read a script from standard input in advance. */
const STRICT_SHELL = 'ln -sf bash /bin/sh';
/** The servers of the README. `b` can only be reached through `a`. `a` and `d` are behind one-to-one NAT. */
const SSH_CONFIG = `
Host a.example.com
  HostName 198.51.100.1
Host b.example.com
  HostName 198.51.100.2
  ProxyJump root@a.example.com
Host c.example.com
  HostName 198.51.100.3
Host d.example.com
  HostName 198.51.100.4
Host lost.example.com
  HostName 198.51.100.9
`;

describe('skep cluster up', {
  skip: process.arch === 'x64' ? skip : 'packages can only be built on x64',
}, () => {
  let installation: Installation;
  let network: ServerNetwork;
  let client: string;
  let debianPackage: string;
  let close = async () => undefined as unknown;
  const SKEP = join(projectRoot(), 'bin', 'skep');
  /** Runs a `skep` command on the laptop. */
  const skep = async (
    line: string,
    { input = '', folder = '/', prefix = [] as readonly string[], program = SKEP } = {},
  ) => {
    const words = ['env', `--chdir=${folder}`, `XDG_CACHE_HOME=${installation.folder}`, ...prefix, program];
    const { exitCode, stdout, stderr } = await network.onLaptop(
      [...words, ...line.split(' ').slice(1)],
      input,
    );
    return { exitCode, text: stdout + stderr };
  };
  const [UP = '', CREATE = '', REQUEST = ''] = readmeCommands().map((line) =>
    line.replaceAll(/\$([ABC])/g, (_, name: string) => `${name.toLowerCase()}.example.com`),
  );

  before(async () => {
    installation = await createInstallation();
    const booted: ServerNetwork[] = [];
    close = closeInAnyCase(async () => {
      await Promise.all(booted.map((each) => each.close()));
      await installation.remove();
    });
    // Built in advance, so that the interrupted run gets as far as the servers.
    const build = join(projectRoot(), 'packaging', 'for-servers.sh');
    debianPackage = (await installation.run('sh', build, 'amd64')).trim();
    client = await installClient(installation);
    // A clone must not install this file, whose sources are unknown.
    await mkdir(join(installation.folder, 'skep'));
    await writeFile(join(installation.folder, 'skep', `skep_${clientVersion()}_amd64.deb`), 'outdated');
    network = await bootNetwork(join(installation.folder, 'servers'), ['a', 'b', 'c', 'd'], ['a', 'd']);
    booted.push(network);
    await network.writeSshConfig(SSH_CONFIG);
    const changes = { a: WITHOUT_RESTIC, b: STRICT_SHELL, c: ENABLE_FIREWALL, d: `${ADD_USER}; ${HARDEN}` };
    await Promise.all(Object.entries(changes).map(([name, script]) => runOn(network.server(name), script)));
  });
  after(() => close());

  it('reports unreachable servers and closed ports before it changes anything', async () => {
    const servers = ['a', 'c', 'lost'].map((name) => `root@${name}.example.com`);
    const { exitCode, text } = await skep(`skep cluster up ${servers.join(' ')}`);
    assert.equal(exitCode, 1);
    assert.match(text, /cannot connect to root@lost\.example\.com: .*(timed out|No route)/);
    assert.match(text, /root@c\.example\.com: ufw allow proto tcp from 198\.51\.100\.1 to any port 2377/);
    assert.match(text, /ufw blocks connections.*--open-firewall/);
    await runOn(network.server('a'), '! command -v skep');
  });

  it('stops if the servers would use public addresses and cannot encrypt', async () => {
    const firewall = (command: string) => network.onLaptop(['nft', command]);
    await firewall(
      'table ip provider { chain passing { type filter hook forward priority 0; ip daddr 192.168.0.2 udp dport 4791 drop; }; }',
    );
    const { exitCode, text } = await skep('skep cluster up root@a.example.com root@b.example.com');
    await firewall('delete table ip provider');
    assert.equal(exitCode, 1);
    assert.match(
      text,
      /UDP packets from root@b\.example\.com do not reach 198\.51\.100\.1:4791[^,].*--encrypt=false/s,
    );
    assert.doesNotMatch(text, /from root@a/);
    const probe = await network.onLaptop([
      'unshare',
      '--net',
      'ip',
      'link',
      'add',
      'probe',
      'type',
      'wireguard',
    ]);
    assert.equal(
      /no WireGuard in the kernel of root@a\.example\.com, root@b/.test(text),
      probe.exitCode !== 0,
      text,
    );
    await runOn(network.server('a'), '! command -v skep && ! ss -Hlun | grep :479');
  });

  it('uses the address that the user names, and no other', async () => {
    const line = 'skep cluster up --encrypt=false root@a.example.com root@b.example.com';
    const { text } = await skep(`${line} --advertise-addr c.example.com=192.168.0.2`);
    assert.match(text, /invalid value "c\.example\.com=192\.168\.0\.2".*SERVER=ADDRESS/s);
    const both =
      '--advertise-addr a.example.com=192.168.0.2 --advertise-addr root@b.example.com=198.51.100.9';
    const unreachable = await skep(`${line} ${both}`);
    assert.match(unreachable.text, /root@b\.example\.com cannot reach 192\.168\.0\.2 on port 2377/);
    await runOn(network.server('a'), '! command -v skep');
  });

  it('says where a client gets the package for the servers', async () => {
    const { exitCode, text } = await skep('skep cluster up --encrypt=false root@b.example.com', {
      program: client,
    });
    assert.equal(exitCode, 1);
    assert.match(text, /amd64\.deb for the servers is missing.*--package FILE.*SKEP_PACKAGES_URL/s);
    await runOn(network.server('b'), '! command -v skep');
  });

  it('completes an interrupted run', async () => {
    const line = `${UP} --encrypt=false --open-firewall --default-addr-pool 10.77.0.0/16`;
    await skep(line, { prefix: ['timeout', '6'] });
    const { exitCode, text } = await skep(line);
    assert.equal(exitCode, 0, text);
    assert.match(text, /Cluster main has 3 of 3 servers/);
    const nodes = await skep('skep node ls --format {{.Hostname}}:{{.Status}}:{{.ManagerStatus}}');
    const managers = nodes.text.trim().replace('Leader', 'Reachable').split('\n').sort();
    assert.deepEqual(managers, ['a:Ready:Reachable', 'b:Ready:Reachable', 'c:Ready:Reachable']);
    const again = await skep('skep cluster up');
    assert.deepEqual(again, { exitCode: 0, text: 'Cluster main has 3 of 3 servers\n' });
  });

  it('installs restic', async () => {
    await runOn(network.server('a'), 'dpkg-query --status restic | grep -x "Version: 9"');
  });

  it('uses the address pool, and refuses to change it', async () => {
    assert.match((await skep('skep network inspect ingress')).text, /"Subnet": "10\.77\./);
    const other = await skep('skep cluster up --default-addr-pool 10.78.0.0/16');
    assert.equal(other.exitCode, 1);
    assert.match(other.text, /already exists, with the address pool 10\.77\.0\.0\/16/);
  });

  it('leaves connections that work again after ssh was killed', async () => {
    const check = 'for socket in ~/skep-ssh/*.control; do ssh -O check -S "$socket" server 2>&1; done';
    const { stdout } = await network.onLaptop(['sh', '-c', check]);
    const pids = [...stdout.matchAll(/pid=(\d+)/g)].map(([, pid]) => Number(pid));
    assert.ok(pids.length > 0);
    for (const pid of pids) process.kill(pid, 'SIGKILL');
    const { exitCode, text } = await skep('skep node ls');
    assert.equal(exitCode, 0, text);
  });

  it('creates a cluster that runs an application of the client package with HTTPS', async () => {
    const folder = join(installation.folder, 'shop');
    await mkdir(folder);
    const build = join(projectRoot(), 'cluster-examples', 'hello-web', 'build-rootfs.sh');
    await installation.run('sh', build, join(folder, 'web.tar'), '1');
    const lines = ['FROM scratch', 'ADD web.tar /', 'EXPOSE 8080', 'CMD ["/bin/hello-web"]', ''];
    await writeFile(join(folder, 'Dockerfile'), lines.join('\n'));
    const deployed = await skep('skep deploy --domain shop.example.com', {
      folder,
      program: client,
    });
    assert.match(deployed.text, /^https:\/\/shop\.example\.com$/m);
    // The certificate is signed by the cluster, not by an authority.
    const request = ['curl', '--silent', '--insecure', '--resolve', 'shop.example.com:443:198.51.100.2'];
    const { stdout } = await network.onLaptop([...request, 'https://shop.example.com/']);
    assert.match(stdout, /version=1/);
  });

  it('creates a cluster that runs the service of the README', async () => {
    const command = '["httpd","-f","-p","80","-h","/www"]';
    const image = join(installation.folder, 'shop', 'web.tar');
    await network.onLaptop([SKEP, 'image', 'import', image, 'nginx', '--change', `CMD ${command}`]);
    const created = await skep(CREATE);
    assert.equal(created.exitCode, 0, created.text);
    // Only ssh knows the names of the servers.
    const request = REQUEST.replace('a.example.com', '198.51.100.1').split(' ');
    const answers = async () => /version=/.test((await network.onLaptop(request)).stdout);
    await eventually('the page', answers);
    await skep('skep service rm web');
  });

  it('creates a cluster to which servers with a sudo password can be added, and from which servers can be removed', async () => {
    const options = '--open-firewall --sudo-password-stdin';
    const added = await skep(`skep machine add ${options} admin@d.example.com`, { input: PASSWORD });
    assert.match(added.text, /admin@d\.example\.com: joined as a worker/);
    assert.match(added.text, /admin@d\.example\.com lacks rsync \(for moves of volumes\);/);
    assert.match(added.text, /traffic between the servers is not encrypted, and crosses the internet/);
    assert.match((await skep('skep node inspect d')).text, /198\.51\.100\.4/);
    const [, closing = ''] =
      /d\.example\.com: TCP 7946, and probably UDP 4789.*\n +(.*)/.exec(added.text) ?? [];
    const reachPort = (limitSeconds: string) =>
      network.onLaptop(['timeout', limitSeconds, 'bash', '-c', ': </dev/tcp/198.51.100.4/7946']);
    assert.equal((await reachPort('20')).exitCode, 0);
    await runOn(network.server('d'), closing);
    assert.notEqual((await reachPort('2')).exitCode, 0);
    await runOn(
      network.server('a'),
      "timeout 20 bash -c ': </dev/tcp/198.51.100.4/2377' 2>&1 | grep -q refused",
    );
    const removed = await skep('skep machine rm root@c.example.com');
    assert.equal(removed.exitCode, 0, removed.text);
    assert.match(removed.text, /Warning: with 2 managers/);
    const nodes = await skep('skep node ls --format {{.Hostname}}');
    assert.deepEqual(nodes.text.trim().split('\n').sort(), ['a', 'b', 'd']);
  });

  it('installs the package again after it was removed', async () => {
    await runOn(network.server('c'), 'apt-get remove --yes skep');
    const { exitCode, text } = await skep('skep machine add --open-firewall root@c.example.com');
    assert.equal(exitCode, 0, text);
    assert.match(text, /root@c\.example\.com: installing .*root@c\.example\.com: joined/s);
  });

  it('completes an interrupted upgrade, and keeps the settings', async () => {
    const setting = 'SKEPD_OPTIONS="--label disk=ssd"';
    const server = network.server('c');
    await copyFile(debianPackage, join(installation.folder, 'servers', 'c', 'files', 'skep.deb'));
    await runOn(server, `echo '${setting}' >> /etc/skep/skepd.conf; dpkg --unpack /mnt/skep.deb`);
    const { exitCode, text } = await skep('skep machine upgrade root@c.example.com');
    assert.equal(exitCode, 0, text);
    assert.match(text, /root@c\.example\.com: upgraded/);
    assert.match(await runOn(server, 'dpkg --status skep'), /Status: install ok installed/);
    assert.equal(await runOn(server, 'tail -n 1 /etc/skep/skepd.conf'), `${setting}\n`);
  });

  it('names the earlier node of a server that joins again', async () => {
    const earlier = (await skep('skep node inspect --format {{.ID}} d')).text.trim();
    await runOn(network.server('d'), 'skep swarm leave');
    const { exitCode, text } = await skep('skep machine add --sudo-password-stdin admin@d.example.com', {
      input: PASSWORD,
    });
    assert.equal(exitCode, 0, text);
    assert.match(text, new RegExp(`has joined as a new node.*skep node rm ${earlier}`));
    assert.equal((await skep(`skep node rm --force ${earlier}`)).exitCode, 0);
  });

  it('is not touched by the shutdown of a machine that has saved it', async () => {
    const key = (
      await runOn(network.server('c'), "ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; cat .ssh/*.pub")
    ).trim();
    await runOn(network.server('a'), `echo '${key}' >> .ssh/authorized_keys`);
    const saved = JSON.stringify({ current: 'main', clusters: { main: { servers: ['root@198.51.100.1'] } } });
    await runOn(
      network.server('c'),
      `set -e; ssh -o StrictHostKeyChecking=accept-new root@198.51.100.1 true
      mkdir -p .config/skep; echo '${saved}' > .config/skep/clusters.json
      [ "$(skep info --format {{.Name}})" = a ]
      skep system stop
      while systemctl --quiet is-active skepd; do sleep 0.1; done`,
    );
    await runOn(network.server('a'), 'skep info');
  });
});
