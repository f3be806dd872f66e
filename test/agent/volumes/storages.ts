import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { projectRoot } from '../../../platform/project.ts';
import { condaProgram } from '../../harness/conda.ts';
import { closeInAnyCase } from '../../harness/ended-early.ts';
import { eventually } from '../../harness/eventually.ts';
import { freePort } from '../../harness/free-port.ts';

const MINIO_PACKAGE = 'minio-server=2025.01.20.14.49.07';

/** A server for backups. */
export interface TestStorage {
  readonly to: string;
  readonly environment: Readonly<Record<string, string>>;
  close(): Promise<void>;
}

/** Where a server runs. */
export interface ServerHost {
  readonly address: string;
  /** Starts a program with pipes for its output. */
  spawn(argv: readonly string[]): Promise<ChildProcess>;
}

const THIS_MACHINE: ServerHost = {
  address: '127.0.0.1',
  spawn: async ([program = '', ...args]) => spawn(program, args),
};

/** Starts a server, and waits until it prints `ready`. Returns a function that ends it. */
async function serve(host: ServerHost, argv: readonly string[], ready: RegExp): Promise<() => Promise<void>> {
  const child = await host.spawn(argv);
  const close = closing(child);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream?.on('data', (data: Buffer) => {
      output += data;
    });
  }
  await eventually(`${argv.join(' ')} is ready`, () => ready.test(output));
  return close;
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
export async function sshStorage(folder: string, host = THIS_MACHINE): Promise<TestStorage> {
  const port = await freePort();
  for (const name of ['host', 'user']) {
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(folder, name)]);
  }
  mkdirSync(join(folder, 'kept'));
  // The user of the test has no password, and root has no valid one.
  const settings = {
    ...{ ListenAddress: host.address, Port: port, HostKey: join(folder, 'host'), PidFile: 'none' },
    ...{ AuthorizedKeysFile: join(folder, 'user.pub'), StrictModes: 'no', PasswordAuthentication: 'no' },
    ...{ PermitRootLogin: 'prohibit-password', UsePAM: 'no', Subsystem: 'sftp internal-sftp' },
  };
  const lines = Object.entries(settings).map(([name, value]) => `${name} ${value}\n`);
  writeFileSync(join(folder, 'sshd_config'), lines.join(''));
  // sshd needs /run/sshd for its unprivileged process.
  const script = 'mkdir -p /run/sshd && exec /usr/sbin/sshd -D -e -f "$1"';
  const close = await serve(
    host,
    ['sh', '-c', script, 'sh', join(folder, 'sshd_config')],
    /Server listening/,
  );
  const environment = { SSH_PRIVATE_KEY: readFileSync(join(folder, 'user'), 'utf8') };
  return { to: `sftp://root@${host.address}:${port}${join(folder, 'kept')}`, environment, close };
}

/** Writes a self-signed certificate with the names that MinIO expects. */
function writeCertificate(folder: string, host: ServerHost): { readonly key: string; readonly cert: string } {
  const [key, cert] = [join(folder, 'private.key'), join(folder, 'public.crt')];
  const curve = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-days', '2'];
  const names = ['-subj', `/CN=${host.address}`, '-addext', `subjectAltName=IP:${host.address}`];
  execFileSync('openssl', ['req', '-x509', ...curve, ...names, '-keyout', key, '-out', cert], {
    stdio: 'ignore',
  });
  return { key, cert };
}

/** Starts an S3 server with a self-signed certificate. Its files are in `s3/bucket` below the folder. */
export async function s3Storage(folder: string, host = THIS_MACHINE): Promise<TestStorage> {
  const port = await freePort();
  const { key, cert } = writeCertificate(folder, host);
  mkdirSync(join(folder, 's3'));
  const program = join(projectRoot(), 'node_modules/s3rver/bin/s3rver.js');
  const place = ['--directory', join(folder, 's3'), '--address', host.address, '--port', String(port)];
  // It prints its port when it is ready. A connection without TLS would stop it.
  const close = await serve(
    host,
    [process.execPath, program, ...place, '--key', key, '--cert', cert],
    /listening/,
  );
  const keys = { AWS_ACCESS_KEY_ID: 'S3RVER', AWS_SECRET_ACCESS_KEY: 'S3RVER' };
  return {
    to: `s3:https://${host.address}:${port}/bucket`,
    environment: { ...keys, SSL_CERT_FILE: cert },
    close,
  };
}

/** Like `s3Storage`, with MinIO from conda-forge, which is fast enough for gigabytes. */
export async function minioStorage(folder: string, host: ServerHost): Promise<TestStorage> {
  const program = condaProgram('minio', MINIO_PACKAGE);
  const address = `${host.address}:${await freePort()}`;
  const { cert } = writeCertificate(folder, host);
  const [user, password] = ['backups', 'password-of-backups'];
  const settings = [`MINIO_ROOT_USER=${user}`, `MINIO_ROOT_PASSWORD=${password}`];
  const server = [program, 'server', '--address', address, '--certs-dir', folder, join(folder, 's3')];
  const close = await serve(
    host,
    ['env', ...settings, 'MINIO_UPDATE=off', 'MINIO_BROWSER=off', ...server],
    /API: https/,
  );
  return {
    to: `s3:https://${address}/bucket`,
    environment: { AWS_ACCESS_KEY_ID: user, AWS_SECRET_ACCESS_KEY: password, SSL_CERT_FILE: cert },
    close,
  };
}
