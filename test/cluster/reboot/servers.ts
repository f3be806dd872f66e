// Test hosts as the servers of a saved cluster, with a stand-in for `systemctl reboot`.

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdir, readlink, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hostPath } from '../../../playground/boot.ts';
import { requireCommand } from '../../../playground/command.ts';
import { CLIENT_HOST, spareAddress } from '../../../playground/core/names.ts';
import { execInHost, startHost, stopHost } from '../../../playground/playground.ts';
import { nodeOf, pause, requireSkep, type TestCluster } from '../test-cluster.ts';

/** Does what the unit does in a shutdown. Nothing inside a PID namespace can kill its first process, so the test does. */
const SYSTEMCTL = `#!/bin/sh
[ "$*" = reboot ] || exit 1
if [ -e /run/inhibited ]; then echo 'Operation inhibited' >&2; exit 1; fi
touch /run/playground/hold
setsid sh -c 'pid=$(cat /run/playground/pid)
  skep system stop
  while kill -0 $pid; do sleep 0.1; done
  touch /run/shared/halted-$(hostname)' </dev/null >/dev/null 2>&1 &
`;

/** sshd starts only after the stand-in has covered every program that could reboot the real machine. */
const SETUP = `set -e
[ "$(readlink /proc/self/ns/mnt)" != "$2" ]
for folder in /bin /sbin /usr/bin /usr/sbin; do for name in systemctl reboot shutdown; do
  [ ! -e $folder/$name ] || mount --bind "$1/bin/systemctl" $folder/$name
done; done
ln -s "$1" /run/shared
cat /proc/sys/kernel/random/uuid > /run/boot-id
mount -t tmpfs -o mode=755 tmpfs ~root
mkdir -p ~root/.ssh /run/sshd
cp -p "$1/key" ~root/.ssh/id_ed25519
cp "$1/key.pub" ~root/.ssh/authorized_keys
echo "* $(cat "$1/key.pub")" > ~root/.ssh/known_hosts
unshare --mount sh -ec 'mount --bind /run/boot-id /proc/sys/kernel/random/boot_id
  /usr/sbin/sshd -f /run/shared/sshd.conf'
`;

export const REBOOT = [
  'env',
  'XDG_CONFIG_HOME=/run/shared',
  'XDG_RUNTIME_DIR=/run',
  'skep',
  'machine',
  'reboot',
];

export async function shell(
  { name }: TestCluster,
  host: string,
  script: string,
  ...words: string[]
): Promise<string> {
  const { exitCode, stdout, stderr } = await execInHost(name, host, ['sh', '-c', script, 'sh', ...words]);
  assert.equal(exitCode, 0, stderr);
  return stdout;
}

async function setUp(cluster: TestCluster, host: string): Promise<void> {
  await shell(cluster, host, SETUP, cluster.folder, await readlink('/proc/self/ns/mnt'));
}

export async function saveAsCluster(cluster: TestCluster): Promise<void> {
  const { folder, hosts } = cluster;
  for (const name of ['bin', 'skep']) await mkdir(join(folder, name));
  await requireCommand(['ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', join(folder, 'key')]);
  await writeFile(join(folder, 'bin', 'systemctl'), SYSTEMCTL, { mode: 0o755 });
  await writeFile(
    join(folder, 'sshd.conf'),
    `HostKey ${folder}/key\nUsePAM no\nPidFile none\nSetEnv PATH=${folder}/bin:${hostPath()}\n`,
  );
  const nodeIds: Record<string, string> = {};
  for (const host of hosts) nodeIds[`root@${host}`] = (await nodeOf(cluster, host)).id;
  const clusters = { main: { servers: Object.keys(nodeIds), nodeIds } };
  await writeFile(join(folder, 'skep', 'clusters.json'), JSON.stringify({ current: 'main', clusters }));
  for (const host of [...hosts, CLIENT_HOST]) await setUp(cluster, host);
}

/** Runs the command on the client, and boots each host again that has shut down. */
export async function reboot(cluster: TestCluster, ...words: string[]) {
  const booted: string[] = [];
  let isOver = false;
  const power = async () => {
    while (!isOver) {
      await pause(100);
      const host = cluster.hosts.find((one) => existsSync(join(cluster.folder, `halted-${one}`)));
      if (host === undefined) continue;
      await rm(join(cluster.folder, `halted-${host}`));
      await stopHost(cluster.name, host);
      await startHost(cluster.name, host);
      await setUp(cluster, host);
      booted.push(host);
    }
  };
  const command = execInHost(cluster.name, CLIENT_HOST, [...REBOOT, '--timeout=2m', ...words], {
    timeoutMs: 400_000,
  });
  const [{ exitCode, stdout, stderr }] = await Promise.all([command.finally(() => (isOver = true)), power()]);
  return { exitCode, text: stdout + stderr, booted };
}

/** A new address goes to the node that reports first, and stays there when its constraints change. */
export async function addAddressOn(cluster: TestCluster, host: string, ...flags: string[]): Promise<void> {
  const add = ['address', 'add', spareAddress(cluster.state.subnet)];
  await requireSkep(cluster, 'h1', ...add, `--constraint=node.hostname==${host}`);
  await requireSkep(cluster, 'h1', ...add, ...flags);
}
