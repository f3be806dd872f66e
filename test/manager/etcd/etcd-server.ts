import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import type { SkepError } from '../../../lib/errors.ts';
import { createEtcdClient, type EtcdClient, type EtcdTls } from '../../../manager/etcd/etcd-client.ts';
import { eventually } from '../../harness/eventually.ts';
import { freePort } from '../../harness/free-port.ts';

const START_TIMEOUT_MS = 60_000;

/** The reason why tests with etcd are skipped, or false. */
export const SKIP_REASON: string | false = await promisify(execFile)('etcd', ['--version']).then(
  () => false,
  () => 'etcd is not installed: apt-get install etcd-server',
);

/** An etcd with one member. */
export interface EtcdServer {
  /** `host:port`. */
  readonly endpoint: string;
  /** Contains the data of etcd. */
  readonly dataFolder: string;
  /** Reads and modifies keys for the test. */
  readonly client: EtcdClient;
  /** Ends etcd with SIGKILL, and waits for its end. */
  kill(): Promise<void>;
  /** Restarts etcd with the same data and ports, and waits until it responds. */
  start(): Promise<void>;
  /** Suspends the process, which then behaves like one that waits for a disk. */
  freeze(): void;
  thaw(): void;
}

/** Runs `body` with an etcd, which uses TLS if `tls` is given. Removes its process and files afterwards. */
export async function withEtcd(
  body: (server: EtcdServer) => Promise<void>,
  tls?: Required<EtcdTls>,
  flags: readonly string[] = [],
): Promise<void> {
  const folder = await mkdtemp(path.join(os.tmpdir(), 'skep-etcd-test-'));
  const dataFolder = path.join(folder, 'data');
  const endpoint = `127.0.0.1:${await freePort()}`;
  const peer = `http://127.0.0.1:${await freePort()}`;
  const client = await createEtcdClient({ endpoints: [endpoint], ...(tls === undefined ? {} : { tls }) });
  const url = `${tls === undefined ? 'http' : 'https'}://${endpoint}`;
  let child: ChildProcess | undefined;
  const kill = async (): Promise<void> => {
    const ending = child;
    child = undefined;
    if (ending === undefined || ending.exitCode !== null || ending.signalCode !== null) return;
    const exited = once(ending, 'exit');
    ending.kill('SIGKILL');
    await exited;
  };
  const start = async (): Promise<void> => {
    const args = [
      ...[
        '--name',
        'one',
        '--data-dir',
        dataFolder,
        '--log-level',
        'error',
        '--logger',
        'zap',
        // With the default cost, each password check would take longer than the rest of a test.
        '--bcrypt-cost',
        '4',
      ],
      ...flags,
      ...['--listen-client-urls', url, '--advertise-client-urls', url],
      ...(tls === undefined ? [] : await writeTls(path.join(folder, 'tls'), tls)),
      ...[
        '--listen-peer-urls',
        peer,
        '--initial-advertise-peer-urls',
        peer,
        '--initial-cluster',
        `one=${peer}`,
      ],
    ];
    child = spawn('etcd', args, { stdio: 'ignore' });
    await eventually(
      'etcd responds',
      () =>
        client
          .transact({ conditions: [], steps: [{ kind: 'get', key: 'any' }] })
          .then(() => true)
          // An etcd that refuses this client is also ready.
          .catch((thrown: SkepError) => (thrown.code === 'UNAVAILABLE' ? undefined : true)),
      START_TIMEOUT_MS,
    );
  };
  try {
    await start();
    await body({
      endpoint,
      dataFolder,
      client,
      kill,
      start,
      freeze: () => void child?.kill('SIGSTOP'),
      thaw: () => void child?.kill('SIGCONT'),
    });
  } finally {
    client.close();
    await kill();
    await rm(folder, { recursive: true, force: true });
  }
}

/** Returns the flags for an etcd with this certificate, which also requires client certificates. */
async function writeTls(
  folder: string,
  { rootCertificatePem, own }: Required<EtcdTls>,
): Promise<readonly string[]> {
  await mkdir(folder, { recursive: true });
  const write = async (name: string, pem: string): Promise<string> => {
    const file = path.join(folder, name);
    await writeFile(file, pem);
    return file;
  };
  return [
    ...['--cert-file', await write('certificate.pem', own.certificatePem)],
    ...['--key-file', await write('key.pem', own.keyPem)],
    ...['--trusted-ca-file', await write('root.pem', rootCertificatePem), '--client-cert-auth'],
  ];
}
