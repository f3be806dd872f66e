// A guest with the kernel, Docker and containerd of Debian 13, and with Skep and sshd. Its other programs, such as runc and
// iptables, are those of this machine.

import assert from 'node:assert/strict';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { projectRoot } from '../../../platform/project.ts';
import { hostPaths } from '../../../playground/core/names.ts';
import type { TestCluster } from '../../cluster/test-cluster.ts';
import { findProgram } from '../command.ts';
import { buildSystem, type Guest } from '../mirrors/guest.ts';
import { connectGuest, SKEP, SLOW_MS } from '../mirrors/swarm.ts';
import { aptOptionsOf, obtainPackage } from '../packages.ts';

const RELEASE = 'trixie';
const PACKAGES = {
  'docker.io': ['sbin/dockerd', 'sbin/docker-proxy'],
  'docker-cli': ['bin/docker'],
  containerd: ['bin/containerd', 'bin/containerd-shim-runc-v2'],
};
const PROGRAMS = ['runc', 'iptables', 'iptables-save', 'ip6tables', 'sshd', 'ss', 'perl', 'findmnt'];
const EXTENSIONS = '/usr/lib/x86_64-linux-gnu/xtables';

const START_SCRIPT = `
mkdir -p ~root/.ssh /run/sshd
echo sshd:x:100:65534::/run/sshd:/bin/false >>/etc/passwd
cp /etc/key.pub ~root/.ssh/authorized_keys
chmod 600 /etc/key
ln -s ${SKEP} /usr/bin/skep
/usr/sbin/sshd -f /dev/null -h /etc/key
modprobe ip_vs
rm -f /run/docker.sock
setsid dockerd >/var/log/dockerd.log 2>&1 &
until docker version >/dev/null 2>&1; do kill -0 $! || { tail /var/log/dockerd.log; exit 1; }; sleep 2; done`;

function dockerPrograms(): readonly (readonly [string, string])[] {
  const cache = join(projectRoot(), 'build/vm');
  return Object.entries(PACKAGES).flatMap(([name, paths]) => {
    const options = existsSync(join(cache, `${name}-${RELEASE}`)) ? [] : aptOptionsOf(cache, RELEASE);
    const folder = 'why' in options ? options : obtainPackage(cache, `${name}-${RELEASE}`, name, options);
    if (typeof folder !== 'string') assert.fail(folder.why);
    return paths.map((path) => [join(folder, 'usr', path), `/usr/${path}`] as const);
  });
}

/** Boots the guest as the manager of both swarms. It accepts the key in the folder of the cluster. */
export async function startDockerGuest(cluster: TestCluster): Promise<Guest> {
  const { folder, name } = cluster;
  const files = Object.fromEntries([
    ...dockerPrograms(),
    ...PROGRAMS.map((each) => findProgram(each) ?? assert.fail(`${each} is missing`)).map((path) => [
      path,
      path,
    ]),
    ...readdirSync(EXTENSIONS).map((each) => [join(EXTENSIONS, each), join(EXTENSIONS, each)]),
    ...['key', 'key.pub'].map((each) => [join(folder, each), `/etc/${each}`]),
  ]);
  const imageFolder = join(hostPaths(name, 'h1').data, 'image');
  const guest = await connectGuest(cluster, 0, buildSystem(folder, { release: RELEASE, imageFolder, files }));
  await guest.sh(START_SCRIPT, SLOW_MS);
  for (const program of ['docker', 'skep'])
    await guest.sh(
      `${program} swarm init --advertise-addr ${guest.address} --dispatcher-heartbeat 60s`,
      SLOW_MS,
    );
  return guest;
}
