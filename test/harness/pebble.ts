import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { request } from 'node:https';
import { join } from 'node:path';
import { createRootAuthority } from '../../manager/ca/root-authority.ts';
import { certifyNewKey } from '../../manager/ca/sign-certificate.ts';
import { SERVER_AUTHENTICATION } from '../../manager/ca/x509.ts';
import { systemRandom } from '../../platform/system-clock.ts';
import { closeInAnyCase } from './ended-early.ts';
import { eventually } from './eventually.ts';
import { freePort } from './free-port.ts';

const DAY_MS = 86_400_000;

/** The reason why tests with a real ACME server are skipped, or false. */
export const skipWithoutPebble = existsSync('/usr/bin/pebble') ? false : 'pebble is not installed';

/** Writes the files of an ACME server: its configuration, and a certificate for `hosts` whose root clients need. */
export async function writePebbleFiles(
  folder: string,
  hosts: readonly string[],
  settings: Readonly<Record<string, unknown>>,
): Promise<{ readonly configuration: string; readonly rootPem: string }> {
  await mkdir(folder, { recursive: true });
  const nowMs = Date.now();
  const authority = await createRootAuthority({ nowMs, random: systemRandom, commonName: 'tests' });
  const { certificatePem, keyPem } = await certifyNewKey({
    ...{ authority, hosts, nowMs, random: systemRandom, expiryMs: DAY_MS },
    ...{ subject: [{ CN: ['pebble'] }], usages: [SERVER_AUTHENTICATION] },
  });
  const [certificate, privateKey] = ['cert.pem', 'key.pem'].map((name) => join(folder, name));
  await writeFile(certificate ?? '', certificatePem);
  await writeFile(privateKey ?? '', keyPem);
  const configuration = join(folder, 'pebble.json');
  const pebble = { certificate, privateKey, ocspResponderURL: '', ...settings };
  await writeFile(configuration, JSON.stringify({ pebble }));
  return { configuration, rootPem: authority.certificatePem };
}

export interface Pebble {
  /** The URL of the directory. */
  readonly server: string;
  /** The root of the certificate of the server itself. */
  readonly rootPem: string;
  /** The API that changes the DNS records that Pebble reads: `set-txt`, `clear-txt`. */
  readonly dnsUrl: string;
  close(): Promise<void>;
}

async function end(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  child.kill('SIGKILL');
  await once(child, 'exit');
}

async function isReady(url: string, rootPem: string): Promise<boolean> {
  return new Promise((resolve) => {
    request(url, { ca: rootPem }, (answer) => resolve(answer.resume().statusCode === 200))
      .on('error', () => resolve(false))
      .end();
  });
}

/** Starts Pebble, the ACME test server of Let's Encrypt, on the loopback interface. Every name resolves to this machine. */
export async function startPebble(
  folder: string,
  {
    httpPort,
    environment = {},
    settings = {},
  }: {
    readonly httpPort: number;
    readonly environment?: NodeJS.ProcessEnv;
    /** Additional settings for its configuration file. */
    readonly settings?: Readonly<Record<string, unknown>>;
  },
): Promise<Pebble> {
  const [port = 0, dnsPort = 0, managementPort = 0] = [await freePort(), await freePort(), await freePort()];
  const { configuration, rootPem } = await writePebbleFiles(folder, ['127.0.0.1'], {
    ...{ listenAddress: `127.0.0.1:${port}`, managementListenAddress: '' },
    ...{ httpPort, tlsPort: await freePort(), ...settings },
  });
  const env = { PATH: process.env.PATH, PEBBLE_VA_NOSLEEP: '1', ...environment };
  const dnsFlags = ['-dns01', `127.0.0.1:${dnsPort}`, '-management', `127.0.0.1:${managementPort}`];
  const noServers = ['-http01', '', '-https01', '', '-tlsalpn01', '', '-defaultIPv6', ''];
  const children = [
    spawn('pebble-challtestsrv', [...dnsFlags, ...noServers], { env, stdio: 'ignore' }),
    spawn('pebble', ['-config', configuration, '-dnsserver', `127.0.0.1:${dnsPort}`], {
      env,
      stdio: 'ignore',
    }),
  ];
  const close = closeInAnyCase(async () => void (await Promise.all(children.map(end))));
  const server = `https://127.0.0.1:${port}/dir`;
  try {
    await eventually('pebble responds', () => isReady(server, rootPem));
  } catch (thrown) {
    await close();
    throw thrown;
  }
  return { server, rootPem, dnsUrl: `http://127.0.0.1:${managementPort}`, close };
}
