import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { projectRoot } from '../../../cli/project.ts';
import { closeInAnyCase } from '../../harness/ended-early.ts';
import { eventually } from '../../harness/eventually.ts';
import { freePort } from '../../harness/free-port.ts';

/** A backup storage on this machine. */
export interface TestStorage {
  readonly to: string;
  readonly environment: Readonly<Record<string, string>>;
  close(): Promise<void>;
}

async function untilListening(port: number): Promise<void> {
  await eventually(`a server on port ${port}`, async () => {
    const socket = connect(port, '127.0.0.1');
    try {
      await once(socket, 'connect');
      return '';
    } catch (thrown) {
      return String(thrown);
    } finally {
      socket.destroy();
    }
  });
}

function closing(child: ChildProcess): () => Promise<void> {
  return closeInAnyCase(async () => {
    if (child.exitCode !== null || child.signalCode !== null) return;
    const ended = once(child, 'exit');
    child.kill();
    await ended;
  });
}

/** Starts an SSH server that accepts one private key. */
export async function sshStorage(folder: string): Promise<TestStorage> {
  const port = await freePort();
  for (const name of ['host', 'user']) {
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(folder, name)]);
  }
  mkdirSync(join(folder, 'kept'));
  // The user of the test has no password, and root has no valid one.
  const settings = {
    ...{ ListenAddress: '127.0.0.1', Port: port, HostKey: join(folder, 'host'), PidFile: 'none' },
    ...{ AuthorizedKeysFile: join(folder, 'user.pub'), StrictModes: 'no', PasswordAuthentication: 'no' },
    ...{ PermitRootLogin: 'prohibit-password', UsePAM: 'no', Subsystem: 'sftp internal-sftp' },
  };
  const lines = Object.entries(settings).map(([name, value]) => `${name} ${value}\n`);
  writeFileSync(join(folder, 'sshd_config'), lines.join(''));
  // sshd needs this folder for its unprivileged process.
  mkdirSync('/run/sshd', { recursive: true });
  const child = spawn('/usr/sbin/sshd', ['-D', '-e', '-f', join(folder, 'sshd_config')], { stdio: 'ignore' });
  const close = closing(child);
  await untilListening(port);
  const environment = { SSH_PRIVATE_KEY: readFileSync(join(folder, 'user'), 'utf8') };
  return { to: `sftp://root@127.0.0.1:${port}${join(folder, 'kept')}`, environment, close };
}

/** Starts an S3 server with a self-signed certificate. */
export async function s3Storage(folder: string): Promise<TestStorage> {
  const port = await freePort();
  const [key, cert] = [join(folder, 's3.key'), join(folder, 's3.crt')];
  const curve = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-days', '2'];
  const names = ['-subj', '/CN=127.0.0.1', '-addext', 'subjectAltName=IP:127.0.0.1'];
  execFileSync('openssl', ['req', '-x509', ...curve, ...names, '-keyout', key, '-out', cert], {
    stdio: 'ignore',
  });
  mkdirSync(join(folder, 's3'));
  const program = join(projectRoot(), 'node_modules/s3rver/bin/s3rver.js');
  const place = ['--directory', join(folder, 's3'), '--address', '127.0.0.1', '--port', String(port)];
  const child = spawn(process.execPath, [program, ...place, '--key', key, '--cert', cert], {
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  const close = closing(child);
  // It prints its port when it is ready. A connection without TLS would stop it.
  await once(child.stdout, 'data');
  child.stdout.resume();
  const keys = { AWS_ACCESS_KEY_ID: 'S3RVER', AWS_SECRET_ACCESS_KEY: 'S3RVER' };
  return {
    to: `s3:https://127.0.0.1:${port}/bucket`,
    environment: { ...keys, SSL_CERT_FILE: cert },
    close,
  };
}
