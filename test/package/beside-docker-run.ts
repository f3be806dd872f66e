// Sets up servers that run a swarm with Debian's package of Docker: `node dist/test/package/beside-docker-run.js`.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { projectRoot } from '../../platform/project.ts';
import { eventually } from '../cluster/test-cluster.ts';
import { closeInAnyCase } from '../harness/ended-early.ts';
import { command } from '../vm/command.ts';
import { createInstallation, skip } from './installation.ts';
import { runOn } from './server/machine.ts';
import { bootNetwork, type ServerNetwork } from './server/network.ts';

/** Docker's manager is `b`, and its worker is `c`. `a` has no Docker. */
const NAMES = ['a', 'b', 'c'];
const [A, B, C] = NAMES.map((_, index) => `198.51.100.${index + 1}`);
const PORTS = /must allow TCP 2387, 2388, 7947 and UDP 4799 to 4801/;

/** The root of these servers is an overlay, which cannot hold another one. */
const INSTALL_DOCKER = `set -e; rm -f /usr/local/bin/docker; systemctl unmask docker containerd
  mkdir -p /etc/docker; echo '{"storage-driver": "vfs"}' >/etc/docker/daemon.json
  echo 0 >/proc/sys/net/ipv4/ip_forward
  dpkg --install /mnt/*.deb; systemctl start docker
  tar -c -C /usr/bin busybox | docker import - box:1`;
const SERVER = '--detach --no-resolve-image --name web --stop-signal KILL box:1 /busybox httpd -f -h /etc';

describe('skep cluster up beside Docker', { skip }, () => {
  let network: ServerNetwork;
  let close = async () => undefined as unknown;
  let containers: string;
  const on = (name: string, script: string) => runOn(network.server(name), script);
  const skep = async (line: string) => {
    const words = [join(projectRoot(), 'bin', 'skep'), ...line.split(' ')];
    const { exitCode, stdout, stderr } = await network.onLaptop(words);
    assert.equal(exitCode, 0, stdout + stderr);
    return stdout;
  };
  const expectAnswers = async (name: string, port: number) => {
    for (const address of [B, C]) {
      await eventually(`${name} answers at ${address}`, async () => {
        const { stdout, stderr } = await network.onLaptop(['curl', '-sSm3', `${address}:${port}/hostname`]);
        return stdout.trim() === name ? '' : `it says "${stdout}${stderr}"`;
      });
    }
  };

  before(async () => {
    const installation = await createInstallation();
    close = closeInAnyCase(async () => {
      await network?.close();
      await installation.remove();
    });
    await installation.run('sh', join(projectRoot(), 'packaging', 'for-servers.sh'), 'amd64');
    const folder = join(installation.folder, 'servers');
    network = await bootNetwork(folder, NAMES);
    for (const name of ['b', 'c']) {
      const cwd = join(folder, name, 'files');
      command('apt-get', ['download', '-qq', 'docker.io', 'containerd', 'runc', 'tini'], { cwd });
      await on(name, INSTALL_DOCKER);
    }
    const output = await on('b', `docker swarm init --advertise-addr ${B}`);
    await on('c', /docker swarm join --token.*/.exec(output)?.[0] ?? assert.fail(output));
    await on(
      'b',
      `docker service create --mode global --hostname docker -p mode=host,published=8001,target=80 ${SERVER}`,
    );
    await expectAnswers('docker', 8001);
    containers = await on('b', 'docker ps -q');
  });
  after(() => close());

  it('chooses other ports, although the first server has no Docker', async () => {
    const output = await skep(`cluster up --encrypt=false root@${A} root@${B}`);
    assert.match(output, PORTS);
    assert.match(output, /100\.1: TCP 2387, 2388, 7947, and probably UDP 4799.*\n.*to any port 2387/);
    assert.doesNotMatch(output, /2377|7946|4789/);
  });

  it('opens the firewall of a later server for them', async () => {
    await on('c', `ufw allow 22/tcp; ufw allow from ${B}; ufw --force enable`);
    const output = await skep(`machine add --open-firewall root@${C}`);
    assert.match(output, PORTS);
    assert.match(output, /100\.3: ufw allow proto tcp from 198\.51\.100\.1 to any port 2387/);
    await on('b', 'docker save box:1 | skep load');
    await skep(`service create --constraint node.hostname==c --hostname skep -p 8002:80 ${SERVER}`);
    await expectAnswers('skep', 8002);
    assert.match(await on('b', 'iptables -S FORWARD'), /-P FORWARD DROP/);
    await eventually('the check finds no error', () => on('c', 'skep system check').then(() => ''));
  });

  it('keeps its containers and ports through a restart of both daemons', async () => {
    const own = await on('c', 'skep ps -q');
    await on('c', 'systemctl stop docker.socket docker && systemctl restart skepd && systemctl start docker');
    await expectAnswers('docker', 8001);
    await expectAnswers('skep', 8002);
    assert.equal(await on('c', 'skep ps -q'), own);
  });

  it('has not disturbed Docker when it is purged', async () => {
    await skep(`machine rm root@${B}`);
    await on('b', 'dpkg --purge skep');
    assert.equal(await on('b', 'docker ps -q'), containers);
    await expectAnswers('docker', 8001);
  });
});
