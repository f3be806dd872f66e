import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { CLIENT_HOST, hostAddress } from '../../playground/core/names.ts';
import { execInHost, spawnInHost } from '../../playground/playground.ts';
import { writePebbleFiles } from '../harness/pebble.ts';
import { eventually, type TestCluster } from './test-cluster.ts';

const PORT = 14_000;
const ROOTS = '/etc/ssl/certs/ca-certificates.crt';
const CURL = ['curl', '--silent', '--show-error', '--fail', '--noproxy', '*'];

/** Pebble, the test server of Let's Encrypt. It runs on the client's host, and ends with it. */
export interface Authority {
  /** The URL of the directory. */
  readonly server: string;
  log(): string;
  orderCount(): number;
  certificateCount(): number;
  /** Lets a host that was booted later trust the server. */
  introduceTo(host: string): Promise<void>;
  /** Lets all names resolve to this host. */
  resolveTo(host: string): Promise<void>;
}

/** Starts Pebble for all hosts of the cluster. All names resolve to the node `host`. */
export async function startAuthority(cluster: TestCluster, host: string): Promise<Authority> {
  const addressOf = (one: string): string => hostAddress(cluster.state.subnet, one);
  const run = async (on: string, ...argv: readonly string[]): Promise<void> => {
    const { exitCode, stderr } = await execInHost(cluster.name, on, argv);
    assert.equal(exitCode, 0, stderr);
  };
  const ports = { listenAddress: `0.0.0.0:${PORT}`, managementListenAddress: '', httpPort: 80, tlsPort: 443 };
  const folder = join(cluster.folder, 'pebble');
  const { configuration, rootPem } = await writePebbleFiles(folder, [addressOf(CLIENT_HOST)], ports);
  const roots = join(folder, 'roots.pem');
  await writeFile(roots, [...rootCertificates, rootPem].join('\n'));
  const introduceTo = (one: string) => run(one, 'mount', '--bind', roots, ROOTS);
  await Promise.all(cluster.hosts.map(introduceTo));

  const noServers = ['-http01', '', '-https01', '', '-tlsalpn01', '', '-defaultIPv6', ''];
  const dns = ['pebble-challtestsrv', '-dns01', ':8053', '-defaultIPv4', addressOf(host), ...noServers];
  const pebble = ['pebble', '-config', configuration, '-dnsserver', '127.0.0.1:8053'];
  let log = '';
  for (const argv of [dns, ['env', 'PEBBLE_VA_NOSLEEP=1', ...pebble]]) {
    const { stdout, stderr } = await spawnInHost(cluster.name, CLIENT_HOST, argv);
    for (const output of [stdout, stderr]) output?.on('data', (text) => (log += String(text)));
  }
  const server = `https://${addressOf(CLIENT_HOST)}:${PORT}/dir`;
  await eventually('the authority answers', () => run(host, ...CURL, server).then(() => ''));
  return {
    server,
    log: () => log,
    orderCount: () => log.match(/Added order/g)?.length ?? 0,
    certificateCount: () => log.match(/Issued certificate serial/g)?.length ?? 0,
    introduceTo,
    resolveTo: (one) => {
      const request = JSON.stringify({ ip: addressOf(one) });
      return run(CLIENT_HOST, ...CURL, '--data', request, 'http://127.0.0.1:8055/set-default-ipv4');
    },
  };
}
