import { chmod, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hostPath } from '../../playground/boot.ts';
import { requireCommand } from '../../playground/command.ts';
import { execInHost } from '../../playground/playground.ts';
import type { TestCluster } from './test-cluster.ts';

/** A test host with an SSH server. */
export interface SshHost {
  readonly address: string;
  /** A program for GIT_SSH, which logs in with the key of the test. */
  readonly client: string;
  /** The private key for root and `alice`. */
  readonly key: string;
}

/**
 * Creates separate home folders, a user `alice` in the group skep, and an SSH server, which ends with the host. The
 * daemon only finds the group after a restart.
 */
const SETUP = `
set -e
for folder in /root /home; do mount -t tmpfs -o mode=755 tmpfs $folder; done
for file in passwd group shadow; do cp -p /etc/$file /run/$file; done
grep -v '^skep:' /etc/group > /run/group
echo 'skep:x:64999:alice' >> /run/group
echo 'alice:x:64998:64998::/home/alice:/bin/sh' >> /run/passwd
echo 'alice:*:19000:0:99999:7:::' >> /run/shadow
for file in passwd group shadow; do mount --bind /run/$file /etc/$file; done
for home in /root /home/alice; do
  mkdir -p $home/.ssh
  cp "$1/key.pub" $home/.ssh/authorized_keys
done
chown -R 64998:64998 /home/alice
mkdir -p /run/sshd
/usr/sbin/sshd -f "$1/sshd.conf" -E "$1/sshd.log"
`;

export async function serveSsh({ name, folder, state }: TestCluster, host: string): Promise<SshHost> {
  for (const key of ['key', 'host-key']) {
    await requireCommand(['ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', join(folder, key)]);
  }
  const settings = [
    `HostKey ${join(folder, 'host-key')}`,
    'UsePAM no',
    'PidFile none',
    `SetEnv PATH=${hostPath()}`,
  ];
  await writeFile(join(folder, 'sshd.conf'), `${settings.join('\n')}\n`);
  const client = join(folder, 'ssh.sh');
  const options = ['StrictHostKeyChecking=no', 'UserKnownHostsFile=/dev/null', 'LogLevel=ERROR'];
  const words = options.map((option) => `-o ${option}`).join(' ');
  await writeFile(client, `#!/bin/sh\nexec ssh -i ${join(folder, 'key')} ${words} "$@"\n`);
  await chmod(client, 0o755);
  const { exitCode, stderr } = await execInHost(name, host, ['sh', '-c', SETUP, 'sh', folder]);
  if (exitCode !== 0) throw new Error(`no SSH server on ${host}: ${stderr}`);
  const address = state.hosts.find((one) => one.host === host)?.address ?? '';
  return { address, client, key: join(folder, 'key') };
}
