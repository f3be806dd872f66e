import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { eventually } from '../../test/harness/eventually.ts';
import { freePort } from '../../test/harness/free-port.ts';
import { endProcess } from './child.ts';
import { connectEtcd } from './etcd-client.ts';

const runFile = promisify(execFile);

export interface EtcdCluster {
  /** Returns the client address of the leader, `host:port`. */
  leader(): Promise<string>;
  /** The client address and the process of each member. */
  readonly members: ReadonlyMap<string, ChildProcess>;
}

/** Returns the version of etcd, or undefined if etcd or its client package is not installed. */
export async function etcdVersion(): Promise<string | undefined> {
  try {
    (await connectEtcd('127.0.0.1:1')).close();
    const { stdout } = await runFile('etcd', ['--version']);
    return /etcd Version: (\S+)/.exec(stdout)?.[1];
  } catch {
    return undefined;
  }
}

/** Runs `body` with three etcd members with default settings, and removes them afterwards. */
export async function withEtcd<Result>(body: (cluster: EtcdCluster) => Promise<Result>): Promise<Result> {
  const root = await mkdtemp(path.join(tmpdir(), 'skep-bench-etcd-'));
  const names = ['m1', 'm2', 'm3'];
  const ports = new Map<string, { readonly peer: number; readonly client: number }>();
  for (const name of names) ports.set(name, { peer: await freePort(), client: await freePort() });
  const url = (port: number | undefined): string => `http://127.0.0.1:${port}`;
  const initial = names.map((name) => `${name}=${url(ports.get(name)?.peer)}`).join(',');
  const members: ChildProcess[] = names.map((name) => {
    const client = url(ports.get(name)?.client);
    const peer = url(ports.get(name)?.peer);
    const argv = [
      ...['--name', name, '--data-dir', path.join(root, name), '--log-level', 'error'],
      ...['--listen-client-urls', client, '--advertise-client-urls', client],
      ...['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer],
      ...['--initial-cluster', initial, '--initial-cluster-state', 'new'],
    ];
    return spawn('etcd', argv, { stdio: 'ignore' });
  });
  const leader = (): Promise<string> =>
    eventually('a leader of etcd', async () => {
      for (const { client: port } of ports.values()) {
        const client = await connectEtcd(`127.0.0.1:${port}`);
        try {
          const status = await client.maintenance.status();
          if (status.header.member_id === status.leader) return `127.0.0.1:${port}`;
        } catch {
          // This member has not started yet.
        } finally {
          client.close();
        }
      }
      return undefined;
    });
  try {
    const addresses = [...ports.values()].map(({ client }) => `127.0.0.1:${client}`);
    return await body({
      leader,
      members: new Map(members.map((member, index) => [addresses[index] ?? '', member])),
    });
  } finally {
    await Promise.all(members.map(endProcess));
    await rm(root, { recursive: true, force: true });
  }
}
